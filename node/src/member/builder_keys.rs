//! The keys of members that have no disk of their own.

use std::{
    fs,
    io::{self, Write as _},
    path::Path,
};

use attest::key::KeyFile;
use mirror::{Destination, diskless};
use platform::paths::Real as _;
use protocol::key::AttesterKey;
use store::Store;
use tracing::warn;
use trust::group::Document;

use crate::machine::{Machine, MemberError, Result, error::extra::ExtraError};

/// Creates the key of a builder without a disk, and makes `place` its home.
pub fn create(machine: &Machine, place: &Path, key_file: &Path) -> Result<AttesterKey> {
    let store = machine.store()?;
    let to = Destination::open(place, &store, &machine.config()?.fetch)?;

    let directory = std::path::absolute(key_file)?
        .with_file_name(".")
        .real()
        .map_err(|error| MemberError::KeyFile(key_file.into(), error))?;
    // A `place` that is no local directory, such as a bucket, cannot contain the key file.
    if place.real().is_ok_and(|place| directory.starts_with(place)) {
        return Err(MemberError::KeyInMirror(key_file.into()).into());
    }

    let key = KeyFile::generate()?;
    write_new_key(&key, &directory, key_file)
        .map_err(|error| MemberError::KeyFile(key_file.into(), error))?;

    if let Err(error) = diskless::create(&to, key.attester()) {
        // A key without a home is useless, and its file would block the next attempt.
        if let Err(error) = fs::remove_file(key_file) {
            warn!(%error, "cannot remove the unused key file");
        }
        return Err(error.into());
    }

    machine.written().note(key_file);
    machine.written().note(place);
    Ok(key.attester())
}

/// Records that a key from a file is about to sign this store's builds. Other machines cannot
/// tell that two members have signed one execution, so this fails if another member signs them.
pub(super) fn sign_as(
    machine: &Machine,
    store: &Store,
    group: Option<&Document>,
    key: AttesterKey,
) -> Result<()> {
    let own = machine.keys().attesters()?;
    if own.contains(&key) || group.is_some_and(|group| group.terms().admins.contains(&key)) {
        return Err(MemberError::KeyInUse(key).into());
    }
    if !has_shared_build(store)? {
        return Ok(());
    }

    let signers = machine.own_signers()?;
    let others = Vec::from_iter(own.iter().chain(&signers).copied().filter(|other| *other != key));
    if let Some(group) = group.filter(|group| group.member(&[key]).is_some())
        && let Some(other) = group.member(&others)
    {
        return Err(ExtraError::SecondSigner(other.clone()).into());
    }

    if !signers.contains(&key) {
        machine.add_signer(key)?;
    }
    Ok(())
}

/// Writes a file in `directory` that only its owner can read. Fails if `path` exists.
fn write_new_key(key: &KeyFile, directory: &Path, path: &Path) -> io::Result<()> {
    let temporary = platform::files::temporary_in(directory, platform::files::Readers::Owner)?;
    let mut file = temporary.persist_noclobber(path)?;
    file.write_all(key.to_text().as_bytes())?;
    file.sync_all()
}

fn has_shared_build(store: &Store) -> Result<bool> {
    for built in store.realisations()? {
        if store.is_shared_action(&built?.action) {
            return Ok(true);
        }
    }
    Ok(false)
}
