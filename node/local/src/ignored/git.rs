//! Asks Git for the files of a checkout. Only Git knows which are tracked in spite of a rule.

use std::{
    collections::BTreeSet,
    ops::Bound,
    path::{Path, PathBuf},
    process::{Command, Output},
};

/// The absolute paths of the files below a directory that Git does not ignore.
#[derive(Default)]
pub(super) struct Listing {
    tracked: BTreeSet<PathBuf>,
    untracked: BTreeSet<PathBuf>,
    /// The inner repositories that Git cannot read. All their files count as untracked.
    unreadable: Vec<PathBuf>,
}

impl Listing {
    /// Returns `None` if Git is missing, or cannot read the repository.
    pub(super) fn of(directory: &Path) -> Option<Self> {
        let output =
            git(directory, &["ls-files", "-zt", "--cached", "--others", "--exclude-standard"])?;
        let mut listing = Self::default();
        for line in output.stdout.split(|byte| *byte == 0) {
            let [tag, b' ', name @ ..] = line else { continue };
            let path = directory.join(platform::trees::host_name(name));
            if *tag == b'?' { &mut listing.untracked } else { &mut listing.tracked }
                .insert(path.clone());
            let is_inner = |it: PathBuf| it == path && it != directory;
            if path.join(".git").exists() && path.canonicalize().is_ok_and(is_inner) {
                let mut submodule =
                    Self::of(&path).unwrap_or(Self { unreadable: vec![path], ..Self::default() });
                listing.unreadable.append(&mut submodule.unreadable);
                listing.tracked.append(&mut submodule.tracked);
                listing.untracked.append(&mut submodule.untracked);
            }
        }
        Some(listing)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tracked.is_empty() && self.untracked.is_empty()
    }

    pub(super) fn tracks(&self, path: &Path) -> bool {
        has_below(&self.tracked, path)
    }

    pub(super) fn has_untracked(&self, path: &Path) -> bool {
        has_below(&self.untracked, path) || self.unreadable.iter().any(|it| path.starts_with(it))
    }
}

/// Returns `true` if `files` has `path`, or anything below it.
pub(super) fn has_below(files: &BTreeSet<PathBuf>, path: &Path) -> bool {
    let mut later = files.range::<Path, _>((Bound::Included(path), Bound::Unbounded));
    later.next().is_some_and(|it| it.starts_with(path))
}

pub(super) fn ignores(directory: &Path) -> bool {
    git(directory, &["check-ignore", "-q", "."]).is_some()
}

fn git(directory: &Path, args: &[&str]) -> Option<Output> {
    let mut git = Command::new("git");
    // A foreign repository could name any command as its monitor. Without one, listing is safe
    // even if another user owns the files, as in a container.
    git.args(["-c", "core.fsmonitor=", "-c", "safe.directory=*", "-c", "protocol.allow=never"]);
    git.args(args);
    // Git sets these for its hooks.
    for name in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"] {
        git.env_remove(name);
    }
    git.env("GIT_NO_LAZY_FETCH", "1")
        .current_dir(directory)
        .output()
        .ok()
        .filter(|it| it.status.success())
}
