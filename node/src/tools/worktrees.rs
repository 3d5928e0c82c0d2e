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
    let mut directories = vec![project.to_owned()];
    directories.extend(in_other_worktrees(project).unwrap_or_default());
    directories
}

/// Returns the top of the worktree that contains a project.
pub(crate) fn top(project: &Path) -> Option<&Path> {
    project.ancestors().find(|above| above.join(".git").symlink_metadata().is_ok())
}

/// Returns `None` unless the project is in a repository with linked worktrees. A worktree whose
/// files cannot be read is not shown to belong to the repository, so it is left out.
fn in_other_worktrees(project: &Path) -> Option<Vec<PathBuf>> {
    let top = top(project)?;
    let inner = project.strip_prefix(top).ok()?;
    let common = repository(top)?;

    let linked = fs::read_dir(common.join("worktrees")).ok()?.flatten().take(WORKTREES_MAX);
    let git_paths = linked.filter_map(|entry| follow(&entry.path().join("gitdir"), ""));

    let mut directories = Vec::new();
    for git_path in git_paths.chain([common.clone()]) {
        if let Some(other) = git_path.parent()
            && other != top
            && repository(other).as_ref() == Some(&common)
        {
            directories.push(other.iter().chain(inner).collect());
        }
    }
    Some(directories)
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
    if !is_registered {
        return None;
    }
    all.parent().map(Path::to_owned)
}

/// Returns the real path that a regular file names after `prefix`.
fn follow(file: &Path, prefix: &str) -> Option<PathBuf> {
    file.symlink_metadata().ok().filter(fs::Metadata::is_file)?;
    let text = document::read(file, POINTER_BYTES_MAX).ok()??;
    file.parent()?.join(text.strip_prefix(prefix)?.trim_end_matches(['\r', '\n'])).real().ok()
}
