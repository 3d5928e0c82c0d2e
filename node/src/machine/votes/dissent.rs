//! Warns when a voter has got other outputs than a command uses (SPEC §16), and when a command
//! relies on the vote of a builder that has been caught cheating.

use std::{collections::BTreeSet, sync::Arc};

use attest::judgement::TrustState;
use eval::Evaluation;
use protocol::{
    id::{ActionId, DerivationId},
    name::Name,
    output::Outputs,
};
use run::profile::Switch;
use store::Store;
use trust::{
    resolve::{NodeState, OutputSource, Resolution},
    verdict::{Outcome, Verdict},
};

use crate::{
    machine::{
        Call, Machine, Result,
        notice::Notice,
        votes::{listings::Listing, programs},
    },
    provenance::JudgedProvenance,
};

/// The name of a step, and that of its package if it is not the last step.
struct Place<'p> {
    name: &'p Name,
    package: Option<&'p Name>,
}

impl<'p> From<&'p Name> for Place<'p> {
    fn from(name: &'p Name) -> Self {
        Self { name, package: None }
    }
}

impl Call {
    /// Reports the known dissent about a finished build and its dependencies. Asks nobody.
    pub(crate) fn check_dissent(
        &self,
        store: &Arc<Store>,
        evaluation: &Evaluation,
        roots: &BTreeSet<DerivationId>,
    ) {
        // Nobody can dissent if the roster is empty. An unreadable roster is reported below.
        if self.attesters().is_ok_and(|roster| roster.is_empty()) {
            return;
        }

        // The call is unattended, because a light client without a mirror would otherwise warn
        // about each vote that it has never needed.
        let reported = self.unattended().judgement(store, None).and_then(|trust| {
            self.machine.report_dissent(&trust, &trust.resolve(&evaluation.derivations, roots)?)
        });

        // A local build needs no valid policy, so this error must not make the build fail.
        if let Err(cause) = reported {
            self.machine.tell(Notice::DissentUnknown(&cause));
        }
    }

    /// Switches to an earlier generation. Dissent may have arrived since its programs were
    /// installed.
    pub fn rollback(&self, generation: Option<u32>) -> Result<Switch> {
        let switch = self.machine.profile()?.rollback(generation)?;

        let restored =
            switch.after.iter().filter(|(name, program)| switch.before.get(*name) != Some(program));
        programs::warn(self, restored.map(|(name, program)| Listing::installed(name, program)));
        Ok(switch)
    }
}

/// A step whose outputs are used on the votes of others.
pub(crate) struct Voted<'v> {
    pub(crate) action: &'v ActionId,
    pub(crate) name: &'v Name,
}

impl Machine {
    /// Reports the last step whose quorum needs a voter that this machine has caught cheating.
    pub(crate) fn report_cheats<'v>(
        &self,
        trust: &TrustState,
        steps: impl DoubleEndedIterator<Item = Voted<'v>>,
    ) -> Result<()> {
        // The last step has the name that the user knows.
        let mut steps = steps.rev().peekable();
        if steps.peek().is_none() {
            return Ok(());
        }
        let cheats = trust.cheats()?;
        if cheats.is_empty() {
            return Ok(());
        }

        for Voted { action, name } in steps {
            let voters = trust.decisive(&cheats, action, name)?;
            if !voters.is_empty() {
                self.tell(Notice::CheatInQuorum { name, voters: &voters });
                break;
            }
        }
        Ok(())
    }

    pub(crate) fn report_dissent(&self, trust: &TrustState, resolution: &Resolution) -> Result<()> {
        let roots = Vec::from_iter(resolution.nodes.iter().filter(|node| node.root));
        for node in &resolution.nodes {
            let package = if roots.len() == 1 && !node.root { Some(&roots[0].name) } else { None };
            let place = Place { name: &node.name, package };

            match &node.state {
                NodeState::Accepted { by, action, outputs, verdict }
                    if *by == OutputSource::Local || verdict.reasoning.alarm =>
                {
                    self.report_verdict(place, action, Some(outputs), verdict);
                }
                NodeState::Execute { action, verdict } => {
                    self.report_verdict(place, action, None, verdict)
                }
                NodeState::Accepted { .. } | NodeState::Blocked { .. } => {}
            }
        }

        let voted = resolution.nodes.iter().filter_map(|node| match &node.state {
            NodeState::Accepted { by: OutputSource::Quorum, action, .. } => {
                Some(Voted { action, name: &node.name })
            }
            _ => None,
        });
        self.report_cheats(trust, voted)
    }

    /// Like [`Machine::report_dissent`], for an action that was requested by its id.
    pub(crate) fn report_provenance(
        &self,
        store: &Store,
        trust: &TrustState,
        judged: &JudgedProvenance,
    ) -> Result<()> {
        for (action, verdict) in &judged.verdicts {
            if let Some(built) = store.realisation(action)? {
                self.report_verdict((&built.name).into(), action, Some(&built.outputs), verdict);
            } else if verdict.reasoning.alarm || verdict.accepted().is_none() {
                self.report_verdict((&Name::unknown()).into(), action, verdict.accepted(), verdict);
            }
        }

        let name = &Name::unknown();
        let accepted = judged.verdicts.iter().filter(|(_, verdict)| verdict.accepted().is_some());
        self.report_cheats(trust, accepted.map(|(action, _)| Voted { action, name }))
    }

    fn report_verdict(
        &self,
        Place { name, package }: Place<'_>,
        action: &ActionId,
        used: Option<&Outputs>,
        verdict: &Verdict,
    ) {
        let others = verdict
            .reasoning
            .sides
            .iter()
            .filter(|side| used.is_some_and(|used| *used != side.outputs));
        let voters =
            Vec::from_iter(others.flat_map(|side| &side.votes).map(|vote| vote.voter.as_str()));

        if !voters.is_empty() {
            self.tell(Notice::Dissent { action, name, package, voters: &voters });
        } else if verdict.outcome == Outcome::Disputed {
            self.tell(Notice::Disputed { action, name, package, verdict });
        }
    }
}
