//! Latency and traffic, measured in fully simulated worlds.

use super::Extent;
use crate::{
    measures::{Measures, percentile},
    plot::{Line, Panel, Plot, Unit},
    scenario::{Accepted, BuilderGroup, BuilderKind, Expect, Fault, Network, Policy, Scenario},
    trace::Trace,
    world::{Failure, World},
};

/// Number of votes that the policy requires from [`BUILDERS`] builders.
const THRESHOLD: usize = 3;
const BUILDERS: usize = 5;

/// Returns a scenario with only honest builders and no faults.
fn faultless_scenario(nodes: usize, actions: usize) -> Scenario {
    Scenario {
        claim: "Everything goes well".into(),
        nodes,
        links: 3,
        rebuilders: 0,
        votes: THRESHOLD,
        execution: [1, 10],
        trouble: 120,
        calm: 300,
        actions,
        fetch: false,
        network: Network::default(),
        policy: Policy {
            at_least: THRESHOLD,
            distinct: Vec::new(),
            dissent: Default::default(),
            execution_proof: Default::default(),
            reveal: None,
        },
        builder: vec![builders(BUILDERS, BuilderKind::Honest)],
        hostile: Vec::new(),
        fault: Vec::new(),
        expect: Expect::default(),
    }
}

fn builders(count: usize, kind: BuilderKind) -> BuilderGroup {
    BuilderGroup { count, kind, operator: None, arch: "x86_64".into() }
}

/// Runs a scenario with several seeds, and returns the measurements of each world.
fn measure(scenario: &Scenario, seeds: u64) -> Result<Vec<Measures>, Failure> {
    (0..seeds).map(|seed| World::new(scenario, seed, None, Trace::off()).measure()).collect()
}

/// Creates lines for the median, the 99th percentile and the maximum.
fn spread(all: Vec<Vec<u64>>) -> Vec<Line> {
    let line = |name: &str, hundredths| {
        let values = all.iter().map(|sorted| percentile(sorted, hundredths)).collect();
        Line { name: name.into(), values }
    };
    vec![line("median", 50), line("99th percentile", 99), line("maximum", 100)]
}

fn sorted(all: impl IntoIterator<Item = u64>) -> Vec<u64> {
    let mut all: Vec<u64> = all.into_iter().collect();
    all.sort_unstable();
    all
}

fn names(all: &[usize]) -> Vec<String> {
    all.iter().map(usize::to_string).collect()
}

/// Plots the time from the last required attestation to acceptance.
pub(super) fn acceptance(extent: Extent) -> Result<Plot, Failure> {
    let sizes = extent.select(&[10, 20][..], &[10, 30, 100, 300, 1000]);
    let losses = extent.select(&[0, 200][..], &[0, 10, 20, 50, 100, 200]);
    let churns = extent.select(&[0, 40][..], &[0, 10, 20, 40, 80]);
    let seeds = extent.select(1, 3);
    let delays = |scenario: &Scenario| -> Result<Vec<u64>, Failure> {
        let measured = measure(scenario, seeds)?;
        Ok(sorted(measured.iter().flat_map(|measures| measures.delays(THRESHOLD))))
    };
    let by_size: Result<Vec<_>, _> =
        sizes.iter().map(|nodes| delays(&faultless_scenario(*nodes, 10))).collect();
    let lossy = |loss: &usize| {
        let network = Network { loss: *loss as u64, ..Network::default() };
        delays(&Scenario { network, calm: 600, ..faultless_scenario(extent.select(10, 100), 10) })
    };
    let by_loss: Result<Vec<_>, _> = losses.iter().map(lossy).collect();
    let with_churn = |percent: &usize| {
        let nodes = extent.select(20, 100);
        let times = nodes * percent / 200;
        let fault = vec![Fault::Arrive { times }, Fault::Leave { times }];
        delays(&Scenario { fault, ..faultless_scenario(nodes, 10) })
    };
    let by_churn: Result<Vec<_>, _> = churns.iter().map(with_churn).collect();
    let panel = |over, places, lines| Panel {
        y_label: "time from the third attestation to acceptance at a node",
        unit: Unit::Millis,
        x_label: over,
        positions: places,
        lines,
    };
    let percent = losses.iter().map(|loss| format!("{} %", loss / 10)).collect();
    let moved = churns.iter().map(|churn| format!("{churn} %")).collect();
    Ok(Plot {
        title: "Time until a node accepts outputs with enough attestations",
        panels: vec![
            panel("nodes", names(sizes), spread(by_size?)),
            panel("of all messages are lost, among 100 nodes", percent, spread(by_loss?)),
            panel("of 100 nodes arrive or leave within two minutes", moved, spread(by_churn?)),
        ],
    })
}

