//! Gives actions the names by which the user knows them.

use std::collections::{BTreeMap, BTreeSet};

use attest::judgement::{TrustState, displayed_name};
use protocol::{id::ActionId, name::Name};
use store::Store;

use super::search::search;
use crate::machine::{Call, Result, votes::packages::JudgedPackage};

/// The place of an action in a package.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Label {
    pub package: String,
    pub version: Option<String>,
    /// The name of the derivation, unless that is the package's last one.
    pub step: Option<Name>,
}

impl Label {
    pub fn new(package: &JudgedPackage, action: &ActionId) -> Self {
        let is_last = package.last_step().is_some_and(|last| last.action == *action);
        let step = if is_last { None } else { package.step_with_action(action) };

        Self {
            package: package.name.trim_matches('"').into(),
            version: package.version().map(Into::into),
            step: step.map(|step| step.name.clone()),
        }
    }
}

/// Names actions after their packages, or else after the builds on this machine. Leaves out those
/// that have no name.
pub fn labels(
    call: &Call,
    store: &Store,
    trust: &TrustState,
    actions: BTreeSet<ActionId>,
) -> Result<BTreeMap<ActionId, Label>> {
    let mut labels = BTreeMap::new();
    for action in &actions {
        let name = displayed_name(store, action)?;
        if name != Name::unknown() {
            labels.insert(*action, Label { package: name.to_string(), version: None, step: None });
        }
    }

    search(call, trust, actions, |package, found| {
        labels.extend(found.iter().map(|action| (*action, Label::new(&package, action))));
    })?;
    Ok(labels)
}
