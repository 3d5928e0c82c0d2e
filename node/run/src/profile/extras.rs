//! The parts of a package that come with its program: second commands, manual pages, licence texts
//! and completions. They follow from the archive, so the manifest does not list them.
//!
//! ```text
//! 7/commands/gunzip        has the name of the installed command that it belongs to
//! 7/typed/sqlite3          the same, for the name by which the user has asked for that command
//! 7/share/man/man1/…       `man` looks beside each directory on the PATH
//! ```

use std::{collections::BTreeMap, fs, io, path::Path};

use exec::Modules;
use platform::shell::{executable_name, search_path};
use protocol::{name::Name, nar::Node};
use serde_json::Value;
use store::Archive;

use super::{CURRENT, Installed, Profile, ProfileError, Programs, create, sync};
use crate::program::{read, resolve};

const COMMANDS: &str = "commands";
const TYPED: &str = "typed";

/// Further names of commands, each with the installed command that it starts.
pub type Owners = BTreeMap<Name, Name>;

/// Maximum number of files that are taken from one directory of a package.
const FILES_MAX: usize = 256;

/// Maximum size of the copies from one package, in bytes.
const BYTES_MAX: usize = 32 << 20;

/// The directory of each shell's completions in a package, and in a generation. A shell runs them
/// outside the sandbox, so they must not be where it looks by itself.
const COMPLETIONS: [(&str, &str); 3] = [
    ("share/bash-completion/completions", "share/completions/bash"),
    ("share/zsh/site-functions", "share/completions/zsh"),
    ("share/fish/vendor_completions.d", "share/completions/fish"),
];

/// Returns the plain names in a directory, each with its path. A symlink stands for its target.
pub(super) fn entries(archive: &Archive, directory: &str) -> Vec<(Name, String)> {
    let index = archive.index();
    let bytes = archive.bytes();
    let found = index.lookup(directory.as_bytes(), bytes).map(|id| index.node_of(id));
    let Some(Node::Directory(children)) = found else { return Vec::new() };
    let plain = |bytes| {
        let name = Name::new(str::from_utf8(bytes).ok()?).ok()?;
        platform::trees::host_name(bytes).is_ok().then_some(name)
    };
    let entry = |id: &_| {
        let name = plain(index.name(*id, bytes))?;
        let path = crate::program::follow(archive, &format!("{directory}/{name}"))?;
        Some((name, path))
    };
    index.children(children).iter().filter_map(entry).take(FILES_MAX).collect()
}

/// Returns the other programs in `bin`, by command. The interpreter that a wrapper starts is left out.
fn other_programs(archive: &Archive, main: &Installed) -> BTreeMap<Name, String> {
    let mut all = entries(archive, "bin");
    let mut taken = vec![main.path.clone()];
    all.retain(|(_, path)| {
        resolve(archive, path).is_ok_and(|(module, wrapper)| {
            taken.extend(wrapper.map(|wrapper| wrapper.module));
            module.starts_with(b"\0asm")
        })
    });
    all.retain(|(file, _)| main.from.program.is_none() && !taken.contains(&format!("bin/{file}")));
    let command = |(file, path): (Name, _)| {
        Some((Name::new(file.as_str().trim_end_matches(".wasm")).ok()?, path))
    };
    all.into_iter().filter_map(command).collect()
}

/// Copies the completions, manual pages and licence texts of a package into a generation. The
/// `current` generation usually has them already.
fn copy_documents(
    archive: &Archive,
    command: &Name,
    generation: &Path,
    current: &Path,
) -> io::Result<()> {
    let mut directories =
        Vec::from_iter(COMPLETIONS.map(|(from, to)| (from.to_owned(), to.to_owned())));
    for (_, section) in entries(archive, "share/man") {
        directories.push((section.clone(), section));
    }
    for (package, from) in entries(archive, "share/licenses") {
        let subdirectory = if package == *command { "" } else { package.as_str() };
        directories.push((from, format!("share/licenses/{command}/{subdirectory}")));
    }
    let mut room = BYTES_MAX;
    for (from, to) in directories {
        for (name, path) in entries(archive, &from) {
            let Some(content) = read(archive, &path) else { continue };
            // A small file still takes a block.
            let Some(left) = room.checked_sub(content.len().max(4096)) else { continue };
            room = left;
            fs::create_dir_all(generation.join(&to))?;
            let file = Path::new(&to).join(name.as_str());
            link_or_write(&current.join(&file), &generation.join(&file), content)?;
        }
    }
    Ok(())
}

/// Creates the file `new`, as a further name of `old` if that has the same content.
fn link_or_write(old: &Path, new: &Path, content: &[u8]) -> io::Result<()> {
    // Two packages can have one manual page, and writing to a link would change an earlier generation.
    local::cache::remove(new)?;

    let has_size = old.symlink_metadata().is_ok_and(|file| file.len() == content.len() as u64);
    if has_size
        && fs::read(old).is_ok_and(|bytes| bytes == content)
        && fs::hard_link(old, new).is_ok()
    {
        return Ok(());
    }
    fs::write(new, content)
}

