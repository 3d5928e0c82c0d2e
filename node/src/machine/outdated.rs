//! Finds the installed programs that an upgrade would change.

use mirror::Address;
use protocol::name::Name;
use run::profile::{Installed, ProfileError};
use serde::Serialize;

use super::{AuthorLink, Call, Error, Event, Result, Supply};
use crate::release::Reference;

/// An installed program whose package has changed. The versions are equal if only its build has.
#[derive(Serialize)]
pub struct Outdated {
    pub name: Name,
    pub installed: Option<Name>,
    pub current: Option<String>,
}

impl Call {
    /// Checks the named programs, or else all. Also returns `false` if any could not be checked.
    pub fn outdated(&self, names: &[Name]) -> Result<(Vec<Outdated>, bool)> {
        let mut programs = self.machine.profile()?.programs()?;
        if let Some(name) = names.iter().find(|it| !programs.contains_key(*it)) {
            return Err(ProfileError::NotInstalled(name.clone()).into());
        }
        programs.retain(|name, it| {
            (names.is_empty() || names.contains(name)) && !is_from_release_file(it)
        });
        let mut found = Vec::new();
        let mut is_complete = true;
        for (name, program) in programs {
            match self.current_version(&program) {
                Ok((_, false)) => {}
                Ok((current, true)) => {
                    found.push(Outdated { name, installed: program.version, current })
                }
                Err(Error::Interrupted) => return Err(Error::Interrupted),
                Err(cause) => {
                    self.machine.notify(Event::NotChecked { name: &name, cause: &cause });
                    is_complete = false;
                }
            }
        }
        Ok((found, is_complete))
    }

    /// Also returns `true` if the package has changed.
    fn current_version(&self, program: &Installed) -> Result<(Option<String>, bool)> {
        let from = &program.from;
        let found = match from.attribute.parse() {
            _ if from.file.is_some() => None,
            _ if Address::is_meant(&from.attribute) => {
                let author: AuthorLink = from.attribute.parse()?;
                Some(self.trusting(&author)?.find_release(&author.reference())?)
            }
            reference => reference.ok().map(|it| self.find_release(&it)).transpose()?,
        };
        let (version, output) = if let Some(found) = found {
            (Some(found.release().version.to_string()), Some(found.package()?.output.nar))
        } else {
            match self.describe(&from.into(), &from.attribute)? {
                (entry, Supply::Store { nar } | Supply::Download { nar, .. }) => {
                    (entry.version, Some(nar))
                }
                (_, Supply::Refused { reason }) => return Err(std::io::Error::other(reason).into()),
                (entry, Supply::Build { .. }) => (entry.version, None),
            }
        };
        let is_other =
            program.version.as_ref().is_some_and(|it| Some(it.as_str()) != version.as_deref());
        Ok((version, is_other || output != Some(program.nar)))
    }
}

pub(super) fn is_from_release_file(program: &Installed) -> bool {
    program.version.is_some()
        && program.from.file.as_ref().is_some_and(|it| !it.is_dir())
        && program.from.attribute.parse::<Reference>().is_ok()
}
