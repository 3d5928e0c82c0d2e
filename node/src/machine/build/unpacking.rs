//! Unpacks outputs to a path of the user's.
//!
//! The store remembers the hash of what it has written to each path. Only that is ever replaced, so
//! a file that was added or edited there is never lost.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use platform::{files::rename, paths::Real as _};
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

/// Returns the directory that contains `to`, and the path of `to` in it.
fn split(to: &Path) -> io::Result<(PathBuf, PathBuf)> {
    let parent = Path::new(".").join(to.parent().unwrap_or(to)).real()?;
    let whole = parent.join(to.file_name().ok_or(io::ErrorKind::InvalidFilename)?);
    Ok((parent, whole))
}

/// Returns the file with the hash of what was written to `to`.
fn record(home: &Path, to: &Path) -> io::Result<PathBuf> {
    let name = blake3::hash(split(to)?.1.as_os_str().as_encoded_bytes());
    Ok(home.join("delivered").join(name.to_hex().as_str()))
}

fn hash(path: &Path) -> io::Result<String> {
    local::source::hash(path, &[])
        .map(|nar| nar.to_string())
        .map_err(|error| io::Error::other(error.cause))
}

/// Fails unless `to` is free, or has exactly what was last written there.
pub fn check(home: &Path, to: &Path) -> Result<(), DeliveryError> {
    // A final slash would hide a symlink.
    let to = to.components().as_path();
    if to.symlink_metadata().is_err() {
        return Ok(());
    }
    match record(home, to).and_then(fs::read_to_string) {
        Ok(written) if hash(to).is_ok_and(|current| current == written) => Ok(()),
        Ok(_) => Err(DeliveryError::Changed(to.into())),
        Err(_) => Err(DeliveryError::Foreign(to.into())),
    }
}

/// Unpacks a single output to `to`, and several into a subdirectory each.
pub fn deliver(store: &Store, outputs: &[RequestedOutput], to: &Path) -> Result<(), DeliveryError> {
    let failed = |error| DeliveryError::Io(to.into(), error);
    to.parent().map_or(Ok(()), fs::create_dir_all).map_err(failed)?;
    let (parent, whole) = split(to).map_err(failed)?;
    let scratch = tempfile::Builder::new().prefix(".assize-").tempdir_in(parent).map_err(failed)?;
    let [new, old] = ["new", "old"].map(|name| scratch.path().join(name));
    let written = unpack(store, outputs, &new).and_then(|()| hash(&new)).map_err(failed)?;
    // The path may have changed during the build.
    check(store.home(), to)?;
    let swap = || {
        if whole.symlink_metadata().is_ok() {
            rename(&whole, &old)?;
        }
        rename(&new, &whole).inspect_err(|_| _ = rename(&old, &whole))?;
        let record = record(store.home(), &whole)?;
        fs::create_dir_all(record.with_file_name(""))?;
        fs::write(record, written)
    };
    swap().map_err(failed)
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
