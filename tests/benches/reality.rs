//! Compares the simulation with real nodes. Thirty nodes exchange two hundred statements, first in
//! this process, with real stores and over the loopback interface, and then in a simulated world.
//! Run it with `cargo bench --workspace --bench reality`. docs/contributing/simulations.md
//! explains the differences.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use protocol::key::{AttesterKey, SigningKey};
use simulations::{
    measures::{Measures, percentile},
    scenario::Scenario,
    trace::Trace,
    world::World,
};
use tests::inside::{LocalNode, attestation};
use tokio::time::{sleep, sleep_until};

const NODES: usize = 30;
const BUILDERS: usize = 5;
const ACTIONS: usize = 40;
/// Duration of the phase during which statements are signed, and of the quiet phase after it.
const ACTIVE_SECONDS: u64 = 20;
const QUIET_SECONDS: u64 = 60;

/// The values to compare. Counts are totals over all nodes, and times are in milliseconds.
struct Measurement {
    /// For each node and action, the time from the last builder's attestation until the node has
    /// received every builder's attestation.
    delays: Vec<u64>,
    /// The number of gossip messages that were new to the node that received them.
    gossip: u64,
    requests: u64,
    bytes: u64,
    /// The number of requests sent during one minute in which no statements are signed.
    idle_requests: u64,
    idle_bytes: u64,
}

fn measure_simulation(seed: u64) -> Measurement {
    let measure = |actions: usize, trouble: u64, calm: u64| -> Measures {
        let scenario = format!(
            r#"claim = "the simulation behaves like real nodes"
               nodes = {NODES}
               links = 2
               trouble = {trouble}
               calm = {calm}
               actions = {actions}
               network.latency = [0, 1]
               network.disk = [1, 3]
               network.upload = 1000000
               policy.atLeast = {BUILDERS}
               [[builder]]
               count = {BUILDERS}
               as = "honest""#
        );
        let scenario = Scenario::parse(&scenario).expect("a scenario");
        World::new(&scenario, seed, None, Trace::off())
            .measure()
            .expect("the run breaks no invariant")
    };
    let short = measure(ACTIONS, ACTIVE_SECONDS, QUIET_SECONDS);
    let long = measure(ACTIONS, ACTIVE_SECONDS, QUIET_SECONDS + 60);
    Measurement {
        delays: short.delays(BUILDERS),
        gossip: short.gossip,
        requests: short.requests,
        bytes: short.bytes,
        idle_requests: long.requests - short.requests,
        idle_bytes: long.bytes - short.bytes,
    }
}

/// Returns the number of bytes that the loopback interface has transferred, including TCP overhead.
fn loopback_bytes() -> u64 {
    let text = std::fs::read_to_string("/proc/net/dev").expect("Linux");
    let line =
        text.lines().find_map(|line| line.trim().strip_prefix("lo:")).expect("the interface");
    line.split_whitespace().next().and_then(|bytes| bytes.parse().ok()).expect("a number")
}

async fn sum_metric(nodes: &[LocalNode], name: &str) -> u64 {
    let mut sum = 0;
    for node in nodes {
        sum += node.metric(name).await;
    }
    sum
}

/// Starts all nodes. Each dials up to three earlier ones.
async fn start_nodes(attesters: &[AttesterKey]) -> Vec<LocalNode> {
    let mut nodes: Vec<LocalNode> = Vec::new();
    for n in 0..NODES {
        let peers: BTreeSet<_> =
            (1..=3).filter(|_| n > 0).map(|link| (n * 7919 / link + link * 31) % n).collect();
        let peers: Vec<_> = peers.into_iter().map(|n| nodes[n].address.clone()).collect();
        nodes.push(LocalNode::start(attesters, &peers).await);
    }
    nodes
}

