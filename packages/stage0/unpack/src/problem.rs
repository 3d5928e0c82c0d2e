//! Errors that can occur while unpacking an archive.

use std::error::Error;
use std::fmt;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use stage0::path::PathFault;
use stage0::tree::{Plain, TreeError};

/// An error that can occur while unpacking an archive.
#[derive(Debug)]
pub struct UnpackError {
    /// The archive.
    pub archive: PathBuf,
    /// The name of the entry in the archive, or `None` if the problem concerns the whole archive.
    pub entry: Option<String>,
    /// The problem itself.
    pub problem: Problem,
}

/// A problem with an entry, or with the whole archive.
#[derive(Debug)]
pub struct EntryProblem {
    /// The name of the entry in the archive, or `None` if the problem concerns the whole archive.
    pub entry: Option<String>,
    /// The problem itself.
    pub problem: Problem,
}

/// A violated rule, or another reason why an archive can't be unpacked.
#[derive(Debug)]
pub enum Problem {
    /// The archive can't be read, ends early, or contains corrupted compressed data.
    Read(io::Error),
    /// A file can't be written.
    Write(TreeError),
    /// The archive format is unknown.
    UnknownFormat,
    /// The archive is malformed. Contains the name of the invalid part.
    Malformed(&'static str),
    /// The archive uses an unsupported feature of its format.
    Unsupported(&'static str),
    /// The archive ends early, or has no end marker.
    Truncated,
    /// A header checksum or file checksum does not match.
    Checksum,
    /// A file is longer or shorter than stated in the archive.
    Size,
    /// There is more data after the end of the archive.
    TrailingData,
    /// The name is not a valid path in the destination.
    Path(PathFault),
    /// An entry that is not a directory has no name.
    Nameless,
    /// The path leads through a symlink.
    ThroughLink,
    /// The path leads through a file.
    ThroughFile,
    /// The archive has another entry with the same path.
    Duplicate,
    /// The path already existed before the archive was unpacked.
    Exists,
    /// Another entry, which has this name in the archive, would get the same path.
    Collision(String),
    /// The target of a symlink is empty, too long, or not a valid path.
    LinkTarget,
    /// The target of a hard link is not a file that has already been unpacked.
    LinkMissing(String),
    /// The archive has entries, but none of them is selected.
    NothingChosen,
}

impl Problem {
    /// Adds the name of an entry to this problem.
    pub(crate) fn of(self, name: &[u8]) -> EntryProblem {
        EntryProblem { entry: Some(String::from_utf8_lossy(name).into_owned()), problem: self }
    }
}

impl From<Problem> for EntryProblem {
    fn from(problem: Problem) -> Self {
        let entry = None;
        Self { entry, problem }
    }
}

impl From<PathFault> for Problem {
    fn from(fault: PathFault) -> Self {
        Self::Path(fault)
    }
}

impl From<TreeError> for Problem {
    fn from(error: TreeError) -> Self {
        Self::Write(error)
    }
}

impl fmt::Display for UnpackError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.archive.display())?;
        if let Some(entry) = &self.entry {
            write!(f, "{entry}: ")?;
        }
        self.problem.fmt(f)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read(error) => match error.kind() {
                ErrorKind::InvalidData | ErrorKind::InvalidInput | ErrorKind::Other => {
                    write!(f, "damaged: {error}")
                }
                _ => Plain(error).fmt(f),
            },
            Self::Write(error) => error.fmt(f),
            Self::UnknownFormat => f.write_str("not an archive of a known format"),
            Self::Malformed(how) => write!(f, "damaged: {how}"),
            Self::Unsupported(what) => write!(f, "{what}: not supported"),
            Self::Truncated => f.write_str("ends early"),
            Self::Checksum => f.write_str("checksum does not match"),
            Self::Size => f.write_str("size does not match"),
            Self::TrailingData => f.write_str("more data after the end of the archive"),
            Self::Path(fault) => fault.fmt(f),
            Self::Nameless => f.write_str("has no name"),
            Self::ThroughLink => f.write_str("path leads through a symlink"),
            Self::ThroughFile => f.write_str("path leads through a file"),
            Self::Duplicate => f.write_str("is in the archive twice"),
            Self::Exists => f.write_str("exists already"),
            Self::Collision(other) => write!(f, "would get the same path as `{other}`"),
            Self::LinkTarget => f.write_str("target of symlink is empty, too long or contains NUL"),
            Self::LinkMissing(target) => {
                write!(f, "hard link to `{target}`, which is no file unpacked before")
            }
            Self::NothingChosen => f.write_str("nothing in this archive was chosen"),
        }
    }
}

impl Error for UnpackError {}

impl Error for Problem {}
