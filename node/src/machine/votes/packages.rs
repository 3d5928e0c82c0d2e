//! Judges every step of a package.
//!
//! A resolution ends at the first step that is not accepted. An audit must also name the steps
//! after that one, so it goes on with the outputs that have the most votes. Nothing that a build or
//! a download uses comes from here.

mod status;

use std::{collections::BTreeMap, path::PathBuf};

use attest::judgement::TrustState;
use eval::Evaluation;
use protocol::{
    action::Action,
    derivation::Derivation,
    id::{ActionId, DerivationId, NarHash},
    name::Name,
    output::Outputs,
};
use trust::{
    provenance::{Producer, Provenance},
    resolve::OutputSource,
    verdict::{Outcome, Verdict},
};

pub use self::status::Status;
use crate::{
    machine::{Machine, PackageOrigin, Result, project::evaluation::inputs_first},
    provenance::JudgedProvenance,
};

/// A derivation whose action is known.
pub struct Step {
    pub derivation: DerivationId,
    pub name: Name,
    pub action: ActionId,
    pub verdict: Verdict,
    /// The outputs that this machine would use, or else those with the most votes.
    pub outputs: Option<Outputs>,
    /// `None` if the outputs are neither accepted nor built here.
    pub source: Option<OutputSource>,
}

impl Step {
    /// Returns `true` if the user must hear that a builder has got other outputs.
    pub fn is_contested(&self) -> bool {
        let Verdict { outcome, reasoning } = &self.verdict;
        *outcome == Outcome::Disputed
            || reasoning.alarm
            || self.source == Some(OutputSource::Local) && self.dissenters().next().is_some()
    }

    /// Returns the builders that have got [`Step::outputs`], and whose votes count.
    pub fn voters(&self) -> impl Iterator<Item = &Name> {
        let sides = self.verdict.reasoning.sides.iter();
        let used = sides.filter(|side| Some(&side.outputs) == self.outputs.as_ref());
        used.flat_map(|side| &side.votes).filter(|vote| vote.counts).map(|vote| &vote.voter)
    }

    /// Returns the builders that have got other outputs than [`Step::outputs`].
    pub fn dissenters(&self) -> impl Iterator<Item = &Name> {
        let sides = self.verdict.reasoning.sides.iter();
        let others = sides.filter(|side| Some(&side.outputs) != self.outputs.as_ref());
        others.flat_map(|side| &side.votes).map(|vote| &vote.voter)
    }

    /// Returns `true` if this machine would use that archive as an output of this step.
    pub fn gives(&self, nar: &NarHash) -> bool {
        self.usable_outputs().is_some_and(|outputs| contains_archive(outputs, nar))
    }

    /// Returns the outputs if they are accepted or built here.
    fn usable_outputs(&self) -> Option<&Outputs> {
        if self.source.is_some() { self.outputs.as_ref() } else { None }
    }

    /// Returns `true` if this machine or a builder has got that archive.
    pub fn may_give(&self, nar: &NarHash) -> bool {
        let voted = self.verdict.reasoning.sides.iter().map(|side| &side.outputs);
        self.outputs.iter().chain(voted).any(|outputs| contains_archive(outputs, nar))
    }
}

fn contains_archive(outputs: &Outputs, nar: &NarHash) -> bool {
    outputs.values().any(|output| output.nar == *nar)
}

/// An evaluated package with the verdicts on its steps.
pub struct JudgedPackage {
    /// The name by which the user knows the package.
    pub name: String,
    pub origin: PackageOrigin,
    /// The directory at which the names of its sources begin.
    pub(super) directory: PathBuf,
    pub evaluation: Evaluation,
    /// Each step comes after its inputs. A step is left out if nobody has built one of them.
    pub steps: Vec<Step>,
    /// Number of derivations, with those that `steps` leaves out.
    pub total: usize,
    /// The output of the installed program or the pinned tool.
    pub installed: Option<NarHash>,
    /// The version in the catalogue or of the installed program, which is known even if the
    /// evaluation is incomplete.
    pub(super) listed_version: Option<String>,
    positions: BTreeMap<DerivationId, usize>,
}

impl JudgedPackage {
    pub(crate) fn new(
        machine: &Machine,
        trust: &TrustState,
        name: String,
        origin: PackageOrigin,
        evaluation: Evaluation,
    ) -> Result<Self> {
        let order = inputs_first(&evaluation)?;
        let mut package = Self {
            name,
            directory: machine.root_of(&origin).unwrap_or_default(),
            origin,
            evaluation,
            steps: Vec::new(),
            total: order.len(),
            installed: None,
            listed_version: None,
            positions: BTreeMap::new(),
        };
        package.judge_steps(trust, &order, 0)?;

        // After a tie, the builders may have built the later steps on the outputs of the second
        // side. That side is followed only if it leads to more steps.
        let reached = package.steps.len();
        if reached < package.total && package.status() == Status::Disputed {
            package.judge_steps(trust, &order, 1)?;
            if package.steps.len() <= reached {
                package.judge_steps(trust, &order, 0)?;
            }
        }
        Ok(package)
    }

