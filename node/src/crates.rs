//! The crates that a set lists, each with its version and checksum (SPEC §24.1).
//!
//! They have a directory of their own in the set's source tree, with a build file in which each
//! name that a user can type is an attribute. Catalogues, votes and mirrors therefore treat a crate
//! like any other package, whichever project the set was made from.

use std::{collections::BTreeMap, fs, io, path::Path};

pub use cargo_plan::published::{CrateName, NameError, Version};
use eval::{BUILD_FILE, Request};
use local::{
    cache::Cache,
    tree::{Packed, Tree},
};
use serde::{Deserialize, Serialize};
use store::Assembly;

/// The directory in a source tree. No lock file can name it as a set.
const DIRECTORY: &str = "@@crates";

const TABLE_FILE: &str = "crates.json";
const FORMAT: u32 = 1;

/// Maximum size of the table's file, in bytes.
const TABLE_BYTES_MAX: u64 = 16 << 20;

/// The key of the set with the compiler. A tree without it is a copy of that set.
const PACKAGES: &str = "@packages";

/// The attribute with the compiler's version. It is `null` if the set cannot build a crate.
pub(crate) const RUST_VERSION: &str = "rustVersion";

const PRELUDE: &str = "local packages = import '@packages';
local rust = if std.isObject(packages) then std.get(packages, 'rust', {}) else {};
local listed = (import 'crates.json').crates;
{
  rustVersion:: if std.objectHasAll(rust, 'published') then rust.version,
";

/// The arguments of `rust.published`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pin {
    pub(crate) name: String,
    #[serde(with = "access::text")]
    pub(crate) version: Version,
    pub(crate) hash: String,
    pub(crate) target: String,
    #[serde(flatten)]
    pub(crate) about: About,
}

/// The texts of a crate's manifest, so that a catalogue can be made without the crate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct About {
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    homepage: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    license: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Table {
    /// The pins, by the names that the admin has typed.
    pins: BTreeMap<String, Pin>,
}

#[derive(Serialize, Deserialize)]
struct TableFile {
    version: u32,
    crates: BTreeMap<String, Pin>,
}

impl Table {
    /// Reads the table of a source tree. A tree without one lists no crates.
    pub(crate) fn read(tree: &Path) -> io::Result<Self> {
        let path = tree.join(DIRECTORY).join(TABLE_FILE);
        let metadata = match path.symlink_metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            metadata => metadata?,
        };
        if !metadata.is_file() || metadata.len() > TABLE_BYTES_MAX {
            return Err(io::Error::other("the set's table of crates is no file of at most 16 MiB"));
        }
        Self::parse(&fs::read(path)?)
    }

    fn parse(bytes: &[u8]) -> io::Result<Self> {
        let file: serde_json::Value = serde_json::from_slice(bytes)?;
        if file["version"] != FORMAT {
            return Err(io::Error::other(
                "the set's table of crates needs a later version of Assize",
            ));
        }
        Ok(Self { pins: serde_json::from_value::<TableFile>(file)?.crates })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pins.is_empty()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = CrateName> {
        self.pins.keys().filter_map(|text| text.parse().ok())
    }

    pub(crate) fn insert(&mut self, name: &CrateName, pin: Pin) {
        self.pins.insert(name.to_string(), pin);
    }

    /// Returns the pin that a name would keep in a new table.
    pub(crate) fn pin(&self, name: &CrateName) -> Option<&Pin> {
        let text = name.to_string();
        match name.version {
            Some(_) => self.pins.get(self.meanings().get(&text)?),
            None => self.pins.get(&text),
        }
    }

    /// Returns all names that users can type.
    pub(crate) fn attributes(&self) -> Vec<String> {
        self.meanings().into_keys().collect()
    }

    /// Maps each attribute to the key of its pin. A name without a version means the newest one.
    fn meanings(&self) -> BTreeMap<String, String> {
        let keys = self.pins.iter();
        let mut names = Vec::from_iter(
            keys.filter_map(|(key, pin)| Some((&pin.version, key.parse::<CrateName>().ok()?))),
        );
        names.sort_by_key(|(version, _)| *version);

        let mut meanings = BTreeMap::new();
        for (version, name) in names {
            for version in [None, Some(version.clone()), name.version.clone()] {
                meanings.insert(name.with_version(version).to_string(), name.to_string());
            }
        }
        meanings
    }

    /// Writes the table and its build file into an existing directory.
    pub(crate) fn write(&self, directory: &Path) -> io::Result<()> {
        let mut code = PRELUDE.to_owned();
        for (attribute, key) in self.meanings() {
            code += &format!("  '{attribute}': rust.published(listed['{key}']),\n");
        }
        fs::write(directory.join(BUILD_FILE), code + "}\n")?;

        let file = TableFile { version: FORMAT, crates: self.pins.clone() };
        fs::write(directory.join(TABLE_FILE), serde_json::to_string_pretty(&file)? + "\n")
    }

    /// Returns a source tree that has this table in the place of its own.
    pub(crate) fn put_into(&self, cache: &Cache, base: &Tree) -> io::Result<Tree> {
        if Self::read(&base.path)? == *self {
            return Ok(base.clone());
        }

        let mut parts = BTreeMap::new();
        for entry in fs::read_dir(&base.path)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if name != DIRECTORY {
                parts.insert(name, Packed::from_path(cache, &entry.path(), &[])?);
            }
        }
        if !self.is_empty() {
            let scratch = local::tree::scratch(cache)?;
            self.write(scratch.path())?;
            parts.insert(DIRECTORY.into(), Packed::from_path(cache, scratch.path(), &[])?);
        }

        let mut all = Assembly::default();
        for (name, part) in &parts {
            all.add(name, Assembly::from(&part.archive))?;
        }
        Tree::assemble(cache, &all)
    }
}

