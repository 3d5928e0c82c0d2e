//! Makes the tickets of a store's own node, and of the other nodes of its group.

use std::{cmp::Reverse, collections::BTreeMap, net::UdpSocket, path::Path, time::Duration};

use attest::{group::GroupFile, group_settings::LocalGroupSettings, key::Keys};
use futures::StreamExt as _;
use libp2p::{Multiaddr, PeerId};
use protocol::{limits::TICKET_ADDRESSES_MAX, ticket::Ticket};
use trust::group::Document;

use crate::{
    Config,
    addresses::{ip, is_public},
    book,
    driver::{DriverError, NodeStatus, Reachable},
    peers::{PeersError, PeersFile, is_loopback, key_of, without_node},
    relay_rate::RelayRate,
};

/// Time in which the system lists its interfaces.
const INTERFACES_TIME: Duration = Duration::from_millis(300);

/// Returns the ticket of a running node, without its owner's key. A node that does not listen has none.
pub fn from_status(status: &NodeStatus) -> Option<Ticket> {
    from_addresses(&status.node.parse().ok()?, own_addresses(status))
}

/// Returns all addresses of a running node, with the confirmed ones first.
fn own_addresses(status: &NodeStatus) -> Vec<&Multiaddr> {
    let confirmed = match &status.reachable {
        Reachable::Yes { at } | Reachable::Relayed { at } => Vec::from_iter(at),
        Reachable::Unknown | Reachable::No { .. } => Vec::new(),
    };
    [confirmed, by_usefulness(&status.addresses)].concat()
}

/// Puts the addresses of the default routes first. A host of containers has hundreds of others,
/// and a ticket has room for eight.
fn by_usefulness<'a>(listeners: impl IntoIterator<Item = &'a Multiaddr>) -> Vec<&'a Multiaddr> {
    // Connecting a UDP socket only chooses a route, and sends nothing.
    let source = |(any, distant)| {
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((distant, 9)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    let main = [("0.0.0.0", "192.0.2.1"), ("::", "2001:db8::1")].map(source);

    let mut listeners = Vec::from_iter(listeners);
    listeners.sort_by_key(|address| (!main.contains(&ip(address)), *address));
    listeners
}

/// Returns the ticket that the node of the store in `home` will have once it runs.
pub async fn predict(home: &Path, config: &Config) -> Result<Option<Ticket>, DriverError> {
    let config = Config { mdns: Some(false), peers_only: true, ..config.clone() };
    let mut swarm = crate::swarm(&Keys::new(home).node()?, &config, RelayRate::new(None))?;
    while tokio::time::timeout(INTERFACES_TIME, next_address(&mut swarm)).await.is_ok() {}
    let listeners = by_usefulness(swarm.listeners());
    Ok(from_addresses(swarm.local_peer_id(), config.external.iter().chain(listeners)))
}

async fn next_address(swarm: &mut libp2p::Swarm<crate::Behaviour>) {
    while !matches!(swarm.select_next_some().await, libp2p::swarm::SwarmEvent::NewListenAddr { .. })
    {
    }
}

fn from_addresses<'a>(
    node: &PeerId,
    all: impl IntoIterator<Item = &'a Multiaddr>,
) -> Option<Ticket> {
    let mut addresses = Vec::new();
    for address in all.into_iter().map(without_node) {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    // Loopback addresses are useless on other machines. Keep them only if there are no other
    // addresses, so that nodes on the same machine can connect.
    if !addresses.iter().all(is_loopback) {
        addresses.retain(|address| !is_loopback(address));
    }
    addresses.sort_by_key(|address| !is_public(address));
    let addresses =
        Vec::from_iter(addresses.iter().take(TICKET_ADDRESSES_MAX).map(ToString::to_string));
    let node = key_of(node).filter(|_| !addresses.is_empty())?;
    Some(Ticket { node, attester: None, addresses })
}

/// Returns `true` if a node has an address of its own that is valid beyond its local network.
pub fn has_public_address(ticket: &Ticket) -> bool {
    let mut addresses = ticket.addresses.iter().flat_map(|address| address.parse());
    addresses.any(|address| is_public(&address) && !crate::addresses::is_relayed(&address))
}

/// Returns `true` if a document lists a running node as a server, at none of its current addresses.
pub fn has_moved(document: &Document, status: &NodeStatus) -> bool {
    let Some(own) = from_status(status) else { return false };
    let current =
        own_addresses(status).into_iter().map(|address| without_node(address).to_string());
    let current = Vec::from_iter(current);
    let listed = document.terms().peers.iter().flat_map(|ticket| ticket.parse::<Ticket>());
    listed
        .filter(|listed| listed.node == own.node && has_public_address(listed))
        .any(|listed| listed.addresses.iter().all(|address| !current.contains(address)))
}

/// Returns the attester key in the ticket of each named node, by its peer id.
pub fn owners(home: &Path) -> Result<BTreeMap<String, String>, PeersError> {
    let mut peers = PeersFile::new(home).read()?;
    if let Ok(Some(group)) = GroupFile::new(home).read() {
        let listed = group.chain.current().terms().peers.iter().flat_map(|ticket| ticket.parse());
        listed.for_each(|ticket| _ = peers.add_ticket(&ticket));
    }
    Ok(peers.owners)
}

/// Returns `true` if a store knows a node of its group: from the document, its link or its peers.
pub fn knows_nodes(home: &Path, document: &Document) -> bool {
    !document.terms().peers.is_empty()
        || !LocalGroupSettings::read(home).unwrap_or_default().nodes.is_empty()
        || book::read(home).values().any(|entry| entry.group == Some(document.first()))
}

/// Returns the nodes that a document lists, with the most useful for a link first. Links end up in
/// repositories, and only these nodes have agreed to that. `own` is the store's running node.
pub fn listed(home: &Path, document: &Document, own: Option<Ticket>) -> Vec<Ticket> {
    /// A node, with the last hour in which it was online.
    struct Sighting {
        ticket: Ticket,
        hour: u64,
    }
    let own = own.map(|ticket| Sighting { ticket, hour: book::this_hour() });
    let remembered = book::read(home).into_iter().filter_map(|(node, entry)| {
        Some(Sighting { ticket: from_addresses(&node, &entry.addresses)?, hour: entry.seen })
    });

    let listed = document.terms().peers.iter().flat_map(|ticket| ticket.parse());
    let mut all = Vec::from_iter(
        listed.map(|ticket| Sighting { ticket: Ticket { attester: None, ..ticket }, hour: 0 }),
    );
    for mut new in own.into_iter().chain(remembered) {
        let Some(known) = all.iter_mut().find(|known| known.ticket.node == new.ticket.node) else {
            continue;
        };
        new.ticket.addresses.retain(|address| !known.ticket.addresses.contains(address));
        new.ticket.addresses.truncate(TICKET_ADDRESSES_MAX / 2);
        known.ticket.addresses.splice(..0, new.ticket.addresses);
        known.ticket.addresses.truncate(TICKET_ADDRESSES_MAX);
        known.hour = known.hour.max(new.hour);
    }

    all.sort_by_key(|node| Reverse((has_public_address(&node.ticket), node.hour)));
    all.into_iter().map(|node| node.ticket).collect()
}
