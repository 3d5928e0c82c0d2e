//! Rebuilders, and the builders that request rebuilds. A rebuilder executes actions that others
//! have attested or requested, in the order determined by its [`trust::rebuild::Queue`], and signs
//! the results.
//!
//! Like a real rebuilder, a simulated one checks for new work once a second, and executes one
//! action at a time. It asks its peers for the definition of each action.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    id::ActionId,
    key::AttesterKey,
    message::{KnownAction, Response},
    rebuild_request::RebuildRequest,
};
use replication::{Input, LookupKey};
use trust::rebuild::Queue;

use super::{Event, World, short};
use crate::scenario::BuilderKind;

/// Interval between checks for new work, in milliseconds.
const WORK_CHECK_INTERVAL: u64 = 1_000;

/// Interval at which rebuild requests are repeated, in milliseconds.
const REBUILD_REQUEST_INTERVAL: u64 = 60_000;

/// Requested actions, each with the attesters that have requested it.
type RequestedActions = BTreeMap<ActionId, BTreeSet<AttesterKey>>;

/// The state of a rebuilder, which is lost when its node is killed.
#[derive(Debug)]
pub(super) struct Rebuilder {
    queue: Queue,
    /// Actions with new evidence since the last check.
    changed: BTreeSet<ActionId>,
    requested: RequestedActions,
    /// `true` while the rebuilder is looking up or executing an action.
    running: bool,
}

impl Rebuilder {
    /// Returns the number of actions in the queue, including the one that is being executed.
    pub(super) fn queue_len(&self) -> usize {
        self.queue.len()
    }
}

