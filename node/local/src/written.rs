//! Remembers what Assize has written to the user's directories, so that it never becomes a source.
//!
//! After `assize fetch -o dist`, a checkout must still be the commit for which the members have voted.
//! A record has the hash of the content, because the user may later put a real source at that path.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use platform::paths::Real as _;

use crate::document;

/// The extension of a record whose content is about to be moved into place.
pub const EXPECTED: &str = "new";

/// The extension of a record whose content no output of a build may replace.
const KEPT: &str = "kept";

/// Stands for the hash of a mirror, which is large, and which others push to as well.
const MIRROR: &str = "mirror";

/// The records of a store.
#[derive(Debug, Clone)]
pub struct Written {
    directory: PathBuf,
    /// The records that existed at the first question. A walk asks about every untracked file.
    listed: OnceLock<BTreeSet<PathBuf>>,
}

impl Written {
    pub fn new(home: &Path) -> Self {
        Self { directory: home.join("delivered"), listed: OnceLock::new() }
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the file that has the hash of the output at `path`.
    pub fn record(&self, path: &Path) -> io::Result<PathBuf> {
        let parent = Path::new(".").join(path.parent().unwrap_or(path)).real()?;
        let name = path.file_name().ok_or(io::ErrorKind::InvalidFilename)?;
        Ok(self.record_for_real(&parent.join(name)))
    }

    fn record_for_real(&self, path: &Path) -> PathBuf {
        self.directory.join(blake3::hash(path.as_os_str().as_encoded_bytes()).to_hex().as_str())
    }

    /// Records something other than a build's output, such as a release file or a site. The file is
    /// complete without its record, so a missing or read-only store is no error.
    pub fn note(&self, path: &Path) {
        let _ = fs::create_dir(&self.directory);
        if self.directory.is_dir()
            && let Ok(record) = self.record(path)
            && let Ok(content) = fingerprint(path)
        {
            let _ = document::write(&record.with_extension(KEPT), content.as_bytes());
        }
    }

    /// Returns `true` if a real path still has what Assize has written there.
    pub(crate) fn covers(&self, path: &Path) -> bool {
        let listed = self.listed.get_or_init(|| {
            let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
            entries.map(|entry| entry.path().with_extension("")).collect()
        });
        let record = self.record_for_real(path);
        if !listed.contains(&record) {
            return false;
        }

        let Ok(current) = fingerprint(path) else { return false };
        let files = ["", EXPECTED, KEPT].map(|extension| record.with_extension(extension));
        files.iter().flat_map(fs::read_to_string).any(|known| known == current)
    }
}

pub fn hash(path: &Path) -> io::Result<String> {
    let nar = crate::source::hash(path, &[]).map_err(|error| io::Error::other(error.cause))?;
    Ok(nar.to_string())
}

fn fingerprint(path: &Path) -> io::Result<String> {
    if path.join("heads").is_file() && path.join("feeds").is_dir() {
        return Ok(MIRROR.into());
    }
    hash(path)
}