/// Plots the time from the end of a partition until all nodes have accepted all outputs.
pub(super) fn healing(extent: Extent) -> Result<Plot, Failure> {
    let lengths = extent.select(&[10, 60][..], &[10, 30, 60, 120, 300, 600, 1800]);
    let sizes = extent.select(&[10][..], &[20, 100, 500]);
    let healed = |nodes: usize, seconds: usize| -> Result<Option<u64>, Failure> {
        let seconds = seconds as u64;
        let fault = vec![Fault::Partition { times: 1, seconds: [seconds, seconds] }];
        let scenario = Scenario { trouble: seconds, fault, ..faultless_scenario(nodes, 10) };
        let last = |measures: &Measures| measures.accepted.values().map(|[_, at]| *at).max();
        let last = measure(&scenario, extent.select(1, 9))?
            .iter()
            .filter_map(last)
            .map(|at| at.saturating_sub(seconds * 1000))
            .collect::<Vec<_>>();
        Ok(percentile(&sorted(last), 50))
    };
    let mut lines = Vec::new();
    for nodes in sizes {
        let values: Result<_, _> = lengths.iter().map(|seconds| healed(*nodes, *seconds)).collect();
        lines.push(Line { name: format!("{nodes} nodes"), values: values? });
    }
    let places = lengths.iter().map(|seconds| format!("{seconds} s")).collect();
    Ok(Plot {
        title: "Time after a partition until all nodes have accepted all outputs",
        panels: vec![Panel {
            y_label: "time from the end of the partition, median of all seeds",
            unit: Unit::Millis,
            x_label: "duration of the partition",
            positions: places,
            lines,
        }],
    })
}

/// Plots the traffic that a node receives in ten minutes.
pub(super) fn traffic(extent: Extent) -> Result<Plot, Failure> {
    let sizes = extent.select(&[10, 20][..], &[10, 30, 100, 300, 1000, 3000, 10_000]);
    let actions = extent.select(&[5, 10][..], &[1, 20, 50, 100, 200, 500]);
    let received = |scenario: &Scenario| -> Result<[u64; 2], Failure> {
        let measured = measure(&Scenario { calm: 480, ..scenario.clone() }, 1)?;
        let nodes = scenario.nodes as u64;
        Ok([measured[0].bytes / nodes, measured[0].messages / nodes])
    };
    let by_size: Result<Vec<_>, _> =
        sizes.iter().map(|nodes| received(&faultless_scenario(*nodes, 10))).collect();
    let by_actions = actions
        .iter()
        .map(|actions| received(&faultless_scenario(extent.select(10, 100), *actions)));
    let by_actions: Result<Vec<_>, _> = by_actions.collect();
    let attestations: Vec<usize> = actions.iter().map(|actions| *actions * BUILDERS).collect();
    let (by_size, by_actions) = (by_size?, by_actions?);
    let panel = |counts, unit, over, places: &[usize], values: Vec<Option<u64>>| {
        let line = Line { name: "mean of all nodes".into(), values };
        Panel { y_label: counts, unit, x_label: over, positions: names(places), lines: vec![line] }
    };
    let panels = |over, places: &[usize], all: &[[u64; 2]]| {
        let bytes = all.iter().map(|[bytes, _]| Some(*bytes)).collect();
        let messages = all.iter().map(|[_, messages]| Some(*messages)).collect();
        [
            panel("bytes that a node receives in ten minutes", Unit::Bytes, over, places, bytes),
            panel(
                "messages that a node receives in ten minutes",
                Unit::Count,
                over,
                places,
                messages,
            ),
        ]
    };
    let by_size = panels("nodes, 50 attestations", sizes, &by_size);
    let by_actions = panels("attestations, 100 nodes", &attestations, &by_actions);
    Ok(Plot {
        title: "Traffic that a node receives",
        panels: by_size.into_iter().chain(by_actions).collect(),
    })
}

