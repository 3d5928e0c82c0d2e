//! Reads and encodes the file that lists the programs of a generation.

use std::io;

use local::document;
use protocol::format::{Format, Newer};
use serde::Deserialize as _;
use serde_json::Value;

use super::{CURRENT, Generation, Profile, ProfileError, failed};

/// The name of the file that describes a generation.
pub(super) const MANIFEST: &str = "generation.json";

/// The format of that file. A file without `version` has version 1.
const FORMAT: Format = Format { name: "generation", version: 1 };

/// Maximum size of the manifest file, in bytes.
pub(super) const MANIFEST_BYTES_MAX: u64 = 16 << 20;

impl Profile {
    /// Returns a generation, and the JSON from which it was read.
    pub(super) fn read_manifest(&self, name: &str) -> Result<(Generation, Value), ProfileError> {
        let path = self.generation_path(name)?.join(MANIFEST);
        let read = || -> io::Result<Value> {
            let text = document::read(&path, MANIFEST_BYTES_MAX)?.ok_or(io::ErrorKind::NotFound)?;
            Ok(serde_json::from_str(&text)?)
        };
        let damaged = |error| ProfileError::Damaged(path.clone(), error);
        let stored = read().map_err(damaged)?;
        let version = stored["version"].as_u64().unwrap_or(1);
        FORMAT.check(version).map_err(|error| failed(&path)(error.into()))?;
        Ok((Generation::deserialize(&stored).map_err(|error| damaged(error.into()))?, stored))
    }

    /// Fails if a successor of the current generation would lose a field.
    pub(super) fn check_understood(&self) -> Result<(), ProfileError> {
        let (generation, stored) = self.read_manifest(CURRENT)?;
        let known = to_json(&generation).map_err(failed(&self.directory))?;
        let Some(field) = unknown_field(&stored, &known) else { return Ok(()) };
        let cause = io::Error::other(format!("the field {field:?} {}", Newer::WORDS));
        Err(ProfileError::Io(self.directory.join(CURRENT).join(MANIFEST), cause))
    }
}

/// Returns the text of a manifest. Fails if the text would be too large to be read again.
pub(super) fn encode(generation: &Generation) -> io::Result<String> {
    let text = serde_json::to_string_pretty(&to_json(generation)?)?;
    if text.len() as u64 > MANIFEST_BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(text)
}

fn to_json(generation: &Generation) -> io::Result<Value> {
    let mut manifest = serde_json::to_value(generation)?;
    manifest["version"] = FORMAT.version.into();
    Ok(manifest)
}

/// Returns a field at any depth of `stored` that `known` lacks.
fn unknown_field<'v>(stored: &'v Value, known: &Value) -> Option<&'v str> {
    match stored {
        Value::Object(fields) => fields.iter().find_map(|(name, value)| {
            known.get(name).map_or(Some(name.as_str()), |known| unknown_field(value, known))
        }),
        Value::Array(items) => {
            items.iter().enumerate().find_map(|(n, item)| unknown_field(item, &known[n]))
        }
        _ => None,
    }
}
