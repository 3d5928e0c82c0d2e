//! Bundles, which are used to export and import archives and actions (SPEC §9.6).
//!
//! A bundle is itself an archive, so it needs no separate format, and any tool that reads NAR
//! archives can open it. It has two directories:
//!
//! * `actions/<action id in hexadecimal>` is the canonical encoding of an action.
//! * `nars/<NAR hash in hexadecimal>.nar` is an archive.
//!
//! Everything in a bundle is named by its hash, so the bundle's creator need not be trusted. A
//! bundle contains no realisations, because a result from another machine is only a claim, and an
//! import cannot check claims.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read, Write},
};

use protocol::{
    action::Action,
    encode::DecodeError,
    format::Format,
    id::{ActionId, NarHash},
    nar::{Fault, Index, Node, NodeId, WriteError, Writer},
};

use crate::{
    AddArchiveError, AddedArchive, DiskError, Fact, GetError, LookupError, RecordError, Store,
    disk::IoContext as _, map::map_whole, nars::hash, pack::Content,
};

/// The two directories in a bundle, in the order in which they appear.
const ACTIONS: &[u8] = b"actions";
const NARS: &[u8] = b"nars";

const FORMAT: Format = Format { name: "bundle", version: 1 };

/// Size of the write buffer.
const WRITE_BUFFER_BYTES: usize = 256 << 10;

