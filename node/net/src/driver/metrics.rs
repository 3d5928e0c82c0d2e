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

/// A gauge whose value is read from the node's status.
struct GaugeSource {
    name: &'static str,
    help: &'static str,
    value: Value,
}

type Value = fn(&NodeStatus) -> u64;

const UPTIME: GaugeSource = GaugeSource {
    name: "uptime",
    help: "Time since the node was started",
    value: |status| status.uptime,
};

/// Gauges without a unit.
const GAUGES: [GaugeSource; 11] = [
    GaugeSource {
        name: "nodes_connected",
        help: "Connected peers",
        value: |status| status.peers.len() as u64,
    },
    GaugeSource {
        name: "nodes_absent",
        help: "Configured peers that are not connected",
        value: |status| status.absent.len() as u64,
    },
    GaugeSource {
        name: "nodes_neighbours",
        help: "Nodes found on the local network",
        value: |status| status.neighbours.len() as u64,
    },
    GaugeSource {
        name: "feeds_followed",
        help: "Feeds that are replicated completely",
        value: |status| status.feeds.followed as u64,
    },
    GaugeSource {
        name: "feeds",
        help: "Feeds with at least one statement in the store",
        value: |status| status.feeds.feeds as u64,
    },
    GaugeSource {
        name: "statements",
        help: "Statements in all feeds",
        value: |status| status.feeds.statements,
    },
    GaugeSource {
        name: "statements_not_followed",
        help: "Statements in feeds that are not followed",
        value: |status| status.feeds.unfollowed_statements,
    },
    GaugeSource {
        name: "statements_missing",
        help: "Statements that peers have announced but this node does not have yet",
        value: |status| status.feeds.missing,
    },
    GaugeSource {
        name: "outbox",
        help: "Statements and evidence waiting to be published",
        value: |status| status.feeds.outbox as u64,
    },
    GaugeSource {
        name: "archives_wanted",
        help: "Archives that are being downloaded",
        value: |status| status.feeds.downloads as u64,
    },
    GaugeSource {
        name: "reachable",
        help: "1 if other nodes can connect to this node directly",
        value: |status| u64::from(matches!(status.reachable, Reachable::Yes { .. })),
    },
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
        let ours = registry.sub_registry_with_prefix("assize");
        metrics.register_counters(ours);
        metrics.register_gauges(ours);
        Self { registry, ..metrics }
    }

    fn register_counters(&self, registry: &mut Registry) {
        register(
            registry,
            "statements_received",
            "Statements and evidence from peers, by result",
            self.ingested.clone(),
        );
        register(registry, "gossip_received", "Gossip messages, by result", self.gossip.clone());
        register(registry, "requests_sent", "Requests to peers", self.requests_sent.clone());
        register(
            registry,
            "requests_received",
            "Requests from peers",
            self.requests_received.clone(),
        );
        register(
            registry,
            "pieces_fetched",
            "Requested pieces of archives, by result",
            self.pieces.clone(),
        );
        register(
            registry,
            "nodes_banned",
            "Peers that were disconnected for breaking the protocol",
            self.banned.clone(),
        );
        register(
            registry,
            "fetches_failed",
            "Failed downloads of archives, by reason",
            self.failed_downloads.clone(),
        );
        registry.register_with_unit(
            "pieces_fetched",
            "Bytes of received pieces, before decompression",
            Unit::Bytes,
            self.received_bytes.clone(),
        );
        registry.register_with_unit(
            "pieces_sent",
            "Bytes of sent pieces",
            Unit::Bytes,
            self.sent_bytes.clone(),
        );
        register(registry, "pieces_sent", "Sent pieces of archives", self.sent_pieces.clone());
    }

    fn register_gauges(&mut self, registry: &mut Registry) {
        let uptime = Gauge::default();
        registry.register_with_unit(UPTIME.name, UPTIME.help, Unit::Seconds, uptime.clone());
        self.gauges.push((uptime, UPTIME.value));
        for GaugeSource { name, help, value } in GAUGES {
            let gauge = Gauge::default();
            register(registry, name, help, gauge.clone());
            self.gauges.push((gauge, value));
        }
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

    pub(super) fn banned(&self, reason: Misbehaviour) {
        count(
            &self.banned,
            match reason {
                Misbehaviour::Forged => Outcome::forged,
                Misbehaviour::ProtocolViolation => Outcome::nonsense,
                Misbehaviour::CorruptPiece => Outcome::wrong,
                Misbehaviour::Timeout => Outcome::silent,
                Misbehaviour::Banned => Outcome::banned,
            },
        );
    }

    pub(super) fn download_failed(&self, reason: DownloadError) {
        count(
            &self.failed_downloads,
            match reason {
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
