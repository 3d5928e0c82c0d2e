//! Finds the pinned commands that have left the `PATH`, or now start another program.
//!
//! An edit or a checkout can remove a pinned tool, and a native command of the same name then runs
//! without a sandbox. The store therefore remembers the commands of each project, as the user knows
//! them.
//!
//! The shell hook calls these functions and must not fail, so they only log their errors.

use std::{
    collections::BTreeMap,
    env,
    path::{Path, PathBuf},
};

use local::records::Records;
use protocol::{id::NarHash, name::Name};
use run::profile::{Programs, projects};
use serde::{Deserialize, Serialize};
use tracing::debug;

use crate::{
    machine::{Machine, Result},
    set_updates::{ChangeKind, PackageChange, Versions, compare_versions},
    tools::Tools,
};

/// The programs of a project, by their commands.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct Commands(BTreeMap<String, Build>);

#[derive(PartialEq, Serialize, Deserialize)]
struct Build {
    attribute: String,
    version: Option<Name>,
    nar: NarHash,
}

/// The commands of a project, as they were last reported.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Known {
    commands: Commands,
    /// `true` if the user's own command has made all of the last changes.
    is_requested: bool,
}

impl From<Programs> for Commands {
    fn from(programs: Programs) -> Self {
        let builds = programs.into_iter().map(|(name, program)| {
            let attribute = program.from.attribute;
            (name.to_string(), Build { attribute, version: program.version, nar: program.nar })
        });
        Self(builds.collect())
    }
}

impl Commands {
    /// Reads the generation that has this directory of commands.
    pub fn read(machine: &Machine, bin: &Path) -> Option<Self> {
        Self::from_generation(machine, bin.parent()?.file_name()?.to_str()?)
    }

    fn from_generation(machine: &Machine, generation: &str) -> Option<Self> {
        match machine.profile().and_then(|profile| Ok(profile.read(generation)?)) {
            Ok(generation) => Some(generation.programs.into()),
            Err(error) => {
                debug!(%error, "cannot read the commands of a project");
                None
            }
        }
    }

    /// Returns the commands that `new` lacks, or for which it has another program.
    pub fn changes(&self, new: &Self) -> Vec<PackageChange> {
        let mut changes = compare_versions(&self.versions(), &new.versions(), |name| {
            self.0[name].nar != new.0[name].nar
        });
        changes.retain(|package| package.change != ChangeKind::Added);
        changes
    }

    fn versions(&self) -> Versions {
        let versions = self.0.values().map(|build| build.version.as_ref().map(Name::to_string));
        self.0.keys().cloned().zip(versions).collect()
    }
}

fn records(machine: &Machine) -> Records {
    Records(machine.home().join("pinned.json"))
}

/// Returns the project to which a directory of commands belongs, if the current directory is in it.
pub fn enclosing_project(bin: &Path) -> Option<PathBuf> {
    // A current directory that has been deleted is in no project.
    let here = env::current_dir().ok()?;
    here.ancestors().find(|directory| projects::is_bin_of(bin, directory)).map(Path::to_owned)
}

/// Returns the known commands of the current directory, with the key of their record.
fn nearest(machine: &Machine) -> Option<(String, Known)> {
    let mut all = records(machine)
        .read_or_discard::<Known>()
        .inspect_err(|error| debug!(%error, "cannot read the known commands of projects"))
        .ok()?;

    let here = env::current_dir().ok()?;
    here.ancestors().find_map(|directory| all.remove_entry(&*directory.to_string_lossy()))
}

/// Returns `true` if the user's own command has given the current directory these commands.
pub fn is_requested(machine: &Machine, commands: &Commands) -> bool {
    nearest(machine).is_some_and(|(_, known)| known.is_requested && known.commands == *commands)
}

/// Remembers the commands that the current directory has now, and returns the changes that the user
/// does not know yet. `tools` must be active. `is_requested` gets the package of a command, and
/// `true` if that is removed.
pub fn take(
    machine: &Machine,
    tools: Option<&Tools>,
    is_requested: impl Fn(&str, bool) -> bool,
) -> Vec<PackageChange> {
    let commands = match tools {
        Some(tools) => Commands::from_generation(machine, &tools.generation()),
        None => Some(Commands::default()),
    };
    let Some(commands) = commands else { return Vec::new() };

    let project = tools.map(|tools| tools.directory.to_string_lossy().into_owned());
    let (key, known) = nearest(machine).unzip();
    let Known { commands: old, is_requested: was_requested } = known.unwrap_or_default();
    if key == project && old == commands {
        return Vec::new();
    }

    let all_changes = old.changes(&commands);
    let has_changes = !all_changes.is_empty();
    let changes = Vec::from_iter(all_changes.into_iter().filter(|command| {
        !is_requested(&old.0[&command.name].attribute, command.change == ChangeKind::Removed)
    }));
    let new =
        Known { commands, is_requested: changes.is_empty() && (has_changes || was_requested) };

    // A nested project hides the pinned tools of a directory above. Those tools still apply
    // outside the nested project, so their record stays.
    let gone = key.filter(|key| tools.is_none_or(|tools| !tools.directory.starts_with(key)));
    let saved = records(machine).change(|all| {
        all.retain(|key, _| Some(key) != gone.as_ref() && Path::new(key).exists());
        all.extend(project.map(|project| (project, new)));
    });
    if let Err(error) = saved {
        // On a full disk, for example, the next call merely reports the same changes again.
        debug!(%error, "cannot remember the commands of a project");
    }
    changes
}

/// Drops the records of some projects.
pub(super) fn forget(machine: &Machine, projects: &[PathBuf]) -> Result<()> {
    Ok(records(machine).change::<Known, _>(|all| {
        all.retain(|key, _| projects.iter().all(|project| project != Path::new(key)));
    })?)
}
