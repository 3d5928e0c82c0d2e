//! The key with which a store signs the versions of its group.
//!
//! A node needs the store's own key all the time, so an intruder on the machine can use that key.
//! An admin therefore has a second one in `keys/admin`, whose passphrase is stored nowhere.

use attest::key::KeyFile;
use protocol::key::AttesterKey;
use trust::group::Document;

use crate::machine::{Error, Machine, Result, passphrase_line};

/// Returns the admin of a new group: the protected key, or else the store's own.
pub(super) fn founder(machine: &Machine) -> Result<AttesterKey> {
    match machine.keys().admin()? {
        Some(key) => Ok(key.attester()),
        None => Ok(machine.key()?.attester()),
    }
}

/// Returns the keys of this store that can be admins. A key that was rotated without the
/// group's knowledge is still an admin, and must be able to pass that role on.
fn admin_keys(machine: &Machine) -> Result<Vec<KeyFile>> {
    Ok(machine.keys().admin()?.into_iter().chain(machine.keys().current_and_retired()?).collect())
}

/// Returns this store's keys that are admins of one of these versions.
pub(super) fn among_admins(machine: &Machine, versions: &[&Document]) -> Result<Vec<KeyFile>> {
    let mut keys = admin_keys(machine)?;
    keys.retain(|key| {
        versions.iter().any(|version| version.terms().admins.contains(&key.attester()))
    });
    Ok(keys)
}

/// Decrypts one of [`admin_keys`].
pub(super) fn unlock(machine: &Machine, key: KeyFile) -> Result<KeyFile> {
    if machine.keys().attesters()?.contains(&key.attester()) || key.is_available() {
        return machine.unlock(key);
    }

    let typed = machine.frontend.admin_passphrase().map_err(Error::Passphrase)?;
    // In a key of version 0.6.0, the end of the line is part of the passphrase.
    Ok(key.clone().decrypt(&passphrase_line(&typed)).or_else(|_| key.decrypt(&typed))?)
}

/// Returns an admin's key that this machine's node or job can use without a person, if the
/// machine serves the group. `has_mirror` is `true` if it writes a mirror.
pub fn exposed_admin(
    machine: &Machine,
    group: &Document,
    has_mirror: bool,
) -> Result<Option<AttesterKey>> {
    // One person who tries a group on their own machine has no server.
    let is_server =
        machine.group_files().is_listed_in(group)? || has_mirror && group.members().len() > 1;
    if !is_server {
        return Ok(None);
    }

    for key in among_admins(machine, &[group])? {
        if is_usable_unattended(machine, &key)? {
            return Ok(Some(key.attester()));
        }
    }
    Ok(None)
}

fn is_usable_unattended(machine: &Machine, key: &KeyFile) -> Result<bool> {
    if key.is_available() {
        return Ok(true);
    }
    Ok(machine.keys().attester()? == Some(key.attester()) && machine.frontend.knows_passphrase())
}
