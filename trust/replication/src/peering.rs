//! Chooses the peers of a node: which known nodes to dial, and which connections to close
//! (SPEC §17.6). The node and the simulator run the same rules.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher as _},
    net::IpAddr,
    time::Duration,
};

use protocol::{swarm::GREETING_NODES_MAX, time::Time};

/// Number of peers that a node dials by its own choice. Incoming peers do not replace them, because
/// an attacker can supply any number of those.
pub const CHOSEN_PEERS: usize = 4;

/// Maximum number of incoming peers, apart from named ones.
pub const INCOMING_PEERS_MAX: usize = 128;

/// Maximum number of incoming peers with one address.
pub const PEERS_PER_ADDRESS_MAX: usize = 48;

/// Maximum number of outgoing peers, including those that searches and downloads have dialled.
pub const OUTGOING_PEERS_MAX: usize = 48;

/// Maximum number of remembered nodes of each unnamed [`Origin`]. With separate limits, hearsay
/// cannot displace the nodes that have answered.
pub const REMEMBERED_MAX: usize = 64;

/// Number of concurrent dials while no outgoing peer is connected.
const DIALS_WHEN_ALONE: usize = 8;

/// Time after which an unused outgoing peer beyond [`CHOSEN_PEERS`] is closed.
const UNUSED_TIMEOUT: Duration = Duration::from_secs(20);

/// Time after which a dial without a result counts as failed.
const DIAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Time for which a command waits for its group's nodes once one of them has connected.
const LISTED_GRACE: Duration = Duration::from_secs(1);

/// The same time while the command has only other peers, which may lack the group's news.
const FIRST_LISTED_GRACE: Duration = Duration::from_secs(5);

/// Minimum duration of a connection after which the peer is dialled again without a pause.
const LASTING: Duration = Duration::from_mins(10);

/// Maximum pause between dials of a node that is urgently needed, for each [`URGENT_GROUP`] of them.
const URGENT_PAUSE_MAX: Duration = Duration::from_secs(5);
const URGENT_GROUP: usize = 16;

/// Maximum pause while the node has too few peers.
const HUNGRY_PAUSE_MAX: Duration = Duration::from_secs(30);

/// Maximum pause otherwise. All users of a large group know the same few nodes.
const PAUSE_MAX: Duration = Duration::from_hours(1);

/// The reason why a node is known, from least to most important.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// A peer has mentioned the node.
    Heard,
    /// The node has answered a dial, or is in the user's link.
    Reached,
    /// The group's document names the node.
    Listed,
    /// The owner has named the node.
    Configured,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Outgoing,
    /// Has the peer's IPv4 address or IPv6 network, unless the connection is relayed.
    Incoming(Option<IpAddr>),
}

/// The known and the connected nodes, by their ids of type `N`.
#[derive(Debug, Clone)]
pub struct Peering<N> {
    /// Makes each node prefer other peers, in an order that an attacker cannot predict.
    salt: u64,
    known: BTreeMap<N, Known>,
    peers: BTreeMap<N, Peer>,
    /// Number of connections so far.
    arrivals: u64,
}

#[derive(Debug, Clone)]
struct Known {
    origin: Origin,
    /// The place in this node's order of preference.
    lot: u64,
    /// The start of the running dial.
    dialled_at: Option<Time>,
    /// The end of the last dial or connection.
    lost_at: Option<Time>,
    /// Number of consecutive dials that have failed.
    failures: u32,
    /// Number of consecutive connections that have not lasted, as with a full server.
    dismissals: u32,
}

#[derive(Debug, Clone)]
struct Peer {
    direction: Direction,
    /// The place in the order of arrival. Many peers can arrive within one tick of the clock.
    arrival: u64,
    since: Time,
    used_at: Time,
    /// `true` if the peer has had the chance to show a pass, and has not done so.
    is_outsider: bool,
}

impl Origin {
    /// Returns `true` if a node always has a place among the peers.
    pub fn is_named(self) -> bool {
        self >= Self::Listed
    }
}

impl<N: Copy + Ord + Hash> Peering<N> {
    pub fn new(salt: u64) -> Self {
        Self { salt, known: BTreeMap::new(), peers: BTreeMap::new(), arrivals: 0 }
    }

    pub fn origin(&self, node: &N) -> Option<Origin> {
        self.known.get(node).map(|known| known.origin)
    }

    pub fn is_named(&self, node: &N) -> bool {
        self.origin(node).is_some_and(Origin::is_named)
    }

