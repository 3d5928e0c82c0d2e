//! The steps that have led to each installed or pinned program.
//!
//! A package's recipe shows what the votes say today. The user may still be running what two liars
//! have said last week, and no recipe leads there once they are removed. Each installation therefore
//! saves its *install record*: the actions and the outputs on which it has relied.

use std::{collections::BTreeSet, fs, io, path::Path};

use local::document;
use protocol::{
    format::Format,
    id::{ActionId, NarHash},
    name::Name,
    output::Outputs,
};
use run::profile::{Installed, refuted};
use serde::{Deserialize, Serialize};
use store::Store;
use tracing::warn;
use trust::{
    resolve::{NodeState, OutputSource, Resolution},
    results::{Details, verdict::Support},
};

use crate::further_groups;

const FORMAT: Format = Format { name: "trail", version: 1 };

/// Maximum size of a saved install record, in bytes.
const BYTES_MAX: u64 = 64 << 20;

const DIRECTORY: &str = "trails";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InstallRecord {
    version: u64,
    /// Each step comes after its inputs.
    pub(crate) steps: Vec<Step>,
    /// `true` if this machine has executed every step itself.
    pub(crate) is_local: bool,
    /// `true` if the votes were in a release file, so that the store may lack them.
    pub(crate) is_detached: bool,
    /// The members' entries, if the installation has relied on those instead of the votes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) basis: Option<Basis>,
    /// The group's set, if the installation has evaluated one. Version 0.6.0 has not saved it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    set: Option<NarHash>,
    /// `true` if these steps from the set have replaced others, which the members' entries listed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_corrected: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Basis {
    pub(crate) set: NarHash,
    pub(crate) name: String,
    pub(crate) supports: Vec<Support>,
    /// `true` once this machine has evaluated the set, and has found the same steps.
    pub(crate) is_confirmed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) name: Name,
    pub(crate) action: ActionId,
    pub(crate) outputs: Vec<NarHash>,
}

/// The worst fact about the steps of a program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    pub command: String,
    /// The package, if a project pins the program.
    pub pinned_attribute: Option<String>,
    pub kind: FaultKind,
    pub action: ActionId,
    /// The builders that have got other outputs in that step, or whose build of it has failed.
    pub dissenters: Vec<Name>,
}

/// The kinds of fault, from the worst to the mildest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FaultKind {
    /// This machine has executed the step, and has got other outputs.
    False,
    /// The policy accepts other outputs.
    Overruled,
    /// Builders disagree.
    Disputed,
    /// A builder has signed that the step fails.
    Failed,
    /// The admins have withdrawn the program's set.
    Withdrawn,
    /// The votes that are left do not satisfy the policy.
    Unaccepted,
}

impl Step {
    pub(crate) fn new(name: &Name, action: ActionId, outputs: &Outputs) -> Self {
        Self {
            name: name.clone(),
            action,
            outputs: outputs.values().map(|output| output.nar).collect(),
        }
    }

    /// Returns `true` if this machine has executed the step, and has got other outputs.
    fn is_refuted(&self, store: &Store) -> bool {
        match store.realisation(&self.action) {
            Ok(built) => built.is_some_and(|built| !self.matches(&built.outputs)),
            // One unreadable result must not keep other programs from being stopped.
            Err(error) => {
                warn!(action = %self.action, %error, "cannot read the result of a step");
                false
            }
        }
    }

    /// Returns `true` if these outputs include the ones on which the program relies.
    pub(crate) fn matches(&self, outputs: &Outputs) -> bool {
        self.outputs.iter().all(|nar| outputs.values().any(|output| output.nar == *nar))
    }
}

impl InstallRecord {
    pub(crate) fn new(steps: Vec<Step>) -> Self {
        Self {
            version: FORMAT.version,
            steps,
            is_local: false,
            is_detached: false,
            basis: None,
            set: None,
            is_corrected: false,
        }
    }

    pub(crate) fn from_results(details: &Details, basis: Basis) -> Self {
        let steps =
            details.steps.iter().map(|step| Step::new(&step.name, step.action, &step.outputs));
        Self { basis: Some(basis), ..Self::new(steps.collect()) }
    }

