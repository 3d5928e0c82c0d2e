//! Plans a fetch of the group's packages from the members' signed results, and waits for those.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use eval::{Evaluation, Mode};
use protocol::id::ActionId;
use store::Store;
use sync::{Accepted, Depth, View};
use trust::{group::PackageSet, results::verdict::Doubt, verdict::Verdict};

use crate::machine::{
    Call, FetchPlan, PackageOrigin, Project, Result, requested_outputs, results::details,
};

/// Maximum time to wait for signed results. Members who build by hand vote without signing any.
const WAIT_MAX: Duration = Duration::from_mins(10);

/// Interval at which the store is checked for the reports that peers have sent.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Bounds of the interval between refreshes, which doubles each time.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(2);
const REFRESH_INTERVAL_MAX: Duration = Duration::from_secs(30);

enum Attempt {
    Accepted(Box<FetchPlan>),
    /// The members have yet to build these packages.
    Waiting(Vec<Awaited>),
    NeedsGraph,
}

/// A package that too few members have built.
#[non_exhaustive]
pub struct Awaited {
    pub package: String,
    /// The verdict on its last step, by the signed results.
    pub verdict: Verdict,
}

impl Awaited {
    fn new(view: &View, set: &PackageSet, package: &str) -> Self {
        let supports = view.reports.supports(&set.nar, package).unwrap_or_default();
        let voters = view.reports.trust.voters();
        let claim = supports.iter().find_map(|support| support.claim(voters));
        // Only a member's entry names the step. Without one, every action has the same verdict.
        let action = claim.map_or(ActionId::from_bytes([0; 32]), |claim| claim.action);

        Self { package: package.into(), verdict: view.reports.verifier().count(&supports, &action) }
    }
}

impl Call {
    /// Returns the plan as soon as the signed results accept all packages. Returns `None` if the
    /// time is up, or if only the full graph can decide. `on_wait` receives the missing packages
    /// before the first pause.
    #[doc(hidden)]
    pub fn plan_signed_fetch(
        &self,
        store: &Arc<Store>,
        project: &Project,
        names: &[String],
        wait: Duration,
        on_wait: impl FnOnce(&[Awaited]),
    ) -> Result<Option<FetchPlan>> {
        let end = Instant::now() + wait.min(WAIT_MAX);
        let mut on_wait = Some(on_wait);
        let mut interval = REFRESH_INTERVAL_MIN;
        let mut refreshed_at = Instant::now();
        loop {
            let missing = match self.attempt_signed_fetch(store, project, names)? {
                Attempt::Accepted(plan) => return Ok(Some(*plan)),
                Attempt::Waiting(missing) => missing,
                Attempt::NeedsGraph => return Ok(None),
            };
            if Instant::now() >= end || self.is_offline() {
                return Ok(None);
            }

            if let Some(on_wait) = on_wait.take() {
                on_wait(&missing);
            }
            self.block_on(async { tokio::time::sleep(CHECK_INTERVAL).await })?;
            if refreshed_at.elapsed() >= interval {
                self.refresh(Depth::Reports)?;
                refreshed_at = Instant::now();
                interval = REFRESH_INTERVAL_MAX.min(2 * interval);
            }
        }
    }

    fn attempt_signed_fetch(
        &self,
        store: &Arc<Store>,
        project: &Project,
        names: &[String],
    ) -> Result<Attempt> {
        if !project.means_set() {
            return Ok(Attempt::NeedsGraph);
        }
        let Some(view) = self.view_with_results()? else { return Ok(Attempt::NeedsGraph) };

        let mut accepted = Vec::new();
        let mut missing = Vec::new();
        for name in names {
            let PackageOrigin::Group(set) = self.resolve(project, Some(name), Mode::Build)? else {
                return Ok(Attempt::NeedsGraph);
            };
            match view.signed_result(&set, name)? {
                Ok(package) => accepted.push((name.as_str(), package)),
                Err(Doubt::Quorum) if self.is_worth_waiting(&view, &set, name)? => {
                    missing.push(Awaited::new(&view, &set, name))
                }
                Err(_) => return Ok(Attempt::NeedsGraph),
            }
        }
        if !missing.is_empty() {
            return Ok(Attempt::Waiting(missing));
        }

        let Some(plan) = plan(store, accepted) else { return Ok(Attempt::NeedsGraph) };
        let connection = self.client()?.connect_for_downloads(store)?;
        Ok(Attempt::Accepted(plan.with_connection(connection).into()))
    }

    /// Returns `false` if the members do not build a package, or if its votes may be complete
    /// already: this machine may have built it, and an unchanged package has those from the
    /// previous set.
    fn is_worth_waiting(&self, view: &View, set: &PackageSet, name: &str) -> Result<bool> {
        if self.has_set_files(set) || !self.may_be_built(set, name)? {
            return Ok(false);
        }

        let version = self.version_in(set, name);
        for earlier in self.offline_client().reported_sets(&view.document)? {
            if earlier.nar != set.nar
                && self.version_in(&earlier, name) == version
                && view.signed_result(&earlier, name)?.is_ok()
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns `None` if a result has fields that this version does not understand.
fn plan(store: &Store, packages: Vec<(&str, Accepted)>) -> Option<FetchPlan> {
    let mut evaluation = Evaluation::default();
    let mut results = BTreeMap::new();
    let mut plan = FetchPlan::default();
    for (name, Accepted { details, verdict, .. }) in packages {
        let root = details::to_root(&details, name)?;
        let last = details.steps.last()?;
        results.insert(root.derivation, (last.action, last.outputs.clone()));
        plan.lines.push((last.name.to_string(), Some(verdict)));
        evaluation.roots.push(root);
    }

    let outputs = requested_outputs(&evaluation, &results);
    plan.download = super::downloading::missing(store, &outputs);
    plan.outputs = Some(outputs);
    Some(plan)
}
