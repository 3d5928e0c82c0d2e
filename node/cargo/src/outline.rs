//! The part of a source tree that a plan depends on.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    rc::Rc,
};

use protocol::nar::{Index, Node, NodeId};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Error, Result};

pub(crate) const MANIFEST_FILE: &str = "Cargo.toml";

pub(crate) const LOCK_FILE: &str = "Cargo.lock";

pub(crate) const README_FILES: [&str; 3] = ["README.md", "README.txt", "README"];

pub(crate) const CONFIG_FILES: [&str; 2] = [".cargo/config", ".cargo/config.toml"];

pub(crate) const TOOLCHAIN_FILES: [&str; 2] = ["rust-toolchain", "rust-toolchain.toml"];

/// Maximum length of a string that is taken for a path, in bytes.
const NAMED_PATH_BYTES_MAX: usize = 256;

/// Maximum total length of the paths and manifests in a tree, in bytes.
const BYTES_MAX: usize = 32 << 20;

/// The paths and texts of Cargo's own files. The text of a Rust file or a symlink has only the paths
/// in it that lead upwards, one in each line. That of a README is empty.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Outline(BTreeMap<String, String>);

impl Outline {
    pub fn of_archive(index: &Index, archive: &[u8]) -> Result<Self> {
        let mut files = BTreeMap::new();
        let mut total = 0;
        let mut pending = vec![(Rc::from(""), NodeId::ROOT)];
        while let Some((parent, id)) = pending.pop() {
            let path = join(&parent, &String::from_utf8_lossy(index.name(id, archive)));
            let is_symlink = matches!(index.node_of(id), Node::Symlink { .. });
            let mut settings = CONFIG_FILES.iter().chain(&TOOLCHAIN_FILES);
            let is_setting = settings.any(|it| Path::new(&path).ends_with(it));
            let is_read =
                path == LOCK_FILE || is_setting && !is_symlink || directory_of(&path).is_some();
            let content = index.content(id, archive).unwrap_or_default();
            let named =
                (path.ends_with(".rs") || is_symlink && !is_setting).then(|| upward_paths(content));
            let text = if is_read { Some(content) } else { named.as_deref().map(str::as_bytes) };
            let is_readme = README_FILES.iter().any(|it| Path::new(&path).ends_with(it));
            let text = text.or(is_readme.then_some(b""));
            total += path.len() + text.map_or(0, <[u8]>::len);
            if total > BYTES_MAX {
                return Err(Error::TooLarge { limit: BYTES_MAX });
            }
            if let Node::Directory(children) = index.node_of(id) {
                let path = Rc::<str>::from(path);
                pending.extend(index.children(children).iter().map(|id| (path.clone(), *id)));
            } else if let Some(text) = text {
                files.insert(path, protocol::text::decode_lossy(text).into_owned());
            }
        }
        Ok(Self(files))
    }

    /// Returns the directory of each crate that `cargo vendor` has copied, by `NAME-VERSION`.
    pub fn vendored(&self) -> Result<BTreeMap<String, String>> {
        let Some(file) = CONFIG_FILES.iter().find(|it| self.has(it)) else { return Ok([].into()) };
        let sources = &self.toml(file)?["source"];
        let replacements = entries(sources)
            .filter_map(|(_, it)| sources[it["replace-with"].as_str()?]["directory"].as_str());
        let vendors = Vec::from_iter(replacements.map(|it| join("", it)));
        let mut found = BTreeMap::new();
        for directory in self.packages().filter(|it| vendors.contains(&join(it, ".."))) {
            let package = &self.toml(&join(directory, MANIFEST_FILE))?["package"];
            let [name, version] =
                ["name", "version"].map(|it| package[it].as_str().unwrap_or("0.0.0"));
            found.insert(format!("{name}-{version}"), directory.into());
        }
        Ok(found)
    }

    pub(crate) fn has(&self, path: &str) -> bool {
        self.0.contains_key(path)
    }

