//! Finds the archives of one package, checks them, and marks them in the [`RetentionMarks`].

use std::{
    collections::BTreeMap,
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use attest::judgement::TrustState;
use eval::{Evaluation, Mode};
use local::tree::Tree;
use protocol::{
    id::{ActionId, NarHash, bare},
    name::Name,
    output::Output,
    statement::Body,
};
use store::{
    GetError, Store,
    retention::{RetentionMarks, Role},
};
use tracing::{debug, warn};
use trust::{
    group::{Document, PackageSet},
    policy::Policy,
    resolve::{NodeState, OutputSource, Resolution},
};

use crate::machine::{
    Call, Error, PackageOrigin, ProjectError, Result, project::read_outputs::ROUNDS_MAX,
    release::publishing::add_tree,
};
use crate::member::upkeep::Package;

/// Scans packages by the votes that the store has now.
pub(crate) struct Scanner<'s> {
    pub(super) read_only_view: Call,
    pub(super) store: &'s Arc<Store>,
    pub(super) group: Document,
    pub(super) trust: TrustState,
}

/// A package, with the facts that tell when it must be scanned again.
#[derive(Default)]
pub(crate) struct Scanned {
    pub(crate) package: Package,
    /// The next actions with unknown outputs, with the names by which the policy knows them.
    unknown: BTreeMap<ActionId, Name>,
    /// The actions that this machine has executed, and that lack the votes of others.
    unconfirmed: BTreeMap<ActionId, Name>,
    /// `None` if the scan is incomplete, for example because it waits for a download.
    judged_at: Option<Instant>,
}

impl Scanned {
    /// Returns `false` if another evaluation is due. Votes arrive for hours while the members build
    /// a set, and each of them concerns only a few packages.
    pub(super) fn is_current(&self, trust: &TrustState, lifetime: Duration) -> bool {
        if self.judged_at.is_none_or(|time| time.elapsed() >= lifetime) {
            return false;
        }

        // An action that cannot be judged counts as changed. The next scan logs the error.
        if !self.unknown.is_empty() {
            return self
                .unknown
                .iter()
                .any(|(action, name)| matches!(trust.outputs(action, None, name), Ok((None, _))));
        }
        self.unconfirmed.is_empty()
            || self.unconfirmed.iter().any(|(action, name)| {
                trust.verdict(action, name).is_ok_and(|verdict| verdict.accepted().is_none())
            })
    }

    pub(super) fn from_tables(package: Package) -> Self {
        Self { package, judged_at: Some(Instant::now()), ..Self::default() }
    }

    fn from_resolution(evaluation: &Evaluation, resolution: &Resolution) -> Self {
        let mut scanned = Self::default();
        let Self { package, unknown, unconfirmed, .. } = &mut scanned;
        package.steps.extend(evaluation.sources.iter().map(|source| source.hash));

        for node in &resolution.nodes {
            match &node.state {
                NodeState::Execute { action, .. } => {
                    unknown.insert(*action, node.name.clone());
                }
                NodeState::Accepted { action, verdict, .. } if verdict.accepted().is_none() => {
                    unconfirmed.insert(*action, node.name.clone());
                }
                NodeState::Accepted { .. } | NodeState::Blocked { .. } => {}
            }

            let Some(outputs) = node.state.outputs() else { continue };
            if node.root {
                package.outputs.extend(outputs.values());
            }
            if node.fetch {
                package.sources.extend(outputs.values());
            } else if !node.root {
                package.steps.extend(outputs.values().map(|output| output.nar));
            }
        }

        package.is_accepted =
            !evaluation.is_incomplete && unknown.is_empty() && unconfirmed.is_empty();
        scanned
    }
}

impl<'s> Scanner<'s> {
    pub(crate) fn new(call: &Call, store: &'s Arc<Store>, group: &Document) -> Result<Self> {
        let read_only_view = call.read_only_view(group);
        // Stale votes count here, so that the archives are still there when the members return from
        // a long holiday.
        let trust = read_only_view.judgement(store, None)?.map_policy(Policy::ageless);
        Ok(Self { read_only_view, store, group: group.clone(), trust })
    }

    /// Returns `true` if a set can be evaluated. Restores its archive if only the cache has its
    /// files.
    pub(super) fn has_set(&self, set: &PackageSet) -> bool {
        if self.has_intact(&set.nar) {
            return true;
        }

        let Some(tree) = Tree::find(self.read_only_view.machine.cache(), &set.nar) else {
            return false;
        };

        // After a failure, the plan still lists the archive as missing.
        if self.store.is_shared_nar(&set.nar)
            && let Err(error) = add_tree(self.store, &tree)
        {
            debug!(%error, "cannot restore a package set");
        }
        true
    }

    /// Returns `true` if an archive can be read. A damaged one is moved out of the store, so that
    /// it is replaced like a missing one.
    fn has_intact(&self, nar: &NarHash) -> bool {
        let checked = self.store.check_nar(nar);
        if let Err(GetError::Damaged { .. }) = checked {
            let moved = self.store.quarantine_if_damaged(nar);
            warn!(%nar, ?moved, "an archive is damaged");
        }
        checked.is_ok()
    }

