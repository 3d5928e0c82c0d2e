//! Finds the last set in which a package of the group is accepted, and carries out [`lag::decide`].

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::{Arc, PoisonError},
};

use attest::judgement::TrustState;
use eval::Mode;
use protocol::{id::ActionId, name::Name};
use run::profile::Installed;
use store::Store;
use sync::DeliveredSets;
use tracing::debug;
use trust::{
    group::{Document, PackageSet},
    ledger::ExclusionReason,
    verdict::Verdict,
};

use crate::{
    lag::{self, Decision, Hindrance, Lag, SETS_BEHIND_MAX, Urgency},
    machine::{
        Call, Error, MemberError, Project, Reach, Result, error::extra::ExtraError, notice::Notice,
        votes::judging::needs_own_vote,
    },
    trails::{Step, Trail},
};

/// A package in one set that is neither accepted nor built on this machine.
struct Unaccepted {
    hindrance: Hindrance,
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

        // After a step was overruled, the same set leads to other actions than those in the trail.
        let (accepted, _) = trust.outputs(&step.action, None, &step.name)?;
        Ok(accepted.is_some_and(|(outputs, _)| !step.matches(&outputs)))
    }
}

impl Call {
    /// Returns the project from which this call takes a package. `current` is that of the current
    /// set.
    pub(crate) fn set_with_accepted(&self, current: &Path, attribute: &str) -> Result<PathBuf> {
        let Some((chosen, group)) = self.request.chosen_sets.as_ref().zip(self.machine.group()?)
        else {
            return Ok(current.into());
        };
        if group.terms().number == 1
            || !self.may_be_built(group.packages(attest::now()), attribute)?
        {
            return Ok(current.into());
        }

        // A command evaluates a package several times, and must ask only once.
        let mut chosen = chosen.lock().unwrap_or_else(PoisonError::into_inner);
        if !chosen.contains_key(attribute) {
            let earlier = self.with_earlier_sets(false).earlier_set(&group, current, attribute)?;
            chosen.insert(attribute.into(), earlier.unwrap_or_else(|| current.into()));
        }
        Ok(chosen[attribute].clone())
    }

    /// Returns the project of the earlier set that stands in, or `None` if the current set applies.
    fn earlier_set(
        &self,
        group: &Document,
        current: &Path,
        attribute: &str,
    ) -> Result<Option<PathBuf>> {
        let store = self.machine.store()?;
        let _connected = self.connect(&store, Reach::Peers)?;

        let Some(newest) = self.unaccepted(current, attribute)? else { return Ok(None) };
        if self.is_installed(&store, current, attribute, &newest)? {
            return Ok(None);
        }

        // A policy that needs this machine's own build would wait for the members in vain.
        if matches!(&newest.hindrance, Hindrance::Votes { verdict, .. } if needs_own_vote(verdict))
        {
            return Ok(None);
        }

        let client = self.client()?;
        let mut delivered = client.delivered_sets(&store)?;
        let mut skipped = Vec::from_iter(delivered.next_set()?);
        let root = loop {
            let Some(set) = delivered.next_set()? else { return Ok(None) };
            if skipped.len() > SETS_BEHIND_MAX || !self.may_be_built(&set, attribute)? {
                return Ok(None);
            }

            let root = match self.set_directory(&set) {
                // A set that no source supplies any more cannot stand in.
                Err(Error::Member(MemberError::Set(_))) => return Ok(None),
                root => root?,
            };
            match self.unaccepted(&root, attribute)? {
                // An upgrade never returns to a set before that of the installed program.
                Some(found) if self.is_installed(&store, &root, attribute, &found)? => {
                    return Ok(None);
                }
                Some(_) => skipped.push(set),
                None => break root,
            }
        };

        let lag = Lag {
            attribute: attribute.into(),
            version: self.version_in(&root, attribute),
            hindrance: newest.hindrance,
            urgency: self.urgency(group, &mut delivered, &skipped)?,
        };

        // A command that only describes packages asks nothing, and shows the version with the fix.
        if lag.urgency.is_some() && !self.request.purpose.may_build() {
            return Ok(None);
        }

        let decision = lag::decide(lag.urgency.is_some(), lag.is_broken(), || {
            self.machine.frontend.accepts_lag(&lag)
        });
        match decision {
            Decision::Earlier => {
                self.machine.tell(Notice::Behind(&lag));
                Ok(Some(root))
            }
            Decision::Current => Ok(None),
            Decision::Refuse => Err(ExtraError::BehindWithoutConsent(lag.attribute).into()),
        }
    }