    pub(crate) fn insert(&mut self, path: &str, text: String) {
        self.0.insert(path.into(), text);
    }

    /// Returns the paths outside a package's directory that its files name. Macros resolve a path
    /// from the file or from the package, so both count.
    pub(crate) fn named_outside(&self, package: &str) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        for file in self.below(package).map(|it| join(package, it)) {
            for named in self.0[&file].lines().filter(|it| it.starts_with("../")) {
                paths.extend([join(package, named), join(&join(&file, ".."), named)]);
            }
        }
        paths.retain(|it| !Path::new(it).starts_with(package));
        paths
    }

    /// Returns the table in a file for rustup. The file may also have only the channel.
    pub(crate) fn toolchain(&self, path: &str) -> Value {
        let plain = |_| serde_json::json!({ "channel": self.0.get(path).map(|it| it.trim()) });
        self.toml(path).map_or_else(plain, |it| it["toolchain"].clone())
    }

    /// Returns the paths below a directory, relative to it.
    pub(crate) fn below(&self, directory: &str) -> impl Iterator<Item = &str> + use<'_> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        self.0.range(prefix.clone()..).map_while(move |(path, _)| path.strip_prefix(&prefix))
    }

    /// Returns the directories that contain a manifest.
    pub(crate) fn packages(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|path| directory_of(path))
    }

    pub(crate) fn toml(&self, path: &str) -> Result<Value> {
        let text = self.0.get(path).ok_or_else(|| Error::NoFile(path.into()))?;
        parse_toml(text).map_err(|why| Error::Invalid { file: path.into(), why })
    }
}

/// Parses a TOML document. An error begins with the number of its line.
pub fn parse_toml(text: &str) -> std::result::Result<Value, String> {
    toml::from_str(text).map_err(|error: toml::de::Error| {
        let before = text.bytes().take(error.span().unwrap_or_default().start);
        let line = before.filter(|byte| *byte == b'\n').count() + 1;
        format!("line {line}: {}", error.message())
    })
}

/// Returns the strings in a text that contain `../`, from there to the last complete name.
fn upward_paths(text: &[u8]) -> String {
    let strings = text.split(|it| *it == b'"').filter(|it| it.len() <= NAMED_PATH_BYTES_MAX);
    let paths = strings.flat_map(str::from_utf8).filter(|it| !it.contains('\n')).filter_map(|it| {
        let path = &it[it.find("../")?..];
        let Some(end) = path.find(['{', '*', '?', ',', '!']) else { return Some(path) };
        Some(&path[..=path[..end].rfind('/')?])
    });
    BTreeSet::from_iter(paths).into_iter().flat_map(|it| [it, "\n"]).collect()
}

/// Returns a directory and those above it. The last one is the root.
pub(crate) fn ancestors(directory: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(directory), |it| {
        (!it.is_empty()).then(|| it.rsplit_once('/').unwrap_or_default().0)
    })
}

pub(crate) fn directory_of(path: &str) -> Option<&str> {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    (name == MANIFEST_FILE).then_some(directory)
}

/// Joins two paths, and removes `.` and `..` where possible.
pub(crate) fn join(directory: &str, path: &str) -> String {
    let mut names = Vec::new();
    for name in directory.split('/').chain(path.split('/')) {
        match name {
            "" | "." => {}
            ".." if names.pop_if(|last| *last != "..").is_some() => {}
            name => names.push(name),
        }
    }
    names.join("/")
}

/// Returns the entries of a table, or nothing for any other value.
pub(crate) fn entries(table: &Value) -> impl Iterator<Item = (&String, &Value)> {
    table.as_object().into_iter().flatten()
}

/// Returns the elements of an array, or nothing for any other value.
pub(crate) fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

pub(crate) fn strings(array: &Value) -> Vec<String> {
    elements(array).filter_map(Value::as_str).map(Into::into).collect()
}
