//! Collects the facts for [`supply::decide`], and carries out its questions and refusals.

use std::sync::Arc;

use eval::Evaluation;
use protocol::{
    derivation::{Derivation, Kind},
    id::DerivationId,
};
use store::Store;
use sync::Unreached;
use trust::resolve::NodeState;

use super::supply::{self, Availability, Backing, Decision, Intent, Refusal, Silence, Situation};
use crate::{
    machine::{
        BuildOptions, Call, Cost, Error, Event, LocalNode, Machine, PackageOrigin, Reach, Result,
        error::extra::ExtraError, notice::BuildReason, project::evaluation::roots,
    },
    realise::{RealiseError, Realised},
    substitute::NeedsDownload,
};

impl BuildOptions {
    /// Returns the intent of a command that is `usual` unless these options rule out downloads.
    pub(crate) fn intent(&self, usual: Intent) -> Intent {
        if self.no_substitute { Intent::FromSource } else { usual }
    }
}

/// Minimum CPU time that surprises even a user who has asked for a build, in seconds.
const SURPRISING_SECONDS: f64 = 3600.0;

#[doc(hidden)]
impl Call {
    /// Tells the cost of a package that takes hours, unless the votes in the store accept it.
    pub fn announce_long_build(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
    ) -> Result<()> {
        if let Some(cost) = self.cost(origin, evaluation)?
            && cost.cpu_seconds >= SURPRISING_SECONDS
            && self.lack_of_votes(store, evaluation).is_some()
        {
            self.machine.notify(Event::WillBuild { name: &evaluation.roots[0].name, cost: &cost });
        }
        Ok(())
    }

    /// Tells the cost of the packages that must be built, and asks once if that takes long. Returns the
    /// temporary node, which the builds use again.
    pub fn announce_builds<'p>(
        &self,
        store: &Arc<Store>,
        packages: impl IntoIterator<Item = (&'p PackageOrigin, &'p Evaluation)>,
        options: &BuildOptions,
    ) -> Result<Option<LocalNode>> {
        let is_alone = self.attesters()?.is_empty();
        let mut node = None;
        let mut reasons = Vec::new();
        let mut situation =
            Situation::new(options.intent(Intent::Program), Availability::Unaccepted);
        for (origin, evaluation) in packages.into_iter().filter(|(origin, _)| origin.is_set()) {
            let mut missing = self.known(store, evaluation)?;
            missing.retain(|_, (_, outputs)| outputs.is_none());
            if missing.is_empty() {
                continue;
            }

            // With builders, one of them may still supply the sources.
            if is_alone {
                self.check_sources(missing.keys().map(|id| &evaluation.derivations[id]))?;
            }
            if node.is_none() && !is_alone {
                node = Some(self.node(store, Reach::Peers)?.1);
            }
            self.check_supply(store, origin, evaluation, situation.intent)?;
            let Some(reason) = self.lack_of_votes(store, evaluation) else { continue };
            let Some(cost) = self.cost(origin, evaluation)? else { continue };
            self.machine.notify(Event::WillBuild { name: &evaluation.roots[0].name, cost: &cost });
            reasons.push(if is_alone { BuildReason::NoGroup } else { reason });
            situation.planned += cost.cpu_seconds;
        }
        if supply::decide(&situation) == Decision::Ask {
            self.machine.ask_before_building(situation.planned, &reasons)?;
        }
        Ok(node.flatten())
    }
}

