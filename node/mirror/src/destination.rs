//! The storage of a mirror, as its owner sees it: without a cache, and with conditional writes.

mod bucket;
mod directory;

use std::{error::Error, io, path::Path};

use protocol::key::AttesterKey;
use store::Store;

use crate::caching::Audience;

/// Maximum number of times that a change begins again because of other writers.
const ATTEMPTS_MAX: usize = 32;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PushError {
    #[error("the destination must be a directory or `s3://BUCKET/PREFIX`")]
    Destination,
    #[error("the variable `{0}` is missing or invalid")]
    Variable(&'static str),
    #[error("cannot access `{0}` at the destination")]
    Io(String, #[source] io::Error),
    #[error("`{0}` at the destination is damaged")]
    Damaged(String, #[source] Box<dyn Error + Send + Sync>),
    #[error("other writers keep changing `{0}`")]
    Contended(String),
    #[error("`{0}` at the destination is another document")]
    OtherGroup(String),
    #[error("the bucket ignores conditional writes, so two jobs could void the key")]
    Unconditional,
    #[error("the destination is not the home of {0}, or has lost its feed")]
    NotHome(AttesterKey),
    #[error("the destination lacks entries that {0} has signed")]
    RolledBack(AttesterKey),
    #[error("the destination has entries of {0} that this store lacks")]
    Behind(AttesterKey),
    #[error(transparent)]
    Attest(#[from] attest::AttestError),
    #[error(transparent)]
    Sign(#[from] protocol::statement::SignError),
    #[error(transparent)]
    Lookup(#[from] store::LookupError),
    #[error(transparent)]
    Get(#[from] store::GetError),
}

/// The content of a file, and a tag that changes with the content.
struct Tagged {
    content: Vec<u8>,
    tag: String,
}

trait Storage: Send + Sync {
    fn exists(&self, path: &str) -> io::Result<bool>;

    /// Returns `None` for a missing file.
    fn read(&self, path: &str) -> io::Result<Option<Tagged>>;

    /// Writes a file atomically if it has the tag `old`. `None` stands for a missing file.
    fn replace(&self, path: &str, old: Option<&str>, content: &[u8]) -> io::Result<bool>;

    /// Returns `true` if [`Storage::replace`] respects its condition.
    fn is_conditional(&self) -> io::Result<bool>;
}

/// A directory, or a prefix in an S3 bucket.
pub struct Destination(Box<dyn Storage>);

fn io_error(path: &str) -> impl FnOnce(io::Error) -> PushError {
    move |error| PushError::Io(path.into(), error)
}

impl Destination {
    pub fn open(place: &Path, store: &Store, config: &fetch::Config) -> Result<Self, PushError> {
        Self::open_for(Audience::Public, place, store, config)
    }

    /// Like [`Destination::open`]. A bucket tells the caches in front of it about the `audience`.
    #[doc(hidden)]
    pub fn open_for(
        audience: Audience,
        place: &Path,
        store: &Store,
        config: &fetch::Config,
    ) -> Result<Self, PushError> {
        Ok(Self(match place.to_string_lossy().split_once("://") {
            Some(("s3", path)) => Box::new(bucket::Bucket::new(path, audience, config, |name| {
                std::env::var(name).ok()
            })?),
            Some(_) => return Err(PushError::Destination),
            None => Box::new(directory::Directory::new(place, store).map_err(io_error("."))?),
        }))
    }

    pub(crate) fn check_conditional(&self) -> Result<(), PushError> {
        self.0.is_conditional().map_err(io_error("."))?.ok_or(PushError::Unconditional)
    }

    pub(crate) fn exists(&self, path: &str) -> Result<bool, PushError> {
        self.0.exists(path).map_err(io_error(path))
    }

    pub(crate) fn read(&self, path: &str) -> Result<Option<Vec<u8>>, PushError> {
        Ok(self.0.read(path).map_err(io_error(path))?.map(|file| file.content))
    }

    /// Writes a file unless it exists.
    pub(crate) fn create(&self, path: &str, content: &[u8]) -> Result<(), PushError> {
        self.0.replace(path, None, content).map(drop).map_err(io_error(path))
    }

    /// Replaces a file with a function of its content. If another writer is faster, the result is
    /// discarded, and `change` is called again.
    pub(crate) fn change<T>(
        &self,
        path: &str,
        change: impl Fn(Option<&[u8]>) -> Result<(Vec<u8>, T), PushError>,
    ) -> Result<T, PushError> {
        for _ in 0..ATTEMPTS_MAX {
            let old = self.0.read(path).map_err(io_error(path))?;
            let (old, tag) = old.map(|file| (file.content, file.tag)).unzip();
            let (new, result) = change(old.as_deref())?;
            if old.as_ref() == Some(&new)
                || self.0.replace(path, tag.as_deref(), &new).map_err(io_error(path))?
            {
                return Ok(result);
            }
        }
        Err(PushError::Contended(path.into()))
    }
}
