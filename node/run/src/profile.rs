//! The installed programs. Each change creates a generation, and switches to it atomically.
//!
//! ```text
//! bin                          symlink to profile/current/bin; this directory is on the PATH
//! share                        symlink to profile/current/share (`extras.rs`)
//! profile/assize               symlink to the program that made the last change
//! profile/allowed.json         the access that the user has added
//! profile/links/…              an empty file for each symlink that a program has made or moved
//! profile/current              symlink to a generation
//! profile/7/generation.json    the programs of generation 7
//! profile/7/bin/jq             a script that starts `assize --launch`
//! profile/7/nar-…              protects an archive (`store::roots`)
//! profile/tmp-…                a generation that is being created or deleted
//! profile/shell-…              the programs of a shell, which holds a lock on the directory
//! profile/project-…            the pinned tools of a project (`projects.rs`)
//! ```
//!
//! On Windows, symlinks are text files, and `copies.rs` makes `bin`.
//!
//! The programs of a generation never change, so readers do not need a lock. This module never
//! opens the store.

mod allowed;
#[doc(hidden)]
pub mod commands;
mod copies;
mod extras;
mod launch;
mod launcher;
mod manifest;
#[doc(hidden)]
pub mod projects;
#[doc(hidden)]
pub mod refuted;
mod variables;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use access::Access;
use platform::{
    files::{self, sync_directory as sync},
    locks,
    shell::HAS_SCRIPTS,
};
use protocol::{id::NarHash, name::Name, wrapper::Wrapper};
use serde::{Deserialize, Serialize};
use store::roots;

pub use copies::forward;
#[doc(hidden)]
pub use extras::Owners;
pub use launch::{Launch, LaunchError};
use manifest::MANIFEST;

/// The first argument that a launcher passes to `assize`. It is followed by the store path, the
/// generation name, the command name and the user's arguments.
pub const LAUNCH: &str = "--launch";

/// The name of the symlink to the current generation.
pub const CURRENT: &str = "current";

/// The number of the generation before the first installation.
const EMPTY: u32 = 0;

/// The name prefix for temporary files.
const TEMPORARY: &str = "tmp-";

/// The name prefix for generations that belong to shells.
const SHELL: &str = "shell-";

/// The location that a program was installed from. Upgrades look there for a new version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The absolute path of the project or the release file. `None` for the built-in packages and
    /// for releases from a feed.
    pub file: Option<PathBuf>,
    /// The root directory of the project, if the user has chosen one.
    pub root: Option<PathBuf>,
    /// The attribute, or the name of a signed release.
    pub attribute: String,
    /// The path of the program in the output, if the user has chosen one.
    pub program: Option<String>,
}

#[doc(hidden)]
impl Selection {
    /// Returns the further group from which the package comes. A group's package has no root
    /// directory, so that field holds the group's id, which is never an absolute path.
    pub fn group(&self) -> Option<protocol::id::GroupId> {
        self.root.as_ref()?.to_str()?.parse().ok()
    }

    /// Returns a text for an attribute that tells it from its namesakes in other groups.
    fn qualified(&self, attribute: &str) -> String {
        self.group().map_or_else(|| attribute.into(), |group| format!("{group} {attribute}"))
    }

    pub fn set_group(&mut self, group: protocol::id::GroupId) {
        self.root = Some(group.to_string().into());
    }
}

/// An installed program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    pub from: Selection,
    pub description: Option<String>,
    /// The version of the release or the package, if it has one.
    pub version: Option<Name>,
    pub nar: NarHash,
    /// The path of the program in the archive.
    pub path: String,
    /// The content of that file, if it is a wrapper.
    pub wrapper: Option<Wrapper>,
    /// The hash of the module.
    #[serde(with = "access::text")]
    pub module: blake3::Hash,
    /// The permissions that the user has granted.
    pub access: Access,
    /// The memory limit in bytes. It is copied from the configuration, which would otherwise have
    /// to be evaluated on every launch.
    pub memory: u64,
}

/// Programs, keyed by command name.
pub type Programs = BTreeMap<Name, Installed>;

/// The installed programs at one point in time.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Generation {
    /// The generation that this one replaced.
    pub parent: Option<u32>,
    /// The creation time, in seconds since the Unix epoch.
    pub created: u64,
    pub programs: Programs,
}

