//! The scripts that start installed programs.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use platform::shell::{quote, search_path};
use protocol::name::Name;

use super::{LAUNCH, MANIFEST, Profile, ProfileError, TEMPORARY, create, failed, sync};
use crate::resolve::trace;

impl Profile {
    /// Returns the symlink through which all launchers start Assize.
    pub(super) fn executable_link(&self) -> PathBuf {
        self.directory.join("assize")
    }

    /// Returns `true` if the launcher of an installed command would start Assize.
    pub fn has_launcher(&self, command: &Name) -> bool {
        let text = local::document::read(&self.bin().join(command.as_str()), 64 << 10);
        text.is_ok_and(|it| it.is_some_and(|it| it.contains(LAUNCH)))
            && (self.executable_link().exists()
                || search_path().iter().any(|it| it.join("assize").exists()))
    }

    /// Points the launchers at the running executable. Package managers keep each version in its own
    /// directory, so the name under which the user finds it lasts longer than its real path.
    pub(super) fn link_executable(&self) -> Result<(), ProfileError> {
        let on_path =
            search_path().into_iter().filter(|it| it.is_absolute()).map(|it| it.join("assize"));
        let invoked = env::args_os().take(1).flat_map(std::path::absolute);
        let own = self.directory.canonicalize().map_err(failed(&self.directory))?;
        let is_alias = |path: &PathBuf| {
            let is_lasting = |at: &PathBuf| !at.starts_with(&own) && !at.starts_with("/proc");
            trace(path).is_some_and(|(real, visited)| {
                real == self.executable
                    && visited.iter().all(is_lasting)
                    && visited.iter().any(|it| it.is_symlink())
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
        let staged = tempfile::Builder::new().prefix(TEMPORARY).tempdir_in(&self.directory)?;
        for command in commands {
            let [path, new] = [&bin, staged.path()].map(|dir| dir.join(command.as_str()));
            let text = script(&quote(home), name, command);
            if !fs::read(&path).is_ok_and(|found| found == text.as_bytes()) {
                create(&new, 0o555, &text)?;
                fs::rename(new, path)?;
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
