//! Measurements taken in a simulated world and used to draw figures.

use std::collections::BTreeMap;

use protocol::{id::ActionId, key::AttesterKey};

/// The measurements of one world. All times are virtual, in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Measures {
    /// The time at which each action was first executed.
    pub executed: BTreeMap<ActionId, u64>,
    /// The times at which each action was attested, in ascending order.
    pub attested: BTreeMap<ActionId, Vec<u64>>,
    /// For each node and each action, the time at which the node started, and the time at which it
    /// first accepted the action.
    pub accepted: BTreeMap<(usize, ActionId), [u64; 2]>,
    /// The time at which each copied attestation was made.
    pub copied: BTreeMap<(AttesterKey, ActionId), u64>,
    /// The time at which a rebuilder first recognised each copy.
    pub recognised: BTreeMap<(AttesterKey, ActionId), u64>,
    /// The copied votes on all honest nodes at the end: the number that count, and the total
    /// number.
    pub copies: [u64; 2],
    /// The votes of honest builders, counted in the same way as `copies`.
    pub executed_votes: [u64; 2],
    /// Number of messages received, across all nodes.
    pub messages: u64,
    /// Number of received gossip messages that were new to the node.
    pub gossip: u64,
    /// Number of requests received, across all nodes.
    pub requests: u64,
    /// Total size of all messages in bytes, excluding transport overhead.
    pub bytes: u64,
}

impl Measures {
    /// Returns how long each node took to accept each action after `enough` attesters had signed,
    /// shortest first. If a node started after that point, the delay is measured from the node's
    /// start time.
    pub fn delays(&self, enough: usize) -> Vec<u64> {
        self.delays_from(|action| self.attested.get(action)?.get(enough - 1).copied())
    }

    /// Returns how long each node took to accept each action after the first execution, shortest
    /// first.
    pub fn delays_of_executed(&self) -> Vec<u64> {
        self.delays_from(|action| self.executed.get(action).copied())
    }

    fn delays_from(&self, from: impl Fn(&ActionId) -> Option<u64>) -> Vec<u64> {
        let delay = |((_, action), [born, at]): (&(usize, ActionId), &[u64; 2])| {
            Some(at.saturating_sub(from(action)?.max(*born)))
        };
        let mut delays: Vec<u64> = self.accepted.iter().filter_map(delay).collect();
        delays.sort_unstable();
        delays
    }

    /// Returns how long it took a rebuilder to detect each copied attestation, shortest first.
    /// Undetected copies are omitted.
    pub fn recognitions(&self) -> Vec<u64> {
        let delay = |(copy, at): (_, &u64)| Some(at.saturating_sub(*self.copied.get(copy)?));
        let mut all: Vec<u64> = self.recognised.iter().filter_map(delay).collect();
        all.sort_unstable();
        all
    }
}

/// Returns the given percentile of a sorted slice.
pub fn percentile(sorted: &[u64], percent: usize) -> Option<u64> {
    let last = sorted.len().checked_sub(1)?;
    Some(sorted[last * percent / 100])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_begin_with_last_required_attestation() {
        let action = ActionId::from_bytes([1; 32]);
        let measures = Measures {
            attested: BTreeMap::from([(action, vec![10, 20, 30])]),
            executed: BTreeMap::from([(action, 5)]),
            accepted: BTreeMap::from([((0, action), [0, 45]), ((1, action), [22, 25])]),
            ..Measures::default()
        };
        assert_eq!((measures.delays(2), measures.delays(3)), (vec![3, 25], vec![0, 15]));
        assert_eq!(measures.delays_of_executed(), [3, 40]);
        assert_eq!([50, 99, 100].map(|n| percentile(&[1, 2, 3], n)), [Some(2), Some(2), Some(3)]);
        assert_eq!(percentile(&[], 50), None);
    }
}
