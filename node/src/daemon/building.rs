//! Builds the group's packages one at a time: the member's share first, and then all others.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use protocol::id::NarHash;
use store::{LookupError, Store};
use sync::Depth;
use tracing::{debug, info};
use trust::{
    group::Document,
    turns::{Duty, WAIT_MAX},
};

use super::{
    retry::Retry,
    roles::{FREE_BYTES_MIN, Roles},
};
use crate::{
    machine::{Call, Error, Reach, Result},
    member::{
        Member,
        agenda::{Agenda, Job},
        builds::take_loss_mark,
    },
    watch::Schedule,
};

/// Interval at which finished work is reviewed, because the owner may have retracted a vote.
const REVIEW_INTERVAL: Duration = Duration::from_hours(24);

#[derive(Default)]
pub struct BuildTask {
    round: Option<Round>,
    schedule: Option<Schedule>,
}

/// The work for one version of the group.
struct Round {
    member: Member,
    agenda: Agenda,
    begun: Instant,
    /// The set that users took when the round began.
    current_set: NarHash,
    /// The outputs and the sources that the store has had. A loss makes finished work unfinished.
    archives: BTreeSet<NarHash>,
    /// The time since which this member leaves packages to others.
    waits_since: Option<Instant>,
    failed: Vec<Job>,
    retry: Option<Retry>,
}

/// The result of building one package.
pub struct Worked {
    pub attribute: String,
    pub duty: Duty,
    pub result: Result<()>,
    /// The number of packages that remain.
    pub left: usize,
}

impl BuildTask {
    /// Returns the packages that this member has yet to build.
    pub fn unfinished(&self) -> BTreeSet<&str> {
        let jobs =
            self.round.iter().flat_map(|round| round.agenda.jobs.iter().chain(&round.failed));
        jobs.map(|job| job.attribute.as_str()).collect()
    }

    /// Returns `true` if a package has failed, even if it has been built in another set since.
    pub fn has_failed(&self, attribute: &str) -> bool {
        self.round.iter().flat_map(|round| &round.failed).any(|job| job.attribute == attribute)
    }

    /// Builds the next package. Returns `None` if none is due.
    pub fn step(&mut self, call: &Call, store: &Arc<Store>) -> Result<Option<Worked>> {
        let group = call.machine.group()?;
        let has_lost_entries = take_loss_mark(store);
        self.round.take_if(|round| has_lost_entries || round.is_outdated(group.as_ref(), store));

        if self.round.as_mut().is_some_and(|round| !round.has_work())
            || call.machine.group_files().member_name()?.is_none()
        {
            return Ok(None);
        }
        let Some(Roles { group, member: Some(member), builds: true, .. }) = Roles::read(call)?
        else {
            return Ok(None);
        };

        let budget = call.machine.config()?.watch;
        let schedule = self.schedule.get_or_insert_with(|| Schedule::new(&budget));
        if !schedule.may_begin() {
            debug!("the `watch` settings allow no build now");
            return Ok(None);
        }

        group.check_expiry(attest::now())?;
        let _protected = store.inhibit_gc().map_err(LookupError::from)?;
        let round = match &mut self.round {
            Some(round) => round,
            none => none.insert(Round::new(Member::new(call, store, group, member))?),
        };

        let begun = Instant::now();
        let deadline = schedule.time_left().and_then(|left| begun.checked_add(left));
        let limited = round.member.with_limits(Some(budget.jobs), deadline.map(Into::into));

        let worked = round.build_next(&limited)?;
        if worked.is_some() {
            schedule.spend(begun.elapsed());
        }
        Ok(worked)
    }
}

impl Round {
    fn new(member: Member) -> Result<Self> {
        let mut agenda = Agenda::new(&member, &[])?;
        let finished = agenda.take_finished(&member)?;
        for job in &finished.unsigned {
            member.note(job)?;
        }

        Ok(Self {
            archives: finished.archives,
            current_set: member.group.packages(attest::now()).nar,
            member,
            agenda,
            begun: Instant::now(),
            waits_since: None,
            failed: Vec::new(),
            retry: None,
        })
    }

    /// Returns `true` if the agenda must be made anew. `group` is the store's current version.
    fn is_outdated(&self, group: Option<&Document>, store: &Store) -> bool {
        group.is_none_or(|group| group.id() != self.member.group.id())
            || self.member.group.packages(attest::now()).nar != self.current_set
            || self.begun.elapsed() >= REVIEW_INTERVAL
            || !self.archives.iter().all(|nar| store.contains(nar))
    }

    /// Returns `true` if a job is waiting. Failed packages get another attempt once all others are
    /// done.
    fn has_work(&mut self) -> bool {
        if self.agenda.jobs.is_empty() && self.retry.is_some_and(|retry| retry.is_due()) {
            self.agenda.jobs.append(&mut self.failed);
        }
        !self.agenda.jobs.is_empty()
    }

    fn build_next(&mut self, member: &Member) -> Result<Option<Worked>> {
        let Some(turn) = self.agenda.next(member)? else { return Ok(None) };
        if turn.duty == Duty::Reserve
            && self.waits_since.get_or_insert_with(Instant::now).elapsed() < WAIT_MAX
        {
            debug!(packages = self.agenda.jobs.len(), "leaving the remaining packages to others");
            return Ok(None);
        }

        member.call.refresh_unless_recent(&member.store, Depth::WholeFeeds)?;
        check_ready(&member.call, &member.store)?;
        let job = self.agenda.jobs.remove(turn.index);
        let attribute = job.attribute.clone();
        info!(package = attribute, duty = ?turn.duty, "building for the group");

        let built = job.until_withdrawn(member).build_job(&job);
        let kept = member.mark_archives(&job);
        let result = built.and(kept).map(|archives| self.archives.extend(archives));
        if result.is_err() {
            if self.failed.is_empty() {
                self.retry = Some(Retry::after(self.retry));
            }
            self.failed.push(job);
        }

        let left = self.agenda.jobs.len() + self.failed.len();
        Ok(Some(Worked { attribute, duty: turn.duty, result, left }))
    }
}

/// Fails if a build would be unsafe, or could not be signed.
fn check_ready(call: &Call, store: &Arc<Store>) -> Result<()> {
    call.machine.check_confined()?;
    if platform::files::free_space(store.home()).is_some_and(|free| free < FREE_BYTES_MIN) {
        return Err(Error::from(std::io::Error::other("the disk has less than 1 GiB free")));
    }
    Ok(call.attester(call.machine.unlocked_key()?, Reach::Peers).check(store)?)
}
