//! Keeps the files that Git ignores from becoming public by accident.

use std::path::Path;

use eval::Evaluation;
use protocol::id::NarHash;
use store::Store;

use super::{Machine, PublishError, Result};

/// The kinds of files that may become public, apart from ordinary ones.
#[derive(Debug, Clone, Copy, Default)]
pub struct Allowed {
    /// `.git`, and the files that Git ignores.
    pub ignored: bool,
    /// Names that begin with a dot, even if Git ignores them. Without this, a release refuses all
    /// such names, and a shared build only the ignored ones.
    pub hidden: bool,
}

impl Allowed {
    /// Fails if the archive `nar` of `directory` has an ignored file.
    pub(super) fn check(self, store: &Store, directory: &Path, nar: &NarHash) -> Result<()> {
        if self.ignored || !directory.is_dir() {
            return Ok(());
        }
        let mut ignored = local::ignored::in_archive(directory, &store.open_nar(nar)?);
        if self.hidden {
            ignored.retain(|path| {
                !path.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"."))
            });
        }
        if ignored.is_empty() {
            return Ok(());
        }
        Err(PublishError::Ignored(ignored).into())
    }
}

impl Machine {
    /// Checks the sources of an evaluation, which must be in the store.
    pub(super) fn check_sources(
        &self,
        allowed: Allowed,
        store: &Store,
        evaluation: &Evaluation,
    ) -> Result<()> {
        // Package sets and releases are public already.
        let mut own = evaluation.sources.iter().filter(|it| !self.cache().has_tree_with(&it.path));
        own.try_for_each(|source| allowed.check(store, &source.path, &source.hash))
    }
}
