//! The packages that a member has yet to build, in the order of its turns (SPEC §24.5).

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, RandomState},
    sync::Arc,
};

use attest::judgement::TrustState;
use eval::Mode;
use protocol::{id::NarHash, name::Name};
use tracing::debug;
use trust::{
    group::PackageSet,
    resolve::{NodeState, Resolution},
    turns::{Duty, SILENCE_MAX, Tally, Turns},
    verdict::Verdict,
};

use super::{
    Member,
    inventory::{self, PackageKey, Scanner},
    tables::{Finding, Tables},
    upkeep::{self, Age, Limits, Package, Set},
};
use crate::machine::{Call, PackageOrigin, Result};

/// One attribute of one of the group's sets.
#[derive(Debug, Clone)]
pub(crate) struct Job {
    pub(crate) set: Arc<PackageSet>,
    pub(crate) attribute: String,
    /// `false` if the user has named a package that the group does not build.
    is_listed: bool,
    /// The attribute's position in its set.
    position: usize,
    /// `true` if this member builds the package without waiting for others.
    is_share: bool,
    /// `true` if the set has been replaced, and the job only restores a lost output.
    is_repair: bool,
    tally: Tally,
}

/// The remaining jobs of one member.
pub(crate) struct Agenda {
    member: Name,
    pub(crate) jobs: Vec<Job>,
    /// `false` if the user has named the packages.
    is_whole: bool,
    turns: Turns,
    /// The time at which the work began. Other members count as active from then on, because they
    /// may have begun at the same time.
    begun: u64,
    /// Orders the checks, so that a liar cannot know which package comes last.
    lots: RandomState,
}

/// The work that a store has already done.
pub(crate) struct Finished {
    /// The jobs for which the member's last report has an entry.
    pub(crate) signed: Vec<Job>,
    /// The jobs that only an evaluation has shown to be finished.
    pub(crate) unsigned: Vec<Job>,
    /// The outputs and the sources that are in the store.
    pub(crate) archives: BTreeSet<NarHash>,
}

/// The most urgent job, by its index.
pub(crate) struct Turn {
    pub(crate) index: usize,
    pub(crate) duty: Duty,
}

/// The order of jobs. Fields are compared in their order, and the lowest value comes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Urgency {
    duty: Duty,
    /// The member's place among the builders of the package. Checks are ordered by lot alone.
    place: Option<usize>,
    lot: u64,
}

impl Agenda {
    /// Lists the packages of the current and the next set. `only` replaces their attributes.
    pub(crate) fn new(member: &Member, only: &[String]) -> Result<Self> {
        let Member { call, group, name, .. } = member;
        let begun = attest::now();
        let turns = Turns::from_document(group);

        let mut jobs = Vec::new();
        for set in inventory::live_sets(group) {
            call.set_tree(set)?;
            let listed = call.with_list(set)?.attributes;
            let set = Arc::new(set.clone());
            let attributes = if only.is_empty() { &listed } else { only };
            jobs.extend(attributes.iter().enumerate().map(|(position, attribute)| Job {
                set: set.clone(),
                attribute: attribute.clone(),
                is_listed: only.is_empty() || listed.contains(attribute),
                position,
                is_share: !only.is_empty() || turns.is_share(name, position),
                is_repair: false,
                tally: Tally::default(),
            }));
        }

        Ok(Self {
            member: name.clone(),
            jobs,
            is_whole: only.is_empty(),
            turns,
            begun,
            lots: RandomState::new(),
        })
    }

    /// Removes the jobs for which this store has its own votes and all archives. Adds a job for
    /// each lost output of a replaced set that users still get.
    pub(crate) fn take_finished(&mut self, member: &Member) -> Result<Finished> {
        let Member { call, store, group, .. } = member;
        let scanner = Scanner::new(call, store, group)?;
        let mut tables = Tables::new(call, store, group, Default::default())?;

        let mut sets = Vec::new();
        let mut evaluated = BTreeSet::new();
        for (jobs, age) in self
            .jobs
            .chunk_by(|one, next| one.set.nar == next.set.nar)
            .zip([Age::Current, Age::Waiting])
        {
            let mut packages = Vec::new();
            for job in jobs {
                packages.push(match tables.own_package(&job.set, &job.attribute)? {
                    Finding::Known(package) => scanner.mark_archives(&job.set, package),
                    // A package without an entry may have been built as a part of another. Finding
                    // out takes an evaluation, which is done only if the user has named it.
                    Finding::Absent if self.is_whole => {
                        Package { attribute: job.attribute.clone(), ..Package::default() }
                    }
                    Finding::Absent | Finding::Open => {
                        evaluated.insert(job.key());
                        scanner.scan(&job.set, &job.attribute)?.package
                    }
                });
            }
            sets.push(Set { archive: jobs[0].set.archive(), age, packages, pages: Vec::new() });
        }

        if self.is_whole && !sets.is_empty() {
            sets.extend(inventory::past_sets(&scanner, &sets[0])?);
        }

        let stored = inventory::stored(store, group)?;
        let plan = upkeep::plan(&sets, &stored, &BTreeSet::new(), Limits::NONE);
        let finished = self.jobs.extract_if(.., |job| {
            plan.build.get(&job.set.nar).is_none_or(|names| !names.contains(&job.attribute))
        });
        let (unsigned, signed) = finished.partition(|job| evaluated.contains(&job.key()));

        for set in call.offline_client().known_sets()? {
            if let Some(attributes) = plan.build.get(&set.nar)
                && inventory::live_sets(group).all(|live| live.nar != set.nar)
            {
                self.add_repairs(call, set, attributes)?;
            }
        }

        let archives = sets.iter().flat_map(|set| &set.packages).flat_map(Package::archives);
        Ok(Finished {
            signed,
            unsigned,
            archives: archives
                .map(|archive| archive.nar)
                .filter(|nar| store.contains(nar))
                .collect(),
        })
    }

