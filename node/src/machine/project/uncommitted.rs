//! Tells a checkout from its commit. Builders vote for the commit, so a stray note costs all votes.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use eval::{Evaluation, FileUse};
use fetch::git::{Form, Origin};
use local::ignored::{
    self, Checkout, Gap,
    differences::{self, Cause, Difference},
};
use platform::paths::Real as _;

use super::git_commits::CommitTree;
use crate::{
    machine::{Call, Machine, PackageOrigin, Result, error::extra::ExtraError, notice::Notice},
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
        let origin = Origin::Clone { directory: repository.into(), commit };
        let CommitTree { tree, pointers, .. } = self.commit_tree(origin, Form::CheckedOut)?;

        let top = tree.path.real()?;
        if !pointers.is_empty() {
            let list = serde_json::to_vec(&pointers).expect("the paths are texts");
            self.machine.cache().put(pointers_key(&top).as_bytes(), &list);
        }

        let inside = root.strip_prefix(repository).expect("the repository is above its project");
        let committed: PathBuf = top.iter().chain(inside).collect();
        // A symlink in the commit must not choose the directory that the evaluation can read.
        if !committed.join(file).real().is_ok_and(|real| real == committed.join(file)) {
            return Err(ExtraError::NotCommitted(inside.join(file)).into());
        }
        Ok(committed)
    }

    /// Returns the files that an evaluation has used, and that are not as in a fresh clone of the
    /// commit. Their paths begin at the project's root.
    #[doc(hidden)]
    pub fn uncommitted_inputs(
        &self,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
    ) -> Vec<Difference> {
        let Some(root) = origin.project_root() else { return Vec::new() };
        let all = match self.request.commit {
            Some(_) => self.machine.pointers_around(root),
            None => differences::find(root).unwrap_or_default(),
        };

        let is_used = |path: &Path| {
            path == LOCK_FILE || evaluation.uses.iter().any(|used| covers(used, path))
        };
        let inside = all.iter().filter_map(|found| {
            Some(Difference::new(found.path.strip_prefix(root).ok()?.into(), found.cause))
        });
        inside.filter(|found| is_used(&found.path)).collect()
    }
}

impl Machine {
    /// Refuses to share sources with a pointer of Git LFS in place of a file, because the members
    /// would confirm that result. Warns of other missing files, and of untracked ones.
    pub(crate) fn check_like_commit(&self, evaluation: &Evaluation) -> Result<()> {
        let mut by_repository = BTreeMap::new();
        let mut found = Vec::new();
        for source in &evaluation.sources {
            let pointers = self.pointers_around(&source.path);
            let all = if !pointers.is_empty() || self.cache().has_tree_with(&source.path) {
                &pointers
            } else if let Some(top) = ignored::repository(&source.path) {
                by_repository
                    .entry(top)
                    .or_insert_with(|| Checkout::new(top).untracked_and_absent())
            } else {
                continue;
            };

            // A file's name is clearer with that of its source's directory.
            let start = source.path.parent().unwrap_or(&source.path);
            let exclude = source.patterns();
            for own in
                all.iter().filter(|own| ignored::is_in_source(&own.path, &source.path, &exclude))
            {
                let shown = Difference::new(own.path.trim_prefix(start).into(), own.cause);
                if !found.contains(&shown) {
                    found.push(shown);
                }
            }
        }

        if let Some(pointer) = found.iter().find(|found| found.cause == Cause::Absent(Gap::Lfs)) {
            return Err(ExtraError::SharesPointer(pointer.path.clone()).into());
        }
        if !found.is_empty() {
            self.tell(Notice::SharingUnlikeCommit(&found));
        }
        Ok(())
    }

    /// Returns the pointers among the files of the commit that has this path in the cache.
    fn pointers_around(&self, path: &Path) -> Vec<Difference> {
        for top in path.ancestors() {
            let list = self.cache().get(pointers_key(top).as_bytes());
            if let Some(files) =
                list.and_then(|list| serde_json::from_slice::<Vec<PathBuf>>(&list).ok())
            {
                return files
                    .iter()
                    .map(|file| Difference::new(top.join(file), Cause::Absent(Gap::Lfs)))
                    .collect();
            }
        }
        Vec::new()
    }
}

fn pointers_key(top: &Path) -> String {
    format!("pointers in {top:?}")
}

fn covers(used: &FileUse, file: &Path) -> bool {
    match used {
        FileUse::Import { path, .. } => path.starts_with(file),
        // Git names a whole submodule, of which the source can be a part.
        FileUse::Source(source) => {
            source.path.starts_with(file)
                || ignored::is_in_source(file, &source.path, &source.patterns())
        }
        FileUse::Failure | FileUse::Path { .. } => false,
    }
}
