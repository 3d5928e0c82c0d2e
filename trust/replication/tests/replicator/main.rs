//! Tests of replication between peers, in virtual time. Statements reach all peers even if messages
//! are lost, and peers that misbehave are banned.
//!
//! * `world.rs`: simulated nodes and the messages between them.
//! * `downloads.rs`: piece-by-piece archive downloads.
//! * `single.rs`: one state machine with scripted inputs.
//! * `random.rs`: one state machine with random inputs.
//! * `rebuild_requests.rs`: rebuild requests and lookups.

mod downloads;
mod random;
mod rebuild_requests;
mod single;
mod world;

use std::{collections::BTreeSet, net::IpAddr, ops::Deref, time::Duration};

use protocol::{
    evidence::{Evidence, Revocation, UnverifiedEvidence},
    feed::Head,
    id::{ActionId, NarHash},
    key::{AttesterKey, SigningKey},
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body, Platform, Signed, Statement},
    time::Time,
};
use replication::{Effect, Input, Misbehaviour, NodeId, Replicator, limits};

use self::world::World;

/// A [`Replicator`] whose invariants are checked after each input.
struct CheckedReplicator(Replicator);

impl CheckedReplicator {
    fn new(follow: impl IntoIterator<Item = AttesterKey>) -> Self {
        Self(Replicator::new(follow.into_iter().collect(), [], BTreeSet::new()))
    }

    /// Adds unknown keys, each with the number of bytes that are already stored for it.
    fn with_unknown(self, stored: impl IntoIterator<Item = (AttesterKey, u64)>) -> Self {
        Self(self.0.with_unknown(stored))
    }

    fn handle(&mut self, input: Input, now: Time) -> Vec<Effect> {
        let effects = self.0.handle(input, now);
        self.0.check();
        effects
    }
}

impl Deref for CheckedReplicator {
    type Target = Replicator;

    fn deref(&self) -> &Replicator {
        &self.0
    }
}

/// Returns a duration in milliseconds, the unit of [`Time`].
const fn millis(duration: Duration) -> u64 {
    duration.as_millis() as u64
}

fn signing_key(n: u8) -> SigningKey {
    SigningKey::from_bytes(&[n; 32])
}

fn key(n: u8) -> AttesterKey {
    AttesterKey::from_signing_key(&signing_key(n))
}

fn node(n: u8) -> NodeId {
    NodeId([n; 32])
}

/// Returns the input that connects a node from a unique address.
fn connection(node: NodeId) -> Input {
    let address = *node.0.first_chunk::<16>().expect("an id is longer than an address");
    Input::Connected { node, address: Some(IpAddr::from(address)) }
}

/// Returns the next statement by attester `n` after `head`. The statement claims that an action
/// produced the output `output_byte`.
fn next_statement(head: &Head, n: u8, output_byte: u8) -> Signed {
    let output = Output { nar: NarHash::from_bytes([output_byte; 32]), size: 96 };
    let platform = |text: &str| Name::new(text).unwrap();
    let body = Body::Built(Attestation {
        action: ActionId::from_bytes([1; 32]),
        outputs: Outputs::from([(Name::out(), output)]),
        execution_proof: None,
        platform: Platform { engine: platform("e"), arch: platform("a"), os: platform("o") },
    });
    let (seq, prev) = (head.len(), head.last());
    Statement { attester: key(n), seq, prev, time: 0, body }.sign(&signing_key(n)).unwrap()
}

/// Returns a feed of `len` statements. If `fork` is `Some((from, variant))`, the feed is a fork
/// that differs from the original feed starting at entry `from`.
fn feed(n: u8, len: u64, fork: Option<(u64, u8)>) -> Vec<Signed> {
    let mut head = Head::empty(key(n));
    let mut feed = Vec::new();
    for seq in 0..len {
        let variant = fork.filter(|(from, _)| seq >= *from).map_or(0, |(_, taste)| taste);
        let signed = next_statement(&head, n, variant);
        head = head.follow(&signed).unwrap();
        feed.push(signed);
    }
    feed
}

fn statement(signed: &Signed) -> UnverifiedEvidence {
    Evidence::Statement(signed.clone()).into()
}

#[test]
fn feeds_replicate_by_requests() {
    let mut world = World::new(3, &[7, 8]);
    world.insert_feed(1, feed(7, 1234, None));
    world.insert_feed(2, feed(8, 5, None));
    // Nodes 1 and 3 are not connected, so all their entries pass through node 2.
    world.connect(1, 2);
    world.connect(2, 3);
    world.run(70_000);
    assert_eq!((world.feed_lens(7), world.feed_lens(8)), (vec![1234; 3], vec![5; 3]));
    assert_eq!(world.nodes[&3].peer.status().missing, 0);
    assert_eq!(world.disconnected, []);
}

#[test]
fn lost_gossip_only_delays_statements() {
    for lost in [false, true] {
        let mut world = World::new(5, &[7]).fully_connected();
        world.run(1000);
        world.gossip_is_lost = lost;
        let all = feed(7, 300, None);
        for signed in &all {
            world.append_locally(1, statement(signed));
        }
        world.run(2000);
        let expected = if lost { vec![300, 0, 0, 0, 0] } else { vec![300; 5] };
        assert_eq!(world.feed_lens(7), expected, "{lost}");
        world.run(62_000);
        assert_eq!(world.feed_lens(7), [300; 5], "{lost}");
    }
}

