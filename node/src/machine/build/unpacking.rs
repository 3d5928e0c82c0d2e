//! Unpacks outputs to a path of the user's.
//!
//! The store remembers the hash of what it has written to each path. Only that is ever replaced, so
//! a file that was added or edited there is never lost. No rename can change both the path and its
//! record, so the store notes the new hash beforehand, and accepts either.

use std::{
    collections::{BTreeMap, BTreeSet},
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
use protocol::plain::escape_line;
use store::Store;

use crate::machine::RequestedOutput;

#[derive(Debug, thiserror::Error)]
pub enum DeliveryError {
    #[error("`{0}` already exists, and is not an earlier output")]
    Foreign(PathBuf),
    #[error("`{0}` already exists, and has changed since it was written")]
    Changed(PathBuf),
    #[error("`{first}` and `{second}` both have a program `{}`", escape_line(.program))]
    SameProgram { program: String, first: String, second: String },
    #[error("cannot write `{0}`")]
    Io(PathBuf, #[source] io::Error),
}

/// The arrangement of several outputs in one directory.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Layout {
    Subdirectories,
    /// The files in the `bin` of each output go into a single `bin`.
    Programs,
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

/// Unpacks a single output to `to`, and several as `layout` says.
pub fn deliver(
    store: &Store,
    outputs: &[RequestedOutput],
    layout: Layout,
    to: &Path,
) -> Result<(), DeliveryError> {
    let to = to.components().as_path();
    let failed = |error| DeliveryError::Io(to.into(), error);
    to.parent().map_or(Ok(()), fs::create_dir_all).map_err(failed)?;
    let record = Record::new(store.home(), to).map_err(failed)?;
    let staging = Staging::beside(to).map_err(failed)?;
    let new = staging.content();
    match layout {
        Layout::Subdirectories => unpack(store, outputs, &new).map_err(failed)?,
        Layout::Programs => unpack_programs(store, outputs, &new).map_err(failed)??,
    }
    let written = hash(&new).map_err(failed)?;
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

fn unpack_one(store: &Store, output: &RequestedOutput, to: &Path) -> io::Result<()> {
    let archive = store.open_nar(&output.nar).map_err(io::Error::other)?;
    archive.unpack(to).map(drop).map_err(io::Error::other)
}

fn unpack(store: &Store, outputs: &[RequestedOutput], to: &Path) -> io::Result<()> {
    if let [only] = outputs {
        return unpack_one(store, only, to);
    }
    fs::create_dir(to)?;
    outputs.iter().try_for_each(|output| {
        let name = format!("{}.{}", output.attribute, output.output).replace('/', "%2F");
        unpack_one(store, output, &to.join(name))
    })
}

/// The inner error says that two outputs have a program with the same name.
fn unpack_programs(
    store: &Store,
    outputs: &[RequestedOutput],
    to: &Path,
) -> io::Result<Result<(), DeliveryError>> {
    let (bin, part) = (to.join("bin"), to.join("part"));
    fs::create_dir_all(&bin)?;

    let mut owners = BTreeMap::new();
    // A crate may be named both with its version and without.
    let mut seen = BTreeSet::new();
    for output in outputs.iter().filter(|output| seen.insert(output.nar)) {
        unpack_one(store, output, &part)?;
        // A symlink would make this move the user's own files.
        let programs = part.join("bin");
        if !part.symlink_metadata()?.is_dir() || !programs.symlink_metadata()?.is_dir() {
            return Err(io::Error::other(format!("`{}` has no directory `bin`", output.attribute)));
        }

        for entry in fs::read_dir(programs)? {
            let entry = entry?;
            let program = entry.file_name().to_string_lossy().into_owned();
            // On some file systems, names that differ only in case are one file.
            if let Some(first) = owners.insert(program.to_lowercase(), output.attribute.clone()) {
                let second = output.attribute.clone();
                return Ok(Err(DeliveryError::SameProgram { program, first, second }));
            }
            rename(entry.path(), bin.join(entry.file_name()))?;
        }
        fs::remove_dir_all(&part)?;
    }
    Ok(Ok(()))
}
