//! Reports the voters that have got other outputs than those that a command uses (SPEC §16).

use std::{collections::BTreeSet, sync::Arc};

use eval::Evaluation;
use protocol::{
    id::{ActionId, DerivationId, NarHash},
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
        votes::producers::{self, Wanted},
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
        if self.attesters().is_ok_and(|roster| roster.is_empty()) {
            return;
        }
        // Without a mirror, a light client would warn about each vote that it has never needed.
        let resolve = || -> Result<_> {
            Ok(self.unattended().judgement(store, None)?.resolve(&evaluation.derivations, roots)?)
        };
        match resolve() {
            Ok(resolution) => self.machine.report_dissent(&resolution),
            // A local build stands without a valid policy.
            Err(cause) => self.machine.tell(Notice::DissentUnknown(&cause)),
        }
    }

    /// Switches to an earlier generation. Dissent may have arrived since its programs were installed.
    pub fn rollback(&self, generation: Option<u32>) -> Result<Switch> {
        let switch = self.machine.profile()?.rollback(generation)?;
        // A rollback must also work when nothing else does.
        if let Err(cause) = self.check_restored(&switch) {
            self.machine.tell(Notice::DissentUnknown(&cause));
        }
        Ok(switch)
    }

    /// Reports the known dissent about the programs that a switch has brought back.
    fn check_restored(&self, switch: &Switch) -> Result<()> {
        for (name, program) in &switch.after {
            let is_restored = switch.before.get(name) != Some(program);
            if is_restored && self.attesters().is_ok_and(|roster| !roster.is_empty()) {
                self.check_program(name, program.nar)?;
            }
        }
        Ok(())
    }

    fn check_program(&self, name: &Name, nar: NarHash) -> Result<()> {
        let store = self.machine.store()?;
        let Some(origin) = producers::find(self, &store, &Wanted::Output(nar))? else {
            return Ok(());
        };
        let trust = self.judgement(&store, None)?;
        let (known, verdict) = trust.outputs(&origin.action, None, name)?;
        let voted = verdict.reasoning.sides.iter().map(|side| &side.outputs);
        let mut all = known.iter().map(|(outputs, _)| outputs).chain(voted);
        let used = all.find(|outputs| outputs.values().any(|output| output.nar == nar));
        self.machine.report_verdict(name.into(), &origin.action, used, &verdict);
        let judged = self.judge_provenance(&store, None, &trust, origin.action)?;
        self.machine.report_provenance(&store, &judged)
    }
}

impl Machine {
    pub(crate) fn report_dissent(&self, resolution: &Resolution) {
        let roots = Vec::from_iter(resolution.nodes.iter().filter(|node| node.root));
        for node in &resolution.nodes {
            let package = roots.first().filter(|_| roots.len() == 1 && !node.root);
            let place = Place { name: &node.name, package: package.map(|root| &root.name) };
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
    }

    /// Like [`Machine::report_dissent`], for an action that was requested by its id.
    pub(crate) fn report_provenance(&self, store: &Store, judged: &JudgedProvenance) -> Result<()> {
        for (action, verdict) in &judged.verdicts {
            if let Some(built) = store.realisation(action)? {
                self.report_verdict((&built.name).into(), action, Some(&built.outputs), verdict);
            } else if verdict.reasoning.alarm || verdict.accepted().is_none() {
                self.report_verdict((&Name::unknown()).into(), action, verdict.accepted(), verdict);
            }
        }
        Ok(())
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
