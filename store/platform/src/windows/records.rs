//! Locks on ranges of bytes.

use std::{fs::File, io, ops::Range, os::windows::io::AsRawHandle as _};

use windows_sys::Win32::{
    Foundation::ERROR_LOCK_VIOLATION,
    Storage::FileSystem as api,
    System::IO::{OVERLAPPED, OVERLAPPED_0_0},
};

use super::{checked, is_any};

/// No record reaches beyond this offset.
pub(super) const END: u64 = 1 << 61;

/// The bytes that SQLite locks, and never reads.
const DATABASE: Range<u64> = 1 << 30..(1 << 30) + 512;

pub fn try_lock(file: &File, is_exclusive: bool) -> io::Result<bool> {
    lock(file, &DATABASE, is_exclusive, false)
}

pub fn is_locked(file: &File) -> bool {
    [DATABASE, 0..END].iter().any(|range| {
        let result = lock(file, range, true, false);
        unlock(file, range);
        matches!(result, Ok(false))
    })
}

/// Returns the offset at which a range is really locked. Locked bytes cannot be used, so locks move
/// beyond the end of all files. A native program's lock on a whole file reaches there too.
fn locked_offset(range: &Range<u64>) -> u64 {
    if DATABASE.start <= range.start && range.end <= DATABASE.end {
        range.start
    } else {
        END + range.start
    }
}

/// Returns the low and the high 32 bits.
fn halves(number: u64) -> [u32; 2] {
    [number as u32, (number >> 32) as u32]
}

/// Returns `false` if another lock is in the way.
pub(super) fn lock(
    file: &File,
    range: &Range<u64>,
    is_exclusive: bool,
    waits: bool,
) -> io::Result<bool> {
    let flags = if is_exclusive { api::LOCKFILE_EXCLUSIVE_LOCK } else { 0 }
        | if waits { 0 } else { api::LOCKFILE_FAIL_IMMEDIATELY };
    let [low, high] = halves(locked_offset(range));
    let len = halves(range.end - range.start);
    let mut start = OVERLAPPED::default();
    start.Anonymous.Anonymous = OVERLAPPED_0_0 { Offset: low, OffsetHigh: high };
    // SAFETY: The file is synchronous, so the call does not keep `start`.
    match checked(unsafe {
        api::LockFileEx(file.as_raw_handle(), flags, 0, len[0], len[1], &mut start)
    }) {
        Err(error) if is_any(&error, &[ERROR_LOCK_VIOLATION]) => Ok(false),
        result => result.map(|()| true),
    }
}

/// Has no effect unless exactly this range is locked.
pub(super) fn unlock(file: &File, range: &Range<u64>) {
    let [start, len] = [locked_offset(range), range.end - range.start].map(halves);
    // SAFETY: The file is open.
    unsafe { api::UnlockFile(file.as_raw_handle(), start[0], start[1], len[0], len[1]) };
}
