//! Packing, which turns a file, a symlink or a directory into an archive. The archive is
//! byte-for-byte identical to the output of `nix-store --dump` (SPEC §8).
//!
//! One directory is open for each level of the tree. Each entry is opened by name relative to its
//! directory, without following symlinks. For this reason, nothing outside the root is read, even
//! if entries are moved during packing.

use std::{
    collections::HashSet,
    ffi::OsString,
    fs::{self, File},
    io::{self, BufWriter, Read, Write},
    path::{Path, PathBuf},
};

use cap_std::{ambient_authority, fs::Dir};
use platform::{
    paths,
    trees::{self, Kind, entry_kind, special_file_name},
};
use protocol::{
    glob::Glob,
    id::NarHash,
    nar::{Fault, WriteError, Writer},
};

use crate::{
    Conversion, DosLines,
    disk::{DiskError, IoContext as _},
};

/// Maximum size of a file whose content is converted, in bytes.
const CONVERTED_BYTES_MAX: u64 = 256 << 20;

/// Size of the write buffer, in bytes. Large enough for BLAKE3 to use SIMD instructions
/// effectively.
const WRITE_BUFFER_BYTES: usize = 256 << 10;

/// The number and the total size of the packed entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PackStats {
    pub files: u64,
    pub directories: u64,
    pub symlinks: u64,
    /// Number of entries that matched an exclude pattern. The contents of excluded directories are
    /// not counted.
    pub excluded: u64,
    /// Total length of the files.
    pub bytes: u64,
}

/// An error that can occur during packing.
#[derive(Debug, thiserror::Error)]
pub enum PackError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// An entry is not a file, a directory or a symlink.
    #[error("{} is a {kind}; only files, directories and symlinks can be packed", path.display())]
    Special {
        path: PathBuf,
        /// The kind of entry.
        kind: &'static str,
    },
    /// The length of a file changed while it was being read.
    #[error("{} changed while it was being packed: {announced} bytes, then {found} or more", path.display())]
    Changed {
        path: PathBuf,
        /// The length of the file when it was opened.
        announced: u64,
        /// The number of bytes that were read. Reading stops at `announced` + 1 bytes.
        found: u64,
    },
    /// The tree violates a rule of the archive format, for example because it is nested too deeply.
    #[error("{} cannot be packed", path.display())]
    Rule {
        path: PathBuf,
        /// The rule that was violated.
        #[source]
        source: Fault,
    },
    /// Writing the archive failed.
    #[error("cannot write the archive")]
    Sink(#[source] io::Error),
}

/// Writes an archive of `root` to `to`.
///
/// Entries whose path relative to `root` matches a pattern in `exclude` are omitted, together with
/// everything below them. As in Nix, a file counts as executable if its owner may execute it. All
/// other metadata is ignored. A pattern can also stand for a [`Conversion`].
///
/// # Errors
///
/// The error contains the path of the entry that caused it. After an error, `to` contains an
/// incomplete archive.
pub fn pack(root: &Path, exclude: &[Glob], to: impl Write) -> Result<PackStats, PackError> {
    let to = BufWriter::with_capacity(WRITE_BUFFER_BYTES, to);
    let conversions =
        exclude.iter().map(Glob::as_str).filter(|pattern| pattern.starts_with("./")).collect();
    let mut pack =
        Pack { root, exclude, conversions, writer: Writer::new(to), stats: PackStats::default() };
    let kind = fs::symlink_metadata(root).context("read the metadata of", root)?.file_type();
    if kind.is_symlink() {
        let target = fs::read_link(root).context("read", root)?;
        pack.symlink(&[], target)?;
    } else if kind.is_dir() {
        let dir = Dir::open_ambient_dir(root, ambient_authority()).context("open", root)?;
        pack.tree(dir)?;
    } else if kind.is_file() {
        pack.file(&[], platform::files::open_no_follow(root).context("open", root)?)?;
    } else {
        return Err(PackError::Special { path: root.to_owned(), kind: special_file_name(kind) });
    }
    match pack.writer.finish() {
        Ok(_) => Ok(pack.stats),
        Err(WriteError::Io(e)) => Err(PackError::Sink(e)),
        Err(e) => unreachable!("finishing an archive violates no rule: {e}"),
    }
}

