//! Builds a group's packages for one member. Only that member's own votes replace an execution, so
//! a job can continue in an empty store, and never copies another member's result.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::ErrorKind,
    sync::Arc,
    time::Duration,
};

use eval::{Mode, Root};
use exec::BuildError;
use protocol::{
    id::{NarHash, bare},
    name::Name,
};
use serde_json::json;
use store::{GetError, LookupError, Store, stock::Stock};
use tokio::time::Instant;
use tracing::{debug, warn};
use trust::{
    resolve::{NodeState, OutputSource},
    turns::Duty,
};

use super::{
    agenda::{Agenda, Job},
    disk_space::Space,
    reports::signing,
};
use crate::machine::{
    BuildOptions, Call, Error, MemberError, Reach, Result, notice::Notice, purpose::Purpose,
};
use crate::realise::RealiseError;

const SECONDS_PER_DAY: u64 = 86_400;

/// The number of places by which the first job moves each day. It is a prime, so that each job of a
/// smaller set comes first in turn.
const DAILY_SHIFT: u64 = 7919;

/// The attributes of the group's sets, by their result.
#[derive(Default)]
pub struct GroupBuild {
    pub done: Vec<String>,
    pub failed: Vec<(String, Error)>,
    /// The attributes for which there was no time, or no space on the disk.
    pub left: Vec<String>,
}

impl GroupBuild {
    /// Puts the attributes into the order in which they first occur in `jobs`.
    fn sort_like(&mut self, jobs: &[Job]) {
        let mut positions = BTreeMap::new();
        for (position, job) in jobs.iter().enumerate() {
            positions.entry(job.attribute.as_str()).or_insert(position);
        }

        self.done.sort_by_key(|attribute| positions.get(attribute.as_str()).copied());
        self.left.sort_by_key(|attribute| positions.get(attribute.as_str()).copied());
        self.failed.sort_by_key(|(attribute, _)| positions.get(attribute.as_str()).copied());
    }
}

/// The arguments of [`Call::build_group`], and a way to publish votes early.
pub struct GroupWork<'w> {
    pub member: Option<&'w Name>,
    pub only: &'w [String],
    pub time: Option<Duration>,
    pub jobs: Option<usize>,
    /// Called before less urgent packages follow, so that users need not wait for those.
    pub publish: &'w dyn Fn(),
}

impl Call {
    /// Builds what `member`, or else this machine, has not voted for. `only` replaces the
    /// attributes in the document.
    pub fn build_group(
        &self,
        member: Option<&Name>,
        only: &[String],
        time: Option<Duration>,
        jobs: Option<usize>,
    ) -> Result<GroupBuild> {
        self.work_for_group(&GroupWork { member, only, time, jobs, publish: &|| {} })
    }

    #[doc(hidden)]
    pub fn work_for_group(&self, work: &GroupWork<'_>) -> Result<GroupBuild> {
        let GroupWork { member, only, time, jobs, publish } = *work;
        self.machine.check_confined()?;
        let deadline = time.and_then(|time| Instant::now().checked_add(time));
        let store = self.machine.store()?;

        // Each package would otherwise connect to the group's nodes anew.
        let _connected = self.connect(&store, Reach::Peers)?;
        self.load_votes(&store)?;
        let group = self.machine.group()?.ok_or(MemberError::NoGroup)?;
        group.check_expiry(attest::now())?;

        let own = group.member(&self.machine.keys().attesters()?);
        let member =
            member.or(own).ok_or_else(|| MemberError::NotMember(group.terms().name.clone()))?;
        if group.members().get(member).is_none() {
            return Err(MemberError::Unknown { kind: "member", name: member.to_string() }.into());
        }

        // A job with a key file learns its earlier votes from the mirrors. If it cannot reach them,
        // it would build everything again.
        if Some(member) != own
            && self.insist(&store, self.request.depth)?
            && let Some(last) = self.request.sync_state.last().filter(|last| last.is_cut_off())
            && let Some(unreached) = last.unreached()
        {
            return Err(unreached.into());
        }

        let mut agenda = Agenda::new(self, group.clone(), member.clone(), only)?;
        let all = agenda.jobs.clone();
        // A package that never finishes in time must not block the same others every day.
        if time.is_some() && only.is_empty() && !all.is_empty() {
            let day = attest::now() / SECONDS_PER_DAY;
            agenda.jobs.rotate_left((day * DAILY_SHIFT) as usize % all.len());
        }

        let mut builder = self.as_member(member, jobs, deadline);
        if Some(member) != own && self.request.purpose.may_build() {
            builder.request.purpose = Purpose::BuildForKeyFile;
        }

        // If nothing has changed since the last complete run, no package needs an evaluation.
        let key = format!("group build {:?} {member}", self.machine.home());
        let has_lost_entries = take_loss_mark(&store);
        let mut result = GroupBuild::default();
        if !has_lost_entries
            && self.machine.cache().get(key.as_bytes()) == Some(builder.progress(&store, &all)?)
        {
            result.done.extend(all.iter().map(|job| job.attribute.clone()));
        } else {
            result = builder.build_each(&store, agenda, publish)?;
        }

        // If the key cannot sign, the builds have already said so. A push or the node signs the
        // report later.
        if Some(member) == own
            && let Err(error) = self.report_results(&store, || self.machine.unlocked_key())
        {
            debug!(%error, "cannot sign the results");
        }

        if result.done.len() == all.len() {
            self.machine.cache().put(key.as_bytes(), &builder.progress(&store, &all)?);
        }

        result.sort_like(&all);
        Ok(result)
    }

