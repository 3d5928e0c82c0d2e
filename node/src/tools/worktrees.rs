//! Finds a project in the other worktrees of its Git repository.
//!
//! Any downloaded directory can have a `.git` that names a repository. A worktree therefore counts
//! only if the repository names it too.

use std::{
    fs,
    path::{Path, PathBuf},
};

use local::document;
use platform::paths::Real as _;

/// Maximum size of a file in which Git stores a path, in bytes.
const POINTER_BYTES_MAX: u64 = 8 << 10;

/// Maximum number of linked worktrees that are examined.
const WORKTREES_MAX: usize = 256;

/// Returns the directory of a project, and then its counterparts in the other worktrees.
pub(crate) fn counterparts(project: &Path) -> Vec<PathBuf> {
    let others = || {
        let top =
            project.ancestors().find(|above| above.join(".git").symlink_metadata().is_ok())?;
        let inner = project.strip_prefix(top).ok()?;
        let common = repository(top)?;
        let linked = fs::read_dir(common.join("worktrees")).ok()?.flatten().take(WORKTREES_MAX);
        let marks = linked.filter_map(|entry| follow(&entry.path().join("gitdir"), ""));
        let tops = marks.chain([common.clone()]).filter_map(|mark| Some(mark.parent()?.to_owned()));
        let tops = tops.filter(|other| other != top && repository(other).as_ref() == Some(&common));
        Some(Vec::from_iter(tops.map(|other| other.iter().chain(inner).collect::<PathBuf>())))
    };
    [project.to_owned()].into_iter().chain(others().unwrap_or_default()).collect()
}

/// Returns the directory that a checkout shares with the other worktrees.
fn repository(top: &Path) -> Option<PathBuf> {
    let mark = top.join(".git");
    if mark.symlink_metadata().ok()?.is_dir() {
        return mark.real().ok();
    }
    let own = follow(&mark, "gitdir: ")?;
    let all = own.parent().filter(|all| all.ends_with("worktrees"))?;
    let is_registered = follow(&own.join("gitdir"), "")? == mark.real().ok()?;
    all.parent().filter(|_| is_registered).map(Path::to_owned)
}

/// Returns the real path that a regular file names after `prefix`.
fn follow(file: &Path, prefix: &str) -> Option<PathBuf> {
    file.symlink_metadata().ok().filter(fs::Metadata::is_file)?;
    let text = document::read(file, POINTER_BYTES_MAX).ok()??;
    file.parent()?.join(text.strip_prefix(prefix)?.trim_end_matches(['\r', '\n'])).real().ok()
}
