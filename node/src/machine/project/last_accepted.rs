//! Finds the last set in which a package of the group is accepted, and carries out [`lag::decide`].
//! Commands that install a name and those that describe it all take its set from here.

use std::{collections::BTreeSet, sync::Arc};

use attest::judgement::TrustState;
use eval::Mode;
use protocol::{id::ActionId, name::Name};
use run::profile::Installed;
use store::Store;
use sync::{DeliveredSets, View};
use tracing::debug;
use trust::{
    group::{Document, PackageSet},
    results::verdict::Doubt,
};

use crate::{
    install_records::{InstallRecord, Step},
    lag::{self, Blocker, Decision, Lag, SETS_BEHIND_MAX, Urgency},
    machine::{
        Call, Error, MemberError, PackageOrigin, Result, error::extra::ExtraError, notice::Notice,
        own_vote::needs_own_vote, purpose::SetChoice,
    },
};

/// The search for the set of one package.
struct Search<'s> {
    call: &'s Call,
    store: Arc<Store>,
    attribute: &'s str,
    /// `None` if the call needs the full graph.
    view: Option<&'s View>,
    /// `true` if missing signed results count as missing votes, so that no set is downloaded.
    stays_on_results: bool,
}

/// An earlier set in which the package is accepted.
struct Earlier {
    set: PackageSet,
    lag: Lag,
}

/// A package in one set that is neither accepted nor built on this machine.
struct Unaccepted {
    blocker: Blocker,
    /// The first steps without accepted outputs.
    pending: BTreeSet<ActionId>,
}

impl Unaccepted {
    /// Returns `true` if a step of an installed program is one that keeps this package from being
    /// accepted.
    fn is_held_up_by(&self, step: &Step, trust: &TrustState) -> Result<bool> {
        if self.pending.contains(&step.action) {
            return Ok(true);
        }

        // After a step was overruled, the same set leads to other actions than those in the install
        // record.
        let (accepted, _) = trust.outputs(&step.action, None, &step.name)?;
        Ok(accepted.is_some_and(|(outputs, _)| !step.matches(&outputs)))
    }
}

impl Call {
    /// Returns the set from which this call takes a package of the `current` one.
    pub(crate) fn set_with_accepted(
        &self,
        current: &PackageSet,
        attribute: &str,
    ) -> Result<PackageSet> {
        if self.request.set_choice == SetChoice::Current {
            return Ok(current.clone());
        }
        self.set_with_accepted_in(self.view_with_results()?.as_ref(), current, attribute)
    }

    /// Like [`Call::set_with_accepted`], for a caller that has the view.
    pub(crate) fn set_with_accepted_in(
        &self,
        view: Option<&View>,
        current: &PackageSet,
        attribute: &str,
    ) -> Result<PackageSet> {
        let Some(Earlier { set, lag }) = self.earlier_set(view, current, attribute)? else {
            return Ok(current.clone());
        };

        let is_describing = self.request.set_choice == SetChoice::Describing;
        let consents = || match is_describing {
            true => lag.is_broken(),
            false => self.machine.frontend.accepts_lag(&lag),
        };
        match lag::decide(lag.urgency.is_some(), lag.is_broken(), consents) {
            Decision::Earlier => {
                // Most packages of a new set are unchanged, and only the graph would show that.
                let may_be_unchanged = matches!(lag.blocker, Blocker::Results)
                    && lag.version.is_some()
                    && lag.version == self.version_in(current, attribute);
                if !may_be_unchanged {
                    self.machine.tell(Notice::Behind(&lag));
                }
                Ok(set)
            }
            Decision::Current => {
                if is_describing && lag.version != self.version_in(current, attribute) {
                    self.machine.tell(Notice::EarlierByConsent(&lag));
                }
                Ok(current.clone())
            }
            Decision::Refuse => Err(ExtraError::BehindWithoutConsent(lag.attribute).into()),
        }
    }

    fn earlier_set(
        &self,
        view: Option<&View>,
        current: &PackageSet,
        attribute: &str,
    ) -> Result<Option<Earlier>> {
        let Some(group) = self.machine.group()? else { return Ok(None) };
        if group.terms().number == 1 || !self.may_be_built(current, attribute)? {
            return Ok(None);
        }

        // A store that has the set may also have built the package, which no signed result shows.
        let stays_on_results =
            self.request.set_choice == SetChoice::Describing && !self.has_set_files(current);
        let store = self.machine.store()?;
        let mut search = Search { call: self, store, attribute, view, stays_on_results };
        let earlier = search.run(&group, current)?;

        // A possible fix is skipped only if it is broken, and a report does not list failures.
        let is_urgent = earlier.as_ref().is_some_and(|earlier| earlier.lag.urgency.is_some());
        if stays_on_results
            && is_urgent
            && !self.is_offline()
            && let Some(view) = view
            && view.reports.has_recent_failure()?
        {
            search.stays_on_results = false;
            return search.run(&group, current);
        }
        Ok(earlier)
    }

    /// Returns the reason why passing over the `skipped` sets needs the user's consent, if it does.
    pub(super) fn urgency(
        &self,
        group: &Document,
        delivered: &mut DeliveredSets<'_>,
        skipped: &[PackageSet],
    ) -> Result<Option<Urgency>> {
        // The user's own policy may be stricter than the group's, or may have no such limit.
        let policies = [self.compiled_policy()?, self.read_only_view(group).compiled_policy()?];
        let parts = policies.iter().flat_map(|policy| policy.package_policies());
        let fresh = parts.filter_map(|part| part.fresh()).min().unwrap_or_default();

        for set in skipped {
            if delivered.was_hurried(set.nar)? {
                return Ok(Some(Urgency::Hurried));
            }
            if attest::now().saturating_sub(set.from) > fresh.as_secs() {
                return Ok(Some(Urgency::Overdue));
            }
        }
        Ok(None)
    }