async fn measure_real_nodes() -> Measurement {
    let keys: Vec<_> = (1..=BUILDERS as u8).map(|n| SigningKey::from_bytes(&[n; 32])).collect();
    let attesters: Vec<_> = keys.iter().map(AttesterKey::from_signing_key).collect();
    let nodes = start_nodes(&attesters).await;
    // Give the nodes a minute to find each other.
    sleep(Duration::from_secs(60)).await;
    let count = async |nodes: &[LocalNode]| {
        [
            sum_metric(nodes, "assize_gossip_received_total").await,
            sum_metric(nodes, "assize_requests_received_total").await,
            loopback_bytes(),
        ]
    };
    let before = count(&nodes).await;
    let begun = Instant::now();
    // All builders attest the same actions in the same order, but at different times.
    let all = (ACTIONS * BUILDERS) as u64;
    let mut signed_at = vec![[0; BUILDERS]; ACTIONS];
    let mut received_at = vec![vec![None; ACTIONS]; NODES];
    let mut delays = Vec::new();
    let mut next = 0;
    while delays.len() < NODES * ACTIONS
        || begun.elapsed().as_secs() < ACTIVE_SECONDS + QUIET_SECONDS
    {
        while next < all && begun.elapsed().as_millis() as u64 >= next * ACTIVE_SECONDS * 1000 / all
        {
            let action = (next / BUILDERS as u64) as usize;
            let builder = (next % BUILDERS as u64) as usize;
            nodes[builder]
                .store
                .append_signed(&keys[builder], 0, [attestation(action as u64)])
                .expect("the statement is signed");
            signed_at[action][builder] = begun.elapsed().as_millis() as u64;
            next += 1;
        }
        if delays.len() < NODES * ACTIONS {
            for (node, node_received_at) in nodes.iter().zip(&mut received_at) {
                let heads = attesters
                    .iter()
                    .map(|attester| node.store.head(attester).expect("a head").len());
                let least = heads.min().unwrap_or(0) as usize;
                for (action, action_received_at) in node_received_at
                    .iter_mut()
                    .enumerate()
                    .take(least)
                    .filter(|(_, time)| time.is_none())
                {
                    let now = begun.elapsed().as_millis() as u64;
                    *action_received_at = Some(now);
                    delays.push(now.saturating_sub(*signed_at[action].iter().max().unwrap_or(&0)));
                }
            }
        }
        sleep(Duration::from_millis(10)).await;
    }
    let after = count(&nodes).await;
    sleep_until(tokio::time::Instant::now() + Duration::from_secs(60)).await;
    let idle = count(&nodes).await;
    delays.sort_unstable();
    Measurement {
        delays,
        gossip: after[0] - before[0],
        requests: after[1] - before[1],
        bytes: after[2] - before[2],
        idle_requests: idle[1] - after[1],
        idle_bytes: idle[2] - after[2],
    }
}

fn main() {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let real = runtime.block_on(measure_real_nodes());
    let model = measure_simulation(1);
    let row = |label: &str, model: f64, real: f64| {
        println!("{label:<60} {model:>10.1} {real:>10.1} {:>8.2}", real / model);
    };
    println!("{:<60} {:>10} {:>10} {:>8}", "", "model", "real", "factor");
    for (name, hundredths) in [("half", 50), ("99 of 100", 99), ("all", 100)] {
        let at = |seen: &Measurement| percentile(&seen.delays, hundredths).unwrap_or(0) as f64;
        row(
            &format!("ms until {name} of the nodes have received the attestations of all builders"),
            at(&model),
            at(&real),
        );
    }
    let per_node = |n: u64| n as f64 / NODES as f64;
    row("new gossip messages per node", per_node(model.gossip), per_node(real.gossip));
    row("requests per node", per_node(model.requests), per_node(real.requests));
    row("kB per node", per_node(model.bytes) / 1e3, per_node(real.bytes) / 1e3);
    row(
        "requests per node in an idle minute",
        per_node(model.idle_requests),
        per_node(real.idle_requests),
    );
    row(
        "kB per node in an idle minute",
        per_node(model.idle_bytes) / 1e3,
        per_node(real.idle_bytes) / 1e3,
    );
}
