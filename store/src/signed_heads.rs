//! The latest signed head of each feed (SPEC §10.8).
//!
//! A head is replaced every hour, so it is stored in a separate file rather than in the journal.
//! The file contains the evidence item, followed by its CRC-32C.

use std::{
    fs::{self, File},
    io::{self, Read as _, Write as _},
    path::PathBuf,
};

use protocol::{
    evidence::{Evidence, UnverifiedEvidence},
    feed::SignedHead,
    key::AttesterKey,
};

use crate::{
    disk::{self, DiskError},
    home::Home,
};

/// Maximum size of a signed head's file, in bytes.
const FILE_BYTES_MAX: u64 = 256;

fn path(home: &Home, attester: &AttesterKey) -> PathBuf {
    crate::marks::path(&home.heads, attester)
}

/// Returns the keys that have a signed head.
pub(crate) fn attesters(home: &Home) -> Result<impl Iterator<Item = AttesterKey>, DiskError> {
    let files = disk::list(&home.heads)?.into_iter();
    Ok(files.filter_map(|file| crate::marks::parse(&file.file_name())))
}

/// Returns the signed head of a feed. A damaged file counts as missing: the feed then seems older
/// than it is, until a peer sends the head again.
pub(crate) fn read(home: &Home, attester: &AttesterKey) -> Option<SignedHead> {
    let mut bytes = Vec::new();
    File::open(path(home, attester)).ok()?.take(FILE_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    let (item, checksum) = bytes.split_last_chunk()?;
    let Ok(UnverifiedEvidence::Head(head)) = UnverifiedEvidence::from_bytes(item) else {
        return None;
    };
    (crc32c::crc32c(item).to_le_bytes() == *checksum && head.attester() == *attester)
        .then_some(head)
}

/// Replaces the signed head of a feed, atomically and durably.
pub(crate) fn write(home: &Home, head: SignedHead) -> Result<(), DiskError> {
    let path = path(home, &head.attester());
    let mut bytes = Evidence::Head(head).to_bytes();
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    disk::create_dir(&home.heads)?;
    let write = || {
        let mut file = tempfile::NamedTempFile::new_in(&home.tmp)?;
        file.write_all(&bytes)?;
        disk::sync_file(file.as_file())?;
        platform::files::replace(file, &path)
    };
    write().map_err(|e| DiskError::new("write", &path, e))?;
    disk::sync_dir(&home.heads)
}

pub(crate) fn remove(home: &Home, attester: &AttesterKey) -> Result<(), DiskError> {
    let path = path(home, attester);
    match fs::remove_file(&path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(DiskError::new("remove", &path, e)),
        _ => Ok(()),
    }
}
