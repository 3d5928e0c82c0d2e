//! The schedule of all faults, which is derived from the scenario and the seed.

use crate::{
    scenario::{Fault, Scenario},
    seed::Seed,
};

/// Maximum interval at which a swizzle cuts off or reconnects nodes, in milliseconds. A swizzle
/// cuts off nodes one after another, and reconnects them in a different order.
const SWIZZLE_INTERVAL_MAX: u64 = 4_000;

/// Minimum and maximum time between cutting off the last node of a swizzle and reconnecting the
/// first, in milliseconds.
const SWIZZLE_DURATION: [u64; 2] = [1_000, 40_000];

/// The start or the end of a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FaultEvent {
    /// The network splits into two halves. `half[n]` is the half to which node `n` belongs.
    Split { half: Vec<bool> },
    /// The two halves are reconnected.
    Join,
    /// A node is cut off.
    Cut { node: usize },
    /// A node is reconnected.
    Reconnect { node: usize },
    /// A node is killed. If `empty` is `true`, it loses its disk.
    Stop { node: usize, empty: bool },
    /// A node starts.
    Start { node: usize },
    /// A node leaves permanently.
    Leave { node: usize },
    /// A node's disk becomes slow.
    SlowDisk { node: usize },
    /// A node's disk returns to normal speed.
    NormalDisk { node: usize },
    /// A statement or an archive on a disk is corrupted.
    DamageDisk { node: usize },
}

/// Returns all fault events with their times, in the order in which the scenario lists them.
pub(crate) fn plan(scenario: &Scenario, seed: &mut Seed) -> Vec<(u64, FaultEvent)> {
    let trouble = scenario.trouble * 1000;
    let mut events = Vec::new();
    for fault in &scenario.fault {
        match fault {
            Fault::Partition { times, seconds } => {
                partition(scenario, *times, *seconds, seed, &mut events);
            }
            Fault::Swizzle { times, nodes } => {
                for _ in 0..*times {
                    swizzle(scenario, *nodes, seed, &mut events);
                }
            }
            Fault::Crash { times, seconds } => {
                for _ in 0..*times {
                    let node = seed.below(scenario.nodes);
                    schedule_restart(node, false, *seconds, trouble, seed, &mut events);
                }
            }
            Fault::LoseDisk { times, seconds } => {
                // Builders are excluded, because `BuilderKind::Restored` covers the case of a
                // builder that loses its disk but not its key.
                let readers = scenario.nodes - scenario.attesters();
                for _ in 0..if readers == 0 { 0 } else { *times } {
                    let node = scenario.attesters() + seed.below(readers);
                    schedule_restart(node, true, *seconds, trouble, seed, &mut events);
                }
            }
            Fault::Arrive { times } => {
                for node in random_readers(scenario, *times, seed) {
                    let at = seed.between([0, trouble * 9 / 10]);
                    events.extend([
                        (0, FaultEvent::Stop { node, empty: true }),
                        (at, FaultEvent::Start { node }),
                    ]);
                }
            }
            Fault::Leave { times } => {
                for node in random_readers(scenario, *times, seed) {
                    events.push((seed.between([0, trouble * 9 / 10]), FaultEvent::Leave { node }));
                }
            }
            Fault::SlowDisk { times, seconds } => {
                for _ in 0..*times {
                    let (node, from) = (seed.below(scenario.nodes), seed.between([0, trouble]));
                    let to = from + random_duration(seed, *seconds);
                    events.extend([
                        (from, FaultEvent::SlowDisk { node }),
                        (to, FaultEvent::NormalDisk { node }),
                    ]);
                }
            }
            Fault::Rot { times } => {
                for _ in 0..*times {
                    let (node, at) = (seed.below(scenario.nodes), seed.between([0, trouble]));
                    events.push((at, FaultEvent::DamageDisk { node }));
                }
            }
            // An eclipse is in effect from the beginning, so it needs no event.
            Fault::Eclipse => {}
        }
    }
    // Drop events that are scheduled after the fault phase, because `World::end_faults` ends all
    // remaining faults.
    events.retain(|(at, _)| *at < trouble);
    events
}

/// Returns `count` random nodes that do not run a builder.
fn random_readers(scenario: &Scenario, count: usize, seed: &mut Seed) -> Vec<usize> {
    let mut readers: Vec<usize> = (scenario.attesters()..scenario.nodes).collect();
    seed.shuffle(&mut readers);
    readers.truncate(count);
    readers
}

fn random_duration(seed: &mut Seed, [from, to]: [u64; 2]) -> u64 {
    seed.between([from * 1000, to * 1000])
}

fn schedule_restart(
    node: usize,
    empty: bool,
    seconds: [u64; 2],
    trouble: u64,
    seed: &mut Seed,
    events: &mut Vec<(u64, FaultEvent)>,
) {
    let from = seed.between([0, trouble]);
    let to = from + random_duration(seed, seconds);
    events.extend([(from, FaultEvent::Stop { node, empty }), (to, FaultEvent::Start { node })]);
}

/// Splits the network `times` times. The partitions do not overlap, because each gets a separate
/// time slot within the fault phase.
fn partition(
    scenario: &Scenario,
    times: usize,
    seconds: [u64; 2],
    seed: &mut Seed,
    events: &mut Vec<(u64, FaultEvent)>,
) {
    let period = scenario.trouble * 1000 / times.max(1) as u64;
    for n in 0..times as u64 {
        let half = (0..scenario.all_nodes()).map(|_| seed.chance(500)).collect();
        let length = random_duration(seed, seconds).min(period);
        let from = n * period + seed.between([0, period - length]);
        events.extend([(from, FaultEvent::Split { half }), (from + length, FaultEvent::Join)]);
    }
}

/// Cuts off nodes one after another, and reconnects them in a different order.
fn swizzle(
    scenario: &Scenario,
    nodes: usize,
    seed: &mut Seed,
    events: &mut Vec<(u64, FaultEvent)>,
) {
    let mut all: Vec<usize> = (0..scenario.nodes).collect();
    seed.shuffle(&mut all);
    all.truncate(nodes);
    let mut at = seed.between([0, scenario.trouble * 1000]);
    for node in &all {
        events.push((at, FaultEvent::Cut { node: *node }));
        at += seed.between([0, SWIZZLE_INTERVAL_MAX]);
    }
    at += seed.between(SWIZZLE_DURATION);
    seed.shuffle(&mut all);
    for node in all {
        events.push((at, FaultEvent::Reconnect { node }));
        at += seed.between([0, SWIZZLE_INTERVAL_MAX]);
    }
}
