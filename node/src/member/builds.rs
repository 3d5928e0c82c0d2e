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
use store::{GetError, LookupError, Store, retention::RetentionMarks};
use tokio::time::Instant;
use tracing::{debug, warn};
use trust::{
    group::Document,
    resolve::{NodeState, OutputSource},
    turns::Duty,
};

use super::{
    Member,
    agenda::{Agenda, Job},
    disk_space::Space,
    inventory::Scanner,
    reports::{Reporter, notes, signing},
    set_review, statements,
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

/// Builds what a member has not voted for, and signs its report if this machine has its key.
pub fn build(call: &Call, work: &GroupWork<'_>) -> Result<GroupBuild> {
    let GroupWork { member: named, only, time, jobs, publish } = *work;
    let machine = &call.machine;
    machine.check_confined()?;
    let deadline = time.and_then(|time| Instant::now().checked_add(time));
    let store = machine.store()?;

    // Each package would otherwise connect to the group's nodes anew.
    let _connected = call.connect(&store, Reach::Peers)?;
    call.refresh_unless_recent(&store, call.request.depth)?;
    let group = machine.group()?.ok_or(MemberError::NoGroup)?;
    group.check_expiry(attest::now())?;

    let own = group.member(&machine.keys().attesters()?);
    let name = named.or(own).ok_or_else(|| MemberError::NotMember(group.terms().name.clone()))?;
    if group.members().get(name).is_none() {
        return Err(MemberError::Unknown { kind: "member", name: name.to_string() }.into());
    }
    let is_own = Some(name) == own;
    if !is_own {
        check_reached(call, &store)?;
    }

    set_review::warn(call, &store, name)?;
    let mut member = Member::new(call, &store, group.clone(), name.clone());
    let mut agenda = Agenda::new(&member, only)?;
    let all = agenda.jobs.clone();
    // A package that never finishes in time must not block the same others every day.
    if time.is_some() && only.is_empty() && !all.is_empty() {
        let day = attest::now() / SECONDS_PER_DAY;
        agenda.jobs.rotate_left((day * DAILY_SHIFT) as usize % all.len());
    }

    member = member.with_limits(jobs, deadline);
    if !is_own && call.request.purpose.may_build() {
        member.call.request.purpose = Purpose::BuildForKeyFile;
    }

    // If nothing has changed since the last complete run, no package needs an evaluation.
    let key = format!("group build {:?} {name}", machine.home());
    let has_lost_entries = take_loss_mark(&store);
    let mut result = GroupBuild::default();
    if !has_lost_entries && machine.cache().get(key.as_bytes()) == Some(member.progress(&all)?) {
        result.done.extend(all.iter().map(|job| job.attribute.clone()));
    } else {
        result = member.build_each(agenda, publish)?;
    }

    if is_own {
        sign_after_builds(call, &store)?;
    }

    if result.done.len() == all.len() {
        machine.cache().put(key.as_bytes(), &member.progress(&all)?);
    }

    result.sort_like(&all);
    Ok(result)
}

/// Signs the acknowledgement and the report, so that users can take the set as soon as this command
/// has ended. If the key cannot sign, the builds have already said so. A push or the node then signs
/// later.
fn sign_after_builds(call: &Call, store: &Arc<Store>) -> Result<()> {
    let machine = &call.machine;
    let acknowledge = |group: Document| -> Result<()> {
        let attester = call.attester(machine.unlock_silently(machine.key()?)?, Reach::Peers);
        attester.append(store, group.acknowledge())?;
        Ok(())
    };
    if let Some(Err(error)) = statements::unacknowledged(machine, store)?.map(acknowledge) {
        debug!(%error, "cannot acknowledge the group's version");
    }

    if let Some(reporter) = Reporter::open(call, store)?
        && let Err(error) = reporter.check_and_sign(|| machine.unlocked_key())
    {
        debug!(%error, "cannot sign the results");
    }
    Ok(())
}

/// Fails if no source has answered. A job with a key file learns its earlier votes from the
/// mirrors, so it would build everything again.
fn check_reached(call: &Call, store: &Arc<Store>) -> Result<()> {
    if call.insist(store, call.request.depth)?
        && let Some(last) = call.request.sync_state.last().filter(|last| last.is_cut_off())
        && let Some(unreached) = last.unreached()
    {
        return Err(unreached.into());
    }
    Ok(())
}

impl Member {
    /// Marks the archives that a build has left, and returns its outputs and sources among them.
    pub(crate) fn mark_archives(&self, job: &Job) -> Result<Vec<NarHash>> {
        let scanner = Scanner::new(&self.call, &self.store, &self.group)?;
        let package = scanner.scan(&job.set, &job.attribute)?.package;
        let nars = package.archives().map(|archive| archive.nar);
        Ok(nars.filter(|nar| self.store.contains(nar)).collect())
    }

    /// Notes a job's packages for the next report, if the group has reports.
    pub(crate) fn note(&self, job: &Job) -> Result<()> {
        if job.set.catalogue().is_none() {
            return Ok(());
        }
        notes::note_results(self, &job.set, &job.attribute)
    }

    /// Returns a fingerprint of everything whose change can make finished work unfinished. A
    /// missing or damaged archive changes it by being left out.
    fn progress(&self, jobs: &[Job]) -> Result<Vec<u8>> {
        let work = jobs.iter().map(|job| (job.set.nar, &job.attribute));
        let trust = self.call.judgement(&self.store, None)?;
        let feeds: Vec<_> = trust
            .voters()
            .keys()
            .map(|(key, _)| self.store.head(key).map(|head| (key, head.last())))
            .collect::<Result<_, _>>()?;

        let mut present = self.call.machine.offered()?;
        for set in BTreeSet::from_iter(jobs.iter().map(|job| job.set.nar)) {
            present.extend(
                RetentionMarks::new(self.store.home())
                    .list(&bare(&set))
                    .map_err(LookupError::from)?,
            );
        }
        present.retain(|nar| self.store.check_nar(nar).is_ok());

        let may_sign = (self.call.machine.config()?.attests(), self.call.machine.keys().doubt()?);
        let all =
            (BTreeSet::from_iter(work), feeds, trust.voters().ineligible(), present, may_sign);
        Ok(format!("{all:?}").into())
    }

    fn build_each(&self, mut agenda: Agenda, publish: &dyn Fn()) -> Result<GroupBuild> {
        let mut collector = self.with_limits(self.call.request.reading.jobs, None);
        collector.call = collector.call.without_builds();
        let mut space = Space::new(&self.store);
        let mut result = GroupBuild::default();

        if !self.is_diskless() {
            let finished = agenda.take_finished(self)?;
            for job in &finished.unsigned {
                collector.build_job(job)?;
            }
            result.done.extend(
                finished.signed.into_iter().chain(finished.unsigned).map(|job| job.attribute),
            );
        }

        let mut last_duty = Duty::Share;
        loop {
            // Other members may have built packages meanwhile, or the admins withdrawn them.
            collector.call.refresh_unless_recent(&self.store, self.call.request.depth)?;
            let Some(turn) = agenda.next(self)? else { break };

            let is_less_urgent = turn.duty > last_duty;
            if is_less_urgent && result.left.is_empty() {
                publish();
            }
            last_duty = turn.duty;

            let job = agenda.jobs.remove(turn.index);
            let mut built = self.build_within_limits(&job, &space);
            if built.as_ref().is_err_and(is_full_disk)
                && space.reclaim(&self.call.machine, &self.store, true)?
            {
                built = self.build_within_limits(&job, &space);
            }

            // This package may have been built as a part of another. The next run will then take it
            // as finished, so its archives must be offered for the push now.
            if built.is_err()
                && let Err(error) = collector.build_job(&job)
            {
                debug!(job.attribute, %error, "an unfinished package has no archives to offer");
            }
            if !self.is_diskless() {
                built = built.and(self.mark_archives(&job).map(drop));
            }

            let attribute = job.attribute;
            space.reclaim(
                &self.call.machine,
                &self.store,
                built.as_ref().is_err_and(is_full_disk),
            )?;
            match built {
                Ok(()) => result.done.push(attribute),
                Err(Error::TimeUp) => result.left.push(attribute),
                Err(Error::Interrupted) => return Err(Error::Interrupted),
                Err(error) => result.failed.push((attribute, error)),
            }
        }

        if space.is_used_up && !result.left.is_empty() {
            self.call.machine.tell(Notice::DiskNeededForPush);
        }
        Ok(result)
    }

    /// Builds a package, unless the time or the disk space is used up.
    fn build_within_limits(&self, job: &Job, space: &Space) -> Result<()> {
        if space.is_used_up
            || self.call.request.limit.deadline.is_some_and(|end| end <= Instant::now())
        {
            return Err(Error::TimeUp);
        }
        job.until_withdrawn(self).build_job(job)
    }

    /// Builds a package. Signs a failure that would recur on any machine, so that users do not
    /// repeat it.
    pub(crate) fn build_job(&self, job: &Job) -> Result<()> {
        // A damaged input has left the store, so the next attempt makes it again.
        let mut damaged = BTreeSet::new();
        let mut built = self.build_missing(job);
        while damaged_input(&built).is_some_and(|nar| damaged.insert(nar)) {
            built = self.build_missing(job);
        }

        if let Err(Error::Failed(failed)) = &built
            && let RealiseError::Build(BuildError::Failed { failure, .. }) = &failed.error
            && let Some((step, kind)) = failure.reproducible_failure()
            && !self.is_diskless()
            && self.call.machine.config()?.attests()
        {
            let attester = self.call.attester(self.call.machine.unlocked_key()?, Reach::Peers);
            // The build's own error tells more, and the next attempt signs again.
            if let Err(error) = attester.sign_failure(&self.store, failed.action, step, kind) {
                debug!(%error, "cannot sign a failure");
            }
        }

        built?;
        self.note(job)
    }

    /// Builds the steps that lack the member's vote, and restores lost outputs and sources.
    fn build_missing(&self, job: &Job) -> Result<()> {
        let origin = job.origin();
        let mut evaluation = self.call.evaluate_in(&origin, Some(&job.attribute), Mode::Build)?;
        let resolution =
            self.call.machine.resolve(&self.call.judgement(&self.store, None)?, &evaluation)?;
        let first = evaluation.roots.first().cloned();

        let mut present = Vec::new();
        let mut lost = Vec::new();
        for node in resolution.nodes.iter().filter(|node| node.root || node.fetch) {
            let NodeState::Accepted { outputs, by, .. } = &node.state else { continue };
            let is_lost = !self.is_diskless()
                && outputs.values().any(|output| !self.store.contains(&output.nar));
            if node.root {
                present.push(outputs);
            }
            if is_lost {
                lost.push(node.derivation);
            } else if *by == OutputSource::Quorum {
                evaluation.roots.retain(|root| root.derivation != node.derivation);
            }
        }

        self.call.machine.offer(&self.store, &evaluation, present)?;
        if !self.call.request.purpose.may_build() {
            return Ok(());
        }

        if !evaluation.roots.is_empty() {
            self.call.build_from(&self.store, &origin, &evaluation, &self.call.request.reading)?;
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
            let options = BuildOptions {
                keep_going: true,
                share: false,
                ..self.call.request.reading.clone()
            };
            self.call.build_some_from(&self.store, &origin, &evaluation, &options)?;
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
