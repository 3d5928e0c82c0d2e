//! Protects the records that a newer version has written.
//!
//! While the journal has such records, it also has a *guard*: a directory that is named like a
//! segment. Releases 0.1.0 and 0.2.0 fail to read it, and stop before they change the
//! journal. They would otherwise skip an entry of their own feed, and sign its number again.
//!
//! The guard contains a copy of each record that cannot be decoded. The index knows nothing about
//! these records, and reading the whole journal for each signature would take too long.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use protocol::{evidence::Evidence, statement::Signed};

use super::segment_path;
use crate::{
    Fact,
    disk::{self, DiskError, IoContext as _},
};

/// The segment number of the guard. A journal would reach it at 64 TB.
pub(super) const GUARD: u32 = 999_999;

const README: &str = "README";
const EXPLANATION: &str = "This store has records of a newer version of Assize. This directory keeps older\n\
    versions from opening it, because they could void your key. Upgrade Assize instead of removing it.\n";

/// Returns `true` if a fact contains a statement of an unknown kind or version.
pub(crate) fn is_newer(fact: &Fact) -> bool {
    match fact {
        Fact::Evidence(Evidence::Statement(signed)) => signed.is_unknown(),
        Fact::Evidence(Evidence::Equivocation(proof)) => {
            proof.statements().iter().any(Signed::is_unknown)
        }
        _ => false,
    }
}

/// Creates the guard in the journal `dir`, with a copy of the record `undecoded`. Returns the file
/// that stands for the record.
pub(crate) fn guard(dir: &Path, undecoded: Option<&[u8]>) -> Result<PathBuf, DiskError> {
    let guard = segment_path(dir, GUARD);
    let write = |name: &str, content: &[u8]| {
        let path = guard.join(name);
        if !path.exists() {
            disk::create_dir(&guard)?;
            let mut file = tempfile::NamedTempFile::new_in(&guard).context("create", &path)?;
            file.write_all(content)
                .and_then(|()| disk::sync_file(file.as_file()))
                .context("write", &path)?;
            platform::files::replace(file, &path).context("create", &path)?;
            disk::sync_dir(&guard).and_then(|()| disk::sync_dir(dir))?;
        }
        Ok(path)
    };
    let readme = write(README, EXPLANATION.as_bytes())?;
    undecoded.map_or(Ok(readme), |record| write(&blake3::hash(record).to_hex(), record))
}

/// Removes the copies other than `needed`, and the whole guard if nothing needs it.
pub(crate) fn retain(dir: &Path, needed: &BTreeSet<PathBuf>) -> Result<(), DiskError> {
    let guard = segment_path(dir, GUARD);
    if needed.is_empty() && guard.exists() {
        return fs::remove_dir_all(&guard).context("remove", &guard);
    }
    let files = disk::list(&guard)?.into_iter().map(|entry| entry.path());
    let mut stale = files.filter(|path| !needed.contains(path) && !path.ends_with(README));
    stale.try_for_each(|path| fs::remove_file(&path).context("remove", &path))
}

/// Returns those of the keys or hashes in `ids` that occur in a record that cannot be decoded.
pub(crate) fn mentioned(
    dir: &Path,
    ids: &BTreeSet<[u8; 32]>,
) -> Result<BTreeSet<[u8; 32]>, DiskError> {
    let mut found = BTreeSet::new();
    for path in disk::list(&segment_path(dir, GUARD))?.iter().map(fs::DirEntry::path) {
        let record = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            read => read.context("read", &path)?,
        };
        found.extend(record.array_windows::<32>().filter(|id| ids.contains(*id)));
    }
    Ok(found)
}
