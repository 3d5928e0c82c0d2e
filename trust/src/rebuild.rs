//! The order in which a rebuilder executes actions (SPEC §20.2).
//!
//! ```text
//! statements, rebuild requests ── offer ──▶ Queue ── next ──▶ execution ── done / retry ──▶ Queue
//! ```
//!
//! Disputed actions come first, then requested actions, then actions with few votes. Rebuilders
//! that know each other's keys share the work without exchanging messages. For each missing vote,
//! one rebuilder begins immediately, starting with those that have the highest scores for the
//! action ([`turn`]). The others follow later, in case the higher-scoring rebuilders are offline.
//! This scheme affects only the order of work, never a verdict.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use protocol::{id::ActionId, key::AttesterKey, rebuild_request::turn, time::Time};

use crate::{
    ledger::Claims,
    limits::{
        REBUILD_FAILURES_MAX, REBUILD_QUEUE_MAX, REBUILD_RETRY_DELAY, REBUILD_RETRY_DELAY_MAX,
        REBUILD_TURN, REBUILD_TURN_REQUESTED,
    },
};

/// An action that a rebuilder may execute.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RebuildCandidate {
    /// Number of votes.
    pub votes: usize,
    /// `true` if there are votes for different outputs.
    pub disputed: bool,
    /// `true` if an attester has requested the action, and this rebuilder accepts requests from
    /// that attester.
    pub requested: bool,
    /// Number of rebuilders that are ahead of this rebuilder in line for the action.
    pub rebuilders_ahead: usize,
}

impl RebuildCandidate {
    /// Creates the candidate for an action, from the point of view of the rebuilder with the key
    /// `own`. Returns `None` if this key already has a claim about the action.
    ///
    /// * `claimants`: all keys with a claim about the action, including unknown keys.
    /// * `requesters`: all attesters that have requested the action, or `None` if there is no
    ///   accepted request.
    /// * `rebuilders`: all other rebuilders that may execute the action.
    pub fn from_claims(
        own: &AttesterKey,
        action: &ActionId,
        claims: &Claims,
        claimants: &BTreeSet<AttesterKey>,
        requesters: Option<&BTreeSet<AttesterKey>>,
        rebuilders: impl IntoIterator<Item = AttesterKey>,
    ) -> Option<Self> {
        if claimants.contains(own) {
            return None;
        }
        let has_requested =
            |key: &AttesterKey| requesters.is_some_and(|requesters| requesters.contains(key));
        let may_execute =
            rebuilders.into_iter().filter(|key| !claimants.contains(key) && !has_requested(key));
        let rebuilders_ahead = count_ahead(own, may_execute, action);
        let (votes, disputed) = (claims.votes().count(), claims.sides.len() > 1);
        Some(Self { votes, disputed, requested: requesters.is_some(), rebuilders_ahead })
    }
}

/// A queue of the actions that a rebuilder may execute.
#[derive(Debug, Clone)]
pub struct Queue {
    own: AttesterKey,
    /// Number of votes that each action should have.
    votes_wanted: usize,
    actions: BTreeMap<ActionId, Entry>,
}

#[derive(Debug, Clone, Copy)]
struct Entry {
    candidate: RebuildCandidate,
    /// This rebuilder's score for the action. The rebuilder with the highest score goes first.
    score: [u8; 32],
    since: Time,
    /// Earliest time of the next attempt.
    retry_at: Time,
    failures: u32,
    running: bool,
}

impl Queue {
    /// Creates an empty queue for the rebuilder with the key `own`. An action that already has
    /// `votes_wanted` votes is not executed, unless it is disputed or requested.
    pub fn new(own: AttesterKey, votes_wanted: usize) -> Self {
        Self { own, votes_wanted, actions: BTreeMap::new() }
    }

    /// Adds or updates an action. Returns `true` if the action is now in the queue. Returns
    /// `false` if the action does not need to be executed, or if the queue is full.
    pub fn offer(&mut self, action: ActionId, candidate: RebuildCandidate, now: Time) -> bool {
        let full = self.is_full();
        let needed =
            candidate.disputed || candidate.requested || candidate.votes < self.votes_wanted;
        match self.actions.get_mut(&action) {
            Some(entry) if needed || entry.running => {
                entry.candidate = candidate;
                true
            }
            Some(_) => {
                self.actions.remove(&action);
                false
            }
            None if !needed || full => false,
            None => {
                let score = turn(&self.own, &action);
                let entry = Entry {
                    candidate,
                    score,
                    since: now,
                    retry_at: now,
                    failures: 0,
                    running: false,
                };
                self.actions.insert(action, entry);
                true
            }
        }
    }