struct Pack<'a, W: Write> {
    root: &'a Path,
    exclude: &'a [Glob],
    conversions: HashSet<&'a str>,
    writer: Writer<BufWriter<W>>,
    stats: PackStats,
}

/// A directory that is being packed.
struct Level {
    dir: Dir,
    /// Length of the path relative to the root, in bytes.
    path_len: usize,
    entries: std::vec::IntoIter<(OsString, Kind)>,
}

impl<W: Write> Pack<'_, W> {
    /// Packs a directory without recursion. The open directories are on a stack, which has at most
    /// 64 levels because the writer refuses deeper trees.
    fn tree(&mut self, root: Dir) -> Result<(), PackError> {
        let mut path = Vec::new();
        // A checkout can have thousands of ignored files, each with its own pattern.
        let (globs, names): (Vec<_>, Vec<_>) =
            self.exclude.iter().partition(|glob| glob.as_str().contains(['*', '?']));
        let names: HashSet<_> = names.iter().map(|glob| glob.as_str().as_bytes()).collect();
        let mut open = vec![self.enter(root, &path)?];
        while let Some(level) = open.last_mut() {
            path.truncate(level.path_len);
            let Some((name, kind)) = level.entries.next() else {
                self.writer.end().map_err(|e| self.pack_error(&path, e))?;
                open.pop();
                continue;
            };
            if !path.is_empty() {
                path.push(b'/');
            }
            path.extend_from_slice(name.as_encoded_bytes());
            if names.contains(&path[..]) || globs.iter().any(|glob| glob.matches(&path)) {
                self.stats.excluded += 1;
                continue;
            }
            self.writer.entry(name.as_encoded_bytes()).map_err(|e| self.pack_error(&path, e))?;
            match kind {
                Kind::File => {
                    let file = trees::open_file(&level.dir, &name);
                    self.file(&path, file.context("open", &self.full_path(&path))?)?;
                }
                Kind::Symlink => {
                    let target = level.dir.read_link_contents(&name);
                    self.symlink(&path, target.context("read", &self.full_path(&path))?)?;
                }
                Kind::Directory => {
                    let dir = trees::open_directory(&level.dir, &name)
                        .context("open", &self.full_path(&path))?;
                    let level = self.enter(dir, &path)?;
                    open.push(level);
                }
                Kind::Other(kind) => {
                    return Err(PackError::Special { path: self.full_path(&path), kind });
                }
            }
        }
        Ok(())
    }

    fn enter(&mut self, dir: Dir, path: &[u8]) -> Result<Level, PackError> {
        self.writer.directory().map_err(|e| self.pack_error(path, e))?;
        self.stats.directories += 1;
        let list = || -> io::Result<Vec<(OsString, Kind)>> {
            let entry = |entry: io::Result<cap_std::fs::DirEntry>| {
                let entry = entry?;
                Ok((entry.file_name(), entry_kind(entry.file_type()?)))
            };
            dir.entries()?.map(entry).collect()
        };
        let mut entries = list().context("list", &self.full_path(path))?;
        // Sort the names bytewise, which is how `OsString` is ordered.
        entries.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        Ok(Level { dir, path_len: path.len(), entries: entries.into_iter() })
    }

    fn file(&mut self, path: &[u8], file: File) -> Result<(), PackError> {
        let metadata = file.metadata().context("read the metadata of", &self.full_path(path))?;
        if !metadata.is_file() {
            let kind = special_file_name(metadata.file_type());
            return Err(PackError::Special { path: self.full_path(path), kind });
        }
        let has = |conversion: Conversion| {
            !self.conversions.is_empty()
                && self.conversions.contains(conversion.pattern(path).as_str())
        };
        let executable = has(Conversion::Executable)
            || trees::is_executable(&metadata) && !has(Conversion::NotExecutable);
        let is_symlink = has(Conversion::Symlink) || trees::is_stand_in(&metadata);
        let has_dos_lines = !self.conversions.is_empty()
            && self.conversions.contains(DosLines::pattern(path).as_str());
        if is_symlink || has_dos_lines || has(Conversion::UnixLines) {
            let mut bytes = Vec::new();
            let read = match metadata.len() {
                length @ ..=CONVERTED_BYTES_MAX => file.take(length).read_to_end(&mut bytes),
                _ => Err(io::ErrorKind::FileTooLarge.into()),
            };
            read.context("undo Git's conversion of", &self.full_path(path))?;
            if is_symlink {
                return self.link_to(path, &bytes);
            }
            let bytes = if has_dos_lines {
                DosLines::convert(&bytes)
            } else {
                Conversion::unix_lines(&bytes)
            };
            return self.content(path, executable, bytes.len() as u64, &bytes[..]);
        }
        self.content(path, executable, metadata.len(), file)
    }

    fn content(
        &mut self,
        path: &[u8],
        executable: bool,
        length: u64,
        file: impl Read,
    ) -> Result<(), PackError> {
        let mut content = Content::new(file);
        let written = self.writer.file(executable, length, &mut content);
        content.read_error().context("read", &self.full_path(path))?;
        written.map_err(|e| self.pack_error(path, e))?;
        self.stats.files += 1;
        self.stats.bytes += length;
        Ok(())
    }

    fn symlink(&mut self, path: &[u8], target: PathBuf) -> Result<(), PackError> {
        self.link_to(path, paths::with_slashes(&target).as_os_str().as_encoded_bytes())
    }

    fn link_to(&mut self, path: &[u8], target: &[u8]) -> Result<(), PackError> {
        self.writer.symlink(target).map_err(|e| self.pack_error(path, e))?;
        self.stats.symlinks += 1;
        Ok(())
    }

    fn pack_error(&self, path: &[u8], error: WriteError) -> PackError {
        match error {
            WriteError::Rule(source) => PackError::Rule { path: self.full_path(path), source },
            WriteError::Length { announced, found } => {
                PackError::Changed { path: self.full_path(path), announced, found }
            }
            WriteError::Io(e) => PackError::Sink(e),
        }
    }

    /// Returns the full path of an entry, including the root, for error messages.
    fn full_path(&self, path: &[u8]) -> PathBuf {
        if path.is_empty() {
            return self.root.to_owned();
        }
        self.root.join(paths::from_bytes(path).unwrap_or("?".as_ref()))
    }
}

