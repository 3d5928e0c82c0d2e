//! The packages that a member has yet to build, in the order of its turns (SPEC §24.5).

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, RandomState},
    path::PathBuf,
    sync::Arc,
};

use attest::judgement::TrustState;
use eval::Mode;
use protocol::{id::NarHash, name::Name};
use store::Store;
use trust::{
    group::{Document, PackageSet},
    resolve::{NodeState, Resolution},
    turns::{Duty, SILENCE_MAX, Tally, Turns},
    verdict::Verdict,
};

use super::{
    survey::{self, Examiner},
    tables::{Signed, Tables},
    upkeep::{self, Age, Limits, Package, Set},
};
use crate::machine::{Call, Project, Result};

/// One attribute of one of the group's sets.
#[derive(Debug, Clone)]
pub(super) struct Job {
    pub(super) set: Arc<PackageSet>,
    pub(super) root: PathBuf,
    pub(super) attribute: String,
    /// `false` if the user has named a package that the group does not build.
    is_listed: bool,
    /// The attribute's position in its set.
    position: usize,
    is_share: bool,
    /// `true` if the set has been replaced, and the job only restores a lost output.
    is_repair: bool,
    tally: Tally,
}

/// The remaining jobs of one member.
pub(super) struct Agenda {
    pub(super) group: Document,
    pub(super) member: Name,
    pub(super) jobs: Vec<Job>,
    /// `false` if the user has named the packages.
    is_whole: bool,
    turns: Turns,
    /// The time at which the work began. The others may have begun just then, too.
    begun: u64,
    /// Orders the checks, so that a liar cannot know which package comes last.
    lots: RandomState,
}

/// The work that a store has already done.
pub(super) struct Finished {
    /// The jobs for which the member's last report has an entry.
    pub(super) signed: Vec<Job>,
    pub(super) unsigned: Vec<Job>,
    /// The outputs and the sources that are in the store.
    pub(super) archives: BTreeSet<NarHash>,
}

/// The most urgent job, by its index.
pub(super) struct Turn {
    pub(super) index: usize,
    pub(super) duty: Duty,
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
    pub(super) fn new(call: &Call, group: Document, member: Name, only: &[String]) -> Result<Self> {
        let begun = attest::now();
        let turns = Turns::from_document(&group);
        let mut jobs = Vec::new();
        for set in survey::live_sets(&group) {
            let root = call.set_directory(set)?;
            let listed = call.with_list(set)?.attributes;
            let set = Arc::new(set.clone());
            let attributes = if only.is_empty() { &listed } else { only };
            jobs.extend(attributes.iter().enumerate().map(|(position, attribute)| Job {
                set: set.clone(),
                root: root.clone(),
                attribute: attribute.clone(),
                is_listed: only.is_empty() || listed.contains(attribute),
                position,
                is_share: !only.is_empty() || turns.is_share(&member, position),
                is_repair: false,
                tally: Tally::default(),
            }));
        }
        Ok(Self {
            group,
            member,
            jobs,
            is_whole: only.is_empty(),
            turns,
            begun,
            lots: RandomState::new(),
        })
    }