/// Returns the commands of a generation that have come with an installed one.
pub(super) fn second_commands(generation: &Path) -> Vec<Name> {
    all_owners(generation).into_keys().collect()
}

fn all_owners(generation: &Path) -> Owners {
    [COMMANDS, TYPED].into_iter().flat_map(|kind| read_owners(&generation.join(kind))).collect()
}

fn read_owners(directory: &Path) -> Owners {
    let with_owner = |file: fs::DirEntry| {
        let owner = Name::new(fs::read_to_string(file.path()).ok()?).ok()?;
        Some((Name::new(file.file_name().to_str()?).ok()?, owner))
    };
    fs::read_dir(directory).into_iter().flatten().flatten().filter_map(with_owner).collect()
}

fn write_owner(directory: &Path, name: &str, owner: &Name) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    create(&directory.join(name), false, owner.as_str())?;
    sync(directory)
}

impl Profile {
    /// Gives the next generation the names by which the user has asked for its programs.
    #[doc(hidden)]
    #[must_use]
    pub fn with_typed(self, typed: Owners) -> Self {
        Self { typed, ..self }
    }

    /// Returns the typed names of the current generation.
    #[doc(hidden)]
    pub fn typed_owners(&self) -> Result<Owners, ProfileError> {
        Ok(read_owners(&self.generation_path(CURRENT)?.join(TYPED)))
    }

    /// Returns the profile for the successor of the current generation, which keeps its typed names.
    pub(super) fn with_earlier_typed(&self) -> Result<Self, ProfileError> {
        let mut typed = self.typed_owners()?;
        typed.extend(self.typed.clone());
        Ok(self.clone().with_typed(typed))
    }

    /// Returns `true` if a typed name is no command of a generation yet.
    pub(super) fn has_new_typed(&self, generation: &str, programs: &Programs) -> bool {
        let owners = self.owners(generation).unwrap_or_default();
        self.typed.keys().any(|name| !owners.contains_key(name) && !programs.contains_key(name))
    }

    /// Writes the documents and the second commands of all programs into a generation.
    pub(super) fn write_extras(&self, generation: &Path, programs: &Programs) -> io::Result<()> {
        let usual: Value = serde_json::from_slice(self.usual_commands).unwrap_or_default();
        let mut path = search_path();
        path.retain(|directory| !directory.starts_with(&self.home));
        let mut taken =
            Vec::from_iter(programs.keys().map(Name::to_string).chain(["assize".into()]));
        let directory = generation.join(COMMANDS);
        let current = self.generation_path(CURRENT).unwrap_or_else(|_| generation.into());
        for (owner, program) in programs {
            // A damaged archive must not keep the user from changing other programs.
            let Ok(archive) = self.archive(program) else { continue };
            copy_documents(&archive, owner, generation, &current)?;
            for name in other_programs(&archive, program).keys().map(Name::as_str) {
                // The user has not typed this name, so it must not hide `sudo`.
                let hides =
                    || path.iter().any(|directory| directory.join(executable_name(name)).exists());
                if !taken.iter().any(|other| other.eq_ignore_ascii_case(name))
                    && (usual[owner.as_str()].get(name).is_some() || !hides())
                {
                    taken.push(name.into());
                    write_owner(&directory, name, owner)?;
                }
            }
        }

        for (name, owner) in self.typed.iter().filter(|(_, owner)| programs.contains_key(*owner)) {
            if !taken.iter().any(|other| other.eq_ignore_ascii_case(name.as_str())) {
                taken.push(name.to_string());
                write_owner(&generation.join(TYPED), name.as_str(), owner)?;
            }
        }
        Ok(())
    }

    /// Returns the second commands of a generation, each with its installed command.
    #[doc(hidden)]
    pub fn owners(&self, generation: &str) -> Result<BTreeMap<Name, Name>, ProfileError> {
        Ok(all_owners(&self.generation_path(generation)?))
    }

    /// Returns the program of any command, and the installed command whose access it has.
    #[doc(hidden)]
    pub fn command(
        &self,
        generation: &str,
        name: &Name,
    ) -> Result<(Name, Installed), ProfileError> {
        let mut programs = self.read(generation)?.programs;
        if let Some(found) = programs.remove_entry(name) {
            return Ok(found);
        }
        let second = self.owners(generation)?.get(name).and_then(|owner| {
            let (owner, main) = programs.remove_entry(owner)?;
            let archive = self.archive(&main).ok()?;
            let Some(path) = other_programs(&archive, &main).remove(name) else {
                return Some((owner, main));
            };
            let (module, wrapper) = resolve(&archive, &path).ok()?;
            Some((owner, Installed { module: Modules::hash(module), path, wrapper, ..main }))
        });
        second.ok_or_else(|| ProfileError::NotInstalled(name.clone()))
    }
}
