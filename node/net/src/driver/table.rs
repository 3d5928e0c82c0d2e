//! Announces archives in the distributed hash table (DHT), and finds their providers (SPEC §18.4).
//! Its records need not be trusted, because archives are verified.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet, VecDeque},
};

use attest::read_access::ReadAccess;
use libp2p::{
    PeerId, identify,
    kad::{self, store::RecordStore as _},
};
use protocol::{id::NarHash, statement::Body};
use replication::Input;
use store::LookupError;
use tracing::{debug, trace};

use super::{Driver, Reachable, kept::serves};

/// Maximum number of archives that this node announces.
const ANNOUNCED_ARCHIVES_MAX: usize = 8192;

/// Maximum number of archives that are announced in one call to [`Driver::announce`].
const ANNOUNCEMENTS_AT_ONCE_MAX: usize = 8;

/// Number of running queries at which announcements pause.
const QUERIES_MAX: usize = 64;

/// Maximum number of providers that are dialled in one search.
const PROVIDER_DIALS_MAX: usize = 8;

/// Maximum number of addresses that one peer may announce.
const ADDRESSES_PER_PEER_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Table {
    searches: HashMap<kad::QueryId, Search>,
    /// The archives to announce, with the latest first.
    provided: VecDeque<NarHash>,
    /// Those of them that still have to be announced.
    due: HashSet<NarHash>,
    /// The keys of the others.
    announced: HashMap<NarHash, kad::RecordKey>,
}

struct Search {
    nar: NarHash,
    dialled: HashSet<PeerId>,
}

impl Table {
    /// Schedules the announcement of archives. The last one comes first.
    pub(super) fn provide(&mut self, nars: impl IntoIterator<Item = NarHash>) {
        for nar in nars {
            if !self.announced.contains_key(&nar) && self.due.insert(nar) {
                self.provided.push_front(nar);
            }
        }
    }

    /// Schedules all announcements again, because they are outdated or lost.
    pub(super) fn repeat_announcements(&mut self) {
        self.due.extend(&self.provided);
    }
}

impl Driver {
    /// Returns the key of an archive. That of a private group reveals nothing.
    fn table_key(&self, nar: &NarHash) -> kad::RecordKey {
        match self.group.read_access {
            ReadAccess::Group(secret) => kad::RecordKey::new(&secret.table_key(nar)),
            ReadAccess::Everyone | ReadAccess::Nobody => kad::RecordKey::new(nar.as_bytes()),
        }
    }

    /// Adds a peer to the routing table. Returns `false` if the peer does not serve the DHT.
    pub(super) fn add_to_table(&mut self, peer: PeerId, info: &identify::Info) -> bool {
        let kad = &mut self.swarm.behaviour_mut().kad;
        if !kad.protocol_names().iter().any(|name| info.protocols.contains(name)) {
            kad.remove_peer(&peer);
            return false;
        }
        // libp2p keeps every address that a peer has ever announced.
        let is_bloated = kad.kbucket(peer).is_some_and(|bucket| {
            let mut entries = bucket.iter().filter(|entry| *entry.node.key.preimage() == peer);
            entries.any(|entry| entry.node.value.len() > 2 * ADDRESSES_PER_PEER_MAX)
        });
        if is_bloated {
            kad.remove_peer(&peer);
        }
        for address in info.listen_addrs.iter().take(ADDRESSES_PER_PEER_MAX) {
            kad.add_address(&peer, address.clone());
        }
        true
    }

    /// Schedules the announcement of the shared archives in the store. Packages and their sources
    /// are larger than most steps, so the largest come first.
    pub(super) fn provide_stored(&mut self) -> Result<(), LookupError> {
        let mut archives = self.store.archives()?;
        archives.sort_by_key(|archive| Reverse(archive.size));
        let shared =
            archives.iter().map(|archive| archive.hash).filter(|nar| self.store.is_shared_nar(nar));
        self.table.provide(Vec::from_iter(shared.take(ANNOUNCED_ARCHIVES_MAX)).into_iter().rev());
        Ok(())
    }

