//! Connects a store to other nodes, and sets limits where libp2p has none by default.
//!
//! ```text
//! driver.rs ── dial, request, publish ──▶ Swarm ── connection, request, gossip ──▶ driver.rs
//! ```
//!
//! * `driver.rs`: the event loop, which executes the decisions of `replication`.
//! * `control.rs`: the socket through which commands reach a running node.
//! * `behaviour.rs`: the network protocols and their settings.
//! * `classes.rs`: the classes of peers, and their budgets.
//! * `panics.rs`: catches the panics of libp2p.
//! * `node_id.rs`: converts between node keys and peer ids.
//! * `addresses.rs`, `ports.rs`: classify addresses, and choose ports.
//! * `names.rs`: resolves host names.
//! * `vitals.rs`: the lasting errors of libp2p, for the node's conditions.
//! * `handshakes.rs`: limits the handshakes from each address.
//! * `relay_rate.rs`: limits the rate of relayed connections.
//! * `gate.rs`: refuses private addresses advertised by peers, and connections when memory is low.
//! * `streams.rs`: streams for Assize's own protocols.
//! * `frame.rs`: length-prefixed messages with a maximum length.
//! * `blob.rs`: pieces of archives with their proofs.
//! * `peers.rs`, `book.rs`: the configured peers, and the remembered ones.
//!
//! This crate decides neither what to trust nor what to forward. Gossip is held back until the
//! driver accepts, ignores or rejects it.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod addresses;
mod behaviour;
pub mod blob;
#[doc(hidden)]
pub mod book;
mod classes;
pub mod compat;
pub mod control;
pub mod driver;
mod frame;
mod gate;
#[doc(hidden)]
pub mod handle;
mod handshakes;
mod lingering;
mod names;
mod node_id;
mod panics;
pub mod peers;
mod ports;
mod providers;
#[doc(hidden)]
pub mod query;
mod relay_client;
mod relay_rate;
mod streams;
#[doc(hidden)]
pub mod tickets;
#[doc(hidden)]
pub mod vitals;

use std::time::Duration;

pub use libp2p::{Multiaddr, PeerId};
use libp2p::{StreamProtocol, Swarm, SwarmBuilder, core::upgrade::Version, noise, yamux};
use protocol::{key::SigningKey, message};
use serde::Deserialize;

pub(crate) use self::behaviour::{
    Behaviour, BehaviourEvent, RELAY_HOP, feeds_topic, rebuild_requests_topic,
};
use self::{
    gate::{Gate, Gated},
    relay_rate::RelayRate,
};

/// Default addresses to listen on.
pub const LISTEN: [&str; 4] = [
    "/ip4/0.0.0.0/tcp/4720",
    "/ip6/::/tcp/4720",
    "/ip4/0.0.0.0/udp/4720/quic-v1",
    "/ip6/::/udp/4720/quic-v1",
];

/// Stream protocol for requests.
pub(crate) const QUERY: StreamProtocol = StreamProtocol::new(message::QUERY_PROTOCOL);

/// Stream protocol for pieces of archives.
pub(crate) const BLOB: StreamProtocol = StreamProtocol::new(message::BLOB_PROTOCOL);

/// Stream protocol for small archives and patches.
pub(crate) const COMPRESSED: StreamProtocol = StreamProtocol::new(protocol::compressed::PROTOCOL);

/// Stream protocol for greetings, holdings and the versions of a group.
pub(crate) const SWARM: StreamProtocol = StreamProtocol::new(protocol::swarm::PROTOCOL);

pub(crate) const EXECUTE: StreamProtocol = StreamProtocol::new("/assize/execute/1");

/// Maximum number of inbound streams per connection that are still being negotiated.
const NEGOTIATING_STREAMS_MAX: usize = 16;

