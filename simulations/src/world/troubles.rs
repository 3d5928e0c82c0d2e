//! Handles connections, restarts and other faults, including recovery.

use std::net::Ipv6Addr;

use protocol::key::AttesterKey;
use replication::Input;

use super::{Event, World};
use crate::{builds::archive, faults::FaultEvent, node, scenario::BuilderKind};

/// Minimum delay before a node is dialled again, in milliseconds. The driver of a real node uses
/// the same value.
const REDIAL_DELAY: u64 = 1_000;
/// Maximum delay before a node is dialled again, in milliseconds. The driver of a real node uses
/// the same value.
const REDIAL_DELAY_MAX: u64 = 5_000;

/// Maximum time until a node notices that a connection is broken, in milliseconds. Half of all
/// broken connections are noticed immediately.
const DETECTION_DELAY_MAX: u64 = 20_000;

impl World<'_> {
    pub(super) fn schedule_dial(&mut self, n: usize, other: usize, wait: u64) {
        self.schedule_dial_with_retry(n, other, wait, REDIAL_DELAY);
    }

    /// Schedules a dial, unless one to the same node is already pending. If the dial fails, the
    /// next one follows after `retry_delay`.
    fn schedule_dial_with_retry(&mut self, n: usize, other: usize, wait: u64, retry_delay: u64) {
        let node = &mut self.nodes[n];
        if node.up && node.dialling.insert(other) {
            let life = node.starts;
            self.schedule_after(wait, Event::Dial { node: n, other, life, wait: retry_delay });
        }
    }

    pub(super) fn dial(&mut self, n: usize, other: usize, retry_delay: u64) {
        self.nodes[n].dialling.remove(&other);
        if self.nodes[n].links.contains_key(&other) {
            return;
        }
        if !self.nodes[other].up || !self.network.reaches(n, other) {
            if self.nodes[n].wanted_peers.contains(&other) {
                self.schedule_dial_with_retry(
                    n,
                    other,
                    retry_delay,
                    (2 * retry_delay).min(REDIAL_DELAY_MAX),
                );
            }
            return;
        }
        // If the other node has not noticed yet that the old connection is broken, it notices now.
        if self.nodes[other].links.contains_key(&n) {
            self.close(other, n);
        }
        self.connections += 1;
        for (a, b) in [(n, other), (other, n)] {
            self.nodes[a].links.insert(b, self.connections);
        }
        for (a, b) in [(n, other), (other, n)] {
            self.log(a, || format!("is connected to n{b}"));
            let address = Some(Ipv6Addr::from_bits(b as u128).into());
            self.input(a, Input::Connected { node: node::network_id(b), address });
        }
    }

    /// Closes a connection on both sides.
    pub(super) fn close(&mut self, a: usize, b: usize) {
        for (a, b) in [(a, b), (b, a)] {
            if self.nodes[a].links.remove(&b).is_none() {
                continue;
            }
            self.log(a, || format!("is disconnected from n{b}"));
            self.input(a, Input::Disconnected { node: node::network_id(b) });
            if self.nodes[a].wanted_peers.contains(&b) {
                let wait = self.seed.between([REDIAL_DELAY, REDIAL_DELAY_MAX]);
                self.schedule_dial_with_retry(a, b, wait, REDIAL_DELAY);
            }
        }
    }

    /// Closes a connection if it is still broken when the node notices the failure.
    pub(super) fn on_connection_broken(&mut self, n: usize, other: usize, connection: u64) {
        let remote_connection = self.nodes[other].links.get(&n);
        let is_broken = !self.network.reaches(n, other) || remote_connection != Some(&connection);
        if self.nodes[n].links.get(&other) == Some(&connection) && is_broken {
            self.close(n, other);
        }
    }

    /// Schedules the time at which a node notices each of its broken connections.
    fn schedule_detection(&mut self, n: usize) {
        let links: Vec<_> = self.nodes[n].links.iter().map(|(other, c)| (*other, *c)).collect();
        for (other, connection) in links {
            let is_broken =
                !self.network.reaches(n, other) || !self.nodes[other].links.contains_key(&n);
            if is_broken {
                let wait = if self.seed.chance(500) {
                    0
                } else {
                    self.seed.between([0, DETECTION_DELAY_MAX])
                };
                self.schedule_after(wait, Event::Broken { node: n, other, connection });
            }
        }
    }

    fn schedule_all_detections(&mut self) {
        (0..self.nodes.len()).for_each(|n| self.schedule_detection(n));
    }

    pub(super) fn apply_fault(&mut self, fault: FaultEvent) {
        match fault {
            FaultEvent::Split { half } => {
                self.log(0, || "the network splits into two halves");
                self.network.split(half);
                self.schedule_all_detections();
            }
            FaultEvent::Join => {
                self.log(0, || "the halves are joined again");
                self.network.join();
            }
            FaultEvent::Cut { node } => {
                self.log(node, || "is cut off");
                self.network.cut(node);
                self.schedule_all_detections();
            }
            FaultEvent::Reconnect { node } => {
                self.log(node, || "is no longer cut off");
                self.network.reconnect(node);
            }
            FaultEvent::Stop { node, empty } => self.stop(node, empty),
            FaultEvent::Start { node } => self.start_node(node),
            FaultEvent::Leave { node } => self.leave(node),
            FaultEvent::SlowDisk { node } => self.nodes[node].has_slow_disk = true,
            FaultEvent::NormalDisk { node } => self.nodes[node].has_slow_disk = false,
            FaultEvent::DamageDisk { node } => self.damage_disk(node),
        }
    }

    fn stop(&mut self, n: usize, empty: bool) {
        if !self.nodes[n].up {
            return;
        }
        self.log(n, || if empty { "is killed, and its disk is lost" } else { "is killed" });
        self.nodes[n].stop(empty);
        self.on_builder_killed(n);
        self.rebuilders.remove(&n);
        self.schedule_all_detections();
    }

    /// Removes a node permanently. Nodes that had chosen it as a peer pick a replacement, as
    /// they would after a search.
    fn leave(&mut self, n: usize) {
        self.log(n, || "leaves");
        self.stop(n, true);
        self.nodes[n].gone = true;
        for other in 0..self.nodes.len() {
            if self.nodes[other].wanted_peers.remove(&n) {
                let found: Vec<usize> = (0..self.scenario.nodes).collect();
                let found =
                    found.into_iter().filter(|found| *found != other && !self.nodes[*found].gone);
                if let Some(found) = self.seed.pick(&found.collect::<Vec<_>>()) {
                    self.nodes[other].wanted_peers.insert(found);
                    self.schedule_dial(other, found, REDIAL_DELAY);
                }
            }
        }
    }

    fn start_node(&mut self, n: usize) {
        if self.nodes[n].up || self.nodes[n].gone {
            return;
        }
        self.log(n, || "starts");
        let about = self.nodes[n].start(self.now);
        if self.builders.get(n).is_some_and(|builder| builder.kind == BuilderKind::Rebuild) {
            self.start_rebuilder(n);
        }
        for other in self.nodes[n].wanted_peers.clone() {
            self.schedule_dial(n, other, REDIAL_DELAY);
        }
        self.input(n, Input::Tick);
        self.update_verdicts(n, about);
        // A builder that has lost its statements is unaware of the loss, and immediately signs a
        // new statement.
        let restored =
            self.builders.get(n).is_some_and(|builder| builder.kind == BuilderKind::Restored);
        if restored && self.nodes[n].disk.entries(&self.builders[n].attester).is_empty() {
            self.build(n, 0);
        }
    }

    /// Corrupts a statement or an archive on a disk. The builder's own feed is never corrupted,
    /// because a builder must not continue without it. [`BuilderKind::Restored`] covers that case.
    fn damage_disk(&mut self, n: usize) {
        let own = self.builders.get(n).map(|builder| builder.attester);
        let nars: Vec<_> = self.nodes[n].disk.nars.iter().copied().collect();
        if let Some(nar) = self.seed.pick(&nars).filter(|_| self.seed.chance(500)) {
            self.nodes[n].disk.nars.remove(&nar);
            return self.log(n, || "has a damaged archive");
        }
        let others =
            self.nodes[n].disk.attesters().into_iter().filter(|attester| Some(*attester) != own);
        let others: Vec<AttesterKey> = others.collect();
        if let Some(attester) = self.seed.pick(&others) {
            let place = self.seed.below(self.nodes[n].disk.entries(&attester).len());
            self.nodes[n].disk.damage(&attester, place);
            self.log(n, || {
                format!("can no longer read entry {place} of {}", super::short(&attester))
            });
        }
    }

    /// Ends all faults. Connections work again, stopped nodes start, and nodes with corrupted disks
    /// restart.
    pub(super) fn end_faults(&mut self) {
        self.log(0, || "all faults are over");
        self.network.heal();
        for n in 0..self.nodes.len() {
            self.nodes[n].has_slow_disk = false;
            if self.nodes[n].disk.has_damage() {
                self.stop(n, false);
            }
            self.start_node(n);
            for action in self.nodes[n].judge.accepted.keys().copied().collect::<Vec<_>>() {
                self.download(n, &action);
            }
        }
        // If an archive that a node has built itself is corrupted, the node builds it again.
        for node in self.nodes.iter_mut().filter(|node| node.honest) {
            let built = self
                .actions
                .values()
                .filter(|execution| node.judge.execution(&execution.action).is_some());
            node.disk.nars.extend(built.map(|execution| archive(&execution.outputs)));
        }
    }
}