    /// Returns the nodes that are at least as important as `origin`.
    pub fn nodes(&self, origin: Origin) -> impl Iterator<Item = N> {
        self.known.iter().filter(move |(_, known)| known.origin >= origin).map(|(node, _)| *node)
    }

    /// Adds a node, or raises its importance. That may displace the least promising one.
    pub fn learn(&mut self, node: N, origin: Origin) {
        if self.origin(&node) >= Some(origin) {
            return;
        }
        let rivals = self.known.iter().filter(|(_, known)| known.origin == origin);
        if !origin.is_named() && rivals.clone().count() >= REMEMBERED_MAX {
            let worst = rivals.max_by_key(|(node, known)| {
                (!self.peers.contains_key(node), known.failures, known.lot)
            });
            if let Some((&worst, _)) = worst {
                self.forget(&worst);
            }
        }
        let mut lot = DefaultHasher::new();
        (self.salt, node).hash(&mut lot);
        let new = Known {
            origin,
            lot: lot.finish(),
            dialled_at: None,
            lost_at: None,
            failures: 0,
            dismissals: 0,
        };
        self.known.entry(node).or_insert(new).origin = origin;
    }

    pub fn forget(&mut self, node: &N) {
        self.known.remove(node);
    }

    /// Ends the pause of a node, because it or this node has a new address.
    pub fn retry(&mut self, node: &N) {
        if let Some(known) = self.known.get_mut(node) {
            *known = Known { lost_at: None, failures: 0, dismissals: 0, ..*known };
        }
    }

    pub fn connected(&mut self, node: N, direction: Direction, now: Time) {
        self.arrivals += 1;
        self.peers.insert(
            node,
            Peer {
                direction,
                arrival: self.arrivals,
                since: now,
                used_at: now,
                is_outsider: false,
            },
        );
        let Some(known) = self.known.get_mut(&node) else { return };
        known.dialled_at = None;
        known.failures = 0;
        if direction == Direction::Outgoing {
            self.learn(node, Origin::Reached);
        }
    }

    pub fn disconnected(&mut self, node: &N, now: Time) {
        if let (Some(peer), Some(known)) = (self.peers.remove(node), self.known.get_mut(node)) {
            let has_lasted = peer.since.after(LASTING) <= now;
            known.dismissals = if has_lasted { 0 } else { known.dismissals.saturating_add(1) };
            known.lost_at = Some(now);
        }
    }

    pub fn dial_failed(&mut self, node: &N, now: Time) {
        if let Some(known) = self.known.get_mut(node) {
            known.fail(now);
        }
    }

    /// Keeps a peer for a while, because it transfers pieces or serves as a relay.
    pub fn used(&mut self, node: &N, now: Time) {
        self.peers.entry(*node).and_modify(|peer| peer.used_at = now);
    }

    /// Marks a peer as one of those that lose their place first.
    pub fn set_outsider(&mut self, node: &N, is_outsider: bool) {
        self.peers.entry(*node).and_modify(|peer| peer.is_outsider = is_outsider);
    }

    fn absent(&self) -> impl Iterator<Item = (&N, &Known)> {
        self.known.iter().filter(|(node, _)| !self.peers.contains_key(node))
    }

    fn unnamed_peers(&self) -> impl Iterator<Item = (&N, &Peer)> {
        self.peers.iter().filter(|(node, _)| !self.is_named(node))
    }

    fn outgoing(&self) -> impl Iterator<Item = (&N, &Peer)> {
        self.unnamed_peers().filter(|(_, peer)| peer.direction == Direction::Outgoing)
    }

    /// Returns the nodes to dial now.
    pub fn dials(&mut self, now: Time) -> Vec<N> {
        let is_overdue =
            |known: &&mut Known| known.dialled_at.is_some_and(|at| at.after(DIAL_TIMEOUT) <= now);
        self.known.values_mut().filter(is_overdue).for_each(|known| known.fail(now));

        // A home that was dialled through a relay is not known, and cannot replace a server.
        let chosen = self.outgoing().filter(|(node, _)| self.known.contains_key(node)).count();
        let is_alone = self.peers.values().all(|peer| peer.direction != Direction::Outgoing);
        let named = self.absent().filter(|(_, known)| known.origin.is_named()).count();
        let urgent = URGENT_PAUSE_MAX * named.div_ceil(URGENT_GROUP).max(1) as u32;
        let pause_max = |known: &Known| match known.origin {
            Origin::Configured => urgent,
            _ if chosen >= CHOSEN_PEERS => PAUSE_MAX,
            Origin::Listed if known.failures > 0 => urgent,
            Origin::Listed | Origin::Reached => HUNGRY_PAUSE_MAX,
            Origin::Heard if is_alone => HUNGRY_PAUSE_MAX,
            Origin::Heard => PAUSE_MAX,
        };
        let (mut due, mut others): (Vec<_>, Vec<_>) = self
            .absent()
            .filter(|(_, known)| known.is_due(pause_max(known), now))
            .partition(|(_, known)| known.origin.is_named());

        let running = self
            .absent()
            .filter(|(_, known)| known.dialled_at.is_some() && !known.origin.is_named());
        let wanted = if is_alone { DIALS_WHEN_ALONE } else { CHOSEN_PEERS };
        others.sort_by_key(|(_, known)| (known.failures(), Reverse(known.origin), known.lot));
        due.extend(others.into_iter().take(wanted.saturating_sub(chosen + running.count())));

        let due = Vec::from_iter(due.into_iter().map(|(node, _)| *node));
        for node in &due {
            self.known.entry(*node).and_modify(|known| known.dialled_at = Some(now));
        }
        due
    }

