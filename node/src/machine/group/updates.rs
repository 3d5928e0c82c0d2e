//! Finds out what a new version of a group means for its packages. Nothing here builds, and a set
//! that cannot be read makes nothing fail.

use std::{collections::BTreeMap, time::Duration};

use eval::{Evaluation, Mode};
use tokio::time::Instant;
use tracing::debug;
use trust::group::{Document, PackageSet};

use crate::{
    machine::{Call, Error, PackageOrigin, ProjectError, Result, notice::Notice, single_root},
    set_updates::{SetUpdate, Versions, compare_sources, compare_versions},
};

/// Maximum time for which a notice delays a command in order to download two sets.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of packages whose builds are compared, because each takes two evaluations.
const COMPARED_BUILDS_MAX: usize = 16;

#[derive(Clone, Copy, PartialEq)]
enum Comparison {
    Versions,
    /// Also the files, and the builds of a small set.
    Sources,
}

/// Returns the updates that lie between two versions, with their sources. Without `old`, returns
/// only that of a waiting set.
pub fn review(call: &Call, old: Option<&Document>, new: &Document) -> Result<Vec<SetUpdate>> {
    call.set_updates(old, new, Comparison::Sources)
}

/// Returns the update to a waiting set. Its sources take both sets, so a user of signed results
/// gets them only if the store has these, or with `wants_sources`.
pub fn waiting(call: &Call, group: &Document, wants_sources: bool) -> Result<Option<SetUpdate>> {
    let has_sets = group.terms().packages.iter().all(|set| call.has_set_files(set));
    let compares_sources = wants_sources || has_sets || !call.client()?.relies_on_results()?;
    let comparison = if compares_sources { Comparison::Sources } else { Comparison::Versions };
    Ok(call.hurried().set_updates(None, group, comparison)?.pop())
}

/// Sends the news of a version, with the updates that [`review`] selects.
pub fn tell(call: &Call, old: Option<&Document>, new: &Document) -> Result<()> {
    let updates = call.hurried().set_updates(old, new, Comparison::Versions)?;
    match old {
        Some(old) => call.machine.tell(Notice::GroupNews { old, new, updates: &updates }),
        None => updates.iter().for_each(|update| call.machine.tell(Notice::SetUpdate(update))),
    }
    Ok(())
}

/// Sends a notice if the last known version of the store's group has a waiting set.
pub fn tell_waiting(call: &Call) -> Result<()> {
    let Some(group) = call.machine.group()? else { return Ok(()) };
    tell(call, None, &group)
}

/// Returns the set that users do not take yet.
pub(crate) fn waiting_set(group: &Document) -> Option<&PackageSet> {
    let last = group.packages(u64::MAX);
    if last.nar == group.packages(attest::now()).nar { None } else { Some(last) }
}

impl Call {
    /// Returns a call that gives up after [`DOWNLOAD_TIMEOUT`].
    fn hurried(&self) -> Self {
        let end = Instant::now() + DOWNLOAD_TIMEOUT;
        self.with(|request| {
            request.limit.deadline = Some(request.limit.deadline.map_or(end, |own| own.min(end)))
        })
    }

    fn set_updates(
        &self,
        old: Option<&Document>,
        new: &Document,
        comparison: Comparison,
    ) -> Result<Vec<SetUpdate>> {
        let now = attest::now();
        let used = new.packages(now);
        let mut updates = Vec::new();

        if let Some(before) = old.map(|old| old.packages(now)).filter(|set| set.nar != used.nar) {
            updates.push(self.set_update(before, used, comparison)?);
        }

        if let Some(waiting) = waiting_set(new)
            && old.is_none_or(|old| !old.terms().packages.contains(waiting))
        {
            let update = self.set_update(used, waiting, comparison)?;
            updates.push(SetUpdate { waits_until: Some(waiting.from), ..update });
        }
        Ok(updates)
    }

    fn set_update(
        &self,
        old: &PackageSet,
        new: &PackageSet,
        comparison: Comparison,
    ) -> Result<SetUpdate> {
        let mut update = SetUpdate {
            nar: new.nar,
            waits_until: None,
            packages: Vec::new(),
            sources: None,
            fault: None,
        };

        update.fault = match self.compare_sets(old, new, comparison, &mut update) {
            Ok(()) => None,
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(Error::TimeUp) => Some("the download takes too long".into()),
            Err(error) => {
                let first: &dyn std::error::Error = &error;
                let causes = std::iter::successors(Some(first), |cause| cause.source());
                Some(Vec::from_iter(causes.map(ToString::to_string)).join(": "))
            }
        };
        Ok(update)
    }

