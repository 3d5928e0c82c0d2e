//! The network between the nodes, with delays, lost messages and partitions.

use crate::{scenario::Network as Model, seed::Seed};

/// Factor by which the delay of slow messages is multiplied.
const SLOW_MESSAGE_FACTOR: u64 = 10;
/// Share of messages that are slow, in thousandths.
const SLOW_MESSAGE_SHARE: u64 = 10;

/// The simulated network in a world.
#[derive(Debug)]
pub(crate) struct Network {
    model: Model,
    seed: Seed,
    /// For each node, the number of active faults that cut it off.
    cuts: Vec<u32>,
    /// For each node, the half of the network to which it belongs during a partition.
    half: Vec<bool>,
    /// During an eclipse, the index of the isolated node, and the index of the first hostile node.
    /// Only hostile nodes can reach the isolated node.
    eclipse: Option<(usize, usize)>,
}

impl Network {
    pub(crate) fn new(model: &Model, nodes: usize, seed: Seed) -> Self {
        Self {
            model: model.clone(),
            seed,
            cuts: vec![0; nodes],
            half: vec![false; nodes],
            eclipse: None,
        }
    }

    /// Returns `true` if two nodes can reach each other. Individual messages can still be lost.
    pub(crate) fn reaches(&self, a: usize, b: usize) -> bool {
        let hidden = self.eclipse.is_some_and(|(victim, hostile)| {
            (a == victim && b < hostile) || (b == victim && a < hostile)
        });
        self.cuts[a] == 0 && self.cuts[b] == 0 && self.half[a] == self.half[b] && !hidden
    }

    /// Returns the delay of the next message in milliseconds, or `None` if the message is lost.
    pub(crate) fn delay(&mut self) -> Option<u64> {
        if self.seed.chance(self.model.loss) {
            return None;
        }
        Some(self.reliable_delay())
    }

    /// Returns the delay of a message that is never lost, in milliseconds.
    pub(crate) fn reliable_delay(&mut self) -> u64 {
        let factor = if self.seed.chance(SLOW_MESSAGE_SHARE) { SLOW_MESSAGE_FACTOR } else { 1 };
        factor * self.seed.between(self.model.latency)
    }

    pub(crate) fn cut(&mut self, node: usize) {
        self.cuts[node] += 1;
    }

    pub(crate) fn reconnect(&mut self, node: usize) {
        self.cuts[node] = self.cuts[node].saturating_sub(1);
    }

    /// Splits the network into two halves. `half[n]` is the half to which node `n` belongs.
    pub(crate) fn split(&mut self, half: Vec<bool>) {
        self.half = half;
    }

    /// Reconnects the two halves.
    pub(crate) fn join(&mut self) {
        self.half.fill(false);
    }

    /// Isolates the node `victim` from all other nodes except the hostile ones, whose indices start
    /// at `hostile`.
    pub(crate) fn eclipse(&mut self, victim: usize, hostile: usize) {
        self.eclipse = Some((victim, hostile));
    }

    /// Ends all partitions and cuts.
    pub(crate) fn heal(&mut self) {
        self.cuts.fill(0);
        self.join();
        self.eclipse = None;
    }
}
