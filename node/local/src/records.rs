//! Small files of a store that map names to values, and have a version.

use std::{collections::BTreeMap, io, path::PathBuf};

use protocol::format::Format;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::document;

const FORMAT: Format = Format { name: "records", version: 1 };

/// Maximum size of a file, in bytes.
const FILE_BYTES_MAX: u64 = 16 << 20;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored<T> {
    version: u64,
    records: BTreeMap<String, T>,
}

/// The path of such a file, which only its owner can read.
pub struct Records(pub PathBuf);

impl Records {
    pub fn read<T: DeserializeOwned>(&self) -> io::Result<BTreeMap<String, T>> {
        let read = || {
            let Some(text) = document::read(&self.0, FILE_BYTES_MAX)? else {
                return Ok(BTreeMap::new());
            };
            FORMAT.check_json(&text)?;
            // The parser's message can quote a secret.
            let damaged = |error: serde_json::Error| {
                io::Error::other(format!("line {} is damaged", error.line()))
            };
            Ok(serde_json::from_str::<Stored<T>>(&text).map_err(damaged)?.records)
        };
        read().map_err(|error| self.failed("read", &error))
    }

    /// Like [`Records::read`], for records that can be made again. Deletes a damaged file.
    pub fn read_or_discard<T: DeserializeOwned>(&self) -> io::Result<BTreeMap<String, T>> {
        match self.read() {
            Err(error) if error.kind() != io::ErrorKind::Unsupported => {
                crate::cache::remove(&self.0).map(|()| BTreeMap::new())
            }
            result => result,
        }
    }

    /// Updates the file atomically. Only one process at a time can do so.
    pub fn change<T: DeserializeOwned + Serialize, R>(
        &self,
        change: impl FnOnce(&mut BTreeMap<String, T>) -> R,
    ) -> io::Result<R> {
        document::change(
            &self.0,
            "records.lock",
            |verb, error| self.failed(verb, &error),
            || {
                let mut records = self.read()?;
                let result = change(&mut records);
                let text =
                    serde_json::to_string_pretty(&Stored { version: FORMAT.version, records })?;
                match text.len() as u64 {
                    ..=FILE_BYTES_MAX => Ok((result, text)),
                    _ => Err(self.failed("write", &io::ErrorKind::FileTooLarge.into())),
                }
            },
        )
    }

    fn failed(&self, verb: &str, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("cannot {verb} `{}`: {error}", self.0.display()))
    }
}