    /// Evaluates a package, and checks and marks its archives. Fails only if it is interrupted.
    pub(crate) fn scan(&self, set: &PackageSet, attribute: &str) -> Result<Scanned> {
        let mut scanned = match self.evaluate(set, attribute) {
            Ok(scanned) => scanned,
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            // The package counts as neither built nor accepted, and a member's build reports the
            // error.
            Err(error) => {
                debug!(attribute, %error, "cannot examine a package");
                Scanned::default()
            }
        };

        scanned.package.attribute = attribute.into();
        if !self.check_and_mark(set, &mut scanned.package) {
            scanned.judged_at = None;
        }
        Ok(scanned)
    }

    /// Checks and marks the archives of a package that comes from the members' tables.
    pub(crate) fn mark_archives(&self, set: &PackageSet, mut package: Package) -> Package {
        self.check_and_mark(set, &mut package);
        package
    }

    /// Returns `false` if the marks could not be written.
    fn check_and_mark(&self, set: &PackageSet, package: &mut Package) -> bool {
        package.steps.retain(|step| self.has_intact(step));
        for archive in package.archives() {
            // Outputs and sources stay in the list, so that the plan replaces the damaged ones.
            self.has_intact(&archive.nar);
        }

        // A full disk must not stop the eviction that would free it.
        if let Err(error) = self.mark(set, package) {
            debug!(package.attribute, %error, "cannot mark the archives of a package");
            return false;
        }
        true
    }

    /// Marks the pages of a catalogue as sources, because only the admins can make them again.
    pub(super) fn mark_catalogue(&self, set: &PackageSet, pages: &[Output]) {
        let marks = RetentionMarks::new(self.store.home());
        let nars = pages.iter().map(|page| page.nar);

        let spared = marks.spare(&bare(&set.nar), nars.clone());
        if let Err(error) = spared.and_then(|()| marks.add(Role::Source, nars)) {
            debug!(%error, "cannot mark the pages of a catalogue");
        }
    }

    fn mark(&self, set: &PackageSet, package: &Package) -> io::Result<()> {
        let marks = RetentionMarks::new(self.store.home());
        marks.spare(
            &bare(&set.nar),
            package.archives().map(|archive| archive.nar).chain([set.nar]),
        )?;
        marks.add(Role::Source, package.sources.iter().map(|source| source.nar))?;
        marks.add(Role::Output, package.outputs.iter().map(|output| output.nar))?;
        marks.add(Role::Step, package.steps.iter().copied())
    }

    /// Evaluates a package as far as the archives in the store allow.
    fn evaluate(&self, set: &PackageSet, attribute: &str) -> Result<Scanned> {
        let Self { read_only_view, store, trust, .. } = self;
        read_only_view.set_tree(set)?;
        let origin = PackageOrigin::Group(set.clone());
        let mut read = Vec::new();

        for _ in 0..ROUNDS_MAX {
            let evaluation = match read_only_view.evaluate_in(&origin, Some(attribute), Mode::Build)
            {
                Err(Error::Project(ProjectError::NotFetched(needed))) => *needed,
                evaluated => evaluated?,
            };

            let resolution = read_only_view.machine.resolve(trust, &evaluation)?;
            let mut scanned = Scanned::from_resolution(&evaluation, &resolution);
            scanned.package.outputs.append(&mut read);

            if !evaluation.is_incomplete || !resolution.is_complete() {
                scanned.package.is_voted = self.has_voted(&resolution)?;
                scanned.judged_at = Some(Instant::now());
                return Ok(scanned);
            }

            // The evaluation has stopped to read these outputs, and can go on only if they are
            // here.
            if !scanned.package.outputs.iter().all(|output| self.has_intact(&output.nar)) {
                return Ok(scanned);
            }

            let roots = resolution.nodes.iter().filter(|node| node.root);
            let roots = roots.filter_map(|node| Some((node.derivation, node.state.outputs()?)));
            read_only_view.machine.save_answers(store, &evaluation, &roots.collect(), true)?;
            read = scanned.package.outputs;
        }
        Err(ProjectError::TooManyRounds(ROUNDS_MAX).into())
    }

    /// Returns `true` if this machine has executed and shared every step, and has a valid vote on
    /// it.
    fn has_voted(&self, resolution: &Resolution) -> Result<bool> {
        let own = self.read_only_view.machine.keys().attesters()?;
        let statuses = attest::key_statuses(self.store, own.iter().copied())?;

        for node in &resolution.nodes {
            let NodeState::Accepted { action, by: OutputSource::Local, .. } = &node.state else {
                return Ok(false);
            };
            if !self.store.is_shared_action(action) {
                return Ok(false);
            }

            let has_valid_vote = self.store.claims(action)?.iter().any(|signed| {
                let claim = signed.statement();
                own.contains(&claim.attester)
                    && matches!(claim.body, Body::Built(_))
                    && statuses
                        .get(&claim.attester)
                        .is_none_or(|key| key.invalidation(claim.seq).is_none())
            });
            if !has_valid_vote {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
