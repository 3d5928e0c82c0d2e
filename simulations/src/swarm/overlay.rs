//! The connections that result if every node follows its [`Peering`].

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    mem,
    net::IpAddr,
    time::Duration,
};

use protocol::time::Time;
use replication::peering::{Direction, Origin, Peering, unmentioned};

use crate::seed::Seed;

pub(super) type Id = u16;

/// The servers that the group's document names.
pub(super) const LISTED: [Id; 2] = [0, 1];

/// Share of the nodes that accept connections, in thousandths.
const SERVERS_PER_MILLE: u64 = 150;

/// Mean number of nodes behind one router.
const HOUSEHOLD: usize = 5;

/// Time after which pings reveal a dead connection.
const DETECTION_TIME: Duration = Duration::from_secs(45);

/// Interval at which a node reviews unchanged connections. Real nodes are quicker.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Overlay {
    nodes: Vec<Node>,
    /// The dead connections that one end has yet to notice, oldest first.
    losses: VecDeque<Loss>,
    pub(super) peers_max: usize,
}

struct Node {
    is_server: bool,
    /// `None` while the node is offline.
    address: Option<IpAddr>,
    peering: Peering<Id>,
    /// The peers as this node sees them, with the servers that it has mentioned to each.
    peers: BTreeMap<Id, BTreeSet<Id>>,
    /// The peers that are servers.
    servers: BTreeSet<Id>,
    has_new_servers: bool,
    review_at: Time,
}

struct Loss {
    noticed_at: Time,
    node: Id,
    peer: Id,
}

impl Node {
    fn offline(is_server: bool, peering: Peering<Id>) -> Self {
        Self {
            is_server,
            address: None,
            peering,
            peers: BTreeMap::new(),
            servers: BTreeSet::new(),
            has_new_servers: false,
            review_at: Time(0),
        }
    }

    fn lose(&mut self, peer: Id, now: Time) {
        self.peering.disconnected(&peer, now);
        self.peers.remove(&peer);
        self.has_new_servers |= self.servers.remove(&peer);
        self.review_at = now;
    }
}

impl Overlay {
    pub(super) fn new(count: Id, seed: &mut Seed) -> Self {
        let node = |id| {
            let mut peering = Peering::new(0);
            for listed in LISTED.into_iter().filter(|listed| *listed != id) {
                peering.learn(listed, Origin::Listed);
            }
            Node::offline(LISTED.contains(&id) || seed.chance(SERVERS_PER_MILLE), peering)
        };
        Self { nodes: (0..count).map(node).collect(), losses: VecDeque::new(), peers_max: 0 }
    }

    fn node(&self, id: Id) -> &Node {
        &self.nodes[usize::from(id)]
    }

    fn node_mut(&mut self, id: Id) -> &mut Node {
        &mut self.nodes[usize::from(id)]
    }

    pub(super) fn is_server(&self, id: Id) -> bool {
        self.node(id).is_server
    }

    pub(super) fn online(&self) -> impl Iterator<Item = Id> {
        (0..self.nodes.len() as Id).filter(|id| self.node(*id).address.is_some())
    }

    /// Returns the peers to which a node has a working connection.
    pub(super) fn peers(&self, id: Id) -> impl Iterator<Item = Id> {
        self.node(id)
            .peers
            .keys()
            .copied()
            .filter(move |peer| self.node(*peer).peers.contains_key(&id))
    }

    /// Starts a node that has kept only its address book. A laptop is behind another router each time.
    pub(super) fn start(&mut self, id: Id, seed: &mut Seed) {
        let router = self.nodes.len() + seed.below(self.nodes.len() / HOUSEHOLD);
        let node = self.node_mut(id);
        node.address =
            Some(IpAddr::V4(if node.is_server { u32::from(id) } else { router as u32 }.into()));
        let book = mem::replace(&mut node.peering, Peering::new(seed.draw()));
        for origin in [Origin::Listed, Origin::Reached, Origin::Heard] {
            book.nodes(origin).for_each(|known| node.peering.learn(known, origin));
        }
    }

    /// Stops a node without notice to its peers.
    pub(super) fn kill(&mut self, id: Id, now: Time) {
        let noticed_at = now.after(DETECTION_TIME);
        self.losses.extend(Vec::from_iter(self.peers(id).map(|node| Loss {
            noticed_at,
            node,
            peer: id,
        })));
        let node = self.node_mut(id);
        *node = Node::offline(node.is_server, node.peering.clone());
    }

    pub(super) fn step(&mut self, now: Time) {
        while let Some(Loss { node, peer, .. }) =
            self.losses.pop_front_if(|loss| loss.noticed_at <= now)
        {
            if !self.node(peer).peers.contains_key(&node) {
                self.node_mut(node).lose(peer, now);
            }
        }
        for id in Vec::from_iter(self.online()) {
            if self.node(id).review_at <= now {
                self.node_mut(id).review_at = now.after(REVIEW_INTERVAL);
                for peer in self.node_mut(id).peering.dials(now) {
                    self.dial(id, peer, now);
                }
                self.shed(id, now);
                self.node(id).peering.check();
            }
            if mem::take(&mut self.node_mut(id).has_new_servers) {
                for peer in Vec::from_iter(self.peers(id)) {
                    self.greet(id, peer);
                }
            }
        }
    }

    /// A dial of a dead server gets no answer at all.
    fn dial(&mut self, id: Id, server: Id, now: Time) {
        assert!(self.is_server(server), "{id} dials {server}, which is behind a router");
        if self.node(server).address.is_some() {
            self.connect(id, server, Direction::Outgoing, now);
            self.connect(server, id, Direction::Incoming(self.node(id).address), now);
            self.shed(server, now);
            assert!(self.node(server).peers.contains_key(&id), "{server} turns {id} away");
            self.greet(id, server);
            self.greet(server, id);
        }
    }

    fn connect(&mut self, id: Id, peer: Id, direction: Direction, now: Time) {
        let is_server = self.is_server(peer);
        let node = self.node_mut(id);
        node.peering.connected(peer, direction, now);
        node.peers.insert(peer, BTreeSet::new());
        if is_server {
            node.peering.learn(peer, Origin::Heard);
            node.has_new_servers |= node.servers.insert(peer);
        }
    }

    fn shed(&mut self, id: Id, now: Time) {
        for peer in self.node_mut(id).peering.shed(now) {
            self.node_mut(id).lose(peer, now);
            self.node_mut(peer).lose(id, now);
        }
        self.peers_max = self.peers_max.max(self.node(id).peers.len());
    }

    fn greet(&mut self, id: Id, peer: Id) {
        let Node { peers, servers, .. } = self.node_mut(id);
        let Some(mentioned) = peers.get_mut(&peer) else { return };
        let news = unmentioned(&peer, servers, mentioned);
        mentioned.retain(|server| servers.contains(server));
        mentioned.extend(&news);
        for server in news {
            self.node_mut(peer).peering.learn(server, Origin::Heard);
        }
    }
}
