//! The file in which a project pins its tools. It applies to all directories below its own.

use std::{
    collections::BTreeMap,
    env, io,
    path::{Path, PathBuf},
};

use local::document;
use protocol::{format::Format, id::NarHash, name::Name};
use run::internal::projects::generation_name;
use serde::{Deserialize, Serialize};

use crate::sets::Pin;

pub const FILE: &str = "assize-tools.json";

const FORMAT: Format = Format { name: "tools", version: 1 };

/// Maximum size of the file, in bytes.
const FILE_BYTES_MAX: u64 = 256 << 10;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tools {
    #[serde(skip)]
    pub directory: PathBuf,
    version: u64,
    /// The link of the group that builds the set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    pub set: Pin,
    /// The packages, by attribute.
    pub tools: BTreeMap<String, Tool>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tool {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<Name>,
    pub nar: NarHash,
}

/// Returns the nearest directory with a file of this name, from the current one upwards.
pub(crate) fn nearest(name: &str) -> Option<PathBuf> {
    env::current_dir()
        .ok()?
        .ancestors()
        .find(|directory| directory.join(name).symlink_metadata().is_ok())
        .map(Path::to_owned)
}

impl Tools {
    pub(crate) fn new(directory: PathBuf, group: Option<String>, set: Pin) -> Self {
        Self { directory, version: FORMAT.version, group, set, tools: BTreeMap::new() }
    }

    /// Returns the tools that apply in the current directory.
    pub fn find() -> io::Result<Option<Self>> {
        nearest(FILE).map_or(Ok(None), Self::read)
    }

    pub(crate) fn read(directory: PathBuf) -> io::Result<Option<Self>> {
        let path = directory.join(FILE);
        let read = || {
            // A checkout can have a symlink to a secret, or to a device that never answers.
            if path.symlink_metadata().is_ok_and(|metadata| !metadata.is_file()) {
                return Err(io::Error::other("it is not a regular file"));
            }
            let Some(text) = document::read(&path, FILE_BYTES_MAX)? else { return Ok(None) };
            FORMAT.check_json(&text)?;
            Ok(Some(Self { directory, ..protocol::json::from_str(&text)? }))
        };
        read()
            .map_err(|error| io::Error::other(format!("cannot use `{}`: {error}", path.display())))
    }

    pub fn path(&self) -> PathBuf {
        self.directory.join(FILE)
    }

    /// Replaces `old`. Fails if the file has changed since that was read.
    pub(crate) fn write(&self, old: Option<&Self>) -> io::Result<()> {
        // Some shared file systems have no locks.
        let _turn = platform::locks::hold(&self.directory);
        if Self::read(self.directory.clone())?.as_ref() != old {
            return Err(io::Error::other(format!(
                "another command has changed `{FILE}` in the meantime"
            )));
        }
        document::write_source(&self.path(), &(serde_json::to_string_pretty(self)? + "\n"))
    }

    /// Returns the name of the generation that has exactly these tools.
    pub fn generation(&self) -> String {
        generation_name(&self.directory, &serde_json::json!([self.set.nar, self.tools]).to_string())
    }
}
