//! The part of a source tree that a plan depends on.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    path::Path,
    rc::Rc,
};

use protocol::nar::{Index, Node, NodeId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::{
    Error, Result,
    paths::{
        CONFIG_FILES, LOCK_FILE, MANIFEST_FILE, README_FILES, TOOLCHAIN_FILES, is_within, join,
        package_directory,
    },
    schema::{
        config::{ConfigFile, Toolchain, ToolchainFile},
        lenient::{self, Field},
        manifest::{DEFAULT_VERSION, ManifestFile},
    },
};

/// Maximum length of a string that is taken for a path, in bytes.
const NAMED_PATH_BYTES_MAX: usize = 256;

/// Maximum total length of the paths and manifests in a tree, in bytes.
const BYTES_MAX: usize = 32 << 20;

/// Maximum number of symlinks in one path.
const SYMLINKS_MAX: usize = 40;

/// Follows the path of one of Cargo's files that is reached through a symlink. No name has this
/// character, so earlier rules do not see the file.
const LINKED: char = '\0';

/// The paths and texts of Cargo's own files. The text of a Rust file or a symlink has only the paths
/// in it that lead upwards, one in each line. That of a README is empty.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Outline(BTreeMap<String, String>);

impl Outline {
    pub fn of_archive(index: &Index, archive: &[u8]) -> Result<Self> {
        let mut files = BTreeMap::new();
        let mut total_bytes = 0;
        let mut pending = vec![(Rc::from(""), NodeId::ROOT)];
        while let Some((parent, id)) = pending.pop() {
            let path = join(&parent, &String::from_utf8_lossy(index.name(id, archive)));
            let is_symlink = matches!(index.node_of(id), Node::Symlink { .. });
            let text = kept_text(&path, index.content(id, archive).unwrap_or_default(), is_symlink);
            total_bytes += path.len() + text.as_deref().map_or(0, <[u8]>::len);
            let linked = if is_symlink { linked_files(index, archive, &path) } else { Vec::new() };
            total_bytes += linked.iter().map(|(path, text)| path.len() + text.len()).sum::<usize>();
            if total_bytes > BYTES_MAX {
                return Err(Error::TooLarge { limit: BYTES_MAX });
            }
            files.extend(
                linked
                    .into_iter()
                    .map(|(path, text)| (path, protocol::text::decode_lossy(text).into_owned())),
            );
            if let Node::Directory(children) = index.node_of(id) {
                let path = Rc::<str>::from(path);
                pending.extend(index.children(children).iter().map(|child| (path.clone(), *child)));
            } else if let Some(text) = text {
                files.insert(path, protocol::text::decode_lossy(&text).into_owned());
            }
        }
        Ok(Self(files))
    }

    /// Returns the directory of each crate that `cargo vendor` has copied, by `NAME-VERSION`.
    pub fn vendored(&self) -> Result<BTreeMap<String, String>> {
        let mut found = BTreeMap::new();
        let Some(path) = CONFIG_FILES.iter().find(|path| self.has(path)) else { return Ok(found) };
        let config: ConfigFile = self.read(path)?;
        let vendors = Vec::from_iter(config.vendor_directories().map(|vendor| join("", vendor)));
        for directory in self.packages() {
            if vendors.contains(&join(directory, "..")) {
                let package = self.manifest(directory)?.package.into_valid().unwrap_or_default();
                let [name, version] = [&package.name, &package.version]
                    .map(|field| field.as_str().unwrap_or(DEFAULT_VERSION));
                found.insert(format!("{name}-{version}"), directory.into());
            }
        }
        Ok(found)
    }

    /// Returns the outline in which each symlink to one of Cargo's files has that file's text.
    pub(crate) fn following_symlinks(&self) -> Self {
        // A path sorts before its form for the linked file, which therefore replaces it.
        let entries =
            self.0.iter().map(|(path, text)| (path.trim_end_matches(LINKED).into(), text.clone()));
        Self(entries.collect())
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
        for file in self.below(package).map(|inside| join(package, inside)) {
            for named in self.0[&file].lines().filter(|line| line.starts_with("../")) {
                paths.extend([join(package, named), join(&join(&file, ".."), named)]);
            }
        }
        paths.retain(|path| !is_within(path, package));
        paths
    }

    /// Returns the paths below a directory, relative to it.
    pub(crate) fn below(&self, directory: &str) -> impl Iterator<Item = &str> + use<'_> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        self.0.range(prefix.clone()..).map_while(move |(path, _)| path.strip_prefix(&prefix))
    }

    /// Returns the directories that contain a manifest.
    pub(crate) fn packages(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|path| package_directory(path))
    }

    /// Reads the manifest in a directory.
    pub(crate) fn manifest(&self, directory: &str) -> Result<ManifestFile> {
        self.read(&join(directory, MANIFEST_FILE))
    }

    /// Returns the table in a file for rustup. The file may also have only the channel.
    pub(crate) fn toolchain(&self, path: &str) -> Toolchain {
        let Some(text) = self.0.get(path) else { return Toolchain::default() };
        match parse::<ToolchainFile>(text) {
            Ok(file) => file.toolchain,
            Err(_) => Toolchain { channel: Field::Valid(text.trim().into()), ..Default::default() },
        }
    }

    /// Reads a TOML file as a type of [`crate::schema`].
    pub(crate) fn read<T: DeserializeOwned + Default>(&self, path: &str) -> Result<T> {
        let text = self.0.get(path).ok_or_else(|| Error::NoFile(path.into()))?;
        parse(text).map_err(|why| Error::Invalid { file: path.into(), why })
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

/// Parses a TOML document as a type of [`crate::schema`]. Only invalid TOML is an error.
pub(crate) fn parse<T: DeserializeOwned + Default>(text: &str) -> std::result::Result<T, String> {
    Ok(lenient::from_value(&parse_toml(text)?))
}

/// Returns the keys and the contents of Cargo's files that a symlink leads to.
fn linked_files<'a>(index: &Index, archive: &'a [u8], link: &str) -> Vec<(String, &'a [u8])> {
    let names = [&CONFIG_FILES[..], &TOOLCHAIN_FILES, &[MANIFEST_FILE, LOCK_FILE]].concat();
    let paths = [link.into(), join(link, "config"), join(link, "config.toml")].into_iter();
    let wanted =
        paths.filter(|path: &String| names.iter().any(|name| Path::new(path).ends_with(name)));
    wanted
        .filter_map(|path| {
            Some((format!("{path}{LINKED}"), read_through_symlinks(index, archive, &path)?))
        })
        .collect()
}

