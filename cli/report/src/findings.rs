//! Finds all disagreements in a store, and names them after their packages.

use std::{collections::BTreeSet, sync::Arc};

use node::{
    judgement::{TrustState, displayed_name},
    machine::{
        Call,
        votes::listings::{self, Label},
    },
};
use protocol::{id::ActionId, name::Name};
use serde::Serialize;
use store::Store;
use trust::audit::{Dispute, Severity};

use crate::{
    disputes::{self, Disagreement},
    exit::CliError,
    output::Line,
    packages,
};

/// The statements about an action, with its place in a package.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    #[serde(skip)]
    pub action: ActionId,
    #[serde(flatten)]
    pub disagreement: Disagreement,
    pub part_of: Option<Label>,
}

impl Finding {
    pub fn new(store: &Store, action: ActionId, dispute: Dispute) -> Result<Self, CliError> {
        let package = displayed_name(store, &action)?;
        let disagreement = Disagreement { action: action.to_string(), package, dispute };
        Ok(Self { action, disagreement, part_of: None })
    }

    pub fn set_label(&mut self, label: Label) {
        let name = label.step.clone().or_else(|| Name::new(&label.package).ok());
        if let Some(name) = name.filter(|_| self.disagreement.package == Name::unknown()) {
            self.disagreement.package = name;
        }
        self.part_of = Some(label);
    }

    pub fn dispute(&self) -> &Dispute {
        &self.disagreement.dispute
    }

    pub fn title(&self) -> String {
        match (&self.part_of, &self.disagreement.package) {
            (Some(label), _) => packages::title(label),
            (None, name) if *name == Name::unknown() => "unnamed".into(),
            (None, name) => name.to_string(),
        }
    }

    /// Describes the disagreement in one line.
    pub fn line(&self) -> Line {
        disputes::summary(&self.title(), &self.disagreement)
    }

    /// Describes all statements, grouped by result.
    pub fn lines(&self) -> Vec<Line> {
        disputes::describe_sides(&self.action, &self.title(), self.dispute())
    }
}

/// Returns the disagreements, with the most serious first. Only local builds name them yet.
pub fn all(store: &Store, trust: &TrustState) -> Result<Vec<Finding>, CliError> {
    // A local execution can refute a single claim, or expose a copied result.
    let mut suspects = BTreeSet::from_iter(store.disputed_actions()?);
    for built in store.realisations()? {
        suspects.insert(built?.action);
    }

    let mut findings = Vec::new();
    for action in suspects {
        let dispute = trust.dispute(&action)?;
        if !dispute.severities.is_empty() {
            findings.push(Finding::new(store, action, dispute)?);
        }
    }
    findings.sort_by_key(|finding| finding.disagreement.order());
    Ok(findings)
}

/// Looks for the packages of disagreements.
pub fn add_labels(
    call: &Call,
    store: &Arc<Store>,
    trust: &TrustState,
    findings: &mut [Finding],
) -> Result<(), CliError> {
    // Anyone can create keys, so their statements must not cause a search.
    let is_trusted = |finding: &&Finding| finding.dispute().severity() != Severity::UnknownKeys;
    let actions = findings.iter().filter(is_trusted).map(|finding| finding.action);
    let mut labels = listings::labels(call, store, trust, actions.collect())?;
    for finding in findings {
        if let Some(label) = labels.remove(&finding.action) {
            finding.set_label(label);
        }
    }
    Ok(())
}
