//! The scripts that start installed programs.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use platform::{
    paths::Real as _,
    shell::{HAS_SCRIPTS, executable_name, quote, search_path},
};
use protocol::name::Name;

use super::{CURRENT, LAUNCH, MANIFEST, Profile, ProfileError, TEMPORARY, create, failed, sync};
use crate::resolve::{PATH_BYTES_MAX, trace};

/// The name of the file that contains the path of the last installation's cache.
const CACHE: &str = "cache";

/// Maximum size of a script that counts as a launcher, in bytes.
const SCRIPT_BYTES_MAX: u64 = 64 << 10;

impl Profile {
    /// Returns the symlink through which all launchers start Assize.
    pub(super) fn executable_link(&self) -> PathBuf {
        self.directory.join("assize")
    }

    /// Returns the cache that has the machine code of the last installation.
    pub fn last_cache(&self) -> Option<PathBuf> {
        let text =
            local::document::read(&self.directory.join(CACHE), PATH_BYTES_MAX as u64).ok()??;
        Some(PathBuf::from(text)).filter(|cache| cache.is_absolute() && cache.is_dir())
    }

    /// Sets [`Profile::last_cache`], if possible.
    pub fn remember_cache(&self, cache: &Path) {
        let _ = fs::write(self.directory.join(CACHE), cache.as_os_str().as_encoded_bytes());
    }

    /// Returns `true` if the launcher of an installed command would start Assize.
    pub fn has_launcher(&self, command: &Name) -> bool {
        let path = self.bin().join(executable_name(command.as_str()));
        let is_launcher = if HAS_SCRIPTS {
            let script = local::document::read(&path, SCRIPT_BYTES_MAX);
            matches!(script, Ok(Some(text)) if text.contains(LAUNCH))
        } else {
            path.is_file()
        };
        is_launcher && self.linked_executable().is_some()
    }

    /// Returns the executable that the launchers start.
    pub(super) fn linked_executable(&self) -> Option<PathBuf> {
        let linked = platform::files::read_pointer(self.executable_link())
            .ok()
            .filter(|target| target.exists());
        linked.or_else(|| platform::shell::find_command("assize"))
    }

    /// Points the launchers at the running executable. Package managers keep each version in its own
    /// directory, so the name under which the user finds it lasts longer than its real path.
    pub(super) fn link_executable(&self) -> Result<(), ProfileError> {
        let on_path = search_path()
            .into_iter()
            .filter(|directory| directory.is_absolute())
            .map(|directory| directory.join(executable_name("assize")));
        let invoked = env::args_os().take(1).flat_map(std::path::absolute);
        let own = self.directory.real().map_err(failed(&self.directory))?;
        let is_alias = |path: &PathBuf| {
            let is_lasting = |at: &PathBuf| !at.starts_with(&own) && !at.starts_with("/proc");
            trace(path).is_some_and(|(real, visited)| {
                real == self.executable
                    && visited.iter().all(is_lasting)
                    && visited.iter().any(|step| step.is_symlink())
            })
        };
        let alias = on_path.chain(invoked).find(is_alias);
        self.link(&self.executable_link(), alias.as_ref().unwrap_or(&self.executable))
    }

    /// Writes the launchers that are missing from the generation in `directory`, or out of date.
    /// They refer to the generation as `name`.
    pub(super) fn write_launchers<'c>(
        &self,
        directory: &Path,
        name: &str,
        commands: impl Iterator<Item = &'c Name>,
    ) -> io::Result<()> {
        let home = self.home.to_str().ok_or_else(|| io::Error::other("the path is not UTF-8"))?;
        let bin = directory.join("bin");
        fs::create_dir_all(&bin)?;
        if !HAS_SCRIPTS {
            return if name == CURRENT { Ok(()) } else { self.write_copies(&bin, name, commands) };
        }
        let staged = tempfile::Builder::new().prefix(TEMPORARY).tempdir_in(&self.directory)?;
        for command in commands {
            let [path, new] = [&bin, staged.path()].map(|dir| dir.join(command.as_str()));
            let text = script(&quote(home), name, command);
            if !fs::read(&path).is_ok_and(|found| found == text.as_bytes()) {
                create(&new, true, &text)?;
                platform::files::rename(new, path)?;
            }
        }
        sync(&bin)
    }
}

/// Returns a launcher. It finds the store from its own path, so that the store can move. A copy of
/// the launcher outside the store uses `home`, even if another user has put a manifest near it.
fn script(home: &str, generation: &str, command: &Name) -> String {
    // The variables have unusual names, because the program could see a change to an exported one.
    format!(
        r#"#!/bin/sh
assize=$0
[ ! -L "$0" ] || assize=$(readlink -f -- "$0")
assize_home=${{assize%/*}}/../../..
[ -O "${{assize%/*}}/.." ] && [ -f "${{assize%/*}}/../{MANIFEST}" ] || assize_home={home}
assize=$assize_home/profile/assize
[ -x "$assize" ] || assize=assize
exec "$assize" {LAUNCH} "$assize_home" {generation} {command} "$@"
"#
    )
}