/// Turns the request for a source tree's project into one for its crates, if it names a crate.
pub(crate) fn redirect(request: &mut Request) {
    let attribute = request.attribute.as_deref().unwrap_or_default();
    if CrateName::is_meant(attribute.trim_start_matches('"'))
        && let Some(directory) = request.sets.remove(DIRECTORY)
    {
        redirect_to(request, &directory);
    }
}

/// Like [`redirect`], for any attribute, and for a table outside the tree.
pub(crate) fn redirect_to(request: &mut Request, directory: &Path) {
    let project = std::mem::replace(&mut request.root, directory.into());
    request.sets.entry(PACKAGES.into()).or_insert(project);
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_FORMAT: &str = r#"{ "version": 1, "crates": {
        "crate:a": { "name": "a", "version": "1.9.0", "hash": "h", "target": "wasm32-wasip1", "license": "MIT" },
        "crate:a@1.10.0": { "name": "a", "version": "1.10.0+b", "hash": "i", "target": "wasm32-wasip1" },
        "crate:a@1.2.0:x86_64-linux": { "name": "a", "version": "1.2.0", "hash": "j", "target": "x86_64-unknown-linux-musl" }
    } }"#;

    #[test]
    fn bare_name_means_the_newest_version_for_its_system() {
        let meanings = Table::parse(FIRST_FORMAT.as_bytes()).unwrap().meanings();
        let lines = Vec::from_iter(meanings.iter().map(|(name, key)| format!("{name} {key}")));

        assert_eq!(
            lines,
            [
                "crate:a crate:a@1.10.0",
                "crate:a:x86_64-linux crate:a@1.2.0:x86_64-linux",
                "crate:a@1.10.0 crate:a@1.10.0",
                "crate:a@1.10.0+b crate:a@1.10.0",
                "crate:a@1.2.0:x86_64-linux crate:a@1.2.0:x86_64-linux",
                "crate:a@1.9.0 crate:a",
            ]
        );
    }

    #[test]
    fn later_format_is_refused() {
        let error = Table::parse(br#"{ "version": 2, "crates": [] }"#).unwrap_err();
        assert!(error.to_string().contains("later version"));
    }
}
