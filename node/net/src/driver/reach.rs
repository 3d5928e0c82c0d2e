//! Discovers this node's addresses and the providers of archives, using autonat, relays, mDNS and
//! the distributed hash table (DHT). Their reports need not be trusted, because connections are
//! authenticated and archives are verified.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

use libp2p::{
    Multiaddr, PeerId, autonat, identify,
    kad::{self, store::RecordStore as _},
    mdns,
    multiaddr::Protocol,
    swarm::SwarmEvent,
};
use protocol::id::NarHash;
use replication::Input;

use super::{Driver, NodeEvent, Reachable, kept::serves};
use crate::BehaviourEvent;

/// Maximum number of archives that this node announces in the DHT.
pub(super) const ANNOUNCED_ARCHIVES_MAX: usize = crate::providers::PROVIDED_MAX / 2;

/// Maximum number of archives that are announced in one call to [`Driver::announce`].
const ANNOUNCEMENTS_AT_ONCE_MAX: usize = 4;

/// Maximum number of providers that are dialled in one search.
const PROVIDER_DIALS_MAX: usize = 8;

/// Maximum number of local-network nodes to remember.
const NEIGHBOURS_MAX: usize = 256;

/// Maximum number of addresses that one peer may announce.
const ADDRESSES_PER_PEER_MAX: usize = 16;

/// Maximum number of relays through which this node is reachable at the same time.
const RELAYS_MAX: usize = 2;

/// Known addresses of this node, nodes on the local network, and searches for providers.
#[derive(Default)]
pub(super) struct Reach {
    /// Addresses at which other nodes have reached this node, and configured addresses.
    confirmed: BTreeSet<Multiaddr>,
    /// Addresses at which other nodes have failed to reach this node.
    failed: BTreeSet<Multiaddr>,
    relays: BTreeSet<PeerId>,
    neighbours: BTreeMap<PeerId, Multiaddr>,
    searches: HashMap<kad::QueryId, (NarHash, HashSet<PeerId>)>,
    /// Archives that still have to be announced.
    to_announce: VecDeque<NarHash>,
    announced: HashSet<NarHash>,
}

impl Reach {
    pub(super) fn reachable(&self) -> Reachable {
        let (via_relay, direct): (BTreeSet<_>, BTreeSet<_>) =
            self.confirmed.iter().cloned().partition(is_relayed);
        match () {
            () if direct.iter().any(is_public)
                || !direct.is_empty() && !via_relay.iter().any(is_public) =>
            {
                Reachable::Yes { at: direct }
            }
            () if !via_relay.is_empty() => Reachable::Relayed { at: via_relay },
            () if !self.failed.is_empty() => Reachable::No { tried: self.failed.clone() },
            () => Reachable::Unknown,
        }
    }

    /// A neighbour that reaches a private address does not make a public relay unnecessary.
    fn needs_relay(&self, relay: &Multiaddr) -> bool {
        // A peer that is itself connected through a relay cannot be used as one.
        !is_relayed(relay)
            && match self.confirmed.is_empty() {
                true => !self.failed.is_empty(),
                false => is_public(relay) && !self.confirmed.iter().any(is_public),
            }
    }

    pub(super) fn neighbours(&self) -> BTreeMap<String, Multiaddr> {
        self.neighbours.iter().map(|(peer, address)| (peer.to_string(), address.clone())).collect()
    }

    /// Schedules the announcement of archives that are in the store.
    pub(super) fn provide(&mut self, nars: impl IntoIterator<Item = NarHash>) {
        for nar in nars {
            if self.announced.len() + self.to_announce.len() < ANNOUNCED_ARCHIVES_MAX
                && !self.announced.contains(&nar)
                && !self.to_announce.contains(&nar)
            {
                self.to_announce.push_back(nar);
            }
        }
    }
}

impl Driver {
    /// Handles events about addresses and providers.
    pub(super) fn discovered(&mut self, event: SwarmEvent<BehaviourEvent>) {
        let before = self.reach.reachable();
        match event {
            SwarmEvent::ExternalAddrConfirmed { address } => {
                self.reach.failed.remove(&address);
                self.reach.confirmed.insert(address);
                // Earlier announcements do not contain the new address, so they are repeated.
                let announced = std::mem::take(&mut self.reach.announced);
                self.reach.to_announce.extend(announced);
                self.reserve_relays();
            }
            SwarmEvent::ExternalAddrExpired { address } => {
                _ = self.reach.confirmed.remove(&address)
            }
            SwarmEvent::Behaviour(BehaviourEvent::Reach(autonat::v2::client::Event {
                tested_addr,
                result: Err(_),
                ..
            })) => {
                if self.reach.failed.len() < ADDRESSES_PER_PEER_MAX
                    && !self.reach.confirmed.contains(&tested_addr)
                {
                    self.reach.failed.insert(tested_addr);
                }
                self.reserve_relays();
            }
            SwarmEvent::Behaviour(BehaviourEvent::Identify(identify::Event::Received {
                peer_id,
                info,
                ..
            })) => self.identified(peer_id, info),
            SwarmEvent::Behaviour(BehaviourEvent::Mdns(mdns::Event::Discovered(found))) => {
                for (peer, address) in found {
                    self.neighbour(peer, address);
                }
            }
            SwarmEvent::Behaviour(BehaviourEvent::Mdns(mdns::Event::Expired(gone))) => {
                for (peer, address) in gone {
                    if self.reach.neighbours.get(&peer) == Some(&address) {
                        self.reach.neighbours.remove(&peer);
                    }
                }
            }
            SwarmEvent::Behaviour(BehaviourEvent::Kad(event)) => self.hash_table(event),
            _ => {}
        }
        let reachable = self.reach.reachable();
        if reachable != before {
            self.emit(NodeEvent::Reachable { reachable });
        }
    }

