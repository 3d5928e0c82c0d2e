//! Keeps the files that Git ignores from becoming public by accident.

use std::path::Path;

use node::eval::Evaluation;
use protocol::id::NarHash;
use store::Store;

use crate::{
    context::Context,
    exit::{CliError, Code},
};

/// Maximum number of files that an error lists.
const LISTED_MAX: usize = 20;

/// The option of all commands that can make sources public.
#[derive(clap::Args, Debug, Clone, Copy, Default)]
pub(crate) struct Ignored {
    /// Allow `.git`, and files that Git ignores, in sources that become public
    #[arg(long)]
    share_ignored: bool,
    #[arg(skip)]
    allows_hidden: bool,
}

impl Ignored {
    /// Also allows names that begin with a dot, if the user has given `--hidden`.
    pub(crate) fn with_hidden(self, allows_hidden: bool) -> Self {
        Self { allows_hidden, ..self }
    }

    /// Checks the sources of an evaluation, which must be in the store.
    pub(crate) fn check_sources(
        self,
        context: &Context,
        store: &Store,
        evaluation: &Evaluation,
    ) -> Result<(), CliError> {
        // Package sets and releases are public already.
        let mut own =
            evaluation.sources.iter().filter(|it| !context.cache().has_tree_with(&it.path));
        own.try_for_each(|source| self.check(store, &source.path, &source.hash))
    }

    /// Fails if the archive `nar` of `directory` has an ignored file.
    pub(crate) fn check(
        self,
        store: &Store,
        directory: &Path,
        nar: &NarHash,
    ) -> Result<(), CliError> {
        if self.share_ignored || !directory.is_dir() {
            return Ok(());
        }
        let mut ignored = node::ignored::in_archive(directory, &store.open_nar(nar)?);
        if self.allows_hidden {
            ignored.retain(|path| {
                !path.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"."))
            });
        }
        if ignored.is_empty() {
            return Ok(());
        }
        let error = CliError::new(Code::Failed, "files that Git ignores would become public")
            .hint("exclude them, as in `assize.source('.', ['.git', 'target'])`, or add `--share-ignored`");
        let more = (ignored.len() > LISTED_MAX)
            .then(|| format!("and {} more", ignored.len() - LISTED_MAX));
        let listed = ignored.iter().take(LISTED_MAX).map(|path| path.display().to_string());
        Err(listed.chain(more).fold(error, CliError::detail))
    }
}
