//! WASI preview 1 error codes, and errors that abort a build.

/// The `errno` type from `wasi_snapshot_preview1`, with the numbers that the standard defines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
#[allow(missing_docs, reason = "the names come from POSIX")]
pub enum Errno {
    Again = 6,
    Badf = 8,
    Connaborted = 13,
    Connreset = 15,
    Exist = 20,
    Fault = 21,
    Hostunreach = 23,
    Intr = 27,
    Inval = 28,
    Io = 29,
    Isdir = 31,
    Loop = 32,
    Mfile = 33,
    Nametoolong = 37,
    Netdown = 38,
    Netunreach = 40,
    Nfile = 41,
    Nobufs = 42,
    Noent = 44,
    Nomem = 48,
    Nospc = 51,
    Notconn = 53,
    Notdir = 54,
    Notempty = 55,
    Notsock = 57,
    Notsup = 58,
    Perm = 63,
    Pipe = 64,
    Rofs = 69,
    Spipe = 70,
    Timedout = 73,
    Xdev = 75,
    Notcapable = 76,
}

impl std::fmt::Display for Errno {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Noent => "no such file or directory",
            Self::Notdir => "not a directory",
            Self::Isdir => "is a directory",
            Self::Rofs => "read-only file system",
            Self::Loop => "too many symlinks",
            Self::Notcapable => "the path leaves its base directory",
            Self::Nametoolong => "file name too long",
            other => return write!(f, "{other:?}"),
        })
    }
}

impl std::fmt::Display for CallError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Errno(errno) => errno.fmt(f),
            Self::Abort(abort) => abort.fmt(f),
        }
    }
}

/// The error type of a WASI call: either an error code for the guest, or the reason for aborting
/// the build.
#[derive(Debug)]
pub enum CallError {
    /// The call returns this error code to the guest, which continues to run.
    Errno(Errno),
    /// The build is aborted. The error depends on this machine, so the guest must not see it.
    Abort(Abort),
}

/// The reason for an aborted build. Aborted builds are never attested and never cached.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
pub enum Abort {
    /// The linear memory and tables of a step exceed the memory limit.
    #[error("reached the memory limit of {limit} bytes")]
    Memory {
        /// The limit in bytes.
        limit: u64,
    },
    /// The build's files exceed the disk limit.
    #[error("reached the disk limit of {limit} bytes")]
    Disk {
        /// The limit in bytes.
        limit: u64,
    },
    /// The build has more files, directories and symlinks than allowed.
    #[error("reached the limit of {limit} files")]
    Files { limit: u64 },
    /// The log is longer than allowed.
    #[error("reached the log limit of {limit} bytes")]
    Log {
        /// The limit in bytes.
        limit: u64,
    },
    /// An operation failed on this machine, for example because the disk is full, there is not
    /// enough memory, or the pipe to the parent is closed.
    #[error("failed on this machine: {0}")]
    Host(String),
}

impl From<Errno> for CallError {
    fn from(errno: Errno) -> Self {
        Self::Errno(errno)
    }
}

impl From<Abort> for CallError {
    fn from(abort: Abort) -> Self {
        Self::Abort(abort)
    }
}

/// An I/O error on the host aborts the build, because the guest must not see it.
impl From<std::io::Error> for CallError {
    fn from(error: std::io::Error) -> Self {
        Self::Abort(Abort::Host(error.to_string()))
    }
}