    /// Returns a call that shares its builds, and counts only the votes of `member`.
    pub(crate) fn as_member(
        &self,
        member: &Name,
        jobs: Option<usize>,
        deadline: Option<Instant>,
    ) -> Self {
        self.with(|request| {
            request.policy = Some(json!({ "rule": member, "dissent": "ignore" }));
            request.is_for_others = true;
            request.reading = BuildOptions { share: true, jobs, ..BuildOptions::default() };
            request.limit.deadline = deadline;
        })
    }

    /// Returns a fingerprint of everything whose change can make finished work unfinished. A
    /// missing or damaged archive changes it by being left out.
    fn progress(&self, store: &Arc<Store>, jobs: &[Job]) -> Result<Vec<u8>> {
        let work = jobs.iter().map(|job| (job.set.nar, &job.attribute));
        let trust = self.judgement(store, None)?;
        let feeds: Vec<_> = trust
            .voters()
            .keys()
            .map(|(key, _)| store.head(key).map(|head| (key, head.last())))
            .collect::<Result<_, _>>()?;

        let mut present = self.machine.offered()?;
        for set in BTreeSet::from_iter(jobs.iter().map(|job| job.set.nar)) {
            present.extend(Stock::new(store.home()).list(&bare(&set)).map_err(LookupError::from)?);
        }
        present.retain(|nar| store.check_nar(nar).is_ok());

        let may_sign = (self.machine.config()?.attests(), self.machine.keys().doubt()?);
        let all =
            (BTreeSet::from_iter(work), feeds, trust.voters().ineligible(), present, may_sign);
        Ok(format!("{all:?}").into())
    }

    /// Returns `false` for a job with a key file. It begins with an empty store, and its mirror
    /// keeps the archives.
    fn keeps_archives(&self) -> bool {
        self.request.purpose != Purpose::BuildForKeyFile
    }

    fn build_each(
        &self,
        store: &Arc<Store>,
        mut agenda: Agenda,
        publish: &dyn Fn(),
    ) -> Result<GroupBuild> {
        let collector = self.without_builds().with(|request| request.limit.deadline = None);
        let mut space = Space::new(store);
        let mut result = GroupBuild::default();

        if self.keeps_archives() {
            let finished = agenda.take_finished(self, store)?;
            for job in &finished.unsigned {
                collector.build_job(store, job)?;
            }
            result.done.extend(
                finished.signed.into_iter().chain(finished.unsigned).map(|job| job.attribute),
            );
        }

        let mut last_duty = Duty::Share;
        loop {
            // Other members may have built packages meanwhile, or the admins withdrawn them.
            collector.refresh_unless_recent(store, self.request.depth)?;
            let Some(turn) = agenda.next(self, store)? else { break };

            let is_less_urgent = turn.duty > last_duty;
            if is_less_urgent && result.left.is_empty() {
                publish();
            }
            last_duty = turn.duty;

            let job = agenda.jobs.remove(turn.index);
            let mut built = self.build_within_limits(store, &job, &agenda.member, &space);
            if built.as_ref().is_err_and(is_full_disk)
                && space.reclaim(&self.machine, store, true)?
            {
                built = self.build_within_limits(store, &job, &agenda.member, &space);
            }

            // This package may have been built as a part of another. The next run will then take it
            // as finished, so its archives must be offered for the push now.
            if built.is_err()
                && let Err(error) = collector.build_job(store, &job)
            {
                debug!(job.attribute, %error, "an unfinished package has no archives to offer");
            }
            if self.keeps_archives() {
                built = built.and(job.take_stock(self, store, &agenda.group).map(drop));
            }

            let attribute = job.attribute;
            space.reclaim(&self.machine, store, built.as_ref().is_err_and(is_full_disk))?;
            match built {
                Ok(()) => result.done.push(attribute),
                Err(Error::TimeUp) => result.left.push(attribute),
                Err(Error::Interrupted) => return Err(Error::Interrupted),
                Err(error) => result.failed.push((attribute, error)),
            }
        }

        if space.is_used_up && !result.left.is_empty() {
            self.machine.tell(Notice::DiskNeededForPush);
        }
        Ok(result)
    }