    /// Fills in `update`. After an error, it keeps the parts that were already compared.
    fn compare_sets(
        &self,
        old: &PackageSet,
        new: &PackageSet,
        comparison: Comparison,
        update: &mut SetUpdate,
    ) -> Result<()> {
        if let (Comparison::Versions, Some(old), Some(new)) =
            (comparison, old.catalogue(), new.catalogue())
        {
            let [old, new] = self.changed_versions(old, new)?;
            update.packages = compare_versions(&old, &new, |_| false);
            return Ok(());
        }

        let (old, new) = (self.with_list(old)?, self.with_list(new)?);
        let after = self.tree_from_peers(new.archive())?.path;
        let before = self.tree_from_peers(old.archive())?.path;
        if comparison == Comparison::Sources {
            update.sources = Some(compare_sources(&before, &after)?);
        }

        let (before, after) =
            (PackageOrigin::Undelivered(before), PackageOrigin::Undelivered(after));
        let reader = self.with(|request| request.limit.deadline = None);
        let compares_builds =
            comparison == Comparison::Sources && new.attributes.len() <= COMPARED_BUILDS_MAX;
        update.packages = compare_versions(
            &reader.versions(&before, &old.attributes)?,
            &reader.versions(&after, &new.attributes)?,
            |attribute| compares_builds && reader.is_other_build(&before, &after, attribute),
        );
        Ok(())
    }

    /// Returns the versions of packages in a set. Two evaluations cover nearly all.
    pub(crate) fn versions(
        &self,
        origin: &PackageOrigin,
        attributes: &[String],
    ) -> Result<Versions> {
        if let ([attribute], PackageOrigin::Group(set)) = (attributes, origin)
            && let Some(offer) = self.offer(set, attribute)?.filter(|offer| offer.version.is_some())
        {
            return Ok([(attribute.clone(), offer.version)].into());
        }

        if let PackageOrigin::Group(set) = origin {
            self.set_tree(set)?;
        }
        let reader = self.unattended().within_store();
        let list = reader.evaluate_in(origin, None, Mode::List)?;
        // The versions in the list are only a shortcut. Without them, the index is read.
        let mut listed: BTreeMap<String, String> =
            serde_json::from_str(&list.json.unwrap_or_default()).unwrap_or_default();

        let is_complete = attributes.iter().all(|attribute| listed.contains_key(attribute));
        let mut index = if is_complete { BTreeMap::new() } else { reader.index(origin)? };
        let kinds = BTreeMap::from_iter(
            list.attributes.iter().map(|field| (field.path.as_str(), &field.kind)),
        );

        let mut versions = Versions::new();
        for attribute in attributes {
            let mut version = listed
                .remove(attribute)
                .or_else(|| index.remove(attribute.trim_matches('"'))?.version);

            // The list already has the versions of its derivations, so an evaluation helps only for
            // a single output, or for an attribute that the list omits.
            let may_have_version =
                kinds.get(attribute.as_str()).is_none_or(|kind| *kind == "output");
            if version.is_none() && may_have_version {
                version = reader
                    .version(origin, attribute)
                    .or_else(|| reader.derivation_version(origin, attribute));
            }
            versions.insert(attribute.clone(), version);
        }
        Ok(versions)
    }

    /// Returns `None` unless an attribute evaluates to exactly one derivation, which has a version.
    fn derivation_version(&self, origin: &PackageOrigin, attribute: &str) -> Option<String> {
        let evaluation = self.partial_evaluation(origin, attribute)?;
        if evaluation.is_incomplete {
            return None;
        }
        single_root(&evaluation, attribute).ok()?.version.clone()
    }

    /// Evaluates a package as far as that is possible without builds.
    pub(crate) fn partial_evaluation(
        &self,
        origin: &PackageOrigin,
        attribute: &str,
    ) -> Option<Evaluation> {
        let reader = self.unattended().within_store();
        match reader.evaluate_in(origin, Some(attribute), Mode::Build) {
            Ok(evaluation) => Some(evaluation),
            Err(Error::Project(ProjectError::NotFetched(needed))) => Some(*needed),
            // One broken package must not hide the changes of the others.
            Err(error) => {
                debug!(attribute, %error, "cannot evaluate a package for a comparison");
                None
            }
        }
    }

    /// Returns `true` if two sets are known to build a package differently, or to give it other
    /// access.
    fn is_other_build(
        &self,
        before: &PackageOrigin,
        after: &PackageOrigin,
        attribute: &str,
    ) -> bool {
        let [old, new] = [before, after].map(|origin| self.partial_evaluation(origin, attribute));
        let Some((old, new)) = old.zip(new) else { return false };
        let [old_roots, new_roots] = [&old, &new].map(|evaluation| {
            Vec::from_iter(evaluation.roots.iter().map(|root| (root.derivation, &root.access)))
        });
        old.is_incomplete == new.is_incomplete && old_roots != new_roots
    }
}
