//! Describes the origins of an output for a statement of provenance (SPEC §12.1).

use std::collections::BTreeSet;

use attest::{envelope::Envelope, key::KeyFile, predicates::own_provenance};
use bom::{bill::Bill, dependencies::Graph};
use protocol::{intoto::OutputFile, statement::Signed};
use serde_json::Value;

use super::packages::{JudgedPackage, Step};
use crate::machine::Result;

/// One step of a package, with everything that it was made from.
pub(crate) struct Lineage<'p> {
    pub(crate) package: &'p JudgedPackage,
    pub(crate) last: &'p Step,
    /// Each step comes after its inputs.
    pub(crate) steps: Vec<&'p Step>,
}

impl<'p> Lineage<'p> {
    pub(crate) fn new(package: &'p JudgedPackage, last: &'p Step) -> Self {
        let mut needed = BTreeSet::from([last.derivation]);
        let mut steps = Vec::new();
        for step in package.steps.iter().rev() {
            if needed.contains(&step.derivation) {
                needed.extend(package.derivation(&step.derivation).dependencies());
                steps.push(step);
            }
        }

        steps.reverse();
        Self { package, last, steps }
    }

    pub(crate) fn dependencies(&self) -> Vec<Value> {
        let JudgedPackage { evaluation, directory, .. } = self.package;
        let steps = Vec::from_iter(self.steps.iter().map(|step| step.derivation));
        Graph {
            evaluation,
            directory,
            steps: &steps,
            output: &|id, name| self.package.output(id, name),
        }
        .dependencies()
    }

    /// Signs the provenance of a builder's own vote on the last step.
    pub(crate) fn sign(
        &self,
        vote: &Signed,
        files: &[OutputFile],
        key: &KeyFile,
    ) -> Result<Envelope> {
        let action = self.package.action(&self.last.derivation);
        let statement = own_provenance(vote, action.as_ref(), files, self.dependencies());
        Ok(Envelope::sign(&statement, key)?)
    }

    /// Returns the same package URL as the bill of materials, or a URN for an intermediate step.
    pub(crate) fn package_url(&self) -> String {
        let evaluation = &self.package.evaluation;
        match evaluation.roots.iter().find(|root| root.derivation == self.last.derivation) {
            Some(root) => Bill::new(&evaluation.derivations, root).package.purl,
            None => format!("urn:assize:{}", self.last.action),
        }
    }
}