/// Returns the content of a file, unless a symlink on the way leads out of the archive.
fn read_through_symlinks<'a>(index: &Index, archive: &'a [u8], path: &str) -> Option<&'a [u8]> {
    let mut pending = Vec::from_iter(path.rsplit('/'));
    let mut at = String::new();
    let mut symlinks = 0;
    while let Some(name) = pending.pop() {
        let next = join(&at, name);
        let id =
            if next.is_empty() { NodeId::ROOT } else { index.lookup(next.as_bytes(), archive)? };
        if let Node::Symlink { .. } = index.node_of(id) {
            let target = str::from_utf8(index.content(id, archive)?).ok()?;
            symlinks += 1;
            if symlinks > SYMLINKS_MAX || target.starts_with('/') {
                return None;
            }
            pending.extend(target.rsplit('/'));
        } else {
            at = next;
        }
    }
    index.content(index.lookup(at.as_bytes(), archive)?, archive)
}

/// Returns the text that an outline has for a file, or `None` if the outline omits the file.
fn kept_text<'c>(path: &str, content: &'c [u8], is_symlink: bool) -> Option<Cow<'c, [u8]>> {
    let is_one_of = |names: &[&str]| names.iter().any(|name| Path::new(path).ends_with(name));
    let is_setting = is_one_of(&CONFIG_FILES) || is_one_of(&TOOLCHAIN_FILES);
    let is_lock = path == LOCK_FILE || is_one_of(&[LOCK_FILE]) && !is_symlink;
    if is_lock || is_setting && !is_symlink || package_directory(path).is_some() {
        Some(Cow::Borrowed(content))
    } else if path.ends_with(".rs") || is_symlink && !is_setting {
        Some(Cow::Owned(upward_paths(content).into_bytes()))
    } else if is_one_of(&README_FILES) {
        Some(Cow::Borrowed(&[]))
    } else {
        None
    }
}

/// Returns the paths that lead upwards in the strings of a text, one in each line.
fn upward_paths(text: &[u8]) -> String {
    let paths: BTreeSet<&str> = text.split(|byte| *byte == b'"').filter_map(upward_path).collect();
    paths.into_iter().flat_map(|path| [path, "\n"]).collect()
}

/// Returns the part of a string from `../` to the last complete name.
fn upward_path(string: &[u8]) -> Option<&str> {
    if string.len() > NAMED_PATH_BYTES_MAX || string.contains(&b'\n') {
        return None;
    }
    let string = str::from_utf8(string).ok()?;
    let path = &string[string.find("../")?..];
    // A placeholder or a wildcard can stand for any file in its directory.
    let Some(end) = path.find(['{', '*', '?', ',', '!']) else { return Some(path) };
    Some(&path[..=path[..end].rfind('/')?])
}