    /// Returns the reason why passing over the `skipped` sets needs the user's consent, if it does.
    fn urgency(
        &self,
        group: &Document,
        delivered: &mut DeliveredSets<'_>,
        skipped: &[PackageSet],
    ) -> Result<Option<Urgency>> {
        // The user's own policy may be stricter than the group's, or may have no such limit.
        let policies = [self.compiled_policy()?, self.onlooker(group).compiled_policy()?];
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

    /// Returns `None` if the package in the set at `root` is accepted, or built on this machine.
    fn unaccepted(&self, root: &Path, attribute: &str) -> Result<Option<Unaccepted>> {
        let plan = match self.fetch_reads(&Project::at(root), attribute) {
            Err(Error::Eval(error)) => {
                let hindrance = Hindrance::Evaluation(error.to_string());
                return Ok(Some(Unaccepted { hindrance, pending: BTreeSet::new() }));
            }
            // The output is accepted. The build repeats its download, or replaces it.
            Err(Error::Package(_)) => return Ok(None),
            plan => plan?,
        };

        let policy = self.compiled_policy()?;
        let mut found = None;
        for (step, verdict) in plan.lines {
            let Some(verdict) = verdict.filter(|verdict| verdict.accepted().is_none()) else {
                continue;
            };

            let failed = failed_voters(&verdict);
            // A single liar must not keep users from building a fix.
            if policy.is_met_by(&failed) {
                found = Some(Hindrance::Failure(failed.into_iter().cloned().collect()));
                break;
            }
            found.get_or_insert(Hindrance::Votes { step, verdict: verdict.into() });
        }
        Ok(found.map(|hindrance| Unaccepted { hindrance, pending: plan.pending }))
    }

    /// Returns `true` if the user has installed a package from this set, while it had enough votes.
    fn is_installed(
        &self,
        store: &Arc<Store>,
        root: &Path,
        attribute: &str,
        package: &Unaccepted,
    ) -> Result<bool> {
        let trust = self.judgement(store, None)?;

        for program in self.machine.profile()?.programs()?.values() {
            if program.from.file.is_some() || program.from.attribute != attribute {
                continue;
            }

            if let Some(trail) = Trail::read(store.home(), program) {
                for step in &trail.steps {
                    if package.is_held_up_by(step, &trust)? {
                        return Ok(true);
                    }
                }
            } else if self.has_same_version(program, root) {
                // Earlier versions of Assize saved no steps, so only the versions can be compared.
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn has_same_version(&self, program: &Installed, root: &Path) -> bool {
        program.version.as_ref().map(Name::to_string)
            == self.version_in(root, &program.from.attribute)
    }

    /// Unlike [`Call::version`], also finds the version of a plain derivation.
    fn version_in(&self, root: &Path, attribute: &str) -> Option<String> {
        let evaluated =
            self.without_builds().evaluate(&Project::at(root), Some(attribute), Mode::Build);
        match evaluated {
            Ok((_, evaluation)) => evaluation.roots.into_iter().next()?.version,
            // A broken package is one of the reasons to look for an earlier set.
            Err(error) => {
                debug!(attribute, %error, "cannot find the version of a package");
                None
            }
        }
    }
}

fn failed_voters(verdict: &Verdict) -> BTreeSet<&Name> {
    let claims = verdict.reasoning.excluded.iter();
    let failures = claims.filter(|claim| matches!(claim.reason, ExclusionReason::Failed { .. }));
    failures.map(|claim| &claim.voter).collect()
}
