//! Remembers the files that a program has missed, for hints to its user.

use std::path::{Path, PathBuf};

use platform::posix::io::Errno;

use super::{Use, View, locked};
use crate::resolve::resolve;

/// Maximum number of refusals that are remembered.
const REFUSALS_MAX: usize = 3;

/// Programs look for optional files in these directories as a matter of course.
const SYSTEM: [&str; 8] = ["/bin", "/dev", "/etc", "/lib", "/sbin", "/sys", "/usr", "/var"];

/// Common libraries try these at every start, and do well without them.
const UNREPORTED: [&str; 3] = ["/etc/gitconfig", "/etc/xml/catalog", "/proc"];

/// A file that a program could not use, although a native one could.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refusal {
    pub path: PathBuf,
    pub writes: bool,
    /// `false` for the files of Assize itself.
    pub can_be_granted: bool,
}

#[derive(Debug, Default)]
pub(super) struct Refusals {
    serious: Vec<Refusal>,
    last: Option<Refusal>,
}

impl View {
    /// Returns the last file that the program was denied access to, ignoring files that cannot be
    /// granted.
    pub fn refused(&self) -> Option<PathBuf> {
        locked(&self.refusals).last.clone().map(|it| it.path)
    }

    /// Returns the latest refusals. A mere look for an optional file counts only after a failure.
    pub fn refusals(&self, has_failed: bool) -> Vec<Refusal> {
        let all = locked(&self.refusals);
        let last = all.last.iter().filter(|_| has_failed && all.serious.is_empty());
        all.serious.iter().chain(last).cloned().collect()
    }

    /// Returns a better error for a name that would be free if no hidden file had it.
    pub(super) fn note_failure(&self, passed: &Path, follow: bool, purpose: Use) -> Option<Errno> {
        let path = resolve(passed, follow, |_| true).ok()?;
        let is_beside =
            purpose.changes() && path.parent().is_some_and(|it| self.takes_new_files(it));
        let exists = path.symlink_metadata().is_ok();
        let creates = purpose.changes() && path.parent().is_some_and(Path::is_dir);
        let is_granted = !self.is_hidden(&path) && self.access(&path) >= Some(purpose.changes());
        if (exists || creates) && !is_granted && !UNREPORTED.iter().any(|it| path.starts_with(it)) {
            // A project can be in such a directory too.
            let is_routine =
                SYSTEM.iter().any(|it| passed.starts_with(it) && !self.current.starts_with(it));
            if purpose != Use::Inspect || !is_routine || path.is_file() {
                self.refuse(path, purpose.changes(), purpose != Use::Inspect || !is_routine);
            }
            return (exists && is_beside).then_some(Errno::ACCESS);
        }
        None
    }

    pub(crate) fn refuse_listing(&self, directory: &Path) -> Errno {
        // Interpreters list the directory of every script.
        self.refuse(directory.into(), false, !self.takes_new_files(directory));
        Errno::PERM
    }

    fn refuse(&self, path: PathBuf, writes: bool, is_serious: bool) {
        let refusal = Refusal { can_be_granted: !self.is_hidden(&path), path, writes };
        let mut all = locked(&self.refusals);
        if is_serious {
            all.serious.retain(|it| it.path != refusal.path);
            if all.serious.len() == REFUSALS_MAX {
                all.serious.remove(0);
            }
            all.serious.push(refusal.clone());
        }
        if refusal.can_be_granted {
            all.last = Some(refusal);
        }
    }
}