    /// Returns `true` if a command need not wait for any further node to connect.
    pub fn is_settled(&self, now: Time) -> bool {
        let first_peer = self.peers.values().map(|peer| peer.since).min();
        let listed =
            self.peers.iter().filter(|(node, _)| self.origin(node) == Some(Origin::Listed));
        let first_listed = listed.map(|(_, peer)| peer.since).min();
        let is_grace_over = first_listed.is_some_and(|since| since.after(LISTED_GRACE) <= now)
            || first_peer.is_some_and(|since| since.after(FIRST_LISTED_GRACE) <= now);

        self.absent().filter(|(_, known)| known.lost_at.is_none()).all(|(_, known)| {
            match known.origin {
                Origin::Configured => false,
                Origin::Listed => is_grace_over,
                Origin::Reached | Origin::Heard => first_peer.is_some(),
            }
        })
    }

    /// Returns the peers to disconnect now, and counts them as disconnected.
    pub fn shed(&mut self, now: Time) -> Vec<N> {
        let next = || {
            let node = self.surplus_incoming().or_else(|| self.surplus_outgoing(now))?;
            self.disconnected(&node, now);
            Some(node)
        };
        std::iter::from_fn(next).collect()
    }

    fn surplus_outgoing(&self, now: Time) -> Option<N> {
        let mut peers = Vec::from_iter(self.outgoing());
        peers.sort_by_key(|(node, peer)| (!self.known.contains_key(node), peer.arrival));
        let (node, peer) = peers.iter().skip(CHOSEN_PEERS).min_by_key(|(_, peer)| peer.used_at)?;
        let is_unused = peer.used_at.after(UNUSED_TIMEOUT) <= now;
        (is_unused || peers.len() > OUTGOING_PEERS_MAX).then_some(**node)
    }

    /// Makes room at the expense of outsiders, and of the addresses with the most peers. Their older half stays, so a
    /// flood cannot replace everyone. Of the others, the one that has been idle longest goes.
    fn surplus_incoming(&self) -> Option<N> {
        if self.peers.len() <= PEERS_PER_ADDRESS_MAX {
            return None;
        }
        let mut by_address = BTreeMap::<_, Vec<_>>::new();
        for (node, peer) in self.unnamed_peers() {
            if let Direction::Incoming(address) = peer.direction {
                by_address.entry(address).or_default().push((node, peer));
            }
        }
        let total: usize = by_address.values().map(Vec::len).sum();
        let most = by_address.values().map(Vec::len).max()?;
        if total <= INCOMING_PEERS_MAX && most <= PEERS_PER_ADDRESS_MAX {
            return None;
        }
        // While no single address has too many peers, any outsider can make the room.
        let has_outsider =
            |peers: &Vec<(&N, &Peer)>| peers.iter().any(|(_, peer)| peer.is_outsider);
        if most <= PEERS_PER_ADDRESS_MAX && by_address.values().any(has_outsider) {
            by_address.values_mut().for_each(|peers| peers.retain(|(_, peer)| peer.is_outsider));
        }

        let most = by_address.values().map(Vec::len).max()?;
        let mut peers =
            Vec::from_iter(by_address.into_values().filter(|peers| peers.len() == most).flatten());
        if has_outsider(&peers) {
            peers.retain(|(_, peer)| peer.is_outsider);
        }
        peers.sort_by_key(|(_, peer)| peer.arrival);
        // The latest peer is the one that needs the room.
        peers.pop_if(|(_, peer)| !peer.is_outsider);
        peers[peers.len() / 2..].iter().min_by_key(|(_, peer)| peer.used_at).map(|(node, _)| **node)
    }