    fn add_repairs(
        &mut self,
        call: &Call,
        set: PackageSet,
        attributes: &BTreeSet<String>,
    ) -> Result<()> {
        call.set_tree(&set)?;
        let set = Arc::new(set);
        self.jobs.extend(attributes.iter().map(|attribute| Job {
            set: set.clone(),
            attribute: attribute.clone(),
            is_listed: true,
            position: 0,
            is_share: true,
            is_repair: true,
            tally: Tally::default(),
        }));
        Ok(())
    }

    /// Returns the most urgent job, or `None` if no job is left.
    pub(crate) fn next(&mut self, member: &Member) -> Result<Option<Turn>> {
        if let Some(index) = self.jobs.iter().position(|job| job.is_share) {
            return Ok(Some(Turn { index, duty: Duty::Share }));
        }

        let read_only_view = member.call.read_only_view(&member.group);
        let trust = read_only_view.judgement(&member.store, None)?;

        // Counting votes needs an evaluation, so only the jobs that might be next are counted
        // again.
        let mut counted = BTreeSet::new();
        while let Some(index) = self.most_urgent(&trust) {
            let job = &self.jobs[index];
            if job.tally.is_accepted || !counted.insert(index) {
                return Ok(Some(Turn { index, duty: self.urgency(job, &trust).duty }));
            }

            self.jobs[index].tally = match job.resolve(&read_only_view, &trust) {
                Ok(resolution) => tally(&resolution),
                // The evaluation may need a build first. If the package is broken, the member's own
                // build reports that.
                Err(error) => {
                    debug!(job.attribute, %error, "cannot count the votes for a package");
                    Tally::default()
                }
            };
        }
        Ok(None)
    }

    fn most_urgent(&self, trust: &TrustState) -> Option<usize> {
        (0..self.jobs.len()).min_by_key(|index| self.urgency(&self.jobs[*index], trust))
    }

    fn urgency(&self, job: &Job, trust: &TrustState) -> Urgency {
        let duty = self
            .turns
            .duty(&self.member, job.position, &job.tally, |member| self.is_at_work(member, trust));
        let place = if duty == Duty::Check {
            None
        } else {
            Some(self.turns.place(&self.member, job.position))
        };
        Urgency { duty, place, lot: self.lots.hash_one(&job.attribute) }
    }

    /// Returns `false` if a member has been silent for so long that others take over its share.
    fn is_at_work(&self, member: &Name, trust: &TrustState) -> bool {
        let last_seen = trust.voters().as_of(member).unwrap_or(0).max(self.begun);
        attest::now() < last_seen + SILENCE_MAX.as_secs()
    }
}

impl Job {
    pub(crate) fn origin(&self) -> PackageOrigin {
        PackageOrigin::Group(PackageSet::clone(&self.set))
    }

    fn key(&self) -> PackageKey {
        PackageKey { set: self.set.nar, attribute: self.attribute.clone() }
    }

    /// Returns a member whose time is up as soon as the group no longer asks it for this job.
    pub(crate) fn until_withdrawn(&self, member: &Member) -> Member {
        let reader = member.call.unattended().within_store();
        let name = member.name.clone();
        let job = self.clone();

        let is_withdrawn = Arc::new(move || match job.is_wanted(&reader, &name) {
            Ok(is_wanted) => !is_wanted,
            // A long build must not be lost to a catalogue that has not arrived yet. The error
            // stays out of the log, because it may quote the group's document.
            Err(_) => {
                debug!(job.attribute, "cannot tell whether the group still wants a package");
                false
            }
        });
        let call = member.call.with(|request| request.limit.is_withdrawn = Some(is_withdrawn));
        Member { call, ..member.clone() }
    }

    /// Returns `true` if the store's current version of the group asks `member` for this job.
    fn is_wanted(&self, reader: &Call, member: &Name) -> Result<bool> {
        let Some(group) = reader.machine.group()? else { return Ok(false) };
        if group.members().get(member).is_none() {
            return Ok(false);
        }
        if self.is_repair {
            return Ok(true);
        }

        for live in inventory::live_sets(&group).filter(|live| live.nar == self.set.nar) {
            if !self.is_listed
                || live.attributes == self.set.attributes
                || reader.may_be_built(live, &self.attribute)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn resolve(&self, read_only_view: &Call, trust: &TrustState) -> Result<Resolution> {
        let evaluation =
            read_only_view.evaluate_in(&self.origin(), Some(&self.attribute), Mode::Build)?;
        read_only_view.machine.resolve(trust, &evaluation)
    }
}

/// Counts the members that have voted on all roots.
fn tally(resolution: &Resolution) -> Tally {
    let roots = resolution.nodes.iter().filter(|node| node.root).map(|node| match &node.state {
        NodeState::Accepted { verdict, .. } | NodeState::Execute { verdict, .. } => {
            count_votes(verdict)
        }
        NodeState::Blocked { .. } => Tally::default(),
    });
    roots.reduce(intersect).unwrap_or_default()
}

fn count_votes(verdict: &Verdict) -> Tally {
    let votes = verdict.reasoning.sides.iter().flat_map(|side| &side.votes);
    Tally {
        voters: votes.map(|vote| vote.voter.clone()).collect(),
        is_accepted: verdict.accepted().is_some(),
    }
}

fn intersect(one: Tally, other: Tally) -> Tally {
    Tally { voters: &one.voters & &other.voters, is_accepted: one.is_accepted && other.is_accepted }
}
