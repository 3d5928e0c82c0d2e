//! Detects when the store may be missing the latest entries of its own feed (SPEC §10.7).
//!
//! Restoring a backup rolls back everything that the store has written, so a restore can be
//! detected only with information from the operating system. A copy of the key file has a new
//! status change time, and a machine started from a disk snapshot has a new boot id.
//! `keys/confirmed.json` records both values as of the last time the feed was complete.

use std::{fs, os::unix::fs::MetadataExt as _, path::PathBuf};

use serde::{Deserialize, Serialize};

use super::{KeyFileError, Keys, io, write};
use crate::document;

/// Maximum size of `confirmed.json` in bytes.
const FILE_BYTES_MAX: u64 = 1024;

/// A reason to suspend signing: the feed's next entry may already exist elsewhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum Doubt {
    #[error("the key was restored or copied, and no peer has confirmed that its feed is complete")]
    Restored,
    #[error("no peer has confirmed that the key's feed is complete since this machine started")]
    Rebooted,
    #[error("the key is also in use elsewhere: this store did not sign entry {seq}")]
    UsedElsewhere { seq: u64 },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
enum Record {
    Confirmed { key_changed: (i64, i64), boot_id: String },
    Doubt(Doubt),
}

impl Keys {
    fn record_path(&self) -> PathBuf {
        self.dir.join("confirmed.json")
    }

    /// Returns the reason why the key must not sign now, if there is one.
    pub fn doubt(&self) -> Result<Option<Doubt>, KeyFileError> {
        if self.read_doubt()?.is_none() {
            return Ok(None);
        }
        // Another process may have written the key but not yet updated `confirmed.json`.
        let _lock = self.lock()?;
        self.read_doubt()
    }

    /// Changes the reason why the key must not sign. `None` declares the feed complete.
    pub fn change_doubt(
        &self,
        change: impl FnOnce(Option<Doubt>) -> Option<Doubt>,
    ) -> Result<(), KeyFileError> {
        let _lock = self.lock()?;
        self.write_doubt(change(self.read_doubt()?))
    }

    pub(super) fn read_doubt(&self) -> Result<Option<Doubt>, KeyFileError> {
        let Some(changed) = self.key_changed() else { return Ok(None) };
        let path = self.record_path();
        let text = document::read(&path, FILE_BYTES_MAX).map_err(io("read", &path))?;
        Ok(match text.and_then(|text| serde_json::from_str(&text).ok()) {
            Some(Record::Doubt(doubt)) => Some(doubt),
            Some(Record::Confirmed { key_changed, boot_id: then }) if key_changed == changed => {
                // A store that has never used the network has no peer to ask.
                (then != boot_id() && self.has_node()).then_some(Doubt::Rebooted)
            }
            _ => Some(Doubt::Restored),
        })
    }

    /// The caller must hold the lock.
    pub(super) fn write_doubt(&self, doubt: Option<Doubt>) -> Result<(), KeyFileError> {
        let Some(key_changed) = self.key_changed() else { return Ok(()) };
        let record = doubt
            .map_or_else(|| Record::Confirmed { key_changed, boot_id: boot_id() }, Record::Doubt);
        write(&self.record_path(), &serde_json::json!(record).to_string())
    }

    fn key_changed(&self) -> Option<(i64, i64)> {
        fs::metadata(self.path()).ok().map(|file| (file.ctime(), file.ctime_nsec()))
    }
}

fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}