    /// Builds a package, unless the time or the disk space is used up.
    fn build_within_limits(
        &self,
        store: &Arc<Store>,
        job: &Job,
        member: &Name,
        space: &Space,
    ) -> Result<()> {
        if space.is_used_up || self.request.limit.deadline.is_some_and(|end| end <= Instant::now())
        {
            return Err(Error::TimeUp);
        }
        job.until_withdrawn(self, member).build_job(store, job)
    }

    /// Builds a package. Signs a failure that would recur on any machine, so that users do not
    /// repeat it.
    pub(crate) fn build_job(&self, store: &Arc<Store>, job: &Job) -> Result<()> {
        // A damaged input has left the store, so the next attempt makes it again.
        let mut damaged = BTreeSet::new();
        let mut built = self.build_missing(store, job);
        while damaged_input(&built).is_some_and(|nar| damaged.insert(nar)) {
            built = self.build_missing(store, job);
        }

        if let Err(Error::Failed(failed)) = &built
            && let RealiseError::Build(BuildError::Failed { failure, .. }) = &failed.error
            && let Some((step, kind)) = failure.reproducible_failure()
            && self.request.purpose != Purpose::BuildForKeyFile
            && self.machine.config()?.attests()
        {
            let attester = self.attester(self.machine.unlocked_key()?, Reach::Peers);
            // The build's own error tells more, and the next attempt signs again.
            if let Err(error) = attester.sign_failure(store, failed.action, step, kind) {
                debug!(%error, "cannot sign a failure");
            }
        }

        built?;
        job.note(self, store)
    }

    /// Builds the steps that lack the member's vote, and restores lost outputs and sources.
    fn build_missing(&self, store: &Arc<Store>, job: &Job) -> Result<()> {
        let origin = job.origin();
        let mut evaluation = self.evaluate_in(&origin, Some(&job.attribute), Mode::Build)?;
        let resolution = self.machine.resolve(&self.judgement(store, None)?, &evaluation)?;
        let first = evaluation.roots.first().cloned();

        let mut present = Vec::new();
        let mut lost = Vec::new();
        for node in resolution.nodes.iter().filter(|node| node.root || node.fetch) {
            let NodeState::Accepted { outputs, by, .. } = &node.state else { continue };
            let is_lost = self.keeps_archives()
                && outputs.values().any(|output| !store.contains(&output.nar));
            if node.root {
                present.push(outputs);
            }
            if is_lost {
                lost.push(node.derivation);
            } else if *by == OutputSource::Quorum {
                evaluation.roots.retain(|root| root.derivation != node.derivation);
            }
        }

        self.machine.offer(store, &evaluation, present)?;
        if !self.request.purpose.may_build() {
            return Ok(());
        }

        if !evaluation.roots.is_empty() {
            self.build_from(store, &origin, &evaluation, &self.request.reading)?;
        }

        // A lost source is fetched again while the web still has it. The vote stands even if that
        // fails.
        if !lost.is_empty()
            && let Some(first) = first
        {
            evaluation.roots = lost
                .into_iter()
                .map(|derivation| Root { derivation, output: None, ..first.clone() })
                .collect();
            let options =
                BuildOptions { keep_going: true, share: false, ..self.request.reading.clone() };
            self.build_some_from(store, &origin, &evaluation, &options)?;
        }
        Ok(())
    }
}

/// Removes the mark which says that entries of the member's report were lost. Returns `true` if
/// there was one, so that the finished packages must be noted again.
pub(crate) fn take_loss_mark(store: &Store) -> bool {
    match std::fs::remove_file(signing::loss_mark(store.home())) {
        Ok(()) => true,
        Err(error) if error.kind() == ErrorKind::NotFound => false,
        // Obeying a mark that stays would restart the member's work at every step.
        Err(error) => {
            warn!(%error, "cannot remove the mark for lost entries");
            false
        }
    }
}

fn is_full_disk(error: &Error) -> bool {
    let first: &dyn std::error::Error =
        if let Error::Failed(failed) = error { &failed.error } else { error };
    // Errors from other processes arrive as text.
    std::iter::successors(Some(first), |cause| cause.source())
        .any(|cause| platform::files::mentions_full_disk(&cause.to_string()))
}

fn damaged_input(built: &Result<()>) -> Option<NarHash> {
    let Err(Error::Failed(failed)) = built else { return None };
    match &failed.error {
        RealiseError::Build(BuildError::Input {
            source: GetError::Damaged { hash, .. }, ..
        }) => Some(*hash),
        _ => None,
    }
}
