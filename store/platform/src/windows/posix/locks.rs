//! File locks. Windows cannot change a part of a lock, so it is released and taken again.

use std::{
    collections::BTreeMap,
    fs::File,
    io::Seek as _,
    ops::Range,
    sync::{Arc, Mutex, Weak},
};

use super::io::{Errno, Held, OwnedFd, Records, Result};
use crate::windows::{
    files,
    records::{END, lock, unlock},
};

/// Types of record locks, by their numbers in requests.
const WRITING: i64 = 1;
const UNLOCKED: i64 = 2;

impl Records {
    /// Returns the locks that this process holds on the file of a descriptor.
    fn for_descriptor(fd: &OwnedFd) -> Result<Arc<Self>> {
        static ALL: Mutex<BTreeMap<(u64, u64), Weak<Records>>> = Mutex::new(BTreeMap::new());
        let file = fd.disk()?.try_clone()?;
        let mut all = ALL.lock().map_err(|_| Errno::IO)?;
        all.retain(|_, records| records.strong_count() > 0);
        let known = all.entry(files::identity(&files::information(&file)?)).or_default();
        let records =
            known.upgrade().unwrap_or_else(|| Self { file, held: Mutex::default() }.into());
        *known = Arc::downgrade(&records);
        Ok(fd.state().records.insert(records).clone())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlockOperation {
    NonBlockingLockShared,
    NonBlockingLockExclusive,
    Unlock,
}

pub fn flock(fd: &OwnedFd, operation: FlockOperation) -> Result<()> {
    if operation == FlockOperation::Unlock {
        return fd.disk().map(files::unlock);
    }
    let locked =
        files::lock(fd.disk()?, operation == FlockOperation::NonBlockingLockExclusive, false);
    Ok(locked.map_err(std::io::Error::from)?)
}

pub fn lock_record(
    fd: &OwnedFd,
    only_asks: bool,
    [kind, whence, start, len, holder]: [&mut i64; 5],
) -> Result<()> {
    let records = Records::for_descriptor(fd)?;
    let file = &records.file;
    let held = &mut *records.held.lock().map_err(|_| Errno::IO)?;
    let range = range(fd.disk()?, *whence, *start, *len)?
        .filter(|_| (0..=UNLOCKED).contains(kind))
        .ok_or(Errno::INVAL)?;
    let overlaps = |other: &Held| other.range.start < range.end && range.start < other.range.end;
    *holder = 0;
    if only_asks {
        let is_free = held.iter().any(overlaps)
            || lock(file, &range, *kind == WRITING, false)?.then(|| unlock(file, &range)).is_some();
        *kind = if is_free { UNLOCKED } else { WRITING };
        return Ok(());
    }
    let old = Vec::from_iter(held.extract_if(.., |other| overlaps(other)));
    let mut new = Vec::new();
    for Held { range: old_range, is_exclusive } in &old {
        // The parts before and after the new range keep their lock.
        for part in [old_range.start..range.start, range.end..old_range.end] {
            if !part.is_empty() {
                new.push(Held { range: part, is_exclusive: *is_exclusive });
            }
        }
    }
    if *kind != UNLOCKED {
        new.push(Held { range, is_exclusive: *kind == WRITING });
    }
    unlock_all(file, &old);
    if take_all(file, new, held) {
        Ok(())
    } else if take_all(file, old, held) {
        Err(Errno::AGAIN)
    } else {
        // Another process was faster, and the program must not believe in its earlier lock.
        Err(Errno::IO)
    }
}

/// Takes all locks or none.
fn take_all(file: &File, wanted: Vec<Held>, held: &mut Vec<Held>) -> bool {
    let refused = wanted.iter().position(|Held { range, is_exclusive }| {
        !matches!(lock(file, range, *is_exclusive, false), Ok(true))
    });
    match refused {
        Some(count) => unlock_all(file, &wanted[..count]),
        None => held.extend(wanted),
    }
    refused.is_none()
}

fn unlock_all(file: &File, locks: &[Held]) {
    for Held { range, .. } in locks {
        unlock(file, range);
    }
}

/// Returns the bytes that the fields of a `struct flock` describe, or `None` if they are invalid.
fn range(mut file: &File, whence: i64, start: i64, len: i64) -> Result<Option<Range<u64>>> {
    let base = match whence {
        0 => 0,
        1 => file.stream_position()?,
        2 => file.metadata()?.len(),
        _ => return Ok(None),
    };
    let start = base.checked_add_signed(start).filter(|start| *start < END);
    let end =
        if len == 0 { Some(END) } else { start.and_then(|start| start.checked_add_signed(len)) };
    Ok(start.zip(end).map(|(a, b)| a.min(b)..a.max(b).min(END)))
}
