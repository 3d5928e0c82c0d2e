//! A node's network protocols and their settings.
//!
//! | Protocol | Purpose | Limits |
//! |---|---|---|
//! | allow list | with `peersOnly`, refuse everyone except the configured peers | |
//! | connection limits | refuse excess connections | [`INCOMING_MAX`], [`crate::gate::MEMORY_MAX`] and others |
//! | handshakes | refuse excess handshakes from one address | |
//! | gate | refuse private addresses advertised by peers | |
//! | gossipsub | new statements, rebuild requests | validation before forwarding, scores |
//! | identify, ping | information about peers, dead connections | [`PING_TIMEOUT`] |
//! | kademlia | providers of archives | the class's budget for 24 hours, no other records |
//! | mDNS | nodes on the local network | one dial for each announcement |
//! | autonat 2 | test whether this node is reachable | eight addresses |
//! | relay, dcutr | nodes that cannot be reached directly | the class's budget |
//! | Assize's own | requests, pieces of archives | see `driver.rs` |

#![expect(unreachable_code, reason = "libp2p's macro also forwards events that cannot occur")]

use std::{error::Error, num::NonZeroU32, time::Duration};

use libp2p::{
    Multiaddr, PeerId, StreamProtocol,
    allow_block_list::{self, AllowedPeers},
    autonat, connection_limits, dcutr,
    gossipsub::{
        self, IdentTopic, MessageAuthenticity, MessageId, PeerScoreParams, PeerScoreThresholds,
        TopicScoreParams, ValidationMode, WhitelistSubscriptionFilter,
    },
    identify,
    identity::Keypair,
    kad, mdns, ping, relay,
    swarm::{NetworkBehaviour, behaviour::toggle::Toggle},
};
use protocol::{limits, message};
use replication::peering::{INCOMING_PEERS_MAX, OUTGOING_PEERS_MAX};

use super::{
    BLOB, Config, QUERY,
    classes::{Budget, Classes},
    gate::Gate,
    handshakes,
    providers::Providers,
    relay_client, streams,
};

/// Name and version of Assize's protocols, as reported by `identify`.
const FAMILY: &str = "/assize/1";

/// Stream protocol of the distributed hash table.
const KAD: StreamProtocol = StreamProtocol::new("/assize/kad/1");

/// Stream protocol that a node supports if it relays connections for other nodes.
pub(crate) const RELAY_HOP: StreamProtocol = relay::HOP_PROTOCOL_NAME;

/// Maximum number of incoming connections whose peer is not known yet.
/// A connection stays in this state for at most [`CONNECT_TIMEOUT`](super::CONNECT_TIMEOUT).
const PENDING_INCOMING_MAX: u32 = 512;

/// Maximum number of connections to one peer: relayed, direct, dead after a move, and for tests.
/// A test needs one for its requests and one for each address, and fails if that one is refused.
const PER_PEER_MAX: u32 = 8;

/// Limits on established connections. Named peers are exempt. The driver sheds peers before these
/// limits would refuse a newcomer.
const INCOMING_MAX: u32 = PER_PEER_MAX * (INCOMING_PEERS_MAX as u32 + 1);
const OUTGOING_MAX: u32 = PER_PEER_MAX * OUTGOING_PEERS_MAX as u32 + INCOMING_PEERS_MAX as u32;

/// Timeout for a ping. The second failure in a row closes the connection.
const PING_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum number of connections that this node relays for one peer.
const CIRCUITS_PER_PEER_MAX: usize = 16;

/// Interval at which the routing table of the DHT is refreshed, which dials many nodes.
const BOOTSTRAP_INTERVAL: Duration = Duration::from_hours(1);

/// Lifetime of a provider record. The provider republishes the record every [`PROVIDER_INTERVAL`].
const PROVIDER_LIFETIME: Duration = Duration::from_secs(24 * 3600);
const PROVIDER_INTERVAL: Duration = Duration::from_secs(8 * 3600);