impl Call {
    /// Fails at once if a download would fail only after the builds before it.
    fn check_sources<'d>(&self, missing: impl Iterator<Item = &'d Derivation>) -> Result<()> {
        let config = self.machine.config()?.fetch;
        for derivation in missing {
            if let Kind::Fetch(fetch) = derivation.kind() {
                fetch::cargo::check_source(fetch, &config)
                    .map_err(|error| Error::Fetch(error.into()))?;
            }
        }
        Ok(())
    }

    /// Fails if a package of the group must be neither downloaded nor built now.
    pub(super) fn check_supply(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
        intent: Intent,
    ) -> Result<()> {
        let backing = self.backing(origin, evaluation)?;
        // Neither can be refused, and the quorum is costly to check.
        if backing == Backing::Independent || intent == Intent::FromSource {
            return Ok(());
        }
        let observe = || -> Result<Situation> {
            let silence = self.silence();
            let usual =
                Situation { backing, silence, ..Situation::new(intent, Availability::Accepted) };
            // Counting the votes of a large graph is costly, and only a silent source makes it matter.
            if silence == Silence::None || self.lack_of_votes(store, evaluation).is_none() {
                return Ok(usual);
            }
            Ok(Situation { availability: Availability::Unaccepted, ..usual })
        };
        // Even a short build is worth another attempt, so the cost is still left out.
        let mut situation = observe()?;
        if supply::decide(&situation) == Decision::Refuse(Refusal::VotesUnreached) {
            self.insist(store, self.request.depth)?;
            situation = observe()?;
            situation.cost = self.cost(origin, evaluation)?.map(|cost| cost.cpu_seconds);
        }
        let quorum = self.check_quorum(store);
        if quorum.is_err() {
            situation.backing = Backing::Lapsed;
        }
        match supply::decide(&situation) {
            Decision::Refuse(Refusal::Lapsed) => quorum,
            Decision::Refuse(_) => {
                let unreached = self.request.sync_state.last().and_then(|last| last.unreached());
                Err(unreached.unwrap_or(Unreached::Nodes).into())
            }
            Decision::Download | Decision::Build | Decision::Ask => Ok(()),
        }
    }

    /// Returns the test for the derivations whose failed download no build may replace.
    pub(super) fn needs_download(&self, evaluation: &Evaluation, intent: Intent) -> NeedsDownload {
        let packages = roots(evaluation);
        let current_silence = self.watch_silence();
        Arc::new(move |derivation: &DerivationId| {
            let silence = current_silence();
            // Mirrors have packages, but rarely their steps.
            let situation = match packages.contains(derivation) {
                true => Situation { silence, ..Situation::new(intent, Availability::Undelivered) },
                false => Situation {
                    silence: if silence == Silence::Total { silence } else { Silence::None },
                    ..Situation::new(Intent::Build, Availability::Undelivered)
                },
            };
            matches!(supply::decide(&situation), Decision::Refuse(_))
        })
    }

    /// Gets the output of a program. Asks before a long build replaces an archive that no source has.
    pub(crate) fn download_or_build(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
        options: &BuildOptions,
    ) -> Result<Realised> {
        // A question cannot interrupt a running build, so the download is a step of its own.
        let intent = if origin.is_set() { Intent::Download } else { Intent::Build };
        let failed = match self.build_with_intent(store, origin, evaluation, options, intent) {
            Err(Error::Failed(failed)) if matches!(failed.error, RealiseError::Substitute(_)) => {
                failed
            }
            result => return result,
        };
        let situation = Situation {
            silence: self.silence(),
            cost: self.cost(origin, evaluation)?.map(|cost| cost.cpu_seconds),
            ..Situation::new(Intent::Program, Availability::Undelivered)
        };
        match supply::decide(&situation) {
            Decision::Refuse(_) => return Err(Error::Failed(failed)),
            Decision::Ask => self.machine.ask_before_building(
                situation.cost.unwrap_or_default(),
                &[BuildReason::Undelivered(failed.error)],
            )?,
            Decision::Download | Decision::Build => {}
        }
        self.build_from(store, origin, evaluation, options)
    }

    /// Never returns [`Backing::Lapsed`], because that depends on the latest statements.
    fn backing(&self, origin: &PackageOrigin, evaluation: &Evaluation) -> Result<Backing> {
        let Some(group) = self.machine.group()?.filter(|_| self.is_judged_by_group(origin)) else {
            return Ok(Backing::Independent);
        };
        for set in &group.terms().packages {
            for package in &evaluation.roots {
                if self.may_be_built(set, &package.attribute)? {
                    return Ok(Backing::Listed);
                }
            }
        }
        Ok(Backing::InSet)
    }

    /// Returns a function that tells the current silence. A mirror can also fail during a download.
    fn watch_silence(&self) -> impl Fn() -> Silence + use<> {
        let last = self.request.sync_state.last();
        move || match &last {
            Some(last) if last.is_cut_off() => Silence::Total,
            Some(last) if last.unreached().is_some() => Silence::Partial,
            _ => Silence::None,
        }
    }

    fn silence(&self) -> Silence {
        self.watch_silence()()
    }

    /// Returns the measured cost of an evaluation's only package, if its set lists one.
    fn cost(&self, origin: &PackageOrigin, evaluation: &Evaluation) -> Result<Option<Cost>> {
        let ([only], true) = (&evaluation.roots[..], origin.is_set()) else {
            return Ok(None);
        };
        let entry = self.indexed(origin, only.attribute.trim_matches('"'))?;
        Ok(entry.and_then(|entry| entry.cost))
    }

    /// Returns the first step that is not accepted. If the policy is invalid, the build says so.
    fn lack_of_votes(&self, store: &Arc<Store>, evaluation: &Evaluation) -> Option<BuildReason> {
        let resolution =
            self.machine.resolve(&self.judgement(store, None).ok()?, evaluation).ok()?;
        resolution.nodes.into_iter().find_map(|node| match node.state {
            NodeState::Execute { verdict, .. } => {
                Some(BuildReason::Unaccepted { step: node.name, verdict })
            }
            NodeState::Accepted { .. } | NodeState::Blocked { .. } => None,
        })
    }
}

impl Machine {
    fn ask_before_building(&self, seconds: f64, reasons: &[BuildReason]) -> Result<()> {
        match self.frontend.accepts_build(seconds, reasons) {
            true => Ok(()),
            false => Err(ExtraError::Declined.into()),
        }
    }
}