/// An error that can occur while exporting a bundle.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// An archive is missing. Nothing was written.
    #[error(transparent)]
    Nar(#[from] GetError),
    /// An action is missing. Nothing was written.
    #[error("{action} is not in the store")]
    ActionMissing { action: ActionId },
    #[error(transparent)]
    Lookup(#[from] LookupError),
    /// The content of an archive no longer matches its hash. The data written so far is not a valid
    /// bundle.
    #[error("{hash} is corrupted on disk: its content has the hash {found}")]
    Damaged {
        hash: NarHash,
        /// The hash of the current content.
        found: NarHash,
    },
    /// The bundle would exceed the maximum size of an archive.
    #[error("the bundle is too large")]
    Rule(#[source] Fault),
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// Writing the bundle failed.
    #[error("cannot write the bundle")]
    Sink(#[source] io::Error),
}

/// The result of an export.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExportSummary {
    pub actions: u64,
    pub nars: u64,
    /// Total length of the archives, in bytes.
    pub nar_bytes: u64,
}

/// An error that can occur while importing a bundle. Entries before the faulty one have already
/// been added to the store.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The data is incomplete, too long, or not an archive. Nothing was added to the store.
    #[error(transparent)]
    Admit(#[from] AddArchiveError),
    /// The bundle contains an entry that does not belong there.
    #[error("`{path}` does not belong in a bundle")]
    Foreign {
        /// The escaped path of the entry.
        path: String,
    },
    /// A file in `actions/` does not contain a valid action.
    #[error("{action} is not an action")]
    Action {
        /// The id in the file name.
        action: ActionId,
        #[source]
        source: DecodeError,
    },
    /// A file in `actions/` contains an action whose id does not match the file name.
    #[error("the file for {named} contains {found}")]
    ActionHash {
        /// The id in the file name.
        named: ActionId,
        /// The id of the action in the file.
        found: ActionId,
    },
    /// An archive in the bundle was refused.
    #[error("cannot import {nar}")]
    Nar {
        /// The hash in the file name.
        nar: NarHash,
        #[source]
        source: AddArchiveError,
    },
    #[error(transparent)]
    Record(#[from] RecordError),
}

/// The result of an import. It includes entries that were already in the store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportSummary {
    /// `true` if the data was a single archive rather than a bundle.
    pub plain: bool,
    /// The ids of the actions, in ascending order.
    pub actions: Vec<ActionId>,
    /// The archives, sorted by hash in ascending order.
    pub nars: Vec<AddedArchive>,
}

impl Store {
    /// Writes a bundle of archives and actions to `to`, using constant memory.
    ///
    /// The same archives and actions always produce the same bytes. Every archive is verified
    /// against its hash as it is written.
    pub fn export(
        &self,
        nars: &BTreeSet<NarHash>,
        actions: &BTreeSet<ActionId>,
        to: impl Write,
    ) -> Result<ExportSummary, ExportError> {
        // Detect missing actions and archives before writing the first byte.
        for action in actions {
            if self.action(action)?.is_none() {
                return Err(ExportError::ActionMissing { action: *action });
            }
        }
        if let Some(hash) = nars.iter().find(|hash| !self.contains(hash)) {
            return Err(GetError::Missing { hash: *hash }.into());
        }
        let mut exported = ExportSummary::default();
        let mut writer = Writer::new(io::BufWriter::with_capacity(WRITE_BUFFER_BYTES, to));
        writer.directory()?;
        writer.entry(ACTIONS)?;
        writer.directory()?;
        for id in actions {
            let action = self.action(id)?.ok_or(ExportError::ActionMissing { action: *id })?;
            let bytes = action.to_bytes();
            writer.entry(id.to_hex().as_bytes())?;
            writer.file(false, bytes.len() as u64, &bytes[..])?;
            exported.actions += 1;
        }
        writer.end()?;
        writer.entry(NARS)?;
        writer.directory()?;
        for hash in nars {
            writer.entry(format!("{}.nar", hash.to_hex()).as_bytes())?;
            exported.nar_bytes += self.export_nar(hash, &mut writer)?;
            exported.nars += 1;
        }
        writer.end()?;
        writer.end()?;
        writer.finish()?;
        Ok(exported)
    }

    /// Writes an archive as a file in the bundle, and returns its length.
    fn export_nar(
        &self,
        hash: &NarHash,
        writer: &mut Writer<impl Write>,
    ) -> Result<u64, ExportError> {
        let path = self.nar_path(hash);
        let file = File::open(&path).context("open", &path)?;
        let size = file.metadata().context("read the metadata of", &path)?.len();
        let mut content =
            HashingReader { content: Content::new(file), hasher: blake3::Hasher::new() };
        let written = writer.file(false, size, &mut content);
        content.content.read_error().context("read", &path)?;
        written?;
        let found = NarHash::from_bytes(*content.hasher.finalize().as_bytes());
        if found == *hash { Ok(size) } else { Err(ExportError::Damaged { hash: *hash, found }) }
    }

    /// Reads a bundle or a single archive of at most `limit` bytes, and adds its archives and
    /// actions to the store. An entry that does not match the hash in its name is refused.
    ///
    /// The data is a bundle if its root is a directory with exactly two entries, `actions` and
    /// `nars`. The data is first written to `tmp/`, so an import temporarily needs twice the space.
    ///
    /// # Errors
    ///
    /// Returns the first error. Any entries that precede the failing entry have already been added
    /// to the store. An action that cannot be decoded does not stop the import, and is reported last.
    pub fn import(&self, mut from: impl Read, limit: u64) -> Result<ImportSummary, ImportError> {
        let mut file = self
            .temp()
            .context("create a file in", &self.home.tmp)
            .map_err(AddArchiveError::Disk)?;
        self.spool(&mut from, limit, &mut file)?;
        let map = map_whole(file.as_file(), file.path()).map_err(AddArchiveError::Disk)?;
        let index = Index::read(&map).map_err(AddArchiveError::Format)?;
        if let Err(newer) = FORMAT.check_label(label(&index, &map).unwrap_or_default()) {
            return Err(AddArchiveError::Disk(DiskError::new(
                "import a bundle into",
                self.home(),
                newer.into(),
            ))
            .into());
        }
        match parts(&index, &map) {
            None => {
                drop(map);
                let nars = vec![self.add_archive_file(file, None)?];
                Ok(ImportSummary { plain: true, nars, ..ImportSummary::default() })
            }
            Some(parts) => self.import_bundle(&index, &map, parts),
        }
    }

    fn import_bundle(
        &self,
        index: &Index,
        bytes: &[u8],
        [actions, nars]: [NodeId; 2],
    ) -> Result<ImportSummary, ImportError> {
        let mut imported = ImportSummary::default();
        let mut facts = Vec::new();
        let mut bad = None;
        let mut unreadable = None;
        for entry in entries(index, actions, bytes, ACTIONS) {
            match entry.and_then(read_action) {
                Ok((id, action)) => {
                    imported.actions.push(id);
                    facts.push(Fact::Action(action));
                }
                // The action may be of a newer version, which says nothing about the other entries.
                Err(e @ ImportError::Action { .. }) => _ = unreadable.get_or_insert(e),
                Err(e) => {
                    bad = Some(e);
                    break;
                }
            }
        }
        self.record_all(&facts)?;
        if let Some(bad) = bad {
            return Err(bad);
        }
        for entry in entries(index, nars, bytes, NARS) {
            let (path, name, content) = entry?;
            let named = name.strip_suffix(".nar").and_then(NarHash::from_hex);
            let nar = named.ok_or(ImportError::Foreign { path })?;
            let admitted =
                self.import_nar(nar, content).map_err(|source| ImportError::Nar { nar, source })?;
            imported.nars.push(admitted);
        }
        unreadable.map_or(Ok(imported), Err)
    }

    fn import_nar(&self, asked: NarHash, bytes: &[u8]) -> Result<AddedArchive, AddArchiveError> {
        let received = hash(bytes);
        let size = bytes.len() as u64;
        if received != asked {
            return Err(AddArchiveError::Hash { asked, received });
        }
        self.add_archive(bytes, Some(asked), size)
    }
}

/// Returns the directories `actions` and `nars` of a bundle, or `None` if the archive is not a
/// bundle.
fn parts(index: &Index, bytes: &[u8]) -> Option<[NodeId; 2]> {
    let Node::Directory(children) = index.node_of(NodeId::ROOT) else { return None };
    let &[actions, nars] = index.children(children) else { return None };
    let named = index.name(actions, bytes) == ACTIONS && index.name(nars, bytes) == NARS;
    named.then_some([actions, nars])
}

/// Returns the content of the file `version`, which bundles of later versions have.
fn label<'b>(index: &Index, bytes: &'b [u8]) -> Option<&'b [u8]> {
    let Node::Directory(children) = index.node_of(NodeId::ROOT) else { return None };
    let file =
        index.children(children).iter().find(|child| index.name(**child, bytes) == b"version")?;
    index.content(*file, bytes)
}

