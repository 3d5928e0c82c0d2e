//! Detects when the store may be missing the latest entries of its own feed (SPEC §10.7).
//!
//! Restoring a backup rolls back everything that the store has written, so a restore can be
//! detected only with information from the operating system. A copy of the key file has a new
//! status change time, and a machine started from a disk snapshot has a new boot id.
//! `keys/confirmed.json` records both values as of the last time the feed was complete.

use std::path::PathBuf;

use local::document;
use platform::{files::change_stamp, host::boot_id};
use serde::{Deserialize, Serialize};
use store::Layout;

use super::{KeyFileError, Keys, io, write};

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
    Confirmed {
        key_changed: (i64, i64),
        boot_id: String,
    },
    /// The feed is complete, but the key file is being replaced, so its time is not known yet.
    Pending,
    Doubt(Doubt),
}

impl Keys {
    fn record_path(&self) -> PathBuf {
        self.dir.join("confirmed.json")
    }

    /// Returns the reason why the key must not sign now, if there is one.
    pub fn doubt(&self) -> Result<Option<Doubt>, KeyFileError> {
        let _lock = self.lock()?;
        if let Some(Record::Pending) = self.read_record()? {
            // A process was killed while it replaced the key file.
            self.write_doubt(None)?;
        }
        self.read_doubt()
    }

    /// Calls `replace` to write the key file. The state is `doubt` afterwards, even after a crash.
    /// The caller must hold the lock.
    pub(super) fn replace_key(
        &self,
        doubt: Option<Doubt>,
        replace: impl FnOnce() -> Result<(), KeyFileError>,
    ) -> Result<(), KeyFileError> {
        self.write_record(&doubt.map_or(Record::Pending, Record::Doubt))?;
        replace()?;
        self.write_doubt(doubt)
    }

    /// Changes the reason why the key must not sign. `None` declares the feed complete.
    pub fn change_doubt(
        &self,
        change: impl FnOnce(Option<Doubt>) -> Option<Doubt>,
    ) -> Result<(), KeyFileError> {
        let _lock = self.lock()?;
        self.write_doubt(change(self.read_doubt()?))
    }

    /// Declares the feed complete, unless its state has ever been recorded.
    pub fn confirm_unrecorded(&self) -> Result<(), KeyFileError> {
        let _lock = self.lock()?;
        if self.record_path().exists() { Ok(()) } else { self.write_doubt(None) }
    }

    pub(super) fn read_doubt(&self) -> Result<Option<Doubt>, KeyFileError> {
        let Some(changed) = self.key_changed() else { return Ok(None) };
        Ok(match self.read_record()? {
            Some(Record::Pending) => None,
            Some(Record::Doubt(doubt)) => Some(doubt),
            Some(Record::Confirmed { key_changed, boot_id: then }) if key_changed == changed => {
                // A store that has never used the network has no peer to ask.
                (Some(then) != boot_id() && self.has_node()).then_some(Doubt::Rebooted)
            }
            None if self.has_public_layout() && !self.record_path().exists() => None,
            _ => Some(Doubt::Restored),
        })
    }

    fn has_public_layout(&self) -> bool {
        self.dir.parent().is_some_and(|home| matches!(Layout::read(home), Ok(Layout::Public)))
    }

    /// The caller must hold the lock.
    pub(super) fn write_doubt(&self, doubt: Option<Doubt>) -> Result<(), KeyFileError> {
        let Some(key_changed) = self.key_changed() else { return Ok(()) };
        let record = doubt.map_or_else(
            || Record::Confirmed { key_changed, boot_id: boot_id().unwrap_or_default() },
            Record::Doubt,
        );
        self.write_record(&record)
    }

    /// Returns `None` for a damaged record too, which [`Keys::read_doubt`] takes for a restore.
    fn read_record(&self) -> Result<Option<Record>, KeyFileError> {
        let path = self.record_path();
        let text = document::read(&path, FILE_BYTES_MAX).map_err(io("read", &path))?;
        Ok(text.and_then(|text| serde_json::from_str(&text).ok()))
    }

    fn write_record(&self, record: &Record) -> Result<(), KeyFileError> {
        write(&self.record_path(), &serde_json::json!(record).to_string())
    }

    fn key_changed(&self) -> Option<(i64, i64)> {
        Some(change_stamp(&self.path()).ok()?.time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::KeyFile;

    #[test]
    fn interrupted_write_of_key_keeps_doubt() {
        for doubt in [None, Some(Doubt::Restored)] {
            let home = tempfile::tempdir().unwrap();
            let keys = Keys::new(home.path());
            drop(keys.lock().unwrap());
            let interrupted = keys.replace_key(doubt, || {
                write(&keys.path(), &KeyFile::generate()?.to_text())?;
                Err(KeyFileError::EmptyPassphrase)
            });
            assert!(interrupted.is_err());
            assert_eq!(keys.doubt().unwrap(), doubt);
            assert!(!matches!(keys.read_record().unwrap(), Some(Record::Pending)));
        }
    }
}