    /// Replaces all steps. Where no outputs are accepted, follows the side with the index `side`,
    /// counting from the side with the most votes.
    fn judge_steps(
        &mut self,
        trust: &TrustState,
        order: &[DerivationId],
        side: usize,
    ) -> Result<()> {
        self.steps.clear();
        self.positions.clear();

        for derivation in order.iter().copied() {
            let Some(definition) = self.action(&derivation) else { continue };
            let name = self.derivation(&derivation).name().clone();
            let action = definition.id();

            let (known, verdict) = trust.outputs(&action, Some(&definition), &name)?;
            let (outputs, source) = known.unzip();
            let sides = &verdict.reasoning.sides;
            let outputs =
                outputs.or_else(|| Some(sides.get(side).or(sides.first())?.outputs.clone()));

            self.positions.insert(derivation, self.steps.len());
            self.steps.push(Step { derivation, name, action, verdict, outputs, source });
        }
        Ok(())
    }

    pub fn derivation(&self, id: &DerivationId) -> &Derivation {
        &self.evaluation.derivations[id]
    }

    pub fn step(&self, derivation: &DerivationId) -> Option<&Step> {
        self.positions.get(derivation).map(|position| &self.steps[*position])
    }

    pub fn step_with_action(&self, action: &ActionId) -> Option<&Step> {
        self.steps.iter().rfind(|step| step.action == *action)
    }

    /// Returns the action of a derivation, or `None` if nobody has built one of its inputs.
    pub fn action(&self, derivation: &DerivationId) -> Option<Action> {
        self.derivation(derivation).resolve(|id, name| self.output(id, name)).ok()
    }

    /// Returns the hash of one output of a step.
    pub(super) fn output(&self, derivation: &DerivationId, name: &Name) -> Option<NarHash> {
        Some(self.step(derivation)?.outputs.as_ref()?.get(name)?.nar)
    }

    /// Returns the package's own derivation, unless there are several or it is not known yet.
    pub fn root(&self) -> Option<&eval::Root> {
        match &self.evaluation.roots[..] {
            [only] if !self.evaluation.is_incomplete => Some(only),
            _ => None,
        }
    }

    pub fn version(&self) -> Option<&str> {
        self.root().and_then(|root| root.version.as_deref()).or(self.listed_version.as_deref())
    }

    /// Returns the step that gives the package's outputs.
    pub fn last_step(&self) -> Option<&Step> {
        self.step(&self.root()?.derivation)
    }

    /// Returns `true` if every step is accepted or built here.
    pub fn is_complete(&self) -> bool {
        !self.evaluation.is_incomplete
            && self.steps.len() == self.total
            && self.steps.iter().all(|step| step.source.is_some())
    }

    /// Returns the step that decides the status: the first one with a fault, or else the last one.
    pub fn deciding_step(&self) -> Option<&Step> {
        let mut open = self.steps.iter().filter(|step| step.source.is_none());
        let open_and_contested = open.clone().find(|step| step.is_contested());

        open_and_contested
            .or_else(|| self.steps.iter().find(|step| step.is_contested()))
            .or_else(|| open.next())
            .or(self.steps.last())
    }

    /// Returns `true` if another output than the installed one is accepted.
    pub fn is_overruled(&self) -> bool {
        let installed = self.last_step().zip(self.installed);
        installed.is_some_and(|(last, nar)| last.source.is_some() && !last.gives(&nar))
    }

    pub fn status(&self) -> Status {
        let Some(step) = self.deciding_step() else { return Status::Unknown };

        status::decide(&status::Situation {
            outcome: &step.verdict.outcome,
            is_usable: step.source.is_some(),
            is_contested: step.is_contested(),
            is_overruled: self.is_overruled(),
            is_incomplete: self.evaluation.is_incomplete,
        })
    }

    /// Like [`crate::machine::Call::judge_provenance`], but needs neither peers nor a search.
    pub fn provenance(&self, root: &Step) -> JudgedProvenance {
        let mut judged = JudgedProvenance::empty(root.action);
        let mut provenance: Option<Provenance> = None;
        let mut left = vec![root];
        while let Some(step) = left.pop() {
            let Some(action) = self.action(&step.derivation) else { continue };
            if judged.verdicts.insert(step.action, step.verdict.clone()).is_some() {
                continue;
            }

            let provenance =
                provenance.get_or_insert_with(|| Provenance::new(root.action, &action));
            let outputs = step.usable_outputs();
            if outputs.is_none() {
                judged.refused.insert(step.action);
            }
            if outputs.is_some() || step.action == root.action {
                let nars = outputs.into_iter().flat_map(Outputs::values).map(|output| output.nar);
                let executed = step.source == Some(OutputSource::Local);
                provenance.insert(step.action, Producer::new(&action, nars, executed));
            }

            let inputs = self.derivation(&step.derivation).dependencies();
            left.extend(inputs.iter().filter_map(|input| self.step(input)));
        }

        judged.outputs = root.usable_outputs().cloned();
        judged.conclude(provenance.as_ref());
        judged
    }

    /// Returns the builders whose votes count for the used outputs of all steps.
    pub fn builders(&self) -> Vec<&Name> {
        if self.steps.len() != self.total || self.evaluation.is_incomplete {
            return Vec::new();
        }
        let Some(last) = self.steps.last() else { return Vec::new() };

        let mut builders = Vec::from_iter(last.voters());
        for step in &self.steps {
            builders.retain(|builder| step.voters().any(|voter| voter == *builder));
        }
        builders
    }
}