type Entry<'b> = (String, &'b str, &'b [u8]);

/// Returns the path, name and contents of each file in one of a bundle's two directories. The paths
/// are used in error messages.
fn entries<'b>(
    index: &'b Index,
    part: NodeId,
    bytes: &'b [u8],
    name: &'static [u8],
) -> Box<dyn Iterator<Item = Result<Entry<'b>, ImportError>> + 'b> {
    let part_name = name.escape_ascii();
    let Node::Directory(children) = index.node_of(part) else {
        return Box::new(std::iter::once(Err(ImportError::Foreign {
            path: part_name.to_string(),
        })));
    };
    Box::new(index.children(children).iter().map(move |child| {
        let name = index.name(*child, bytes);
        let path = format!("{part_name}/{}", name.escape_ascii());
        match (index.node_of(*child), std::str::from_utf8(name), index.content(*child, bytes)) {
            (Node::File { executable: false, .. }, Ok(name), Some(content)) => {
                Ok((path, name, content))
            }
            _ => Err(ImportError::Foreign { path }),
        }
    }))
}

fn read_action((path, name, content): Entry<'_>) -> Result<(ActionId, Action), ImportError> {
    let named = ActionId::from_hex(name).ok_or(ImportError::Foreign { path })?;
    let action = Action::from_bytes(content);
    let action = action.map_err(|source| ImportError::Action { action: named, source })?;
    match action.id() {
        found if found == named => Ok((named, action)),
        found => Err(ImportError::ActionHash { named, found }),
    }
}

/// A reader that hashes bytes as they are read.
struct HashingReader {
    content: Content,
    hasher: blake3::Hasher,
}

impl Read for HashingReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let n = self.content.read(buffer)?;
        self.hasher.update(&buffer[..n]);
        Ok(n)
    }
}

impl From<WriteError> for ExportError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Rule(fault) => Self::Rule(fault),
            WriteError::Io(e) => Self::Sink(e),
            WriteError::Length { announced, found } => Self::Sink(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("the length changed from {announced} to {found} bytes during the read"),
            )),
        }
    }
}