    pub(crate) fn with_basis(&self, basis: Basis) -> Self {
        Self { basis: Some(basis), ..self.clone() }
    }

    /// Leaves out the steps without known outputs, such as those that a cluster has executed.
    pub(crate) fn from_resolution(resolution: &Resolution) -> Self {
        let steps = resolution.nodes.iter().filter_map(|node| match &node.state {
            NodeState::Accepted { action, outputs, .. } => {
                Some(Step::new(&node.name, *action, outputs))
            }
            NodeState::Execute { .. } | NodeState::Blocked { .. } => None,
        });
        let is_local = !resolution
            .nodes
            .iter()
            .any(|node| matches!(node.state, NodeState::Accepted { by: OutputSource::Quorum, .. }));
        Self { is_local, ..Self::new(steps.collect()) }
    }

    #[must_use]
    pub(crate) fn detached(self, is_detached: bool) -> Self {
        Self { is_detached, ..self }
    }

    #[must_use]
    pub(crate) fn with_set(self, set: Option<NarHash>) -> Self {
        Self { set, ..self }
    }

    /// Returns the group's set from which the program comes, if that is known.
    pub(crate) fn set(&self) -> Option<NarHash> {
        self.basis.as_ref().map(|basis| basis.set).or(self.set)
    }

    /// A damaged file counts as missing.
    pub(crate) fn read(home: &Path, program: &Installed) -> Option<Self> {
        Self::read_file(&home.join(DIRECTORY).join(program.fingerprint()))
    }

    fn read_file(path: &Path) -> Option<Self> {
        Self::try_read_file(path).unwrap_or_else(|error| {
            warn!(?path, %error, "cannot read the steps of a program");
            None
        })
    }

    fn try_read_file(path: &Path) -> io::Result<Option<Self>> {
        let Some(text) = document::read(path, BYTES_MAX)? else { return Ok(None) };
        FORMAT.check_json(&text)?;
        Ok(Some(serde_json::from_str(&text)?))
    }

    /// Replaces the install record of a program, and clears the mark that the earlier install
    /// record was refuted.
    pub(crate) fn save(&self, home: &Path, program: &Installed) -> io::Result<()> {
        if Self::read(home, program).as_ref() == Some(self) {
            return Ok(());
        }

        let text = serde_json::to_vec(self)?;
        if text.len() as u64 > BYTES_MAX {
            let limit = BYTES_MAX >> 20;
            return Err(io::Error::other(format!(
                "the program's steps exceed the limit of {limit} MiB"
            )));
        }

        let directory = home.join(DIRECTORY);
        fs::create_dir_all(&directory)?;
        document::write(&directory.join(program.fingerprint()), &text)?;
        refuted::set(further_groups::owner(home), &program.fingerprint(), false)
    }
}

/// Stops the programs that rely on other outputs than this machine has just got for these actions.
pub(crate) fn mark_refuted(store: &Store, executed: &[ActionId]) -> io::Result<()> {
    if executed.is_empty() {
        return Ok(());
    }

    further_groups::note_execution(store.home())?;
    for home in further_groups::all_stores(store.home())? {
        mark_refuted_in(&home, store, executed)?;
    }
    Ok(())
}

/// Does so for the programs of the group whose store is `home`.
fn mark_refuted_in(home: &Path, store: &Store, executed: &[ActionId]) -> io::Result<()> {
    let files = match fs::read_dir(home.join(DIRECTORY)) {
        Ok(files) => files,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        // The build has succeeded, and must not fail because of the installed programs.
        Err(error) => {
            warn!(%error, "cannot list the records of the installed programs");
            return Ok(());
        }
    };

    let executed = BTreeSet::from_iter(executed);
    for file in files {
        let file = file?;
        let Some(record) = InstallRecord::read_file(&file.path()) else { continue };
        if record.steps.iter().any(|step| executed.contains(&step.action) && step.is_refuted(store))
        {
            refuted::set(further_groups::owner(home), &file.file_name().to_string_lossy(), true)?;
        }
    }
    Ok(())
}
