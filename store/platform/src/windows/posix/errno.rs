//! The errors of POSIX.

use std::io::{Error, ErrorKind as Kind};

use windows_sys::Win32::Foundation::{
    ERROR_LOCK_VIOLATION, ERROR_NEGATIVE_SEEK, ERROR_SHARING_VIOLATION,
};

use crate::windows::is_any;

pub type Result<T> = std::result::Result<T, Errno>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[rustfmt::skip]
pub enum Errno {
    TOOBIG, ACCESS, ADDRINUSE, ADDRNOTAVAIL, AFNOSUPPORT, AGAIN, ALREADY, BADF, BADMSG, BUSY,
    CANCELED, CHILD, CONNABORTED, CONNREFUSED, CONNRESET, DEADLK, DESTADDRREQ, DOM, DQUOT, EXIST,
    FAULT, FBIG, HOSTUNREACH, IDRM, ILSEQ, INPROGRESS, INTR, INVAL, IO, ISCONN, ISDIR, LOOP, MFILE,
    MLINK, MSGSIZE, MULTIHOP, NAMETOOLONG, NETDOWN, NETRESET, NETUNREACH, NFILE, NOBUFS, NODEV,
    NOENT, NOEXEC, NOLCK, NOLINK, NOMEM, NOMSG, NOPROTOOPT, NOSPC, NOSYS, NOTCONN, NOTDIR, NOTEMPTY,
    NOTRECOVERABLE, NOTSOCK, NOTSUP, NOTTY, NXIO, OVERFLOW, OWNERDEAD, PERM, PIPE, PROTO,
    PROTONOSUPPORT, PROTOTYPE, RANGE, ROFS, SPIPE, SRCH, STALE, TIMEDOUT, TXTBSY, XDEV,
}

const KINDS: &[(Errno, Kind)] = &[
    (Errno::ACCESS, Kind::PermissionDenied),
    (Errno::AGAIN, Kind::WouldBlock),
    (Errno::CONNABORTED, Kind::ConnectionAborted),
    (Errno::CONNRESET, Kind::ConnectionReset),
    (Errno::EXIST, Kind::AlreadyExists),
    (Errno::FBIG, Kind::FileTooLarge),
    (Errno::INVAL, Kind::InvalidInput),
    (Errno::ISDIR, Kind::IsADirectory),
    (Errno::NAMETOOLONG, Kind::InvalidFilename),
    (Errno::NOENT, Kind::NotFound),
    (Errno::NOSPC, Kind::StorageFull),
    (Errno::NOTCONN, Kind::NotConnected),
    (Errno::NOTDIR, Kind::NotADirectory),
    (Errno::NOTEMPTY, Kind::DirectoryNotEmpty),
    (Errno::PERM, Kind::PermissionDenied),
    (Errno::PIPE, Kind::BrokenPipe),
    (Errno::ROFS, Kind::ReadOnlyFilesystem),
    (Errno::TIMEDOUT, Kind::TimedOut),
    (Errno::XDEV, Kind::CrossesDevices),
];

impl From<Error> for Errno {
    fn from(error: Error) -> Self {
        match KINDS.iter().find(|(_, kind)| *kind == error.kind()) {
            Some((errno, _)) => *errno,
            None if is_any(&error, &[ERROR_LOCK_VIOLATION, ERROR_SHARING_VIOLATION]) => Self::BUSY,
            None if is_any(&error, &[ERROR_NEGATIVE_SEEK]) => Self::INVAL,
            None => Self::IO,
        }
    }
}

impl From<Errno> for Error {
    fn from(error: Errno) -> Self {
        match KINDS.iter().find(|(errno, _)| *errno == error) {
            Some((_, kind)) => (*kind).into(),
            None => Self::other(format!("E{error:?}")),
        }
    }
}