/// A switch from one generation to another.
#[derive(Debug)]
pub struct Switch {
    /// The current generation after the change. `None` if nothing was ever installed.
    pub generation: Option<u32>,
    pub before: Programs,
    pub after: Programs,
}

/// The error type for operations on a [`Profile`].
#[derive(Debug, thiserror::Error)]
pub enum ProfileError {
    #[error("cannot use `{0}`")]
    Io(PathBuf, #[source] io::Error),
    #[error(transparent)]
    Lock(#[from] store::DiskError),
    #[error("`{0}` is damaged")]
    Damaged(PathBuf, #[source] io::Error),
    #[error("`{0}` is not installed")]
    NotInstalled(Name),
    #[error("another command has changed `{0}` in the meantime")]
    Changed(Name),
    #[error("generation {0} does not exist")]
    NoGeneration(u32),
    #[error("there is no earlier generation")]
    NoParent,
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> ProfileError {
    move |source| ProfileError::Io(path.to_owned(), source)
}

/// The generations in a store.
#[derive(Debug, Clone)]
pub struct Profile {
    home: PathBuf,
    directory: PathBuf,
    executable: PathBuf,
    /// The generation of the project whose added access applies.
    project: Option<String>,
    /// The names by which the user has asked for the programs of the next generation.
    typed: Owners,
    /// A JSON object with the second commands of each command that may hide others on the `PATH`.
    #[doc(hidden)]
    pub usual_commands: &'static [u8],
}

impl Profile {
    /// Returns the profile for the store in `home`. `executable` is the path to the `assize`
    /// binary.
    pub fn new(home: &Path, executable: &Path) -> Self {
        Self {
            home: home.into(),
            directory: roots::directory(home),
            executable: executable.into(),
            project: None,
            typed: Owners::new(),
            usual_commands: &[],
        }
    }

    /// Returns the directory that contains the launchers.
    pub fn bin(&self) -> PathBuf {
        self.home.join("bin")
    }

    /// Returns the number of the current generation, or `None` if nothing was ever installed.
    pub fn current(&self) -> Result<Option<u32>, ProfileError> {
        let link = self.directory.join(CURRENT);
        let number = match files::read_pointer(&link) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            target => target.map_err(failed(&link))?.to_string_lossy().parse(),
        };
        number.map(Some).map_err(|error| ProfileError::Damaged(link, io::Error::other(error)))
    }

    /// Returns the programs in the current generation.
    pub fn programs(&self) -> Result<Programs, ProfileError> {
        if self.current()?.is_none() {
            return Ok(Programs::new());
        }
        Ok(self.read(CURRENT)?.programs)
    }

    /// Returns the numbers of all generations, in ascending order.
    pub fn numbers(&self) -> Result<Vec<u32>, ProfileError> {
        let mut numbers: Vec<u32> =
            self.entry_names()?.iter().flat_map(|name| name.parse()).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Reads a generation. `name` is its number, or the name passed by a launcher.
    pub fn read(&self, name: &str) -> Result<Generation, ProfileError> {
        let (generation, _) = self.read_manifest(name)?;
        Ok(generation)
    }

    /// Returns the directory of a generation. Without symlinks, `current` has to be resolved here.
    fn generation_path(&self, name: &str) -> Result<PathBuf, ProfileError> {
        let number = if name == CURRENT && !HAS_SCRIPTS { self.current()? } else { None };
        Ok(self.directory.join(number.map_or(name.into(), |number| number.to_string())))
    }

    /// Adds or replaces programs. Fails if any of them has changed since the caller took the `seen`
    /// snapshot. The caller must have the store open, so that garbage collection cannot remove the
    /// archives.
    pub fn install(&self, seen: &Programs, new: Programs) -> Result<Switch, ProfileError> {
        self.change(|programs| {
            for (name, program) in new {
                if ![seen.get(&name), Some(&program)].contains(&programs.get(&name)) {
                    return Err(ProfileError::Changed(name));
                }
                programs.insert(name, program);
            }
            Ok(())
        })
    }

    /// Removes programs. If any of them is not installed, fails without removing anything.
    pub fn remove(&self, names: &[Name]) -> Result<Switch, ProfileError> {
        self.change(|programs| {
            if let Some(name) = names.iter().find(|name| !programs.contains_key(*name)) {
                return Err(ProfileError::NotInstalled(name.clone()));
            }
            programs.retain(|name, _| !names.contains(name));
            self.forget_allowed(names)
        })
    }

    /// Switches to generation `to`. If `to` is `None`, switches to the current generation's parent.
    /// The parent of the first generation is generation 0, which has no programs.
    pub fn rollback(&self, to: Option<u32>) -> Result<Switch, ProfileError> {
        let _lock = self.lock()?;
        let to = to.map_or_else(|| self.parent(), Ok)?;
        if !self.numbers()?.contains(&to) {
            return Err(ProfileError::NoGeneration(to));
        }
        // Ignore read errors, so that the user can roll back from a damaged generation.
        let before = self.programs().unwrap_or_default();
        let after = self.read(&to.to_string())?.programs;
        self.switch(to)?;
        Ok(Switch { generation: Some(to), before, after })
    }

    /// Returns the generation before the current one. Creates the empty one when it is first needed.
    fn parent(&self) -> Result<u32, ProfileError> {
        self.current()?.filter(|number| *number != EMPTY).ok_or(ProfileError::NoParent)?;
        let parent = self.read(CURRENT)?.parent.unwrap_or(EMPTY);
        if parent == EMPTY && !self.numbers()?.contains(&EMPTY) {
            self.add(EMPTY, None, Programs::new())?;
        }
        Ok(parent)
    }

    /// Deletes old generations, retaining the current one plus the `keep` most recent of the rest.
    /// Returns the number of generations deleted. Also forgets the projects that no longer exist.
    pub fn prune(&self, keep: usize) -> Result<usize, ProfileError> {
        self.forget_projects(|project| !project.exists())?;
        let _lock = self.lock()?;
        let current = self.current()?;
        let mut old = self.numbers()?;
        old.retain(|number| Some(*number) != current);
        old.truncate(old.len().saturating_sub(keep));
        self.mark_for_removal(|name| name.parse().is_ok_and(|number| old.contains(&number)))?;
        self.remove_temporary()?;
        Ok(old.len())
    }

    /// Turns entries of the profile into temporary ones, so that none is ever half deleted.
    fn mark_for_removal(&self, is_selected: impl Fn(&str) -> bool) -> Result<(), ProfileError> {
        for name in self.entry_names()?.iter().filter(|name| is_selected(name)) {
            let path = self.directory.join(name);
            files::rename(&path, self.directory.join(format!("{TEMPORARY}{name}")))
                .map_err(failed(&path))?;
        }
        sync(&self.directory).map_err(failed(&self.directory))
    }

    /// Creates temporary launchers without installing the programs. Returns the launchers'
    /// directory and a file that holds a lock. Once the file is closed, the next change to the
    /// profile deletes the launchers.
    pub fn lend(&self, programs: Programs) -> Result<(PathBuf, File), ProfileError> {
        let _lock = self.lock()?;
        self.link_executable()?;
        let generation = Generation { parent: None, created: platform::now(), programs };
        let create = || {
            let name = format!("{SHELL}{:016x}", getrandom::u64()?);
            let directory = self.directory.join(&name);
            self.write(&directory, &name, &generation)?;
            let held = locks::hold(&directory)?;
            Ok((directory.join("bin"), held))
        };
        create().map_err(failed(&self.directory))
    }

    /// Creates a generation and switches to it, unless `change` leaves the programs as they are.
    fn change(
        &self,
        change: impl FnOnce(&mut Programs) -> Result<(), ProfileError>,
    ) -> Result<Switch, ProfileError> {
        let _lock = self.lock()?;
        let mut generation = self.current()?;
        let before = self.programs()?;
        let mut after = before.clone();
        change(&mut after)?;
        if after != before || self.has_new_typed(CURRENT, &after) {
            if generation.is_some() {
                self.check_understood()?;
            }
            let number = self.numbers()?.last().map_or(1, |last| last.saturating_add(1));
            self.with_earlier_typed()?.add(number, generation, after.clone())?;
            generation = Some(number);
        }
        // Switch even if nothing changed: an earlier command may have been killed before it synced
        // its switch to disk.
        if let Some(number) = generation {
            self.switch(number)?;
        }
        Ok(Switch { generation, before, after })
    }

    /// Creates a numbered generation atomically.
    fn add(
        &self,
        number: u32,
        parent: Option<u32>,
        programs: Programs,
    ) -> Result<(), ProfileError> {
        let staged = self.directory.join(format!("{TEMPORARY}{number}"));
        self.write(&staged, CURRENT, &Generation { parent, created: platform::now(), programs })
            .and_then(|()| files::rename(&staged, self.directory.join(number.to_string())))
            .map_err(failed(&staged))
    }

    /// Writes a generation to `directory` and syncs it to disk. The launchers refer to the
    /// generation as `name`.
    fn write(&self, directory: &Path, name: &str, generation: &Generation) -> io::Result<()> {
        let manifest = manifest::encode(generation)?;
        self.write_extras(directory, &generation.programs)?;
        let second_commands = extras::second_commands(directory);
        self.write_launchers(directory, name, generation.programs.keys().chain(&second_commands))?;
        create(&directory.join(MANIFEST), false, &manifest)?;
        for program in generation.programs.values() {
            roots::protect(directory, &program.nar)?;
        }
        sync(directory)
    }

    /// Makes a generation the current one, and puts its launchers on the `PATH`.
    fn switch(&self, number: u32) -> Result<(), ProfileError> {
        // The launchers of release 0.2.0 do not follow a store that has moved. They work otherwise,
        // so a full disk need not stop a rollback.
        let programs = self.read(&number.to_string())?.programs;
        let directory = self.directory.join(number.to_string());
        let commands =
            Vec::from_iter(programs.into_keys().chain(extras::second_commands(&directory)));
        let _ = self.write_launchers(&directory, CURRENT, commands.iter());
        let current = self.directory.join(CURRENT);
        let relative = current.trim_prefix(&self.home);
        if HAS_SCRIPTS {
            self.link(&self.bin(), &relative.join("bin"))?;
            let share = self.home.join("share");
            if directory.join("share").exists() && share.symlink_metadata().is_err() {
                self.link(&share, &relative.join("share"))?;
            }
        } else {
            self.write_copies(&self.bin(), CURRENT, commands.iter())
                .map_err(failed(&self.bin()))?;
        }
        // This also syncs the generation's directory entry to disk before `current` points to it.
        self.link_executable()?;
        self.link(&current, Path::new(&number.to_string()))
    }

    /// Creates or replaces a symlink, atomically and durably.
    fn link(&self, path: &Path, target: &Path) -> Result<(), ProfileError> {
        let new = self.directory.join(format!("{TEMPORARY}link"));
        files::create_pointer(target, &new)
            .and_then(|()| files::rename(&new, path))
            .and_then(|()| sync(path.parent().unwrap_or(path)))
            .map_err(failed(path))
    }

    /// Locks the profile, waiting for any other change to finish. Then removes files left by
    /// killed commands.
    fn lock(&self) -> Result<File, ProfileError> {
        let lock = roots::lock(&self.home)?;
        self.remove_temporary()?;
        Ok(lock)
    }

    /// Removes all temporary entries, and the generations of shells that have ended.
    fn remove_temporary(&self) -> Result<(), ProfileError> {
        for name in self.entry_names()? {
            let path = self.directory.join(&name);
            let is_unused = || locks::try_hold(&path).is_ok();
            if name.starts_with(TEMPORARY) || (name.starts_with(SHELL) && is_unused()) {
                match local::cache::remove(&path) {
                    Err(error) if files::is_busy(&error) => {}
                    result => result.map_err(failed(&path))?,
                }
            }
        }
        Ok(())
    }

    fn entry_names(&self) -> Result<Vec<String>, ProfileError> {
        let entries = match fs::read_dir(&self.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed(&self.directory))?,
        };
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.collect::<io::Result<_>>().map_err(failed(&self.directory))
    }
}

/// Creates a read-only file, and syncs it to disk.
fn create(path: &Path, is_executable: bool, text: &str) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    file.write_all(text.as_bytes())?;
    files::protect_from_changes(&file, is_executable)?;
    file.sync_all()
}