/// Plots the traffic that a node receives per attestation, for different numbers of attestations.
pub(super) fn attestations(extent: Extent) -> Result<Plot, Failure> {
    const NODES: usize = 10;
    /// Number of actions that are executed per second.
    const RATE: u64 = 20;
    let all = extent.select(&[20, 40][..], &[200, 2_000, 20_000, 200_000]);
    let [mut bytes, mut messages] = [const { Vec::new() }; 2];
    for actions in all {
        let trouble = (*actions as u64 / RATE).max(60);
        let scenario = Scenario { trouble, calm: 300, ..faultless_scenario(NODES, *actions) };
        let measured = measure(&scenario, 1)?;
        let received = (actions * BUILDERS * NODES) as u64;
        bytes.push(Some(measured[0].bytes / received));
        messages.push(Some(measured[0].messages * 100 / received));
    }
    let places: Vec<usize> = all.iter().map(|actions| *actions * BUILDERS).collect();
    let panel = |counts, unit, values| {
        let line = Line { name: "mean of all nodes".into(), values };
        Panel {
            y_label: counts,
            unit,
            x_label: "attestations, 10 nodes",
            positions: names(&places),
            lines: vec![line],
        }
    };
    Ok(Plot {
        title: "Traffic that a node receives for each attestation",
        panels: vec![
            panel("bytes for each attestation", Unit::Bytes, bytes),
            panel("messages for a hundred attestations", Unit::Count, messages),
        ],
    })
}

/// Number of nodes in worlds with copycats.
const NODES: usize = 50;
/// A threshold that can never be reached, because it exceeds the number of voters. It makes
/// rebuilders execute every action.
const UNREACHABLE_VOTES: usize = NODES;

/// Returns a scenario with two honest builders, three copycats and a number of rebuilders.
fn copycat_scenario(extent: Extent, rebuilders: usize, votes: usize) -> Scenario {
    let builder = vec![builders(2, BuilderKind::Honest), builders(3, BuilderKind::CopyWithProof)];
    let expect = Expect { accepted: Accepted::Some, ..Expect::default() };
    // The recovery phase must be long, because rebuilders stop halfway through it.
    Scenario {
        rebuilders,
        votes,
        calm: extent.select(600, 3600),
        builder,
        expect,
        ..faultless_scenario(NODES, 10)
    }
}

/// Returns the numbers of rebuilders to simulate, and labels that show each number as a percentage
/// of all [`NODES`].
fn rebuilder_counts(extent: Extent) -> (&'static [usize], Vec<String>) {
    let rebuilders = extent.select(&[1, 4][..], &[1, 2, 5, 10, 20, 40]);
    (rebuilders, rebuilders.iter().map(|n| format!("{} %", n * 100 / NODES)).collect())
}

/// Plots the time it takes to detect copied attestations, and the proportion that are never
/// detected.
pub(super) fn copycats(extent: Extent) -> Result<Plot, Failure> {
    let (rebuilders, places) = rebuilder_counts(extent);
    let votes = extent.select(&[3, UNREACHABLE_VOTES][..], &[3, 6, UNREACHABLE_VOTES]);
    let (mut delays, mut undetected) = (Vec::new(), Vec::new());
    for votes in votes {
        let (mut half, mut left) = (Vec::new(), Vec::new());
        for rebuilders in rebuilders {
            let measured =
                measure(&copycat_scenario(extent, *rebuilders, *votes), extent.select(1, 3))?;
            half.push(percentile(&sorted(measured.iter().flat_map(Measures::recognitions)), 50));
            let copied: usize = measured.iter().map(|measures| measures.copied.len()).sum();
            let recognised: usize = measured.iter().map(|measures| measures.recognised.len()).sum();
            left.push(Some((copied.saturating_sub(recognised) * 1000 / copied.max(1)) as u64));
        }
        let name = match votes {
            &UNREACHABLE_VOTES => "any number of votes".to_owned(),
            votes => format!("below {votes} votes"),
        };
        delays.push(Line { name: name.clone(), values: half });
        undetected.push(Line { name, values: left });
    }
    let panel = |counts, unit, lines| rebuilder_panel(counts, unit, &places, lines);
    Ok(Plot {
        title: "Detection of copies by rebuilders that execute actions with too few votes",
        panels: vec![
            panel(
                "time until a copy is detected, median of all detected copies",
                Unit::Millis,
                delays,
            ),
            panel("copies that are not detected within half an hour", Unit::Share, undetected),
        ],
    })
}

fn rebuilder_panel(counts: &'static str, unit: Unit, places: &[String], lines: Vec<Line>) -> Panel {
    Panel {
        y_label: counts,
        unit,
        x_label: "of 50 nodes rebuild",
        positions: places.to_vec(),
        lines,
    }
}
