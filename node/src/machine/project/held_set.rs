//! Keeps a user on the earlier set while too few members have acknowledged the due one (SPEC §24.8).
//! `last_accepted.rs` does the same for a single package that lacks votes.

use std::time::Duration;

use sync::Depth;
use tokio::time::Instant;
use trust::group::PackageSet;

use crate::{
    install_records::InstallRecord,
    lag::{Blocker, Lag, Urgency},
    machine::{
        Call, PackageOrigin, Project, Result, error::extra::ExtraError, notice::Notice,
        purpose::SetChoice,
    },
};

/// Bounds of the interval between refreshes, which doubles each time.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(1);
const REFRESH_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// The sets that this machine does not take, although they may have a fix.
struct UrgentSets {
    sets: Vec<PackageSet>,
    urgency: Urgency,
}

impl Call {
    /// Returns the due set if the user has already built a package from it. Otherwise, the package
    /// comes from the `current` set, after [`Call::check_earlier_set`].
    pub(super) fn instead_of_earlier_set(
        &self,
        current: &PackageSet,
        attribute: &str,
    ) -> Result<Option<PackageSet>> {
        if let Some(due) = self.held_due_set(current)?
            && self.has_program_from(&due, attribute)?
        {
            return Ok(Some(due));
        }
        self.check_earlier_set(current, attribute).map(|()| None)
    }

    /// Fails if a package of the `current` set may miss a fix, unless the user consents.
    pub(crate) fn check_earlier_set(&self, current: &PackageSet, attribute: &str) -> Result<()> {
        let Some(UrgentSets { sets, urgency }) = self.urgent_sets(current)? else { return Ok(()) };
        let is_offered =
            |set: &PackageSet| self.is_offered(&PackageOrigin::Group(set.clone()), attribute);
        if is_offered(current)? == Some(false) {
            return match is_offered(&sets[0])? {
                Some(true) => Err(ExtraError::SetUnacknowledged(attribute.into()).into()),
                Some(false) | None => Ok(()),
            };
        }

        // A description is not worth the download of both sets.
        let is_describing = self.request.set_choice == SetChoice::Describing;
        if is_describing || sets.iter().all(|set| self.is_unchanged(current, set, attribute)) {
            return Ok(());
        }

        let lag = Lag {
            attribute: attribute.into(),
            version: self.version_in(current, attribute),
            blocker: Blocker::Acknowledgements,
            urgency: Some(urgency),
        };
        let is_withdrawn = self.machine.group_files().withdrawn_sets()?.contains(&current.nar);
        if is_withdrawn || !self.machine.frontend.accepts_lag(&lag) {
            return Err(ExtraError::SetUnacknowledged(lag.attribute).into());
        }
        self.machine.tell(Notice::Behind(&lag));
        Ok(())
    }

    /// Refreshes the group for at most `wait`, until no set with a possible fix is held back.
    #[doc(hidden)]
    pub fn await_urgent_set(&self, project: &Project, wait: Duration) -> Result<()> {
        let end = Instant::now() + wait;
        let mut interval = REFRESH_INTERVAL_MIN;
        while project.means_set()
            && !self.is_offline()
            && Instant::now() < end
            && let Some(current) = self.current_set()?
            && self.urgent_sets(&current)?.is_some()
        {
            let next = end.min(Instant::now() + interval);
            self.block_on(async { tokio::time::sleep_until(next).await })?;
            self.refresh(Depth::Reports)?;
            interval = REFRESH_INTERVAL_MAX.min(2 * interval);
        }
        Ok(())
    }

    fn held_due_set(&self, current: &PackageSet) -> Result<Option<PackageSet>> {
        let due = self.machine.group()?.map(|group| group.packages(attest::now()).clone());
        Ok(due.filter(|due| due.nar != current.nar))
    }

    fn urgent_sets(&self, current: &PackageSet) -> Result<Option<UrgentSets>> {
        let Some(group) = self.machine.group()? else { return Ok(None) };
        let client = self.offline_client();
        let left = client.unseen_withdrawal()?;
        let sets = Vec::from_iter(self.held_due_set(current)?.into_iter().chain(left.clone()));
        if sets.is_empty() {
            return Ok(None);
        }
        if left.is_some() || self.machine.group_files().withdrawn_sets()?.contains(&current.nar) {
            return Ok(Some(UrgentSets { sets, urgency: Urgency::Hurried }));
        }

        let mut skipped = client.known_sets()?;
        skipped.truncate(skipped.iter().position(|set| set.nar == current.nar).unwrap_or(1));

        // This reads the versions of all skipped sets.
        let mut delivered = client.usable_sets()?;
        delivered.next_set()?;
        let urgency = self.urgency(&group, &mut delivered, &skipped)?;
        Ok(urgency.map(|urgency| UrgentSets { sets, urgency }))
    }

    /// Returns `true` if both sets are known to give a package the same derivation and access.
    fn is_unchanged(&self, before: &PackageSet, after: &PackageSet, attribute: &str) -> bool {
        if self.version_in(before, attribute) != self.version_in(after, attribute)
            && after.catalogue().is_some()
        {
            return false;
        }

        let [old, new] = [before, after].map(|set| {
            self.set_tree(set).ok()?;
            let evaluation =
                self.partial_evaluation(&PackageOrigin::Group(set.clone()), attribute)?;
            let roots = evaluation.roots.into_iter().map(|root| (root.derivation, root.access));
            (!evaluation.is_incomplete).then(|| Vec::from_iter(roots))
        });
        old.is_some() && old == new
    }

    /// Returns `true` if the user has installed a package of a set with `--no-substitute`. An
    /// upgrade never returns to a set before that of the installed program.
    fn has_program_from(&self, set: &PackageSet, attribute: &str) -> Result<bool> {
        let mut programs = self.machine.profile()?.programs()?.into_values();
        Ok(programs.any(|program| {
            let record = || InstallRecord::read(self.machine.home(), &program);
            program.from.file.is_none()
                && self.machine.follows(&program)
                && program.from.attribute == attribute
                && record().is_some_and(|record| record.set() == Some(set.nar))
        }))
    }
}
