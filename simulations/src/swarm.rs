//! A large group whose nodes choose their own peers, and whose members take turns.
//!
//! Everyone joins through two listed servers. Both then die for good, and only afterwards the members
//! begin to build. Nodes come and go throughout, and so do their addresses. One step is a second.

mod members;
mod overlay;

use std::fmt;

use protocol::time::Time;

use self::{
    members::{Members, NEEDED_EXECUTIONS},
    overlay::{Id, LISTED, Overlay},
};
use crate::seed::Seed;

/// The second at which all have joined, and the listed servers die.
const JOINED_AT: u64 = 180;

/// The second at which the members begin.
const WORK_AT: u64 = 200;

/// The second after which no node comes or goes.
const CALM_AT: u64 = 540;
const END_AT: u64 = 600;

/// Mean time for which a node stays online, in seconds.
const UPTIME: usize = 1200;

/// Range of the time for which it then stays away, in seconds.
const DOWNTIME: [u64; 2] = [5, 240];

/// The state at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    pub nodes: usize,
    pub behind_routers: usize,
    pub departures: usize,
    pub online: usize,
    /// The online nodes that have enough votes for every package.
    pub informed: usize,
    /// The most peers that any node has had.
    pub peers_max: usize,
    /// The executions that had begun when the whole set had enough votes.
    pub executions: Option<usize>,
    /// `true` if each member at work has built every package.
    pub is_checked: bool,
}

/// Simulates `nodes` nodes. Of the five members, `absent` never build.
pub fn run(nodes: Id, absent: usize, seed: u64) -> Outcome {
    let mut seed = Seed(seed);
    let mut overlay = Overlay::new(nodes, &mut seed);
    let mut members = Members::new(nodes, absent, &mut seed);
    let arrival = |id| if LISTED.contains(&id) { 0 } else { seed.between([1, JOINED_AT - 5]) };
    let mut arrivals = Vec::from_iter((0..nodes).map(arrival));
    let mut departures = 0;
    for second in 0..END_AT {
        let now = Time(second * 1000);
        for (id, arrival) in (0..).zip(&mut arrivals).filter(|_| second < CALM_AT) {
            if *arrival == second {
                overlay.start(id, &mut seed);
            } else if LISTED.contains(&id) {
                if second == JOINED_AT {
                    overlay.kill(id, now);
                }
            } else if *arrival < second && !members.has_node(id) && seed.below(UPTIME) == 0 {
                overlay.kill(id, now);
                *arrival = second + seed.between(DOWNTIME);
                departures += 1;
            }
        }
        overlay.step(now);
        if second >= WORK_AT {
            members.step(&overlay, second);
        }
    }
    Outcome {
        nodes: nodes.into(),
        behind_routers: (0..nodes).filter(|id| !overlay.is_server(*id)).count(),
        departures,
        online: overlay.online().count(),
        informed: overlay.online().filter(|id| members.accepts_all(*id)).count(),
        peers_max: overlay.peers_max,
        executions: members.executions,
        is_checked: members.is_checked(),
    }
}

impl Outcome {
    pub fn is_success(&self) -> bool {
        self.informed == self.online && self.is_checked
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes, behind_routers, departures, online, informed, peers_max, .. } = self;
        writeln!(
            f,
            "{nodes} nodes, {behind_routers} behind routers, {departures} departures, at most {peers_max} peers"
        )?;
        if let Some(executions) = self.executions {
            writeln!(
                f,
                "{executions} executions until all was accepted, of {NEEDED_EXECUTIONS} needed"
            )?;
        }
        if !self.is_checked {
            writeln!(f, "a member has not checked every package")?;
        }
        write!(f, "{informed} of {online} online nodes accept the whole set")
    }
}
