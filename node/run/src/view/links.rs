//! Keeps a program from using links to get more access in a later run.
//!
//! An argument that names a symlink grants its target. Each symlink that a program makes or moves
//! is therefore recorded, and grants nothing.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use platform::posix::io::{Errno, Result};

use super::{Level, View};
use crate::resolve::trace;

impl View {
    /// Lets the program create symlinks, and records them in `directory`.
    pub(crate) fn record_links_in(&mut self, directory: PathBuf) {
        self.link_records = Some(directory);
    }

    /// Returns the path of a symlink's record. The path stays the same if the link moves, but a link
    /// that the user makes anew gets another one.
    fn record_path(&self, link: &Path) -> Option<PathBuf> {
        let target = fs::read_link(link).ok()?;
        let metadata = link.symlink_metadata().ok()?;
        let created = metadata
            .created()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
            .unwrap_or_default();
        let identity = [
            &platform::posix::fs::lstat(link).ok()?.st_ino.to_le_bytes()[..],
            &created.as_nanos().to_le_bytes(),
            target.as_os_str().as_encoded_bytes(),
        ];
        Some(self.link_records.as_ref()?.join(blake3::hash(&identity.concat()).to_hex().as_str()))
    }

    fn record_link(&self, link: &Path) -> io::Result<()> {
        self.link_records.iter().try_for_each(fs::create_dir_all)?;
        fs::write(self.record_path(link).ok_or(Errno::PERM)?, "")
    }

    /// Records a symlink, or all symlinks in a directory.
    pub(crate) fn record_links(&self, top: &Path) -> Result<()> {
        let mut pending = vec![top.to_owned()];
        let mut walk = || -> io::Result<()> {
            while let Some(path) = pending.pop() {
                match fs::read_link(&path) {
                    Ok(target) if is_neighbour(&path, &target) => {}
                    Ok(_) => self.record_link(&path)?,
                    Err(_) => {
                        for entry in fs::read_dir(path)? {
                            let entry = entry?;
                            let kind = entry.file_type()?;
                            if kind.is_dir() || kind.is_symlink() {
                                pending.push(entry.path());
                            }
                        }
                    }
                }
            }
            Ok(())
        };
        walk().map_err(|_| Errno::PERM)
    }

    /// Returns `true` for a symlink that someone other than the user may have created.
    pub(super) fn is_untrusted_link(&self, path: &Path) -> bool {
        !self.fixed.contains(path) && !self.is_dotfile(path) && path.is_symlink()
    }

    /// Returns `true` for a symlink that an attacker may have put into a checkout, so that a
    /// harmless name leads to `end`.
    pub(super) fn is_suspect_link(&self, link: &Path, end: &Path) -> bool {
        if !link.is_symlink() || self.is_dotfile(link) {
            return false;
        }
        let has_home = self.user_home.as_ref().is_some_and(|home| home.starts_with(end));
        let is_own = self.is_fixed(link)
            || link.starts_with("/dev")
            || link.ancestors().any(|at| {
                self.is_dotfile(at) && (at.ends_with(".config") || link.parent() == Some(at))
            });
        let leaves = link.parent().is_some_and(|parent| !end.starts_with(parent));
        link.starts_with(&self.current) || (leaves && !is_own && (has_home || !link.is_dir()))
    }

    /// Returns `true` if a path leads through a program's symlink, or enters a dotfile only because
    /// of an untrusted one.
    pub(super) fn misleads(&self, visited: &[PathBuf]) -> bool {
        let link = visited.iter().position(|at| self.is_untrusted_link(at));
        let (typed, linked) = visited.split_at(link.unwrap_or(visited.len()));
        let is_recorded = |at: &Path| self.record_path(at).is_some_and(|record| record.exists());
        linked.iter().any(|at| (self.is_dotfile(at) && !typed.contains(at)) || is_recorded(at))
    }

    /// Returns the granted directory that contains `path`, if the program may change all of it.
    fn area<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        let inside = path
            .ancestors()
            .zip(path.ancestors().skip(1))
            .take_while(|(at, _)| !self.is_dotfile(at));
        inside
            .map(|(_, parent)| parent)
            .take_while(|directory| self.access(directory) == Some(Level::Write))
            .last()
    }

    /// Fails unless the program may have a symlink at this path.
    pub(crate) fn check_symlink(&self, link: &Path) -> Result<()> {
        let is_refused =
            self.area(link).is_none() || self.lasting.contains(link) || self.is_fixed(link);
        if is_refused { Err(Errno::PERM) } else { Ok(()) }
    }

    /// Fails for a link from one area into another, which would outlast the grant of its file.
    pub(crate) fn check_hard_link(&self, old: &Path, new: &Path) -> Result<()> {
        if self.area(old) != self.area(new)
            || (self.area(old).is_none() && old.parent() != new.parent())
        {
            return Err(Errno::PERM);
        }
        self.check_rename(old, new)
    }

    /// Checks a move, and records the symlinks that it moves. A relative symlink gets another target
    /// when it moves, and a directory may contain one.
    pub(crate) fn check_rename(&self, old: &Path, new: &Path) -> Result<()> {
        let stays = old.parent() == new.parent()
            || self.area(old).is_some_and(|area| Some(area) == self.area(new));
        match fs::read_link(old) {
            Ok(target) if stays && is_neighbour(new, &target) => self.check_symlink(new),
            Ok(_) if stays => {
                self.check_symlink(new)?;
                self.record_link(old).map_err(|_| Errno::PERM)
            }
            Err(_) if !old.is_dir() => Ok(()),
            // After this error, programs copy instead.
            Err(_) if !stays => Err(Errno::XDEV),
            Err(_) if !self.lasting.contains(new) => {
                self.check_new_directory(new).and_then(|()| self.record_links(old))
            }
            _ => Err(Errno::PERM),
        }
    }
}

/// Returns `true` if a symlink with this target would stay in its directory.
fn is_neighbour(link: &Path, target: &Path) -> bool {
    target.file_name() == Some(target.as_os_str())
        && trace(&link.with_file_name(target)).is_some_and(|(end, _)| end.parent() == link.parent())
}