/// Timeout for establishing a connection.
///
/// An autonat server dials its client to test whether the client is reachable. The client waits 10
/// seconds for the result, so a failing dial must time out earlier. Otherwise, a node behind a
/// router that drops unsolicited packets would never learn that it is unreachable.
///
/// A short timeout also frees the slots held by connections that never send anything.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Time after which a connection without streams is closed. Connections to active peers stay open,
/// because each gets a message every minute.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Config {
    /// Addresses to listen on. Default: [`LISTEN`], without IPv6 if the kernel lacks it.
    pub listen: Option<Vec<Multiaddr>>,
    /// Enables mDNS, so that this node and other nodes on the local network can find each other.
    /// Default: `true`.
    pub mdns: Option<bool>,
    /// Addresses at which this node is known to be reachable, for example through a forwarded port
    /// or a host name. Other addresses are tested automatically.
    pub external: Vec<Multiaddr>,
    /// Relays connections to nodes that cannot be reached directly. This node must itself be
    /// reachable. Default: `true`.
    pub relay: Option<bool>,
    /// Connects only to the configured peers, and refuses all others.
    pub peers_only: bool,
    /// Maximum upload rate for archives, in bytes per second across all peers. Default: no limit.
    pub upload: Option<u64>,
}

impl Config {
    /// Returns the configured addresses to listen on, or the default ones.
    pub fn listen(&self) -> Vec<Multiaddr> {
        if let Some(configured) = &self.listen {
            return configured.clone();
        }
        let usable =
            LISTEN.iter().filter(|address| address.starts_with("/ip4") || ports::has_ipv6());
        usable.map(|address| address.parse().expect("the default addresses are valid")).collect()
    }
}

/// An error that can occur while setting up the network.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    #[error("cannot set up the network: {0}")]
    Setup(String),
    #[error("cannot listen on `{address}`")]
    Listen {
        address: Multiaddr,
        #[source]
        source: libp2p::TransportError<std::io::Error>,
    },
}

/// Creates a swarm that listens on the configured addresses.
pub(crate) fn swarm(
    key: &SigningKey,
    config: &Config,
    relay_rate: RelayRate,
) -> Result<Swarm<Behaviour>, NetError> {
    let mut swarm = idle_swarm(key, config, relay_rate, panics::channel().0)?;
    listen(&mut swarm, &config.listen())?;
    Ok(swarm)
}

pub(crate) fn listen(
    swarm: &mut Swarm<Behaviour>,
    addresses: &[Multiaddr],
) -> Result<(), NetError> {
    addresses.iter().try_for_each(ports::check_free)?;
    for address in addresses {
        let listening = swarm.listen_on(address.clone());
        listening.map_err(|source| NetError::Listen { address: address.clone(), source })?;
    }
    Ok(())
}

/// Creates a swarm that does not listen yet.
pub(crate) fn idle_swarm(
    key: &SigningKey,
    config: &Config,
    relay_rate: RelayRate,
    tasks: panics::Tasks,
) -> Result<Swarm<Behaviour>, NetError> {
    let classes = relay_rate.classes.clone();
    let failed = |error: &dyn std::fmt::Display| NetError::Setup(error.to_string());
    let gate = Gate::default();
    let mut swarm = SwarmBuilder::with_existing_identity(node_id::keypair(key))
        .with_tokio()
        .with_other_transport(|key| {
            Gated::new(key, gate.clone(), relay_rate).map(names::Resolving::new)
        })
        .map_err(|error| failed(&error))?
        .with_relay_client(noise::Config::new, yamux::Config::default)
        .map_err(|error| failed(&error))?
        .with_behaviour(|key, relay| {
            Behaviour::new(key, relay, gate, &classes, config)
                .map_err(|error| error as Box<dyn std::error::Error + Send + Sync>)
        })
        .map_err(|error| failed(&error))?
        .with_swarm_config(|_| {
            libp2p::swarm::Config::with_executor(tasks)
                // A request need not wait until the peer has confirmed its protocol.
                .with_substream_upgrade_protocol_override(Version::V1Lazy)
                .with_idle_connection_timeout(IDLE_TIMEOUT)
                .with_max_negotiating_inbound_streams(NEGOTIATING_STREAMS_MAX)
        })
        .with_connection_timeout(CONNECT_TIMEOUT)
        .build();
    for topic in behaviour::topics() {
        swarm.behaviour_mut().gossip.subscribe(&topic).map_err(|error| failed(&error))?;
    }
    Ok(swarm)
}
