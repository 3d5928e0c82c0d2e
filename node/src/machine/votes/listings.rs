//! The packages that a user has or can get, and the search for the one that has an action.
//!
//! Statements name no package. The names come from evaluations on this machine, so no builder or
//! peer can choose them.

mod labels;
mod recipes;
mod remembered;
mod search;
mod sets;

use std::io::ErrorKind;

use protocol::name::Name;
use run::profile::{Installed, Profile, ProfileError, Programs};
use tracing::warn;
use trust::group::PackageSet;

pub(super) use self::remembered::remember_actions;
pub(crate) use self::sets::in_all_sets;
pub use self::{
    labels::{Label, labels},
    recipes::judge,
    remembered::{Remembered, remembered_actions},
    search::search,
    sets::{in_set, packages_in},
};
use crate::{
    machine::{Call, Result},
    tools::Tools,
};

/// A package that has not been evaluated yet.
#[derive(Clone)]
pub struct Listing {
    /// The command, or the attribute.
    pub name: String,
    pub place: Place,
}

#[derive(Clone)]
pub enum Place {
    /// The program is a pinned tool of the project in the current directory.
    Pinned(Installed),
    Installed(Installed),
    /// A set of the group has the package. The set may be current, waiting or replaced.
    Set(PackageSet),
}

impl Listing {
    pub(crate) fn pinned(command: &Name, program: &Installed) -> Self {
        Self { name: command.to_string(), place: Place::Pinned(program.clone()) }
    }

    pub(super) fn installed(command: &Name, program: &Installed) -> Self {
        Self { name: command.to_string(), place: Place::Installed(program.clone()) }
    }

    pub fn program(&self) -> Option<&Installed> {
        match &self.place {
            Place::Pinned(program) | Place::Installed(program) => Some(program),
            Place::Set(_) => None,
        }
    }
}

/// Returns those of [`all_programs`] that follow the call's group.
pub fn programs(call: &Call) -> Result<Vec<Listing>> {
    let mut listings = all_programs(call)?;
    listings
        .retain(|listing| listing.program().is_some_and(|program| call.machine.follows(program)));
    Ok(listings)
}

/// Returns the project's pinned tools, and then the installed programs.
pub fn all_programs(call: &Call) -> Result<Vec<Listing>> {
    let profile = call.machine.profile()?;

    // A broken project, such as one in an unfinished merge, must not hide the installed programs.
    let pinned = pinned_tools(&profile).unwrap_or_else(|error| {
        warn!(%error, "cannot list the pinned tools");
        Programs::new()
    });
    let installed = profile.programs()?;

    let pinned = pinned.iter().map(|(name, tool)| Listing::pinned(name, tool));
    let installed = installed.iter().map(|(name, program)| Listing::installed(name, program));
    Ok(pinned.chain(installed).collect())
}

fn pinned_tools(profile: &Profile) -> Result<Programs> {
    let Some(tools) = Tools::find()? else { return Ok(Programs::new()) };

    match profile.read(&tools.generation()) {
        Ok(generation) => Ok(generation.programs),
        // Pinned tools have no generation until the user approves them.
        Err(ProfileError::Damaged(_, cause)) if cause.kind() == ErrorKind::NotFound => {
            Ok(Programs::new())
        }
        Err(error) => Err(error.into()),
    }
}