    /// Unlike [`Call::version`], also finds the version of a plain derivation.
    pub(crate) fn version_in(&self, set: &PackageSet, attribute: &str) -> Option<String> {
        let offered = self.offer(set, attribute).ok().flatten().and_then(|offer| offer.version);
        if offered.is_some() || !self.has_set_files(set) {
            return offered;
        }

        let origin = PackageOrigin::Group(set.clone());
        match self.without_builds().evaluate_in(&origin, Some(attribute), Mode::Build) {
            Ok(evaluation) => evaluation.roots.into_iter().next()?.version,
            // A broken package is one of the reasons to look for an earlier set.
            Err(error) => {
                debug!(attribute, %error, "cannot find the version of a package");
                None
            }
        }
    }
}

impl Search<'_> {
    /// Returns `None` if the current set applies.
    fn run(&self, group: &Document, current: &PackageSet) -> Result<Option<Earlier>> {
        let Self { call, attribute, .. } = *self;
        let Some(newest) = self.unaccepted(current)? else { return Ok(None) };
        if self.is_installed(current, &newest)? {
            return Ok(None);
        }

        // A policy that needs this machine's own build would wait for the members in vain.
        if matches!(&newest.blocker, Blocker::Votes { verdict, .. } if needs_own_vote(verdict)) {
            return Ok(None);
        }

        let client = call.client()?;
        let mut delivered = client.delivered_sets(&self.store)?;
        let mut skipped = Vec::from_iter(delivered.next_set()?);
        let set = loop {
            let Some(set) = delivered.next_set()? else { return Ok(None) };
            if skipped.len() > SETS_BEHIND_MAX || !call.may_be_built(&set, attribute)? {
                return Ok(None);
            }

            match self.unaccepted(&set) {
                // An upgrade never returns to a set before that of the installed program.
                Ok(Some(found)) if self.is_installed(&set, &found)? => return Ok(None),
                Ok(Some(_)) => skipped.push(set),
                Ok(None) => break set,
                // A set that no source supplies any more cannot stand in.
                Err(Error::Member(MemberError::Set(_))) => return Ok(None),
                Err(error) => return Err(error),
            }
        };

        let lag = Lag {
            attribute: attribute.into(),
            version: call.version_in(&set, attribute),
            blocker: newest.blocker,
            urgency: call.urgency(group, &mut delivered, &skipped)?,
        };
        Ok(Some(Earlier { set, lag }))
    }

    /// Returns `None` if the package in a set is accepted, or built on this machine.
    fn unaccepted(&self, set: &PackageSet) -> Result<Option<Unaccepted>> {
        let Some(view) = self.view else { return self.unaccepted_in_graph(set) };
        match view.signed_result(set, self.attribute)? {
            Ok(_) => Ok(None),
            Err(Doubt::Quorum) if self.stays_on_results => {
                Ok(Some(Unaccepted { blocker: Blocker::Results, pending: BTreeSet::new() }))
            }
            // Nothing more can be learned, so the description is that of this set.
            Err(_) if self.stays_on_results && self.call.is_offline() => Ok(None),
            Err(_) => self.unaccepted_in_graph(set),
        }
    }

    fn unaccepted_in_graph(&self, set: &PackageSet) -> Result<Option<Unaccepted>> {
        let plan = match self.call.fetch_reads(&PackageOrigin::Group(set.clone()), self.attribute) {
            Err(Error::Eval(error)) => {
                let blocker = Blocker::Evaluation(error.to_string());
                return Ok(Some(Unaccepted { blocker, pending: BTreeSet::new() }));
            }
            // The output is accepted. The build repeats its download, or replaces it.
            Err(Error::Package(_)) => return Ok(None),
            plan => plan?,
        };

        let policy = self.call.compiled_policy()?;
        let mut found = None;
        for (step, verdict) in plan.lines {
            let Some(verdict) = verdict.filter(|verdict| verdict.accepted().is_none()) else {
                continue;
            };

            let failed = verdict.failed_voters();
            // A single liar must not keep users from building a fix.
            if policy.is_met_by(&failed) {
                found = Some(Blocker::Failure(failed.into_iter().cloned().collect()));
                break;
            }
            found.get_or_insert(Blocker::Votes { step, verdict: verdict.into() });
        }
        Ok(found.map(|blocker| Unaccepted { blocker, pending: plan.pending }))
    }

    /// Returns `true` if the user has installed the package from this set, while it had enough
    /// votes.
    fn is_installed(&self, set: &PackageSet, package: &Unaccepted) -> Result<bool> {
        for program in self.call.machine.profile()?.programs()?.values() {
            if program.from.file.is_none()
                && program.from.attribute == self.attribute
                && self.call.machine.follows(program)
                && self.is_from(program, set, package)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_from(&self, program: &Installed, set: &PackageSet, package: &Unaccepted) -> Result<bool> {
        let record = InstallRecord::read(self.store.home(), program);
        if let Some(record) = &record
            && !matches!(package.blocker, Blocker::Results)
        {
            let trust = self.call.judgement(&self.store, None)?;
            for step in &record.steps {
                if package.is_held_up_by(step, &trust)? {
                    return Ok(true);
                }
            }
            return Ok(false);
        }

        if let Some(basis) = record.and_then(|record| record.basis) {
            return Ok(basis.set == set.nar);
        }
        // Without the steps of both, only the versions can be compared.
        Ok(program.version.as_ref().map(Name::to_string)
            == self.call.version_in(set, self.attribute))
    }
}
