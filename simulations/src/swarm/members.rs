//! Members that follow their [`Turns`], and whose votes travel one connection per second.

use std::collections::BTreeSet;

use protocol::name::Name;
use trust::turns::{Duty, SILENCE_MAX, Tally, Turns, WAIT_MAX};

use super::{
    WORK_AT,
    overlay::{Id, Overlay},
};
use crate::seed::Seed;

const MEMBERS: usize = 5;
const VOTES_NEEDED: usize = 3;
const PACKAGES: usize = 22;
pub(super) const NEEDED_EXECUTIONS: usize = VOTES_NEEDED * PACKAGES;

/// Range of the time that a package takes, in seconds.
const BUILD_TIME: [u64; 2] = [4, 16];

/// The number of votes that a node has of each member.
type Heads = [usize; MEMBERS];

pub(super) struct Members {
    turns: Turns,
    members: [Member; MEMBERS],
    build_times: [u64; PACKAGES],
    /// The heads of each node.
    heads: Vec<Heads>,
    pub(super) executions: Option<usize>,
}

struct Member {
    name: Name,
    node: Id,
    is_absent: bool,
    /// The member's builds in order. The last one may still be running.
    builds: Vec<Build>,
}

struct Build {
    package: usize,
    ends_at: u64,
}

impl Members {
    /// Makes the last nodes the members.
    pub(super) fn new(nodes: Id, absent: usize, seed: &mut Seed) -> Self {
        let members = std::array::from_fn(|index| Member {
            name: Name::new(format!("m{index}")).expect("a letter and a digit make a name"),
            node: nodes - 1 - index as Id,
            is_absent: index < absent,
            builds: Vec::new(),
        });
        Self {
            turns: Turns::new(
                members.iter().map(|member| member.name.clone()).collect(),
                VOTES_NEEDED,
            ),
            members,
            build_times: std::array::from_fn(|_| seed.between(BUILD_TIME)),
            heads: vec![Heads::default(); nodes.into()],
            executions: None,
        }
    }

    pub(super) fn has_node(&self, id: Id) -> bool {
        self.members.iter().any(|member| member.node == id)
    }

    pub(super) fn accepts_all(&self, id: Id) -> bool {
        self.is_enough(self.heads[usize::from(id)])
    }

    pub(super) fn is_checked(&self) -> bool {
        self.members.iter().all(|member| member.is_absent || member.builds.len() == PACKAGES)
    }

    pub(super) fn step(&mut self, overlay: &Overlay, second: u64) {
        self.spread(overlay);
        let signed = self
            .members
            .each_ref()
            .map(|member| member.builds.partition_point(|build| build.ends_at <= second));
        if self.is_enough(signed) {
            self.executions
                .get_or_insert(self.members.iter().map(|member| member.builds.len()).sum());
        }
        for (index, votes) in signed.into_iter().enumerate() {
            let member = &self.members[index];
            self.heads[usize::from(member.node)][index] = votes;
            let is_free = !member.is_absent && votes == member.builds.len();
            if is_free && let Some(package) = self.choose(member, second) {
                let ends_at = second + self.build_times[package];
                self.members[index].builds.push(Build { package, ends_at });
            }
        }
    }

    fn spread(&mut self, overlay: &Overlay) {
        let before = self.heads.clone();
        for id in overlay.online() {
            for peer in overlay.peers(id) {
                let pairs = self.heads[usize::from(id)].iter_mut().zip(before[usize::from(peer)]);
                pairs.for_each(|(own, offered)| *own = offered.max(*own));
            }
        }
    }

    /// Returns the builds that some heads cover, each with its member's name.
    fn votes(&self, heads: Heads) -> impl Iterator<Item = (&Name, &Build)> {
        let feeds = self.members.iter().zip(heads);
        feeds.flat_map(|(member, length)| {
            member.builds[..length].iter().map(|build| (&member.name, build))
        })
    }

    fn tally(&self, heads: Heads, package: usize) -> Tally {
        let votes = self.votes(heads).filter(|(_, build)| build.package == package);
        let voters = BTreeSet::from_iter(votes.map(|(name, _)| name.clone()));
        Tally { is_accepted: voters.len() >= VOTES_NEEDED, voters }
    }

    fn is_enough(&self, heads: Heads) -> bool {
        (0..PACKAGES).all(|package| self.tally(heads, package).is_accepted)
    }

    /// Returns the most urgent package, judged by the votes that have reached a member's node.
    fn choose(&self, member: &Member, second: u64) -> Option<usize> {
        let heads = self.heads[usize::from(member.node)];
        let is_at_work = |other: &Name| {
            let last_vote = self.votes(heads).filter(|(name, _)| *name == other).last();
            second < last_vote.map_or(WORK_AT, |(_, build)| build.ends_at) + SILENCE_MAX.as_secs()
        };
        let duty = |package| {
            self.turns.duty(&member.name, package, &self.tally(heads, package), is_at_work)
        };
        (0..PACKAGES)
            .filter(|package| member.builds.iter().all(|build| build.package != *package))
            .min_by_key(|package| (duty(*package), self.turns.place(&member.name, *package)))
            .filter(|package| {
                duty(*package) != Duty::Reserve || second >= WORK_AT + WAIT_MAX.as_secs()
            })
    }
}
