//! The key with which a store signs the versions of its group.
//!
//! A node needs the store's own key all the time, so an intruder on the machine can use that key.
//! An admin therefore has a second one in `keys/admin`, whose passphrase is stored nowhere.

use attest::{
    AttestError,
    key::{Doubt, KeyFile},
};
use protocol::key::AttesterKey;
use sync::LastRefresh;
use trust::group::{Document, GroupError};

use crate::machine::{Call, Error, Machine, Reach, Result, passphrase_line};

#[doc(hidden)]
impl Machine {
    /// Returns the admin of a new group: the protected key, or else the store's own.
    pub(super) fn founder(&self) -> Result<AttesterKey> {
        match self.keys().admin()? {
            Some(key) => Ok(key.attester()),
            None => Ok(self.key()?.attester()),
        }
    }

    /// Returns the keys of this store that can be admins. A key that was rotated without the
    /// group's knowledge is still an admin, and must be able to pass that role on.
    fn admin_keys(&self) -> Result<Vec<KeyFile>> {
        Ok(self.keys().admin()?.into_iter().chain(self.keys().current_and_retired()?).collect())
    }

    /// Returns this store's keys that are admins of one of these versions.
    pub(super) fn keys_among_admins(&self, versions: &[&Document]) -> Result<Vec<KeyFile>> {
        let mut keys = self.admin_keys()?;
        keys.retain(|key| {
            versions.iter().any(|version| version.terms().admins.contains(&key.attester()))
        });
        Ok(keys)
    }

    /// Decrypts one of [`Machine::admin_keys`].
    pub(super) fn unlock_admin(&self, key: KeyFile) -> Result<KeyFile> {
        if self.keys().attesters()?.contains(&key.attester()) || key.is_available() {
            return self.unlock(key);
        }

        let typed = self.frontend.admin_passphrase().map_err(Error::Passphrase)?;
        // In a key of version 0.6.0, the end of the line is part of the passphrase.
        Ok(key.clone().decrypt(&passphrase_line(&typed)).or_else(|_| key.decrypt(&typed))?)
    }

    /// Returns an admin's key that this machine's node or job can use without a person, if the
    /// machine serves the group. `has_mirror` is `true` if it writes a mirror.
    pub fn exposed_admin(&self, group: &Document, has_mirror: bool) -> Result<Option<AttesterKey>> {
        // One person who tries a group on their own machine has no server.
        let is_server =
            self.group_files().is_listed_in(group)? || has_mirror && group.members().len() > 1;
        if !is_server {
            return Ok(None);
        }

        for key in self.keys_among_admins(&[group])? {
            if self.is_usable_unattended(&key)? {
                return Ok(Some(key.attester()));
            }
        }
        Ok(None)
    }

    fn is_usable_unattended(&self, key: &KeyFile) -> Result<bool> {
        if key.is_available() {
            return Ok(true);
        }
        Ok(self.keys().attester()? == Some(key.attester()) && self.frontend.knows_passphrase())
    }

    /// Returns the reason to suspect that the store comes from a backup. Other doubts about the key
    /// do not count, because an admin must be able to replace a key that a thief uses.
    fn backup_doubt(&self) -> Result<Option<Doubt>> {
        Ok(self.keys().doubt()?.filter(|doubt| matches!(doubt, Doubt::Restored | Doubt::Rebooted)))
    }
}

impl Call {
    /// Fails if this store may come from a backup that lacks a successor of `version`. A second
    /// successor would split the group.
    pub(super) fn check_caught_up(&self, version: &Document) -> Result<()> {
        let own = self.machine.keys().attesters()?;
        let is_sole_member = version.members().iter().all(|(_, member)| own.contains(&member.key));
        let Some(doubt) = self.machine.backup_doubt()? else { return Ok(()) };
        if is_sole_member {
            return Ok(());
        }

        // Without nodes, every version is on a mirror.
        if !self.machine.group_files().has_nodes()?
            && self.request.sync_state.last().is_some_and(|last| has_heard_enough(&last, doubt))
        {
            return Ok(());
        }

        // The check gives the peers time to vouch, which they never do for a revoked key.
        let checked =
            self.attester(self.machine.key()?, Reach::Peers).check(&self.machine.store()?);
        if let Some(doubt) = self.machine.backup_doubt()?
            && !matches!(checked, Err(AttestError::Void { .. }))
        {
            return Err(AttestError::from(doubt).into());
        }

        match self.machine.group()? {
            Some(latest) if latest.terms().number > version.terms().number => {
                Err(GroupError::NotNext(latest.terms().number).into())
            }
            _ => Ok(()),
        }
    }
}

/// Returns `true` if enough mirrors have answered to rule out a later version. After a restore, all
/// must answer, because one of them may come from the same backup.
fn has_heard_enough(last: &LastRefresh, doubt: Doubt) -> bool {
    let are_all_heard = last.faults().is_some_and(|faults| faults.is_empty());
    last.has_working_mirror() && (doubt == Doubt::Rebooted || are_all_heard)
}