impl World<'_> {
    /// Starts a rebuilder. Its queue is filled later, from the statements on its disk.
    pub(super) fn start_rebuilder(&mut self, n: usize) {
        let queue = Queue::new(self.builders[n].attester, self.scenario.votes);
        let rebuilder = Rebuilder {
            queue,
            changed: BTreeSet::new(),
            requested: RequestedActions::new(),
            running: false,
        };
        self.rebuilders.insert(n, rebuilder);
        self.schedule_after(
            WORK_CHECK_INTERVAL,
            Event::CheckForWork { node: n, life: self.nodes[n].starts },
        );
    }

    /// Records that a node has new evidence about these actions.
    pub(super) fn note_changed_actions(&mut self, n: usize, about: &BTreeSet<ActionId>) {
        let Some(rebuilder) = self.rebuilders.get_mut(&n) else { return };
        rebuilder.changed.extend(about);
        about.iter().for_each(|action| self.record_copies(n, action));
    }

    /// Updates a rebuilder's queue with new evidence and requests.
    pub(super) fn check_for_work(&mut self, n: usize) {
        self.schedule_after(
            WORK_CHECK_INTERVAL,
            Event::CheckForWork { node: n, life: self.nodes[n].starts },
        );
        let own = self.builders[n].attester;
        let node = &self.nodes[n];
        let now = node.local_time(self.now);
        let mut requested = RequestedActions::new();
        for request in node.replicator.rebuild_requests(now) {
            let attester = request.attester();
            if attester != own && node.judge.rules().attesters.contains_key(&attester) {
                request
                    .actions()
                    .iter()
                    .for_each(|action| _ = requested.entry(*action).or_default().insert(attester));
            }
        }
        let Some(rebuilder) = self.rebuilders.get_mut(&n) else { return };
        let before = std::mem::replace(&mut rebuilder.requested, requested);
        let requested = &rebuilder.requested;
        let mut changed = std::mem::take(&mut rebuilder.changed);
        changed.extend(requested.keys().filter(|action| !before.contains_key(action)));
        changed.extend(before.keys().filter(|action| !requested.contains_key(action)));
        for action in changed {
            match node.judge.rebuild_candidate(&own, &action, requested.get(&action)) {
                Some(candidate) => _ = rebuilder.queue.offer(action, candidate, now),
                None => rebuilder.queue.done(&action),
            }
        }
        self.start_next_rebuild(n);
    }

    /// Starts the next action if the rebuilder is idle. Near the end of the scenario, no more
    /// actions are started, so that all statements have time to spread.
    fn start_next_rebuild(&mut self, n: usize) {
        let deadline = (self.scenario.trouble + self.scenario.calm / 2) * 1000;
        let now = self.nodes[n].local_time(self.now);
        let Some(rebuilder) = self.rebuilders.get_mut(&n).filter(|rebuilder| !rebuilder.running)
        else {
            return;
        };
        if self.now < deadline
            && let Some(action) = rebuilder.queue.next(now)
        {
            rebuilder.running = true;
            self.input(n, Input::Lookup { lookup: LookupKey::Action(action) });
        }
    }

    /// Handles the result of a lookup. Executes the action if its definition was found, and retries
    /// the lookup later if not.
    pub(super) fn on_lookup_finished(&mut self, n: usize, action: ActionId, found: bool) {
        let (now, life) = (self.nodes[n].local_time(self.now), self.nodes[n].starts);
        let Some(rebuilder) = self.rebuilders.get_mut(&n) else { return };
        if !found {
            rebuilder.running = false;
            rebuilder.queue.retry(&action, now);
            return self.log(n, || format!("finds no peer that knows {}", short(&action)));
        }
        self.log(n, || format!("executes {}", short(&action)));
        let [from, to] = self.scenario.execution.map(|seconds| seconds * 1000);
        let duration = self.seed.between([from, to]);
        self.schedule_after(duration, Event::Rebuilt { node: n, life, action });
    }

    /// Attests the result of a rebuild. Waits if the disk is still writing the previous statement.
    pub(super) fn on_rebuilt(&mut self, n: usize, action: ActionId) {
        if self.builders[n].writing {
            return self.schedule_after(
                WORK_CHECK_INTERVAL,
                Event::Rebuilt { node: n, life: self.nodes[n].starts, action },
            );
        }
        if let Some(rebuilder) = self.rebuilders.get_mut(&n) {
            rebuilder.running = false;
            rebuilder.queue.done(&action);
        }
        self.report.rebuilt += 1;
        let execution = self.actions[&action].clone();
        self.execute(n, 0, &execution);
        self.update_verdicts(n, BTreeSet::from([action]));
        self.start_next_rebuild(n);
    }

    /// Records the attestations that a rebuilder has recognised as copies.
    fn record_copies(&mut self, n: usize, action: &ActionId) {
        for attester in self.nodes[n].judge.copycats(action) {
            if self.copies.insert((attester, *action)) {
                self.report.copies += 1;
                if let Some(measures) = &mut self.measures {
                    measures.recognised.insert((attester, *action), self.now);
                }
                self.log(n, || {
                    format!("detects that {} copied {}", short(&attester), short(action))
                });
            }
        }
    }

    /// Returns the response to an action lookup. A node knows the definition of an action if
    /// it has executed, accepted or requested the action.
    pub(super) fn describe_action(&self, n: usize, action: &ActionId) -> Response {
        let judge = &self.nodes[n].judge;
        let builder = self.builders.get(n);
        let requests_rebuilds = builder.is_some_and(|builder| builder.kind == BuilderKind::Request);
        let has_it = judge.execution(action).is_some() || judge.accepted.contains_key(action);
        let is_known = has_it || requests_rebuilds;
        match self.actions.get(action).filter(|_| is_known) {
            Some(execution) => Response::Action(Box::new(KnownAction {
                action: execution.definition.clone(),
                name: None,
                sizes: Vec::new(),
            })),
            None => Response::Absent,
        }
    }

    /// Schedules a builder's first rebuild request at a random time within the first minute.
    pub(super) fn schedule_rebuild_requests(&mut self, n: usize) {
        let wait = self.seed.between([0, REBUILD_REQUEST_INTERVAL]);
        self.schedule_after(wait, Event::RequestRebuilds { node: n });
    }

    /// Publishes a rebuild request for all actions that a builder has not accepted.
    pub(super) fn request_rebuilds(&mut self, n: usize) {
        self.schedule_after(REBUILD_REQUEST_INTERVAL, Event::RequestRebuilds { node: n });
        let accepted = &self.nodes[n].judge.accepted;
        let missing = self.correct.iter().map(|execution| execution.action);
        let missing: Vec<_> = missing.filter(|action| !accepted.contains_key(action)).collect();
        if !missing.is_empty() {
            let request = RebuildRequest::sign(&self.builders[n].key, self.now, missing);
            self.input(n, Input::LocalRebuildRequest { request });
        }
    }
}