    /// Returns the action to execute next, and marks it as running.
    pub fn next(&mut self, now: Time) -> Option<ActionId> {
        let votes_wanted = self.votes_wanted;
        let due = self
            .actions
            .iter()
            .filter(|(_, entry)| !entry.running && entry.due(votes_wanted) <= now);
        let order = |(action, entry): &(&ActionId, &Entry)| {
            let RebuildCandidate { votes, disputed, requested, .. } = entry.candidate;
            (Reverse(disputed), Reverse(requested), votes, Reverse(entry.score), **action)
        };
        let (action, _) = due.min_by_key(order)?;
        let action = *action;
        self.actions.get_mut(&action).expect("`due` contains only queued actions").running = true;
        Some(action)
    }

    /// Returns the time at which [`Queue::next`] will return an action if nothing changes, or
    /// `None` if no action is waiting.
    pub fn next_due(&self) -> Option<Time> {
        self.actions
            .values()
            .filter(|entry| !entry.running)
            .map(|entry| entry.due(self.votes_wanted))
            .min()
    }

    /// Removes an action that has been executed, or that should not be executed.
    pub fn done(&mut self, action: &ActionId) {
        self.actions.remove(action);
    }

    /// Schedules another attempt for an action that could not be executed because of a transient
    /// error. Returns the time of the attempt. After [`REBUILD_FAILURES_MAX`] failures, removes the
    /// action and returns `None`.
    pub fn retry(&mut self, action: &ActionId, now: Time) -> Option<Time> {
        let entry = self.actions.get_mut(action)?;
        entry.failures += 1;
        if entry.failures >= REBUILD_FAILURES_MAX {
            self.actions.remove(action);
            return None;
        }
        let delay = REBUILD_RETRY_DELAY.saturating_mul(4_u32.saturating_pow(entry.failures - 1));
        entry.retry_at = now.after(delay.min(REBUILD_RETRY_DELAY_MAX));
        entry.running = false;
        Some(entry.retry_at)
    }

    /// Puts a running action back in the queue. Unlike [`Queue::retry`], this does not count as a
    /// failure.
    pub fn pause(&mut self, action: &ActionId) {
        if let Some(entry) = self.actions.get_mut(action) {
            entry.running = false;
        }
    }

    /// Returns the number of actions that are waiting or running.
    pub fn len(&self) -> usize {
        self.actions.len()
    }

    /// Returns `true` if no action is waiting or running.
    pub fn is_empty(&self) -> bool {
        self.actions.is_empty()
    }

    /// Returns `true` if the queue is full.
    pub fn is_full(&self) -> bool {
        self.actions.len() >= REBUILD_QUEUE_MAX
    }
}

impl Entry {
    /// Returns the earliest time at which the action may be executed. For each missing vote, one
    /// rebuilder can begin immediately. Each of the others waits one turn longer than the one
    /// before it.
    fn due(&self, votes_wanted: usize) -> Time {
        let missing = votes_wanted.saturating_sub(self.candidate.votes).max(1);
        let turns = u32::try_from((self.candidate.rebuilders_ahead + 1).saturating_sub(missing))
            .unwrap_or(u32::MAX);
        let turn = if self.candidate.requested { REBUILD_TURN_REQUESTED } else { REBUILD_TURN };
        self.retry_at.max(self.since.after(turn.saturating_mul(turns)))
    }
}

