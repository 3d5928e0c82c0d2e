//! The locks that databases use, on whole files. Unlike ordinary record locks, these last until their
//! own descriptor is closed.

use std::{fs::File, io};

use nix::{errno::Errno, libc};

use super::system::record_lock;

/// Returns `false` if another lock is in the way.
pub fn try_lock(file: &File, is_exclusive: bool) -> io::Result<bool> {
    match record_lock(file, false, &mut whole_file(is_exclusive)) {
        Err(Errno::EAGAIN | Errno::EACCES) => Ok(false),
        result => Ok(result.map(|_| true)?),
    }
}

pub fn is_locked(file: &File) -> bool {
    let mut lock = whole_file(true);
    record_lock(file, true, &mut lock).is_ok() && lock.l_type != libc::F_UNLCK as libc::c_short
}

fn whole_file(is_exclusive: bool) -> libc::flock {
    let kind = if is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
    libc::flock { l_type: kind as _, l_whence: libc::SEEK_SET as _, l_start: 0, l_len: 0, l_pid: 0 }
}