    fn neighbour(&mut self, peer: PeerId, address: Multiaddr) {
        // One dial is enough, because nodes on the local network announce themselves repeatedly.
        if !self.connected.contains_key(&peer) && !self.dials.contains(&peer) {
            self.dial_named(peer, vec![address.clone()]);
        }
        if self.reach.neighbours.len() < NEIGHBOURS_MAX {
            self.reach.neighbours.entry(peer).or_insert(address);
        }
    }

    fn identified(&mut self, peer: PeerId, info: identify::Info) {
        let behaviour = self.swarm.behaviour_mut();
        if behaviour.kad.protocol_names().iter().any(|name| info.protocols.contains(name)) {
            for address in info.listen_addrs.into_iter().take(ADDRESSES_PER_PEER_MAX) {
                behaviour.kad.add_address(&peer, address);
            }
        }
        if info.protocols.contains(&crate::RELAY_HOP) {
            self.reach.relays.insert(peer);
            self.reserve_relays();
        }
    }

    /// Asks peers to relay connections to this node if it is not reachable.
    fn reserve_relays(&mut self) {
        let relays =
            self.reach.relays.iter().filter_map(|relay| Some((*relay, self.connected.get(relay)?)));
        let mut relays =
            Vec::from_iter(relays.filter(|(_, link)| self.reach.needs_relay(&link.address)));
        relays.sort_by_key(|(_, link)| !is_public(&link.address));
        let relays = relays.into_iter().take(RELAYS_MAX).map(|(relay, link)| {
            let without = link.address.iter().filter(|part| !matches!(part, Protocol::P2p(_)));
            without.collect::<Multiaddr>().with(Protocol::P2p(relay)).with(Protocol::P2pCircuit)
        });
        for address in relays.collect::<Vec<_>>() {
            let is_listening = self.swarm.listeners().any(|listener| listener == &address);
            if !is_listening && let Err(error) = self.swarm.listen_on(address) {
                self.warn(&error);
            }
        }
    }

    /// Searches the DHT for providers of an archive.
    pub(super) fn search(&mut self, nar: NarHash) {
        let query = self.swarm.behaviour_mut().kad.get_providers(crate::provider_key(&nar));
        self.reach.searches.insert(query, (nar, HashSet::new()));
    }

    fn hash_table(&mut self, event: kad::Event) {
        match event {
            kad::Event::InboundRequest {
                request: kad::InboundRequest::AddProvider { record: Some(record) },
                // Accept only keys of the same length as an archive hash, so that peers cannot
                // store arbitrary data here.
            } if record.key.as_ref().len() == blake3::OUT_LEN => {
                let _ = self.swarm.behaviour_mut().kad.store_mut().add_provider(record);
            }
            kad::Event::OutboundQueryProgressed {
                id,
                result: kad::QueryResult::GetProviders(result),
                step,
                ..
            } => {
                if let Ok(kad::GetProvidersOk::FoundProviders { providers, .. }) = result {
                    self.dial_providers(id, providers);
                }
                if step.last
                    && let Some((nar, _)) = self.reach.searches.remove(&id)
                {
                    self.input(Input::SearchEnded { nar });
                }
            }
            _ => {}
        }
    }

    fn dial_providers(&mut self, query: kad::QueryId, providers: HashSet<PeerId>) {
        let own = self.id();
        let Some((_, dialled)) = self.reach.searches.get_mut(&query) else { return };
        for peer in providers {
            if peer != own && dialled.len() < PROVIDER_DIALS_MAX && dialled.insert(peer) {
                // No addresses are needed here, because the DHT supplies them while the
                // search is running.
                let _ = self.swarm.dial(peer);
            }
        }
    }

    /// Announces some of the archives in the store.
    pub(super) fn announce(&mut self) {
        // If the routing table is empty, no peer can store the announcement yet.
        if self.reach.to_announce.is_empty()
            || self.swarm.behaviour_mut().kad.kbuckets().all(|bucket| bucket.is_empty())
        {
            return;
        }
        for _ in 0..ANNOUNCEMENTS_AT_ONCE_MAX {
            let Some(nar) = self.reach.to_announce.pop_front() else { return };
            if serves(&self.store, &nar)
                && self.swarm.behaviour_mut().kad.start_providing(crate::provider_key(&nar)).is_ok()
            {
                self.reach.announced.insert(nar);
            }
        }
    }
}

/// Returns `true` if an address goes through a relay.
fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

fn is_public(address: &Multiaddr) -> bool {
    let ip = match address.iter().next() {
        Some(Protocol::Ip4(ip)) => ip.into(),
        Some(Protocol::Ip6(ip)) => ip.into(),
        _ => return true,
    };
    access::address::private_network(ip).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_public_address_replaces_a_public_relay() {
        let address = |text| format!("/ip4/{text}").parse::<Multiaddr>().unwrap();
        for (confirmed, is_needed) in [
            ("192.168.0.2", true),
            ("10.0.0.1/p2p-circuit", true),
            ("192.0.2.2", false),
            ("192.0.2.2/p2p-circuit", false),
        ] {
            let reach = Reach { confirmed: [address(confirmed)].into(), ..Reach::default() };
            assert_eq!(reach.needs_relay(&address("192.0.2.1")), is_needed, "{confirmed}");
            assert!(!reach.needs_relay(&address("192.168.0.3")));
        }
    }
}