/// Returns the number of rebuilders in `others` with a higher score than `own`.
fn count_ahead(
    own: &AttesterKey,
    others: impl IntoIterator<Item = AttesterKey>,
    action: &ActionId,
) -> usize {
    let own_score = turn(own, action);
    others.into_iter().filter(|other| turn(other, action) > own_score).count()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn key(n: u8) -> AttesterKey {
        AttesterKey::from_bytes([n; 32])
    }

    fn action(n: u16) -> ActionId {
        let mut bytes = [7; 32];
        bytes[..2].copy_from_slice(&n.to_be_bytes());
        ActionId::from_bytes(bytes)
    }

    fn votes(votes: usize) -> RebuildCandidate {
        RebuildCandidate { votes, ..RebuildCandidate::default() }
    }

    const NOW: Time = Time(1000);

    #[test]
    fn most_needed_action_comes_first() {
        let mut queue = Queue::new(key(1), 3);
        let requested = RebuildCandidate { requested: true, ..votes(2) };
        let disputed = RebuildCandidate { disputed: true, ..votes(9) };
        assert!(!queue.offer(action(0), votes(3), NOW), "the action has enough votes");
        for (n, need) in [(1, votes(2)), (2, votes(1)), (3, requested), (4, disputed)] {
            assert!(queue.offer(action(n), need, NOW));
        }
        let order: Vec<_> = std::iter::from_fn(|| queue.next(NOW)).collect();
        assert_eq!(order, [4, 3, 2, 1].map(action));
        assert_eq!((queue.len(), queue.next_due()), (4, None), "all actions are running");
        order.iter().for_each(|action| queue.done(action));
        assert!(queue.is_empty());
    }

    #[test]
    fn action_with_enough_votes_leaves_queue() {
        let mut queue = Queue::new(key(1), 2);
        assert!(queue.offer(action(1), votes(1), NOW) && queue.offer(action(2), votes(1), NOW));
        assert!(!queue.offer(action(1), votes(2), NOW));
        assert_eq!((queue.next(NOW), queue.next(NOW)), (Some(action(2)), None));
        assert!(queue.offer(action(2), votes(2), NOW), "a running action stays in the queue");
        queue.pause(&action(2));
        assert!(!queue.offer(action(2), votes(2), NOW), "it no longer runs");
    }

    #[test]
    fn rebuilders_share_the_work() {
        let keys: Vec<_> = (1..=5).map(key).collect();
        let mut at_once = BTreeMap::new();
        for own in &keys {
            let mut queue = Queue::new(*own, 3);
            for n in 0..200 {
                let before = count_ahead(own, keys.iter().copied(), &action(n));
                queue.offer(
                    action(n),
                    RebuildCandidate { rebuilders_ahead: before, ..votes(1) },
                    NOW,
                );
            }
            let mine: Vec<_> = std::iter::from_fn(|| queue.next(NOW)).collect();
            assert!((40..120).contains(&mine.len()), "{}", mine.len());
            mine.iter().for_each(|action| *at_once.entry(*action).or_insert(0) += 1);
            // If the other rebuilders are offline, this one may eventually execute every action.
            let later = NOW.after(3 * REBUILD_TURN);
            assert_eq!(mine.len() + std::iter::from_fn(|| queue.next(later)).count(), 200);
        }
        assert!(
            at_once.len() == 200 && at_once.values().all(|n| *n == 2),
            "each action lacks two votes"
        );
    }

    #[test]
    fn action_is_due_after_exact_delay() {
        for (need, turns, turn) in [
            (RebuildCandidate { rebuilders_ahead: 3, ..votes(1) }, 3, REBUILD_TURN),
            (RebuildCandidate { rebuilders_ahead: 3, ..votes(0) }, 2, REBUILD_TURN),
            (
                RebuildCandidate { rebuilders_ahead: 3, requested: true, ..votes(9) },
                3,
                REBUILD_TURN_REQUESTED,
            ),
            (RebuildCandidate { rebuilders_ahead: 0, ..votes(1) }, 0, REBUILD_TURN),
        ] {
            let mut queue = Queue::new(key(1), 2);
            assert!(queue.offer(action(1), need, NOW));
            let due = NOW.after(turns * turn);
            assert_eq!(queue.next_due(), Some(due));
            assert!(turns == 0 || queue.next(Time(due.0 - 1)).is_none());
            assert_eq!(queue.next(due), Some(action(1)));
        }
    }

    #[test]
    fn each_failure_increases_delay() {
        let mut queue = Queue::new(key(1), 2);
        queue.offer(action(1), votes(0), NOW);
        let mut now = NOW;
        let mut pauses = Vec::new();
        while let Some(action) = queue.next(now) {
            let Some(rest) = queue.retry(&action, now) else { break };
            assert_eq!((queue.next(Time(rest.0 - 1)), queue.next_due()), (None, Some(rest)));
            pauses.push(Duration::from_millis(rest.0 - now.0));
            now = rest;
        }
        assert_eq!(pauses.len() as u32, REBUILD_FAILURES_MAX - 1);
        assert!(
            pauses.is_sorted()
                && pauses[0] == REBUILD_RETRY_DELAY
                && *pauses.last().unwrap() <= REBUILD_RETRY_DELAY_MAX
        );
        assert!(queue.is_empty() && queue.retry(&action(1), now).is_none());
    }

    #[test]
    fn full_queue_refuses_actions() {
        let mut queue = Queue::new(key(1), 1);
        for n in 0..REBUILD_QUEUE_MAX {
            let mut bytes = [0; 32];
            bytes[..8].copy_from_slice(&n.to_be_bytes());
            assert!(!queue.is_full() && queue.offer(ActionId::from_bytes(bytes), votes(0), NOW));
        }
        assert!(queue.is_full() && !queue.offer(action(1), votes(0), NOW));
    }
}