    /// Schedules the announcement of the inputs and outputs in this node's feed, from entry `from` on.
    pub(super) fn provide_own(&mut self, from: u64) -> Result<(), LookupError> {
        let Some(own) = self.own else { return Ok(()) };
        let len = self.replicator.head(&own).map_or(0, |head| head.len);
        let from = from.max(len.saturating_sub(ANNOUNCED_ARCHIVES_MAX as u64));
        for signed in self.store.statements(&own, from) {
            if let Body::Built(built) = &signed?.statement().body {
                let action = self.store.action(&built.action)?;
                self.table.provide(action.iter().flat_map(|action| action.inputs().copied()));
                self.table.provide(built.outputs.values().map(|output| output.nar));
            }
        }
        Ok(())
    }

    /// Sends some of the scheduled announcements.
    pub(super) fn announce(&mut self) {
        while self.table.provided.len() > ANNOUNCED_ARCHIVES_MAX {
            if let Some(oldest) = self.table.provided.pop_back() {
                self.withdraw(&oldest);
            }
        }
        let is_reachable =
            matches!(self.reach.reachable(), Reachable::Yes { .. } | Reachable::Relayed { .. });
        let kad = &mut self.swarm.behaviour_mut().kad;
        // If the routing table is empty, no peer can store the announcement yet.
        if self.table.due.is_empty()
            || !is_reachable
            || self.group.read_access == ReadAccess::Nobody
            || kad.iter_queries().count() >= QUERIES_MAX
            || kad.kbuckets().all(|bucket| bucket.is_empty())
        {
            return;
        }
        let due = self.table.provided.iter().filter(|nar| self.table.due.contains(nar));
        for nar in Vec::from_iter(due.take(ANNOUNCEMENTS_AT_ONCE_MAX).copied()) {
            self.withdraw(&nar);
            let key = self.table_key(&nar);
            let is_offered = serves(&self.store, &nar) || self.downloads.file(&nar).is_some();
            if is_offered && self.swarm.behaviour_mut().kad.start_providing(key.clone()).is_ok() {
                trace!(%nar, "announcing an archive");
                self.table.announced.insert(nar, key);
            } else {
                self.table.provided.retain(|other| *other != nar);
            }
        }
    }

    fn withdraw(&mut self, nar: &NarHash) {
        self.table.due.remove(nar);
        if let Some(key) = self.table.announced.remove(nar) {
            self.swarm.behaviour_mut().kad.stop_providing(&key);
        }
    }

    /// Searches the DHT for providers of an archive.
    pub(super) fn search(&mut self, nar: NarHash) {
        debug!(%nar, "searching for providers");
        let key = self.table_key(&nar);
        let query = self.swarm.behaviour_mut().kad.get_providers(key);
        self.table.searches.insert(query, Search { nar, dialled: HashSet::new() });
    }

    /// Ends the searches of a swarm that has been replaced.
    pub(super) fn abandon_searches(&mut self) {
        for (_, Search { nar, .. }) in std::mem::take(&mut self.table.searches) {
            self.input(Input::SearchEnded { nar });
        }
    }

    pub(super) fn on_table_event(&mut self, event: kad::Event) {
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
                    && let Some(Search { nar, .. }) = self.table.searches.remove(&id)
                {
                    self.input(Input::SearchEnded { nar });
                }
            }
            _ => {}
        }
    }

    fn dial_providers(&mut self, query: kad::QueryId, providers: HashSet<PeerId>) {
        let own = self.id();
        let Some(Search { nar, dialled }) = self.table.searches.get_mut(&query) else { return };
        for peer in
            providers.into_iter().filter(|peer| *peer != own && !self.connected.contains_key(peer))
        {
            if dialled.len() < PROVIDER_DIALS_MAX && dialled.insert(peer) {
                debug!(%nar, %peer, "found a provider");
                self.downloads.provider_found(nar, peer);
                // No addresses are needed here, because the DHT supplies them while the
                // search is running.
                let _ = self.swarm.dial(peer);
            }
        }
    }
}
