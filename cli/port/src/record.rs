//! The calls that the compiler records.
//!
//! Objects and programs are identified by their contents, because build systems move them, and pass
//! them through archives.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use super::call::Options;

/// One line of the file `records`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Record {
    Compiled(Unit),
    Linked(Program),
}

/// The compilation of one source file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Unit {
    pub(super) object: Object,
    pub(super) source: PathBuf,
    pub(super) options: Options,
    /// The source, and all headers that it includes.
    pub(super) reads: Vec<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Object {
    pub(super) name: String,
    pub(super) hash: String,
}

/// A linked program, with the inputs of the linker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Program {
    pub(super) hash: String,
    pub(super) objects: Vec<Object>,
    pub(super) libraries: Vec<Library>,
    pub(super) ldflags: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Library {
    Built(Archive),
    /// A library of the sysroot or of a dependency.
    Named(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Archive {
    /// The name without `lib` and `.a`.
    pub(super) name: String,
    pub(super) members: Vec<Object>,
}

/// Returns the compilations and the links in a file of records.
pub(super) fn read_all(path: &Path) -> io::Result<(Vec<Unit>, Vec<Program>)> {
    let mut units = Vec::new();
    let mut programs = Vec::new();
    for line in fs::read_to_string(path)?.lines() {
        match serde_json::from_str(line)? {
            Record::Compiled(unit) => units.push(unit),
            Record::Linked(program) => programs.push(program),
        }
    }
    Ok((units, programs))
}

pub(super) fn hash(content: &[u8]) -> String {
    blake3::hash(content).to_string()
}

pub(super) fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

impl Object {
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        Ok(Self { name: file_name(path), hash: hash(&fs::read(path)?) })
    }
}

impl Archive {
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        let name = file_name(path);
        let members = members(&fs::read(path)?)
            .ok_or_else(|| io::Error::other(format!("`{name}` is not a static library")))?;
        let name = name.trim_suffix(".a");
        Ok(Self { name: name.trim_prefix("lib").into(), members })
    }
}

/// Returns the members of an archive in the format of GNU.
fn members(archive: &[u8]) -> Option<Vec<Object>> {
    let mut rest = archive.strip_prefix(b"!<arch>\n")?;
    let mut members = Vec::new();
    let mut long_names = "";
    while !rest.is_empty() {
        let (header, after) = rest.split_at_checked(60)?;
        let size: usize = str::from_utf8(&header[48..58]).ok()?.trim_end().parse().ok()?;
        let content = after.get(..size)?;
        rest = after.get(size.next_multiple_of(2)..).unwrap_or_default();
        let name = str::from_utf8(&header[..16]).ok()?.trim_end();
        let name = match name.strip_prefix('/') {
            Some("" | "SYM64/") => continue,
            Some("/") => {
                long_names = str::from_utf8(content).ok()?;
                continue;
            }
            Some(offset) => long_names.get(offset.parse().ok()?..)?.lines().next()?,
            None => name,
        };
        members.push(Object { name: name.trim_end_matches('/').into(), hash: hash(content) });
    }
    Some(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_have_short_and_long_names() {
        let entry = |name: &str, text: &str| {
            format!("{name:48}{:<10}`\n{text}{}", text.len(), &"\n"[..text.len() % 2])
        };
        let entries =
            [("/", "index"), ("//", "x/\na-very-long-name.o/\n"), ("a.o/", "A"), ("/3", "BB")];
        let archive =
            "!<arch>\n".to_owned() + &entries.map(|(name, text)| entry(name, text)).concat();
        let expected = [("a.o", "A"), ("a-very-long-name.o", "BB")]
            .map(|(name, text)| Object { name: name.into(), hash: hash(text.as_bytes()) });
        assert_eq!(members(archive.as_bytes()), Some(expected.into()));
        assert_eq!(members(&archive.as_bytes()[..archive.len() - 1]), None);
    }
}
