//! Unpacks outputs to a path of the user's.
//!
//! The store remembers the hash of what it has written to each path. Only that is ever replaced, so
//! a file that was added or edited there is never lost. No rename can change both the path and its
//! record, so the store notes the new hash beforehand, and accepts either.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use local::{
    document,
    staging::{self, Staging},
    written::{EXPECTED, Written, hash},
};
use platform::files::rename;
use store::Store;

use crate::machine::RequestedOutput;

#[derive(Debug, thiserror::Error)]
pub enum DeliveryError {
    #[error("`{0}` already exists, and is not an earlier output")]
    Foreign(PathBuf),
    #[error("`{0}` already exists, and has changed since it was written")]
    Changed(PathBuf),
    #[error("cannot write `{0}`")]
    Io(PathBuf, #[source] io::Error),
}

/// The files with the hashes of what belongs at a path.
struct Record {
    written: PathBuf,
    /// Exists from just before a delivery until just after it.
    expected: PathBuf,
}

impl Record {
    fn new(home: &Path, to: &Path) -> io::Result<Self> {
        let written = Written::new(home).record(to)?;
        Ok(Self { expected: written.with_extension(EXPECTED), written })
    }

    /// Returns the file that describes `to`, or `None` if that path is free.
    fn find(&self, to: &Path) -> Result<Option<&Path>, DeliveryError> {
        if to.symlink_metadata().is_err() {
            return Ok(None);
        }
        let files = [&self.written, &self.expected];
        let known = files.map(|file| fs::read_to_string(file).ok());
        if known.iter().all(Option::is_none) {
            return Err(DeliveryError::Foreign(to.into()));
        }
        let current = hash(to).ok();
        let found = known.iter().position(|known| known.is_some() && *known == current);
        found.map(|at| Some(files[at].as_path())).ok_or_else(|| DeliveryError::Changed(to.into()))
    }
}

/// Waits until no other command of this store delivers anything.
fn take_turn(home: &Path) -> io::Result<File> {
    let records = Written::new(home);
    fs::create_dir_all(records.directory())?;
    platform::locks::create_and_hold(&records.directory().join("lock"))
}

/// Fails unless `to` is free, or has exactly what was last written there.
pub fn check(home: &Path, to: &Path) -> Result<(), DeliveryError> {
    // A final slash would hide a symlink.
    let to = to.components().as_path();
    // The leftovers of a killed command must not become sources of the build.
    staging::remove_abandoned(to);
    if to.symlink_metadata().is_err() {
        return Ok(());
    }
    let record = Record::new(home, to).map_err(|_| DeliveryError::Foreign(to.into()))?;
    let _turn = Written::new(home).directory().exists().then(|| take_turn(home));
    record.find(to).map(drop)
}

/// Unpacks a single output to `to`, and several into a subdirectory each.
pub fn deliver(store: &Store, outputs: &[RequestedOutput], to: &Path) -> Result<(), DeliveryError> {
    let to = to.components().as_path();
    let failed = |error| DeliveryError::Io(to.into(), error);
    to.parent().map_or(Ok(()), fs::create_dir_all).map_err(failed)?;
    let record = Record::new(store.home(), to).map_err(failed)?;
    let staging = Staging::beside(to).map_err(failed)?;
    let new = staging.content();
    let written = unpack(store, outputs, &new).and_then(|()| hash(&new)).map_err(failed)?;
    let _turn = take_turn(store.home()).map_err(failed)?;
    // The path may have changed during the build.
    if record.find(to)? == Some(&record.expected) {
        rename(&record.expected, &record.written).map_err(failed)?;
    }
    document::write(&record.expected, written.as_bytes())
        .and_then(|()| staging.replace(to))
        .and_then(|()| rename(&record.expected, &record.written))
        .map_err(failed)
}

fn unpack(store: &Store, outputs: &[RequestedOutput], to: &Path) -> io::Result<()> {
    let unpack_one = |output: &RequestedOutput, to: &Path| {
        store.open_nar(&output.nar).map_err(io::Error::other)?.unpack(to).map_err(io::Error::other)
    };
    if let [only] = outputs {
        return unpack_one(only, to).map(drop);
    }
    fs::create_dir(to)?;
    outputs.iter().try_for_each(|output| {
        let name = format!("{}.{}", output.attribute, output.output).replace('/', "%2F");
        unpack_one(output, &to.join(name)).map(drop)
    })
}
