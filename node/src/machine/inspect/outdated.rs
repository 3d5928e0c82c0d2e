//! Finds the installed programs that an upgrade would change.

use eval::Mode;
use protocol::{id::NarHash, name::Name};
use run::profile::{Installed, ProfileError};
use serde::Serialize;

use crate::machine::{
    Call, Error, Event, PackageOrigin, Project, Result, Supply, notice::Notice,
    package_name::PackageName, release::by_name::OpenedRelease, results::lookup::program_output,
};

/// An installed program whose package has changed. The versions are equal if only its build has.
#[derive(Serialize)]
pub struct Outdated {
    pub name: Name,
    pub installed: Option<Name>,
    pub current: Option<String>,
}

/// The package that an upgrade would install.
pub(crate) struct Current {
    pub(crate) version: Option<String>,
    /// `None` if the package has to be built.
    output: Option<NarHash>,
}

impl Current {
    pub(crate) fn differs_from(&self, version: Option<&Name>, nar: NarHash) -> bool {
        version.is_some() && version.map(Name::as_str) != self.version.as_deref()
            || self.output != Some(nar)
    }
}

impl Call {
    /// Checks the named programs, or else all. Also returns `false` if any could not be checked.
    pub fn outdated(&self, names: &[Name]) -> Result<(Vec<Outdated>, bool)> {
        self.refresh_for_released_caller()?;

        let mut programs = self.machine.profile()?.programs()?;
        if let Some(name) = names.iter().find(|name| !programs.contains_key(*name)) {
            return Err(ProfileError::NotInstalled(name.clone()).into());
        }
        programs.retain(|name, _| names.is_empty() || names.contains(name));
        let mut found = Vec::new();
        let mut is_complete = true;
        for (name, program) in programs {
            let Some(group) = self.machine.group_of(&program)? else {
                self.machine.tell(Notice::LeftGroup(&name));
                continue;
            };

            match self.in_group(&group).current(&program) {
                Ok(Some(current))
                    if current.differs_from(program.version.as_ref(), program.nar) =>
                {
                    found.push(Outdated {
                        name,
                        installed: program.version,
                        current: current.version,
                    })
                }
                Ok(_) => {}
                Err(Error::Interrupted) => return Err(Error::Interrupted),
                Err(cause) => {
                    self.machine.notify(Event::NotChecked { name: &name, cause: &cause });
                    is_complete = false;
                }
            }
        }
        Ok((found, is_complete))
    }

    /// Returns `None` for a program from a release file, which has no later versions, and as
    /// [`Call::current_package`] does.
    fn current(&self, program: &Installed) -> Result<Option<Current>> {
        let package = PackageName::from_installed(program)?;
        if let PackageName::ReleaseFile(_) = package {
            return Ok(None);
        }
        if let Some(OpenedRelease { found, .. }) = self.open_release(&package)? {
            let version = Some(found.release().version.to_string());
            return Ok(Some(Current { version, output: Some(found.package()?.output.nar) }));
        }

        let attribute = &program.from.attribute;
        let origin = self.resolve(&Project::from(&program.from), Some(attribute), Mode::Build)?;
        self.current_package(&origin, attribute, program.version.as_ref())
    }

    /// Returns `None` if the version is still the `installed` one, and only the set could show
    /// whether its build has changed.
    pub(crate) fn current_package(
        &self,
        origin: &PackageOrigin,
        attribute: &str,
        installed: Option<&Name>,
    ) -> Result<Option<Current>> {
        // Older catalogues have no descriptions, but their signed results suffice here.
        if let Some(accepted) = self.accepted_by_results(origin, attribute)? {
            let output = program_output(&accepted).map(|output| output.nar);
            return Ok(Some(Current { version: accepted.details.package.version, output }));
        }

        let (entry, supply) = self.describe_briefly(origin, attribute)?;
        let output = match supply {
            Supply::Store { nar } | Supply::Download { nar, .. } => Some(nar),
            Supply::Build { .. } => None,
            Supply::Refused { reason } => return Err(std::io::Error::other(reason).into()),
        };

        let lacks_set = matches!(origin, PackageOrigin::Group(set) if !self.has_set_files(set));
        if lacks_set && output.is_none() && entry.version.as_deref() == installed.map(Name::as_str)
        {
            self.machine.tell(Notice::AwaitsResults(attribute));
            return Ok(None);
        }
        Ok(Some(Current { version: entry.version, output }))
    }
}