#[test]
fn gossip_after_gap_requests_missing_entries() {
    let mut world = World::new(2, &[7]).fully_connected();
    world.run(1000);
    let all = feed(7, 300, None);
    world.insert_feed(1, all[..299].to_vec());
    // The next request for heads is not due for a long time, so only gossip can reveal the gap.
    world.append_locally(1, statement(&all[299]));
    world.run(1000);
    assert_eq!(world.feed_lens(7), [300; 2]);
}

#[test]
fn healed_partition_completes_all_feeds() {
    let mut world = World::new(4, &[7, 8]).fully_connected();
    world.run(1000);
    for (a, b) in [(1, 3), (1, 4), (2, 3), (2, 4)] {
        world.disconnect(a, b);
    }
    for (n, attester) in [(1, 7), (4, 8)] {
        feed(attester, 10, None)
            .iter()
            .for_each(|signed| world.append_locally(n, statement(signed)));
    }
    world.run(120_000);
    assert_eq!((world.feed_lens(7), world.feed_lens(8)), (vec![10, 10, 0, 0], vec![0, 0, 10, 10]));
    world.connect(2, 3);
    world.run(5000);
    assert_eq!(
        (world.feed_lens(7)[2], world.feed_lens(8)[1]),
        (10, 10),
        "directly connected nodes get the feeds at once"
    );
    world.run(60_000);
    assert_eq!((world.feed_lens(7), world.feed_lens(8)), (vec![10; 4], vec![10; 4]));
}

/// Both halves of the network learn about an equivocation, no matter where their feeds
/// diverge.
#[test]
fn fork_is_proven_to_all_nodes() {
    for (one, other, from) in [(10, 10, 9), (10, 10, 3), (10, 14, 9), (10, 14, 3), (14, 10, 0)] {
        let mut world = World::new(4, &[7]);
        world.connect(1, 2);
        world.connect(3, 4);
        world.insert_feed(1, feed(7, one, None));
        world.insert_feed(4, feed(7, other, Some((from, 1))));
        world.run(61_000);
        world.connect(2, 3);
        world.run(61_000);
        assert_eq!(world.nodes_with_proof(7), [1, 2, 3, 4], "{one} {other} {from}");
        assert_eq!(world.disconnected, [], "passing on an equivocation is not misbehaviour");
        let before = world.answered_requests;
        world.run(600_000);
        // The heads are requested ten times, over three connections and in both directions.
        assert_eq!(world.answered_requests - before, 60, "only heads are requested");
    }
}

/// A node whose peers have two different forks of a feed detects the equivocation immediately.
#[test]
fn node_between_forks_detects_them() {
    let mut world = World::new(3, &[7]);
    world.insert_feed(1, feed(7, 5, None));
    world.insert_feed(3, feed(7, 5, Some((4, 1))));
    world.connect(1, 2);
    world.connect(2, 3);
    world.run(2000);
    assert_eq!(world.nodes_with_proof(7), [1, 2, 3]);
}

#[test]
fn proof_reaches_node_that_connects_later() {
    let mut world = World::new(3, &[7]);
    world.connect(1, 2);
    world.insert_feed(1, feed(7, 3, None));
    world.run(1000);
    let revocation = Revocation::sign(&signing_key(7), 2);
    world.append_locally(1, Evidence::Revocation(revocation).into());
    world.run(1000);
    world.connect(2, 3);
    world.run(1000);
    for member in world.nodes.values() {
        assert_eq!(member.memory.proofs[&key(7)], [Evidence::Revocation(revocation)]);
    }
}

/// The feeds of unknown keys are relayed, but their outstanding entries do not count as missing.
#[test]
fn unfollowed_feeds_are_replicated() {
    let mut world = World::new(3, &[7]);
    world.connect(1, 2);
    world.connect(2, 3);
    world.insert_feed(1, feed(7, 3, None));
    world.insert_feed(1, feed(9, 30, None));
    world.run(121_000);
    assert_eq!(world.feed_lens(9), [30; 3]);
    let status = world.nodes[&3].peer.status();
    assert_eq!((status.unfollowed_statements, status.statements, status.feeds), (30, 33, 2));
    assert_eq!(status.unknown_bytes, limits::UNKNOWN_FEED_BYTES_MIN);
}

#[test]
fn unresponsive_peer_is_disconnected() {
    let mut world = World::new(3, &[7]);
    world.insert_feed(2, feed(7, 5, None));
    world.connect(1, 2);
    world.unresponsive.insert(2);
    world.run(20_000);
    assert_eq!(world.feed_lens(7), [0, 5, 0]);
    world.insert_feed(3, feed(7, 5, None));
    world.connect(1, 3);
    world.run(1000);
    assert_eq!(world.feed_lens(7), [5; 3], "another peer has the feed");
    world.run(20 * 60_000);
    assert!(
        world.disconnected.contains(&(1, 2, Misbehaviour::Timeout)),
        "{:?}",
        world.disconnected
    );
}