/// Timeout for a DHT lookup.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// All of a node's protocols.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    /// With `peersOnly`, the configured peers. All other connections are refused.
    pub(crate) allowed: Toggle<allow_block_list::Behaviour<AllowedPeers>>,
    pub(crate) limits: connection_limits::Behaviour,
    handshakes: handshakes::Behaviour,
    pub(crate) gate: Gate,
    pub(crate) gossip:
        gossipsub::Behaviour<gossipsub::IdentityTransform, WhitelistSubscriptionFilter>,
    pub(crate) kad: kad::Behaviour<Providers>,
    pub(crate) reach: autonat::v2::client::Behaviour,
    reach_others: autonat::v2::server::Behaviour,
    pub(crate) relayed: relay_client::Behaviour,
    pub(crate) relay: Toggle<relay::Behaviour>,
    dcutr: dcutr::Behaviour,
    pub(crate) identify: identify::Behaviour,
    ping: ping::Behaviour,
    mdns: Toggle<mdns::tokio::Behaviour>,
    pub(crate) streams: streams::Behaviour,
}

/// Returns the gossip topic for statements.
pub(crate) fn feeds_topic() -> IdentTopic {
    IdentTopic::new(message::FEED_TOPIC)
}

/// Returns the gossip topic for rebuild requests.
pub(crate) fn rebuild_requests_topic() -> IdentTopic {
    IdentTopic::new(message::REBUILD_REQUEST_TOPIC)
}

/// Returns the topics to which a node subscribes.
pub(super) fn topics() -> [IdentTopic; 3] {
    [feeds_topic(), rebuild_requests_topic(), IdentTopic::new(protocol::compat::WISH_TOPIC)]
}

impl Behaviour {
    /// Creates the protocols for the node with the given key.
    pub(crate) fn new(
        key: &Keypair,
        relayed: relay::client::Behaviour,
        gate: Gate,
        classes: &Classes,
        config: &Config,
    ) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let local = key.public().to_peer_id();
        let mdns = match config.mdns {
            Some(false) => None,
            // If mDNS is not available, nodes can still be found by their addresses.
            Some(true) | None => mdns::tokio::Behaviour::new(mdns::Config::default(), local).ok(),
        };
        let relay = match config.relay {
            Some(false) => None,
            Some(true) | None => Some(relay::Behaviour::new(local, relay_config(classes))),
        };
        let limits = connection_limits::ConnectionLimits::default()
            .with_max_pending_incoming(Some(PENDING_INCOMING_MAX))
            .with_max_established_incoming(Some(INCOMING_MAX))
            .with_max_established_outgoing(Some(OUTGOING_MAX))
            .with_max_established_per_peer(Some(PER_PEER_MAX));
        let identify = identify::Config::new(FAMILY.into(), key.public())
            .with_agent_version(format!("assize/{}", env!("CARGO_PKG_VERSION")));
        Ok(Self {
            allowed: config.peers_only.then(allow_block_list::Behaviour::default).into(),
            limits: connection_limits::Behaviour::new(limits),
            handshakes: handshakes::Behaviour::default(),
            gate,
            gossip: gossip()?,
            kad: kademlia(local, classes.clone()),
            reach: autonat::v2::client::Behaviour::default(),
            reach_others: autonat::v2::server::Behaviour::default(),
            relayed: relay_client::Behaviour(relayed),
            relay: relay.into(),
            dcutr: dcutr::Behaviour::new(local),
            identify: identify::Behaviour::new(identify),
            ping: ping::Behaviour::new(ping::Config::new().with_timeout(PING_TIMEOUT)),
            mdns: mdns.into(),
            streams: streams::Behaviour::new(vec![
                BLOB,
                QUERY,
                crate::COMPRESSED,
                crate::EXECUTE,
                crate::SWARM,
            ]),
        })
    }
}

