//! Tells a checkout from its commit. Builders vote for the commit, so a stray note costs all votes.

use std::path::{Path, PathBuf};

use eval::{Evaluation, FileUse};
use fetch::git;
use local::ignored;
use platform::paths::{Real as _, with_slashes};

use crate::{
    machine::{Call, PackageOrigin, Result, error::extra::ExtraError},
    sets::LOCK_FILE,
};

impl Call {
    /// Returns the place of a project's directory among the files of a commit.
    pub(super) fn committed_root(
        &self,
        root: &Path,
        file: &Path,
        revision: &str,
    ) -> Result<PathBuf> {
        let missing = || ExtraError::NoCommit(revision.into());
        let repository = ignored::repository(root).ok_or_else(missing)?;
        let commit = ignored::git::commit(repository, revision).ok_or_else(missing)?;
        let (_, tree) =
            self.commit_tree(git::Request::local(repository, commit).ok_or_else(missing)?)?;
        self.report_ignored_attributes(&tree)?;

        let inside = root.strip_prefix(repository).expect("the repository is above its project");
        let committed: PathBuf = tree.path.real()?.iter().chain(inside).collect();
        // A symlink in the commit must not choose the directory that the evaluation can read.
        if !committed.join(file).real().is_ok_and(|real| real == committed.join(file)) {
            return Err(ExtraError::NotCommitted(inside.join(file)).into());
        }
        Ok(committed)
    }

    /// Returns the files that an evaluation has used, and that are not as in the current commit.
    /// Their paths begin at the project's root.
    #[doc(hidden)]
    pub fn uncommitted_inputs(
        &self,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
    ) -> Vec<PathBuf> {
        let Some(root) = origin.project_root().filter(|_| self.request.commit.is_none()) else {
            return Vec::new();
        };
        let Some(changed) = ignored::repository(root).and_then(ignored::git::uncommitted) else {
            return Vec::new();
        };

        let inside = changed.iter().flat_map(|path| path.strip_prefix(root));
        inside
            .filter(|path| {
                *path == LOCK_FILE || evaluation.uses.iter().any(|used| covers(used, path))
            })
            .map(Path::to_owned)
            .collect()
    }
}

fn covers(used: &FileUse, file: &Path) -> bool {
    match used {
        FileUse::Import { path, .. } => path.starts_with(file),
        FileUse::Source(source) => {
            // Git names a whole submodule, of which the source can be a part.
            let Ok(inside) = file.strip_prefix(&source.path) else {
                return source.path.starts_with(file);
            };
            let excluded = source.patterns();
            !inside.ancestors().map(with_slashes).any(|part| {
                excluded.iter().any(|glob| glob.matches(part.as_os_str().as_encoded_bytes()))
            })
        }
        FileUse::Failure | FileUse::Path { .. } => false,
    }
}
