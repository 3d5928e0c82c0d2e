//! A node's network protocols and their settings.
//!
//! | Protocol | Purpose | Limits |
//! |---|---|---|
//! | allow list | with `peersOnly`, refuse everyone except the configured peers | |
//! | connection limits | refuse excess connections | [`CONNECTIONS_MAX`], [`crate::gate::MEMORY_MAX`] and others |
//! | addresses | refuse excess connections from one address | [`INCOMING_PER_ADDRESS_MAX`] and others |
//! | gate | refuse private addresses advertised by peers | |
//! | gossipsub | new statements, rebuild requests | validation before forwarding, scores |
//! | identify, ping | information about peers | libp2p's defaults |
//! | kademlia | providers of archives | `PROVIDED_MAX` keys for 24 hours, no other records |
//! | mDNS | nodes on the local network | one dial for each announcement |
//! | autonat 2 | test whether this node is reachable | eight addresses |
//! | relay, dcutr | nodes that cannot be reached directly | 128 KiB and two minutes per circuit |
//! | Assize's own | requests, pieces of archives | see `driver.rs` |

use std::{
    collections::HashSet,
    error::Error,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    time::Duration,
};

use libp2p::{
    PeerId, StreamProtocol,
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
use protocol::{id::NarHash, limits, message};

use super::{BLOB, Config, QUERY, addresses, gate::Gate, providers::Providers, streams};

/// Name and version of Assize's protocols, as reported by `identify`.
const FAMILY: &str = "/assize/1";

/// Stream protocol of the distributed hash table.
const KAD: StreamProtocol = StreamProtocol::new("/assize/kad/1");

/// Stream protocol that a node supports if it relays connections for other nodes.
pub(crate) const RELAY_HOP: StreamProtocol = relay::HOP_PROTOCOL_NAME;

/// Maximum number of incoming connections whose peer is not known yet, in total and per address.
/// A connection stays in this state for at most [`CONNECT_TIMEOUT`](super::CONNECT_TIMEOUT).
const PENDING_INCOMING_MAX: u32 = 512;
const PENDING_PER_ADDRESS_MAX: usize = 16;

/// Limits on established connections. Peers specified by the owner are exempt.
const INCOMING_MAX: u32 = 128;
const INCOMING_PER_ADDRESS_MAX: usize = 32;
const OUTGOING_MAX: u32 = 64;
const PER_PEER_MAX: u32 = 2;
const CONNECTIONS_MAX: u32 = 192;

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
    limits: connection_limits::Behaviour,
    addresses: addresses::Behaviour,
    pub(crate) gate: Gate,
    pub(crate) gossip:
        gossipsub::Behaviour<gossipsub::IdentityTransform, WhitelistSubscriptionFilter>,
    pub(crate) kad: kad::Behaviour<Providers>,
    reach: autonat::v2::client::Behaviour,
    reach_others: autonat::v2::server::Behaviour,
    relayed: relay::client::Behaviour,
    relay: Toggle<relay::Behaviour>,
    dcutr: dcutr::Behaviour,
    identify: identify::Behaviour,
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

/// Returns an archive's DHT key.
pub(crate) fn provider_key(nar: &NarHash) -> kad::RecordKey {
    kad::RecordKey::new(nar.as_bytes())
}

impl Behaviour {
    /// Creates the protocols for the node with the given key.
    pub(crate) fn new(
        key: &Keypair,
        relayed: relay::client::Behaviour,
        gate: Gate,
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
            Some(true) | None => Some(relay::Behaviour::new(local, relay::Config::default())),
        };
        let limits = connection_limits::ConnectionLimits::default()
            .with_max_pending_incoming(Some(PENDING_INCOMING_MAX))
            .with_max_established_incoming(Some(INCOMING_MAX))
            .with_max_established_outgoing(Some(OUTGOING_MAX))
            .with_max_established_per_peer(Some(PER_PEER_MAX))
            .with_max_established(Some(CONNECTIONS_MAX));
        let identify = identify::Config::new(FAMILY.into(), key.public())
            .with_agent_version(format!("assize/{}", env!("CARGO_PKG_VERSION")));
        Ok(Self {
            allowed: config.peers_only.then(allow_block_list::Behaviour::default).into(),
            limits: connection_limits::Behaviour::new(limits),
            addresses: addresses::Behaviour::new(PENDING_PER_ADDRESS_MAX, INCOMING_PER_ADDRESS_MAX),
            gate,
            gossip: gossip()?,
            kad: kademlia(local),
            reach: autonat::v2::client::Behaviour::default(),
            reach_others: autonat::v2::server::Behaviour::default(),
            relayed,
            relay: relay.into(),
            dcutr: dcutr::Behaviour::new(local),
            identify: identify::Behaviour::new(identify),
            ping: ping::Behaviour::default(),
            mdns: mdns.into(),
            streams: streams::Behaviour::new(vec![BLOB, QUERY, crate::EXECUTE]),
        })
    }

    /// Sets the peers that may connect even if all other slots are taken.
    pub(crate) fn set_named_peers(&mut self, peers: HashSet<PeerId>) {
        peers.iter().for_each(|peer| self.limits.bypass_peer_id(peer));
        let before = self.addresses.set_named(peers.clone());
        before.difference(&peers).for_each(|gone| self.limits.remove_peer_id(gone));
    }
}

/// Creates the DHT. It stores only provider records. These need not be trusted, because
/// every downloaded archive is checked against its hash.
fn kademlia(local: PeerId) -> kad::Behaviour<Providers> {
    let mut config = kad::Config::new(KAD);
    config
        .set_query_timeout(SEARCH_TIMEOUT)
        .disjoint_query_paths(true)
        // The driver filters the records that peers send.
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_provider_record_ttl(Some(PROVIDER_LIFETIME))
        .set_provider_publication_interval(Some(PROVIDER_INTERVAL));
    kad::Behaviour::with_config(local, Providers::new(local), config)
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
        ip_colocation_factor_threshold: 8.0,
        ip_colocation_factor_whitelist: HashSet::from([
            IpAddr::V4(Ipv4Addr::LOCALHOST),
            IpAddr::V6(Ipv6Addr::LOCALHOST),
        ]),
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