    /// Panics if an invariant does not hold. Call this method after [`Peering::shed`].
    pub fn check(&self) {
        let outgoing = self.outgoing().count();
        let incoming = self.unnamed_peers().count() - outgoing;
        assert!(outgoing <= OUTGOING_PEERS_MAX, "{outgoing} outgoing peers");
        assert!(incoming <= INCOMING_PEERS_MAX, "{incoming} incoming peers");
        let remembered = self.known.values().filter(|known| !known.origin.is_named()).count();
        assert!(remembered <= 2 * REMEMBERED_MAX, "{remembered} remembered nodes");
    }
}

/// Returns the connected servers that `peer` should learn of. It needs only a few that are online.
pub fn unmentioned<N: Copy + Ord>(
    peer: &N,
    servers: &BTreeSet<N>,
    mentioned: &BTreeSet<N>,
) -> Vec<N> {
    let wanted = GREETING_NODES_MAX.saturating_sub(mentioned.intersection(servers).count());
    // Each peer gets other servers, which spreads the load.
    let ring = servers.range(peer..).chain(servers.range(..peer));
    ring.filter(|server| *server != peer && !mentioned.contains(server))
        .take(wanted)
        .copied()
        .collect()
}

impl Known {
    fn fail(&mut self, now: Time) {
        if self.dialled_at.take().is_some() {
            self.failures = self.failures.saturating_add(1);
            self.lost_at = Some(now);
        }
    }

    fn failures(&self) -> u32 {
        self.failures.saturating_add(self.dismissals)
    }

    /// The pause doubles with each failure.
    fn is_due(&self, pause_max: Duration, now: Time) -> bool {
        let pause = Duration::from_millis(250 << self.failures().min(16)).min(pause_max);
        self.dialled_at.is_none() && self.lost_at.is_none_or(|at| at.after(pause) <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn incoming(address: u32) -> Direction {
        Direction::Incoming(Some(IpAddr::V4(address.into())))
    }

    #[test]
    fn full_server_admits_each_newcomer_and_keeps_named_and_old_peers() {
        let mut peering = Peering::new(1);
        peering.learn(100, Origin::Listed);
        for node in 0..1000 {
            let now = Time(node.into());
            peering.connected(node, incoming(node), now);
            let shed = peering.shed(now);
            assert_eq!(shed.len(), usize::from(node > 128));
            assert!(shed.iter().all(|gone| (64..node).contains(gone) && *gone != 100), "{shed:?}");
            peering.check();
        }
    }

    #[test]
    fn flood_from_one_address_displaces_only_itself() {
        let mut peering = Peering::new(1);
        for node in 0..1000 {
            peering.connected(node, incoming(node.min(100)), Time(node.into()));
            assert!(peering.shed(Time(node.into())).iter().all(|gone| *gone >= 100));
        }
        assert_eq!(peering.peers.len(), INCOMING_PEERS_MAX);
    }

    #[test]
    fn hearsay_displaces_no_reached_node() {
        let mut peering = Peering::new(1);
        peering.learn(0, Origin::Reached);
        (1..1000).for_each(|node| peering.learn(node, Origin::Heard));
        peering.check();
        assert_eq!(peering.dials(Time(0))[0], 0);
    }

    #[test]
    fn surplus_peer_stays_while_it_is_used() {
        let mut peering = Peering::new(1);
        (0..6).for_each(|node| peering.connected(node, Direction::Outgoing, Time(node)));
        peering.used(&5, Time(15_000));
        assert_eq!(peering.shed(Time(30_000)), [4]);
        assert_eq!(peering.shed(Time(60_000)), [5]);
    }

    #[test]
    fn nearby_peer_does_not_replace_a_distant_listed_node() {
        for origin in [Origin::Configured, Origin::Reached] {
            let mut peering = Peering::new(1);
            peering.learn(0, Origin::Listed);
            peering.learn(1, origin);
            peering.connected(1, Direction::Outgoing, Time(0));
            assert!(!peering.is_settled(Time(4999)) && peering.is_settled(Time(5000)));
        }
    }

    #[test]
    fn dead_listed_node_delays_a_command_only_briefly() {
        let mut peering = Peering::new(1);
        (0..2).for_each(|node| peering.learn(node, Origin::Listed));
        assert_eq!(peering.dials(Time(0)), [0, 1]);
        assert!(!peering.is_settled(Time(3000)));
        peering.connected(1, Direction::Outgoing, Time(3000));
        assert!(!peering.is_settled(Time(3999)) && peering.is_settled(Time(4000)));
    }
}
