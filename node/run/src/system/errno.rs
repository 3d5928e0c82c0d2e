//! The numbers that WASI preview 1 gives to errors.

use platform::posix::io::Errno as E;

/// The errors in the order of their numbers, which begin with 1.
#[rustfmt::skip]
const ERRORS: [E; 75] = [
    E::TOOBIG, E::ACCESS, E::ADDRINUSE, E::ADDRNOTAVAIL, E::AFNOSUPPORT, E::AGAIN, E::ALREADY,
    E::BADF, E::BADMSG, E::BUSY, E::CANCELED, E::CHILD, E::CONNABORTED, E::CONNREFUSED,
    E::CONNRESET, E::DEADLK, E::DESTADDRREQ, E::DOM, E::DQUOT, E::EXIST, E::FAULT, E::FBIG,
    E::HOSTUNREACH, E::IDRM, E::ILSEQ, E::INPROGRESS, E::INTR, E::INVAL, E::IO, E::ISCONN,
    E::ISDIR, E::LOOP, E::MFILE, E::MLINK, E::MSGSIZE, E::MULTIHOP, E::NAMETOOLONG, E::NETDOWN,
    E::NETRESET, E::NETUNREACH, E::NFILE, E::NOBUFS, E::NODEV, E::NOENT, E::NOEXEC, E::NOLCK,
    E::NOLINK, E::NOMEM, E::NOMSG, E::NOPROTOOPT, E::NOSPC, E::NOSYS, E::NOTCONN, E::NOTDIR,
    E::NOTEMPTY, E::NOTRECOVERABLE, E::NOTSOCK, E::NOTSUP, E::NOTTY, E::NXIO, E::OVERFLOW,
    E::OWNERDEAD, E::PERM, E::PIPE, E::PROTO, E::PROTONOSUPPORT, E::PROTOTYPE, E::RANGE, E::ROFS,
    E::SPIPE, E::SRCH, E::STALE, E::TIMEDOUT, E::TXTBSY, E::XDEV,
];

/// Returns the number of an error. An error that WASI lacks becomes `EIO`.
pub(super) fn number(error: E) -> u16 {
    ERRORS.iter().position(|known| *known == error).map_or_else(|| number(E::IO), |n| n as u16 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_those_of_the_standard() {
        let errors = [E::ACCESS, E::MFILE, E::NOENT, E::PERM, E::XDEV, E::NOMEDIUM];
        assert_eq!(errors.map(number), [2, 33, 44, 63, 75, 29]);
    }
}