/// A file that remembers its last read error, so that read errors can be distinguished from write
/// errors.
pub(crate) struct Content<R = File> {
    file: R,
    failed: Option<io::Error>,
}

impl<R> Content<R> {
    pub(crate) fn new(file: R) -> Self {
        Self { file, failed: None }
    }

    /// Returns the error that interrupted the read, if any.
    pub(crate) fn read_error(&mut self) -> io::Result<()> {
        self.failed.take().map_or(Ok(()), Err)
    }
}

impl<R: Read> Read for Content<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).inspect_err(|e| {
            if e.kind() != io::ErrorKind::Interrupted {
                self.failed = Some(
                    e.raw_os_error().map_or_else(|| e.kind().into(), io::Error::from_raw_os_error),
                );
            }
        })
    }
}

/// A writer that hashes and counts the bytes written through it. If only the hash is needed, `W` is
/// [`io::Sink`].
#[derive(Debug)]
pub struct HashingWriter<W = io::Sink> {
    to: W,
    hasher: blake3::Hasher,
    size: u64,
}

impl<W: Write> HashingWriter<W> {
    /// Creates a writer that forwards all bytes to `to`.
    pub fn new(to: W) -> Self {
        Self { to, hasher: blake3::Hasher::new(), size: 0 }
    }

    /// Returns the inner writer, the hash of the data, and the number of bytes written.
    pub fn finish(self) -> (W, NarHash, u64) {
        (self.to, NarHash::from_bytes(*self.hasher.finalize().as_bytes()), self.size)
    }
}

impl HashingWriter {
    /// Creates a writer that only hashes and counts bytes.
    pub fn sink() -> Self {
        Self::new(io::sink())
    }
}

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let n = self.to.write(bytes)?;
        self.hasher.update(&bytes[..n]);
        self.size += n as u64;
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}
