//! Node and libp2p metrics in the OpenMetrics text format.

use libp2p::{
    metrics::{Metrics as Libp2p, Recorder as _},
    swarm::SwarmEvent,
};
use prometheus_client::{
    encoding::{EncodeLabelSet, EncodeLabelValue, text},
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::{Metric, Registry, Unit},
};
use replication::{DownloadError, IngestResult, Misbehaviour, PieceResult, Relay};

use super::{NodeStatus, Reachable};
use crate::BehaviourEvent;

pub(super) struct Metrics {
    registry: Registry,
    libp2p: Libp2p,
    ingested: Family<ResultLabel, Counter>,
    gossip: Family<ResultLabel, Counter>,
    requests_sent: Counter,
    requests_received: Counter,
    pieces: Family<ResultLabel, Counter>,
    banned: Family<ResultLabel, Counter>,
    failed_downloads: Family<ResultLabel, Counter>,
    received_bytes: Counter,
    sent_bytes: Counter,
    sent_pieces: Counter,
    gauges: Vec<(Gauge, Value)>,
}

/// A gauge whose value is read from the node's status: its name, its description, and the
/// function that reads the value.
type GaugeSource = (&'static str, &'static str, Value);
type Value = fn(&NodeStatus) -> u64;

const UPTIME: GaugeSource = ("uptime", "Time since the node was started", |status| status.uptime);

/// Gauges without a unit.
const GAUGES: [GaugeSource; 11] = [
    ("nodes_connected", "Connected peers", |status| status.peers.len() as u64),
    ("nodes_absent", "Configured peers that are not connected", |status| {
        status.absent.len() as u64
    }),
    ("nodes_neighbours", "Nodes found on the local network", |status| {
        status.neighbours.len() as u64
    }),
    ("feeds_followed", "Feeds that are replicated completely", |status| {
        status.feeds.followed as u64
    }),
    ("feeds", "Feeds with at least one statement in the store", |status| status.feeds.feeds as u64),
    ("statements", "Statements in all feeds", |status| status.feeds.statements),
    ("statements_not_followed", "Statements in feeds that are not followed", |status| {
        status.feeds.unfollowed_statements
    }),
    (
        "statements_missing",
        "Statements that peers have announced but this node does not have yet",
        |status| status.feeds.missing,
    ),
    ("outbox", "Statements and proofs waiting to be published", |status| {
        status.feeds.outbox as u64
    }),
    ("archives_wanted", "Archives that are being downloaded", |status| {
        status.feeds.downloads as u64
    }),
    ("reachable", "1 if other nodes can connect to this node directly", |status| {
        u64::from(matches!(status.reachable, Reachable::Yes { .. }))
    }),
];

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResultLabel {
    result: Outcome,
}

/// The values of the `result` label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, EncodeLabelValue)]
#[allow(non_camel_case_types, reason = "the names of the variants are the values of the label")]
enum Outcome {
    new,
    known,
    equivocation,
    missing,
    refused,
    forged,
    failed,
    accepted,
    ignored,
    rejected,
    received,
    absent,
    busy,
    wrong,
    disk,
    nonsense,
    silent,
    banned,
    nowhere,
    damaged,
    too_many,
}

fn register(registry: &mut Registry, name: &str, help: &str, metric: impl Metric + Clone) {
    crate::compat::metric_names(name)
        .for_each(|name| registry.register(name, help, metric.clone()));
}

impl Metrics {
    pub(super) fn new() -> Self {
        let mut registry = Registry::default();
        let libp2p = Libp2p::new(&mut registry);
        let ours = registry.sub_registry_with_prefix("assize");
        let mut metrics = Self {
            libp2p,
            ingested: Family::default(),
            gossip: Family::default(),
            requests_sent: Counter::default(),
            requests_received: Counter::default(),
            pieces: Family::default(),
            banned: Family::default(),
            failed_downloads: Family::default(),
            received_bytes: Counter::default(),
            sent_bytes: Counter::default(),
            sent_pieces: Counter::default(),
            gauges: Vec::new(),
            registry: Registry::default(),
        };
        register(
            ours,
            "statements_received",
            "Statements and proofs from peers, by result",
            metrics.ingested.clone(),
        );
        register(ours, "gossip_received", "Gossip messages, by result", metrics.gossip.clone());
        register(ours, "requests_sent", "Requests to peers", metrics.requests_sent.clone());
        register(
            ours,
            "requests_received",
            "Requests from peers",
            metrics.requests_received.clone(),
        );
        register(
            ours,
            "pieces_fetched",
            "Requested pieces of archives, by result",
            metrics.pieces.clone(),
        );
        register(
            ours,
            "nodes_banned",
            "Peers that were disconnected for breaking the protocol",
            metrics.banned.clone(),
        );
        register(
            ours,
            "fetches_failed",
            "Failed downloads of archives, by reason",
            metrics.failed_downloads.clone(),
        );
        let bytes = || Unit::Bytes;
        let fetched = metrics.received_bytes.clone();
        ours.register_with_unit(
            "pieces_fetched",
            "Bytes of received pieces, before decompression",
            bytes(),
            fetched,
        );
        ours.register_with_unit(
            "pieces_sent",
            "Bytes of sent pieces",
            bytes(),
            metrics.sent_bytes.clone(),
        );
        register(ours, "pieces_sent", "Sent pieces of archives", metrics.sent_pieces.clone());
        let mut gauge = |(name, help, value): GaugeSource, unit: Option<Unit>| {
            let gauge = Gauge::default();
            match unit {
                Some(unit) => ours.register_with_unit(name, help, unit, gauge.clone()),
                None => register(ours, name, help, gauge.clone()),
            }
            metrics.gauges.push((gauge, value));
        };
        gauge(UPTIME, Some(Unit::Seconds));
        GAUGES.into_iter().for_each(|said| gauge(said, None));
        Self { registry, ..metrics }
    }

