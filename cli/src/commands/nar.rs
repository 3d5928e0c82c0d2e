//! `assize nar`: works with archive files, and does not need a store.

use std::{
    ffi::{OsStr, OsString},
    fs::File,
    io::{self, BufWriter, Write as _},
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::staging::Staging;
use protocol::{
    id::NarHash,
    nar::{Index, Node, NodeId},
};
use report::{
    exit::{CliError, Code},
    output,
};
use serde_json::json;
use store::PackError;

use crate::context::Context;

/// Create, read and compare NAR archives
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize nar hash result", "assize nar hash --hex result"))]
pub(crate) enum NarCommand {
    /// Write a file or directory to stdout as a NAR archive
    ///
    /// The result is identical to that of `nix-store --dump`.
    #[command(after_help = examples!("assize nar dump result > result.nar", "assize nar dump result | assize store import -"))]
    Dump {
        /// File, directory or symlink
        path: PathBuf,
    },
    /// Unpack an archive to a new path
    #[command(after_help = examples!("assize nar restore result.nar copy"))]
    Restore {
        /// Archive file, hash of an archive in the store (`nar:…`), or `-` for stdin
        archive: OsString,
        /// Path of the new file or directory
        to: PathBuf,
    },
    /// Print the NAR hash of a file or directory
    #[command(after_help = examples!("assize nar hash result", "assize nar hash --hex result"))]
    Hash {
        /// File, directory or symlink
        path: PathBuf,
        /// Print the hash in hexadecimal, as `b3sum` does for the archive
        #[arg(long)]
        hex: bool,
    },
    /// List the contents of an archive
    #[command(after_help = examples!("assize nar ls result.nar", "assize nar ls result.nar --json"))]
    Ls {
        /// Archive file, hash of an archive in the store (`nar:…`), or `-` for stdin
        archive: OsString,
        /// Path in the archive
        #[arg(default_value = "")]
        path: OsString,
    },
    /// Show where two archives differ
    ///
    /// Exits with 1 if they differ.
    #[command(after_help = examples!("assize nar diff old.nar new.nar", "assize nar diff old.nar new.nar --json"))]
    Diff {
        /// Archive file, or hash of an archive in the store (`nar:…`)
        left: OsString,
        /// Archive file, or hash of an archive in the store (`nar:…`)
        right: OsString,
    },
    /// Print a file from an archive
    #[command(after_help = examples!("assize nar cat result.nar bin/lua.wasm > lua.wasm"))]
    Cat {
        /// Archive file, hash of an archive in the store (`nar:…`), or `-` for stdin
        archive: OsString,
        /// Path in the archive; not needed if the archive is a single file
        #[arg(default_value = "")]
        path: OsString,
    },
}

impl NarCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self {
            Self::Dump { path } => dump(&path)?,
            Self::Restore { archive, to } => restore(context, &archive, &to)?,
            Self::Hash { path, hex } => hash(context, &path, hex)?,
            Self::Ls { archive, path } => list(context, &Bytes::named(context, &archive)?, &path)?,
            Self::Diff { left, right } => return diff(context, &left, &right),
            Self::Cat { archive, path } => cat(&Bytes::named(context, &archive)?, &path)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn restore(context: &Context, archive: &OsStr, to: &Path) -> Result<(), CliError> {
    let bytes = Bytes::named(context, archive)?;
    let index = bytes.index()?;
    let refused = |error: &(dyn std::error::Error + 'static)| {
        CliError::from_error(Code::Failed, error).hint("choose a path that does not exist yet")
    };
    let unpack = |to: &Path| store::unpack(bytes.as_slice(), &index, to);
    let is_free = to.components().as_path().symlink_metadata().is_err()
        && !to.as_os_str().as_encoded_bytes().ends_with(b"/.");
    let stats = match is_free.then(|| Staging::beside(to)) {
        Some(Ok(staging)) => {
            let stats = unpack(&staging.content()).map_err(|error| refused(&error))?;
            staging.replace(to.components().as_path()).map_err(|error| refused(&error))?;
            stats
        }
        // The attempt names what is wrong with the path.
        _ => unpack(to).map_err(|error| refused(&error))?,
    };
    context.machine.written().note(to);
    if context.json {
        let data = json!({
            "path": to.display().to_string(),
            "files": stats.files,
            "directories": stats.directories,
            "symlinks": stats.symlinks,
            "bytes": stats.bytes,
        });
        output::json("restore", &data)?;
    }
    Ok(())
}

fn hash(context: &Context, path: &Path, hex: bool) -> Result<(), CliError> {
    let mut hasher = store::HashingWriter::sink();
    pack(path, &mut hasher)?;
    let (_, hash, size) = hasher.finish();
    if context.json {
        let data = json!({ "nar": hash.to_string(), "hex": hash.to_hex(), "size": size });
        return Ok(output::json("hash", &data)?);
    }
    Ok(output::say(&if hex { hash.to_hex() } else { hash.to_string() })?)
}

fn diff(context: &Context, left: &OsStr, right: &OsStr) -> Result<ExitCode, CliError> {
    let left = Bytes::named(context, left)?;
    let right = Bytes::named(context, right)?;
    let difference = difference::compare(left.as_slice(), right.as_slice()).map_err(|error| {
        CliError::from_error(Code::Failed, &error)
            .hint("run `assize nar ls ARCHIVE` to check each archive")
    })?;
    match context.json {
        true => output::json("difference", &difference)?,
        false => difference.to_string().lines().try_for_each(output::say)?,
    }
    Ok(if difference.is_empty() { ExitCode::SUCCESS } else { Code::Failed.into() })
}

fn cat(bytes: &Bytes, path: &OsStr) -> Result<(), CliError> {
    let index = bytes.index()?;
    let id = find_path(&index, bytes, path)?;
    match (index.node_of(id), index.content(id, bytes.as_slice())) {
        (Node::File { .. }, Some(content)) => Ok(output::raw(content)?),
        _ => Err(CliError::new(Code::Failed, format!("`{}` is not a file", path.display()))
            .hint("run `assize nar ls ARCHIVE` to list the files")),
    }
}

fn pack(path: &Path, to: impl io::Write) -> Result<(), CliError> {
    store::pack(path, &[], to).map(drop).map_err(|error| match &error {
        PackError::Disk(disk) if disk.source.kind() == io::ErrorKind::NotFound => {
            CliError::unreadable(&disk.path, &disk.source)
        }
        _ => CliError::from_error(Code::Failed, &error),
    })
}

fn dump(path: &Path) -> Result<(), CliError> {
    let mut to = BufWriter::with_capacity(1 << 20, output::Stdout);
    pack(path, &mut to)?;
    Ok(to.flush()?)
}

/// The bytes of an archive, either read into memory or memory-mapped.
enum Bytes {
    Read(Vec<u8>),
    Mapped(store::Archive),
}

impl Bytes {
    fn read(path: &Path) -> Result<Self, CliError> {
        if path == Path::new("-") {
            let mut bytes = Vec::new();
            io::Read::read_to_end(&mut io::stdin().lock(), &mut bytes)?;
            return Ok(Self::Read(bytes));
        }
        let read = || {
            let mut bytes = Vec::new();
            io::Read::read_to_end(&mut File::open(path)?, &mut bytes)?;
            Ok::<_, io::Error>(bytes)
        };
        read().map(Self::Read).map_err(|error| CliError::unreadable(path, &error))
    }

    fn named(context: &Context, name: &OsStr) -> Result<Self, CliError> {
        if let Some(name) = name.to_str().filter(|name| name.starts_with("nar:")) {
            let hash: NarHash = name.parse().map_err(|error: protocol::id::IdError| {
                CliError::from_error(Code::Usage, &error)
            })?;
            return Ok(Self::Mapped(context.machine.store()?.open_nar(&hash)?));
        }
        Self::read(Path::new(name))
    }

    fn as_slice(&self) -> &[u8] {
        match self {
            Self::Read(bytes) => bytes,
            Self::Mapped(archive) => archive.bytes(),
        }
    }

    fn index(&self) -> Result<Index, CliError> {
        match self {
            Self::Read(bytes) => Index::read(bytes).map_err(|error| {
                CliError::new(Code::Failed, format!("not a NAR archive: {error}"))
            }),
            Self::Mapped(archive) => Ok(archive.index().clone()),
        }
    }
}

fn find_path(index: &Index, bytes: &Bytes, path: &OsStr) -> Result<NodeId, CliError> {
    index.lookup(path.as_encoded_bytes(), bytes.as_slice()).ok_or_else(|| {
        CliError::new(Code::NotFound, format!("there is no `{}` in the archive", path.display()))
            .hint("run `assize nar ls ARCHIVE` to list the files")
    })
}

fn list(context: &Context, bytes: &Bytes, path: &OsStr) -> Result<(), CliError> {
    let index = bytes.index()?;
    find_path(&index, bytes, path)?;
    let parts: Vec<_> = path
        .as_encoded_bytes()
        .split(|byte| *byte == b'/')
        .filter(|part| !part.is_empty())
        .collect();
    let path = &parts.join(&b'/')[..];
    let below = |entry: &[u8]| {
        path.is_empty()
            || entry == path
            || (entry.starts_with(path) && entry.get(path.len()) == Some(&b'/'))
    };
    let mut data = Vec::new();
    for (entry, id) in index.walk(bytes.as_slice()).into_iter().filter(|(entry, _)| below(entry)) {
        let shown = String::from_utf8_lossy(&entry);
        let target =
            || index.content(id, bytes.as_slice()).map(String::from_utf8_lossy).unwrap_or_default();
        let (kind, mark, size) = match index.node_of(id) {
            Node::Directory(_) => ("directory", 'd', 0),
            Node::File { executable: true, len, .. } => ("executable", 'x', len),
            Node::File { len, .. } => ("file", '-', len),
            Node::Symlink { .. } => ("symlink", 'l', 0),
        };
        let link = matches!(index.node_of(id), Node::Symlink { .. }).then(target);
        if context.json {
            data.push(json!({ "path": shown, "kind": kind, "size": size, "target": link }));
            continue;
        }

        let arrow = link.map_or(String::new(), |target| format!(" -> {target}"));
        let name = if shown.is_empty() { "." } else { &shown };
        // Names can contain line breaks, which are escaped so that each entry stays on one line.
        let line =
            format!("{mark} {size:>12}  {name}{arrow}").replace('\n', "\\n").replace('\t', "\\t");
        output::say(&output::plain(&line))?;
    }
    if context.json {
        output::json("ls", &data)?;
    }
    Ok(())
}
