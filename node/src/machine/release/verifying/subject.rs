//! Reads the thing that a user wants to check: a file, an archive, a directory or a hash.

use std::{collections::BTreeMap, fs, io, path::Path};

use local::tree;
use platform::paths::Real as _;

use super::sha256;
use crate::{
    machine::{Call, Event, Result, notice::Notice, votes::producers},
    sets::archive,
};

/// The first bytes of gzip, Zstandard, xz, bzip2 and zip.
const COMPRESSED_STARTS: [&[u8]; 5] =
    [b"\x1f\x8b", b"\x28\xb5\x2f\xfd", b"\xfd7zXZ\0", b"BZh", b"PK\x03\x04"];

/// The position and the text of the mark in the first header of a tar archive.
const TAR_MARK: (usize, &[u8]) = (257, b"ustar");

/// The name that the seed `unpack` gives to the content of a single compressed file.
const SINGLE_FILE: &[u8] = b"archive";

/// One way to read the subject, or the part of an output that corresponds to it.
#[derive(Clone, PartialEq, Eq)]
pub enum Form {
    File(Vec<u8>),
    Files(Files),
    /// A SHA-256 in lower-case hexadecimal digits.
    Digest(String),
}

/// The files and symlinks of a tree, by their paths. Modes and empty directories are left out,
/// because packers change them.
pub type Files = BTreeMap<Vec<u8>, Entry>;

#[derive(Clone, PartialEq, Eq)]
pub enum Entry {
    File(Vec<u8>),
    Symlink(Vec<u8>),
}

pub struct Subject {
    /// The subject as it is, and then its content if it is compressed or an archive.
    pub forms: Vec<Form>,
}

impl Form {
    /// Returns `None` for a tree.
    pub fn sha256(&self) -> Option<String> {
        match self {
            Self::File(content) => Some(sha256(content)),
            Self::Files(_) => None,
            Self::Digest(digest) => Some(digest.clone()),
        }
    }

    /// Returns the SHA-256 of each file.
    pub(super) fn digests(&self) -> Vec<String> {
        let Self::Files(files) = self else { return Vec::from_iter(self.sha256()) };
        files.values().filter_map(Entry::content).map(sha256).collect()
    }
}

impl Entry {
    pub(super) fn content(&self) -> Option<&[u8]> {
        match self {
            Self::File(content) => Some(content),
            Self::Symlink(_) => None,
        }
    }
}

/// Parses a SHA-256 as `sha256sum`, a chain's explorer or a registry shows it.
pub fn parse_digest(text: &str) -> Option<String> {
    let digits =
        ["sha256:", "0x"].iter().find_map(|start| text.strip_prefix(start)).unwrap_or(text);
    let is_digest = digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_digest.then(|| digits.to_ascii_lowercase())
}

impl Subject {
    /// Reads a file or a directory. A path that does not exist may be a hash.
    pub fn read(path: &Path) -> io::Result<Self> {
        let form = match path.to_str().and_then(parse_digest) {
            Some(digest) if !path.exists() => Form::Digest(digest),
            _ if path.is_dir() => Form::Files(read_directory(path)?),
            _ => Form::File(producers::read_file(path)?),
        };
        Ok(Self { forms: vec![form] })
    }

    /// Adds the content of an archive. It is foreign, so a build unpacks it.
    pub fn unpack(&mut self, call: &Call, path: &Path) -> Result<()> {
        let Some(Form::File(content)) = self.forms.first() else { return Ok(()) };
        if content.starts_with(local::ignored::git::LFS_POINTER) {
            return Err(crate::machine::error::extra::ExtraError::LfsPointer.into());
        }
        if !is_packed(content) {
            return Ok(());
        }
        let builder = call.machine.builder(&call.machine.store()?);
        let tool = call.machine.builtin.files.in_cache(call.machine.cache())?.join(archive::UNPACK);
        let path = path.real()?;
        let (tree, notices) =
            match call.block_on(archive::unpack_with(&builder, &tool, &path, &[]))? {
                Ok(unpacked) => unpacked,
                Err(cause) => {
                    call.machine.tell(Notice::NotUnpacked(&cause));
                    return Ok(());
                }
            };
        notices.iter().for_each(|notice| call.machine.notify(Event::Unpacked(notice)));
        let files = read_directory(&tree.path)?;
        self.forms.push(match files.get(SINGLE_FILE) {
            Some(Entry::File(content)) if files.len() == 1 => Form::File(content.clone()),
            _ => Form::Files(files),
        });
        Ok(())
    }
}

pub(super) fn is_packed(content: &[u8]) -> bool {
    let (position, mark) = TAR_MARK;
    COMPRESSED_STARTS.iter().any(|start| content.starts_with(start))
        || content.get(position..).is_some_and(|rest| rest.starts_with(mark))
}

fn read_directory(top: &Path) -> io::Result<Files> {
    let mut files = Files::new();
    let (mut count, mut bytes) = (0, 0);
    let mut pending = vec![top.to_owned()];
    while let Some(directory) = pending.pop() {
        for found in fs::read_dir(directory)? {
            let (path, metadata) = found.and_then(|found| Ok((found.path(), found.metadata()?)))?;
            count += 1;
            bytes += metadata.len();
            if count > tree::FILES_MAX || bytes > tree::BYTES_MAX {
                return Err(io::Error::other(format!(
                    "it has more than {} files or {} bytes",
                    tree::FILES_MAX,
                    tree::BYTES_MAX
                )));
            }
            let name = slashed(path.strip_prefix(top).map_err(io::Error::other)?);
            if metadata.is_dir() {
                pending.push(path);
            } else if metadata.is_symlink() {
                files.insert(name, Entry::Symlink(slashed(&fs::read_link(path)?)));
            } else {
                let content = producers::read_file(&path).map_err(|cause| {
                    io::Error::new(cause.kind(), format!("`{}`: {cause}", name.escape_ascii()))
                })?;
                files.insert(name, Entry::File(content));
            }
        }
    }
    Ok(files)
}

fn slashed(path: &Path) -> Vec<u8> {
    platform::paths::with_slashes(path).as_os_str().as_encoded_bytes().to_vec()
}

pub(super) fn text(path: &[u8]) -> String {
    String::from_utf8_lossy(path).into()
}
