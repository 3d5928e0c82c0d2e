//! The access that the user has added to what packages declare.
//!
//! It is not part of a generation, so that a rollback cannot bring back what the user has revoked.

use std::{collections::BTreeMap, io, path::PathBuf};

use access::Access;
use local::document;
use protocol::{format::Format, name::Name};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Installed, Profile, ProfileError, failed, manifest::MANIFEST_BYTES_MAX};

const FILE: &str = "allowed.json";
const FORMAT: Format = Format { name: "list of permissions", version: 1 };

/// The file that a program was installed from, and its attribute without a version.
type Package = (Option<PathBuf>, String);

/// The permissions that the user has added to one command.
#[derive(Serialize, Deserialize)]
struct Allowed {
    /// Another package can have the same command in a shell, or in another generation.
    package: Package,
    #[serde(deserialize_with = "access::from_user")]
    access: Access,
}

type AllowedByCommand = BTreeMap<Name, Allowed>;

impl Profile {
    /// Identifies the package of a program. The tools of a project have no file, so that they keep
    /// their access when the project moves to another set.
    fn package(&self, program: &Installed) -> Package {
        let without_version = program.from.attribute.split('@').next().unwrap_or_default();
        (program.from.file.clone().filter(|_| self.project.is_none()), without_version.into())
    }

    fn allowed_file(&self) -> PathBuf {
        let project = self.project.as_deref().and_then(super::projects::owner);
        self.directory.join(project.map_or(FILE.into(), |project| format!("{project}.{FILE}")))
    }

    /// Returns the permissions that the user has added to a program.
    pub fn allowed(&self, name: &Name, program: &Installed) -> Result<Access, ProfileError> {
        let found = self
            .read_allowed()?
            .remove(name)
            .filter(|allowed| allowed.package == self.package(program));
        Ok(found.map(|allowed| allowed.access).unwrap_or_default())
    }

    /// Changes the permissions that the user has added to a command, and returns them.
    pub fn allow(
        &self,
        name: &Name,
        change: impl FnOnce(&mut Access),
    ) -> Result<Access, ProfileError> {
        let _lock = self.lock()?;
        let mut programs = match &self.project {
            Some(generation) => self.read(generation)?.programs,
            None => self.programs()?,
        };
        let program =
            programs.remove(name).ok_or_else(|| ProfileError::NotInstalled(name.clone()))?;
        let mut all = self.read_allowed()?;
        let mut access = self.allowed(name, &program)?;
        change(&mut access);
        all.insert(
            name.clone(),
            Allowed { package: self.package(&program), access: access.clone() },
        );
        self.write_allowed(&all).map(|()| access)
    }

    /// Removes the added permissions of some commands. The caller must hold the lock.
    pub(super) fn forget_allowed(&self, names: &[Name]) -> Result<(), ProfileError> {
        let mut all = self.read_allowed()?;
        let removed = names.iter().filter_map(|name| all.remove(name)).count();
        if removed == 0 { Ok(()) } else { self.write_allowed(&all) }
    }

    fn read_allowed(&self) -> Result<AllowedByCommand, ProfileError> {
        let path = self.allowed_file();
        let read = || -> io::Result<AllowedByCommand> {
            let Some(text) = document::read(&path, MANIFEST_BYTES_MAX)? else {
                return Ok(AllowedByCommand::new());
            };
            let stored: Value = protocol::json::from_str(&text)?;
            FORMAT.check(u64::deserialize(&stored["version"])?)?;
            Ok(AllowedByCommand::deserialize(&stored["programs"])?)
        };
        read().map_err(failed(&path))
    }

    fn write_allowed(&self, all: &AllowedByCommand) -> Result<(), ProfileError> {
        let path = self.allowed_file();
        let text = format!("{:#}\n", json!({ "version": FORMAT.version, "programs": all }));
        document::write(&path, text.as_bytes()).map_err(failed(&path))
    }
}
