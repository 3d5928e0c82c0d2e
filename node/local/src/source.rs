//! Archives a project's files and adds them to the store.

use std::{
    io,
    path::{Path, PathBuf},
};

use protocol::{
    glob::{Glob, GlobError},
    id::NarHash,
};
use store::Store;

/// The error returned when a source cannot be archived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackFailed {
    /// The file that cannot be archived.
    pub path: PathBuf,
    /// The rule that the file breaks, or the operating system's error message.
    pub cause: String,
}

/// The error type for [`add`].
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// An `exclude` pattern is invalid.
    #[error("invalid `exclude` pattern for source `{path}`")]
    Pattern {
        path: PathBuf,
        #[source]
        source: GlobError,
    },
    /// The source cannot be archived.
    #[error("cannot archive source `{path}`")]
    Pack {
        path: PathBuf,
        #[source]
        source: store::PackError,
    },
    /// The source has changed since it was evaluated, or the store rejected it.
    #[error("cannot add source `{path}` to the store")]
    AddArchive {
        path: PathBuf,
        #[source]
        source: store::AddArchiveError,
    },
    /// The temporary file for the archive could not be created.
    #[error("cannot create a temporary file in the store")]
    Temp(#[source] io::Error),
}

/// Archives a file or directory and adds it to the store. Fails if the archive does not match the
/// hash computed during evaluation.
pub fn add(
    store: &Store,
    path: &Path,
    exclude: &[String],
    hash: NarHash,
) -> Result<(), SourceError> {
    let globs: Result<Vec<_>, _> =
        exclude.iter().map(|pattern| Glob::new(pattern.as_str())).collect();
    let globs = globs.map_err(|source| SourceError::Pattern { path: path.into(), source })?;
    let mut file = store.temp().map_err(SourceError::Temp)?;
    crate::originals::pack(path, &globs, &mut file)
        .map_err(|source| SourceError::Pack { path: path.into(), source })?;
    let admitted = store.add_archive_file(file, Some(hash));
    admitted.map(drop).map_err(|source| SourceError::AddArchive { path: path.into(), source })
}

/// Returns the hash of the archive that [`add`] would store. The evaluator uses this hash to
/// identify a source.
pub fn hash(path: &Path, exclude: &[Glob]) -> Result<NarHash, PackFailed> {
    let mut hasher = store::HashingWriter::sink();
    match crate::originals::pack(path, exclude, &mut hasher) {
        Ok(()) => {
            let (_, hash, _) = hasher.finish();
            Ok(hash)
        }
        Err(error) => {
            let cause = std::error::Error::source(&error)
                .map_or(String::new(), |cause| format!(": {cause}"));
            Err(PackFailed { path: path.into(), cause: format!("{error}{cause}") })
        }
    }
}