    pub(super) fn record(&self, event: &SwarmEvent<BehaviourEvent>) {
        self.libp2p.record(event);
        match event {
            SwarmEvent::Behaviour(BehaviourEvent::Gossip(event)) => self.libp2p.record(event),
            SwarmEvent::Behaviour(BehaviourEvent::Identify(event)) => self.libp2p.record(event),
            SwarmEvent::Behaviour(BehaviourEvent::Kad(event)) => self.libp2p.record(event),
            SwarmEvent::Behaviour(BehaviourEvent::Ping(event)) => self.libp2p.record(event),
            SwarmEvent::Behaviour(BehaviourEvent::Relay(event)) => self.libp2p.record(event),
            SwarmEvent::Behaviour(BehaviourEvent::Dcutr(event)) => self.libp2p.record(event),
            _ => {}
        }
    }

    pub(super) fn ingested(&self, result: &IngestResult) {
        count(
            &self.ingested,
            match result {
                IngestResult::New => Outcome::new,
                IngestResult::Known => Outcome::known,
                IngestResult::Equivocation(_) => Outcome::equivocation,
                IngestResult::Missing { .. } => Outcome::missing,
                IngestResult::Refused => Outcome::refused,
                IngestResult::Forged => Outcome::forged,
                IngestResult::Failed => Outcome::failed,
            },
        );
    }

    pub(super) fn gossip_received(&self, relay: Relay) {
        count(
            &self.gossip,
            match relay {
                Relay::Accept => Outcome::accepted,
                Relay::Ignore => Outcome::ignored,
                Relay::Reject => Outcome::rejected,
            },
        );
    }

    pub(super) fn request_sent(&self) {
        self.requests_sent.inc();
    }

    pub(super) fn request_received(&self) {
        self.requests_received.inc();
    }

    pub(super) fn piece(&self, piece: PieceResult) {
        count(
            &self.pieces,
            match piece {
                PieceResult::Received { bytes } => {
                    self.received_bytes.inc_by(bytes);
                    Outcome::received
                }
                PieceResult::Absent => Outcome::absent,
                PieceResult::Busy => Outcome::busy,
                PieceResult::Corrupt => Outcome::wrong,
                PieceResult::Failed => Outcome::failed,
                PieceResult::Disk => Outcome::disk,
            },
        );
    }

    pub(super) fn sent(&self, bytes: u64) {
        self.sent_bytes.inc_by(bytes);
        self.sent_pieces.inc_by(u64::from(bytes > 0));
    }

    pub(super) fn banned(&self, why: Misbehaviour) {
        count(
            &self.banned,
            match why {
                Misbehaviour::Forged => Outcome::forged,
                Misbehaviour::ProtocolViolation => Outcome::nonsense,
                Misbehaviour::CorruptPiece => Outcome::wrong,
                Misbehaviour::Timeout => Outcome::silent,
                Misbehaviour::Banned => Outcome::banned,
            },
        );
    }

    pub(super) fn download_failed(&self, why: DownloadError) {
        count(
            &self.failed_downloads,
            match why {
                DownloadError::NotFound => Outcome::nowhere,
                DownloadError::Disk => Outcome::disk,
                DownloadError::Corrupt => Outcome::damaged,
                DownloadError::TooMany => Outcome::too_many,
            },
        );
    }

    /// Returns all metrics as text.
    pub(super) fn text(&self, status: &NodeStatus) -> String {
        for (gauge, value) in &self.gauges {
            gauge.set(i64::try_from(value(status)).unwrap_or(i64::MAX));
        }
        let mut out = String::new();
        // Writing to a string cannot fail.
        let _ = text::encode(&mut out, &self.registry);
        out
    }
}

fn count(family: &Family<ResultLabel, Counter>, result: Outcome) {
    family.get_or_create(&ResultLabel { result }).inc();
}
