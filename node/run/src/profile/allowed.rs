//! The access that the user has added to what packages declare.
//!
//! It is not part of a generation, so that a rollback cannot bring back what the user has revoked.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use access::{Access, Meaning};
use local::{document, records::Records};
use platform::{paths::Real as _, shell::search_path};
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

/// The permissions that a project declares for one command.
#[derive(Serialize, Deserialize)]
struct Declared(#[serde(deserialize_with = "access::from_user")] Access);

type AllowedByCommand = BTreeMap<Name, Allowed>;

impl Profile {
    /// Identifies the package of a program. The tools of a project have no file, so that they keep
    /// their access when the project moves to another set.
    fn package(&self, program: &Installed) -> Package {
        let without_version = program.from.attribute.split('@').next().unwrap_or_default();
        (
            program.from.file.clone().filter(|_| self.project.is_none()),
            program.from.qualified(without_version),
        )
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
        let program = programs.remove(name).or_else(|| self.lent(name));
        self.change_allowed(
            name,
            &program.ok_or_else(|| ProfileError::NotInstalled(name.clone()))?,
            change,
        )
    }

    /// Returns a program that `assize shell` has put on the `PATH`.
    fn lent(&self, name: &Name) -> Option<Installed> {
        let mut generations = self.generations_on_path();
        generations.retain(|generation| super::projects::owner(generation).is_none());
        generations.iter().find_map(|generation| self.read(generation).ok()?.programs.remove(name))
    }

    pub(super) fn generations_on_path(&self) -> Vec<String> {
        let names = search_path().into_iter().filter_map(|directory| {
            let generation = directory.parent().filter(|_| directory.ends_with("bin"))?;
            generation.parent()?.real().ok().filter(|real| *real == self.directory)?;
            generation.file_name()?.to_str().map(String::from)
        });
        names.collect()
    }

    /// Adds to the permissions of a program that is running.
    #[doc(hidden)]
    pub fn allow_more(
        &self,
        name: &Name,
        program: &Installed,
        more: &Access,
    ) -> Result<(), ProfileError> {
        let _lock = self.lock()?;
        self.change_allowed(name, program, |access| access.extend(more.iter().cloned())).map(drop)
    }

    /// The caller must hold the lock.
    fn change_allowed(
        &self,
        name: &Name,
        program: &Installed,
        change: impl FnOnce(&mut Access),
    ) -> Result<Access, ProfileError> {
        let mut all = self.read_allowed()?;
        let mut access = self.allowed(name, program)?;
        change(&mut access);

        all.insert(
            name.clone(),
            Allowed { package: self.package(program), access: access.clone() },
        );
        self.write_allowed(&all).map(|()| access)
    }

    fn declared_file(&self, generation: &str) -> Records {
        Records(self.directory.join(generation).join("declared.json"))
    }

    /// Adds to a project's generation the access that the project declares, and the user has approved.
    #[doc(hidden)]
    pub fn declare(
        &self,
        generation: &str,
        access: &BTreeMap<Name, Access>,
    ) -> Result<(), ProfileError> {
        if access.is_empty() {
            return Ok(());
        }
        let records =
            access.iter().map(|(name, access)| (name.to_string(), Declared(access.clone())));
        self.declared_file(generation)
            .change(|all| *all = records.collect())
            .map_err(failed(&self.directory))
    }

    /// Returns the approved access that the project declares for a command.
    #[doc(hidden)]
    pub fn declared(&self, name: &Name) -> Result<Access, ProfileError> {
        let Some(generation) = &self.project else { return Ok(Access::new()) };
        let mut all = self.declared_file(generation).read().map_err(failed(&self.directory))?;
        let Some(Declared(mut access)) = all.remove(name.as_str()) else {
            return Ok(Access::new());
        };

        // The user has approved real paths, and a later commit could turn one into a symlink.
        access.retain(|permission| match permission.meaning() {
            Meaning::Read(path) | Meaning::Write(path) => {
                !Path::new(path).ancestors().any(Path::is_symlink)
            }
            _ => true,
        });
        Ok(access)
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