/// Allows circuits of any length, because `relay_rate.rs` limits their traffic.
fn relay_config(classes: &Classes) -> relay::Config {
    // libp2p's rates would lock out an office for an hour.
    const BURST: NonZeroU32 = NonZeroU32::new(64).expect("the number is not zero");
    let [for_reservations, for_circuits] = [classes.clone(), classes.clone()];
    let may_reserve = move |peer, _: &Multiaddr, _| for_reservations.budget(&peer).circuits > 0;
    let may_connect = move |peer, _: &Multiaddr, _| for_circuits.allows_circuit(&peer);

    // One class must not reach these totals, which would lock out the others.
    let config = relay::Config {
        max_reservations: (INCOMING_MAX + OUTGOING_MAX) as usize,
        max_circuits: 4 * Budget::FULL.circuits,
        max_circuits_per_peer: CIRCUITS_PER_PEER_MAX,
        max_circuit_duration: Duration::from_hours(24),
        max_circuit_bytes: 0,
        reservation_rate_limiters: vec![Box::new(may_reserve)],
        circuit_src_rate_limiters: vec![Box::new(may_connect)],
        ..relay::Config::default()
    };
    config
        .reservation_rate_per_ip(BURST, Duration::from_secs(1))
        .circuit_src_per_ip(BURST, Duration::from_secs(1))
}

/// Creates the DHT. It stores only provider records. These need not be trusted, because
/// every downloaded archive is checked against its hash.
fn kademlia(local: PeerId, classes: Classes) -> kad::Behaviour<Providers> {
    let mut config = kad::Config::new(KAD);
    config
        .set_query_timeout(SEARCH_TIMEOUT)
        .disjoint_query_paths(true)
        .set_periodic_bootstrap_interval(Some(BOOTSTRAP_INTERVAL))
        // The driver filters the records that peers send.
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_provider_record_ttl(Some(PROVIDER_LIFETIME))
        .set_provider_publication_interval(Some(PROVIDER_INTERVAL));
    kad::Behaviour::with_config(local, Providers::new(local, classes), config)
}

/// Creates the gossip protocol. Messages are validated before they are forwarded, queues are
/// bounded, and only Assize's own topics are allowed.
fn gossip() -> Result<
    gossipsub::Behaviour<gossipsub::IdentityTransform, WhitelistSubscriptionFilter>,
    Box<dyn std::error::Error + Send + Sync>,
> {
    let config = gossipsub::ConfigBuilder::default()
        // Statements are signed by their attesters, so the sender of a message does not matter.
        .validation_mode(ValidationMode::Anonymous)
        .validate_messages()
        .message_id_fn(|message| MessageId::from(&blake3::hash(&message.data).as_bytes()[..20]))
        .max_transmit_size(limits::GOSSIP_BYTES_MAX + 1024)
        .duplicate_cache_time(Duration::from_secs(300))
        .flood_publish(false)
        .connection_handler_queue_len(256)
        .publish_queue_duration(Duration::from_secs(30))
        .forward_queue_duration(Duration::from_secs(10))
        .build()?;
    let topics = topics().map(|topic| topic.hash());
    let only_ours = WhitelistSubscriptionFilter(topics.iter().cloned().collect());
    let mut gossip = gossipsub::Behaviour::new_with_subscription_filter(
        MessageAuthenticity::Anonymous,
        config,
        only_ours,
    )?;
    let scores = TopicScoreParams {
        // In a quiet network, peers deliver few messages, and must not be penalised for that.
        mesh_message_deliveries_weight: 0.0,
        mesh_failure_penalty_weight: 0.0,
        // A few rejected messages are enough for a peer to be ignored.
        invalid_message_deliveries_weight: -100.0,
        invalid_message_deliveries_decay: 0.99,
        ..TopicScoreParams::default()
    };
    let params = PeerScoreParams {
        topics: topics.map(|topic| (topic, scores.clone())).into(),
        // An office shares one address. Peers that crowd the mesh can hide nothing, because
        // greetings reveal lost news.
        ip_colocation_factor_weight: 0.0,
        ..PeerScoreParams::default()
    };
    let thresholds = PeerScoreThresholds {
        gossip_threshold: -100.0,
        publish_threshold: -400.0,
        graylist_threshold: -800.0,
        ..PeerScoreThresholds::default()
    };
    gossip.with_peer_score(params, thresholds)?;
    Ok(gossip)
}