    /// Removes the jobs for which this store has its own votes and all archives. Adds a job for each
    /// lost output of a replaced set that users still get.
    pub(super) fn take_finished(&mut self, call: &Call, store: &Arc<Store>) -> Result<Finished> {
        let examiner = Examiner::new(call, store, &self.group)?;
        let mut tables = Tables::new(call, store, &self.group, Default::default())?;
        let mut sets = Vec::new();
        let mut evaluated = BTreeSet::new();
        for (jobs, age) in
            self.jobs.chunk_by(|one, next| one.root == next.root).zip([Age::Current, Age::Waiting])
        {
            let mut packages = Vec::new();
            for job in jobs {
                packages.push(match tables.own_package(&job.set, &job.attribute) {
                    Signed::Known(package) => examiner.take_stock(&job.set, package),
                    // A package may be finished as a part of another. That is worth a look only if it was named.
                    Signed::Absent if self.is_whole => {
                        Package { attribute: job.attribute.clone(), ..Package::default() }
                    }
                    Signed::Absent | Signed::Open => {
                        evaluated.insert((job.set.nar, job.attribute.clone()));
                        examiner.examine(&job.set, &job.attribute)?.package
                    }
                });
            }
            sets.push(Set { archive: jobs[0].set.archive(), age, packages, pages: Vec::new() });
        }
        if self.is_whole && !sets.is_empty() {
            sets.extend(examiner.past_sets(&sets[0])?);
        }

        let plan = upkeep::plan(
            &sets,
            &survey::stored(store, &self.group)?,
            &BTreeSet::new(),
            Limits::NONE,
        );
        let is_finished = |job: &mut Job| {
            plan.build.get(&job.set.nar).is_none_or(|names| !names.contains(&job.attribute))
        };
        let finished = self.jobs.extract_if(.., is_finished);
        let (unsigned, signed) =
            finished.partition(|job| evaluated.contains(&(job.set.nar, job.attribute.clone())));
        for set in call.known_sets()? {
            if let Some(attributes) = plan.build.get(&set.nar)
                && survey::live_sets(&self.group).all(|live| live.nar != set.nar)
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
        let root = call.set_directory(&set)?;
        let set = Arc::new(set);
        self.jobs.extend(attributes.iter().map(|attribute| Job {
            set: set.clone(),
            root: root.clone(),
            attribute: attribute.clone(),
            is_listed: true,
            position: 0,
            is_share: true,
            is_repair: true,
            tally: Tally::default(),
        }));
        Ok(())
    }

    pub(super) fn next(&mut self, call: &Call, store: &Arc<Store>) -> Result<Option<Turn>> {
        if let Some(index) = self.jobs.iter().position(|job| job.is_share) {
            return Ok(Some(Turn { index, duty: Duty::Share }));
        }
        let onlooker = call.onlooker(&self.group);
        let trust = onlooker.judgement(store, None)?;
        let is_at_work = |member: &Name| {
            let last_seen = trust.voters().as_of(member).unwrap_or(0).max(self.begun);
            attest::now() < last_seen + SILENCE_MAX.as_secs()
        };
        let urgency = |job: &Job| {
            let duty = self.turns.duty(&self.member, job.position, &job.tally, is_at_work);
            let place = (duty != Duty::Check).then(|| self.turns.place(&self.member, job.position));
            Urgency { duty, place, lot: self.lots.hash_one(&job.attribute) }
        };
        // Counting votes needs an evaluation, so only the jobs that might be next are counted again.
        let mut counted = BTreeSet::new();
        while let Some((index, job)) =
            self.jobs.iter_mut().enumerate().min_by_key(|(_, job)| urgency(job))
        {
            if job.tally.is_accepted || !counted.insert(index) {
                return Ok(Some(Turn { index, duty: urgency(job).duty }));
            }
            job.tally = job.resolve(&onlooker, &trust).as_ref().map(tally).unwrap_or_default();
        }
        Ok(None)
    }
}

impl Job {
    /// Marks the archives that a build has left, and returns its outputs and sources among them.
    pub(super) fn take_stock(
        &self,
        call: &Call,
        store: &Arc<Store>,
        group: &Document,
    ) -> Result<Vec<NarHash>> {
        let package =
            Examiner::new(call, store, group)?.examine(&self.set, &self.attribute)?.package;
        Ok(package
            .archives()
            .map(|archive| archive.nar)
            .filter(|nar| store.contains(nar))
            .collect())
    }

    /// Notes the job's packages for the next report, if the group has reports. `builder` counts only the
    /// votes of one member.
    pub(super) fn note(&self, builder: &Call, store: &Arc<Store>) -> Result<()> {
        if self.set.catalogue().is_none() {
            return Ok(());
        }
        builder.note_results(store, &self.set.nar, &self.root, &self.attribute)
    }

    /// Returns a call whose time is up as soon as the group no longer asks `member` for this job.
    pub(super) fn until_withdrawn(&self, call: &Call, member: &Name) -> Call {
        let reader = call.unattended().within_store();
        let machine = call.machine.clone();
        let member = member.clone();
        let Self { set, attribute, is_repair, is_listed, .. } = self.clone();

        let is_wanted = move |group: Document| {
            let mut live = survey::live_sets(&group).filter(|live| live.nar == set.nar);
            let builds = |live: &PackageSet| {
                !is_listed
                    || live.attributes == set.attributes
                    || reader.may_be_built(live, &attribute).unwrap_or(true)
            };
            group.members().get(&member).is_some() && (is_repair || live.any(builds))
        };
        let is_withdrawn =
            move || machine.group().is_ok_and(|group| !group.is_some_and(&is_wanted));
        call.with(|request| request.is_withdrawn = Some(Arc::new(is_withdrawn)))
    }

    /// Returns `None` if the package cannot be evaluated without a build, or not at all.
    fn resolve(&self, onlooker: &Call, trust: &TrustState) -> Option<Resolution> {
        let (_, evaluation) =
            onlooker.evaluate(&Project::at(&self.root), Some(&self.attribute), Mode::Build).ok()?;
        onlooker.machine.resolve(trust, &evaluation).ok()
    }
}

impl Call {
    /// Returns a silent call that judges by the group's policy, and builds nothing.
    pub(crate) fn onlooker(&self, group: &Document) -> Self {
        self.unattended().without_builds().with(|request| {
            request.policy = Some(group.terms().policy.clone());
            request.is_for_others = true;
            request.deadline = None;
        })
    }
}

/// Counts the members that have voted on all roots.
fn tally(resolution: &Resolution) -> Tally {
    let count_votes = |verdict: &Verdict| {
        let votes = verdict.reasoning.sides.iter().flat_map(|side| &side.votes);
        Tally {
            voters: votes.map(|vote| vote.voter.clone()).collect(),
            is_accepted: verdict.accepted().is_some(),
        }
    };
    let roots = resolution.nodes.iter().filter(|node| node.root).map(|node| match &node.state {
        NodeState::Accepted { verdict, .. } | NodeState::Execute { verdict, .. } => {
            count_votes(verdict)
        }
        NodeState::Blocked { .. } => Tally::default(),
    });
    let both = |one: Tally, other: Tally| Tally {
        voters: &one.voters & &other.voters,
        is_accepted: one.is_accepted && other.is_accepted,
    };
    roots.reduce(both).unwrap_or_default()
}
