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

const WRITING: i64 = 1;
const UNLOCKED: i64 = 2;

impl Records {
    fn of(fd: &OwnedFd) -> Result<Arc<Self>> {
        static ALL: Mutex<BTreeMap<(u64, u64), Weak<Records>>> = Mutex::new(BTreeMap::new());
        let (file, mut all) = (fd.disk()?.try_clone()?, ALL.lock().map_err(|_| Errno::IO)?);
        all.retain(|_, it| it.strong_count() > 0);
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
    let records = Records::of(fd)?;
    let (file, held) = (&records.file, &mut *records.held.lock().map_err(|_| Errno::IO)?);
    let range = range(fd.disk()?, *whence, *start, *len)?
        .filter(|_| (0..=UNLOCKED).contains(kind))
        .ok_or(Errno::INVAL)?;
    let overlaps = |it: &Held| it.0.start < range.end && range.start < it.0.end;
    *holder = 0;
    if only_asks {
        let is_free = held.iter().any(overlaps)
            || lock(file, &range, *kind == WRITING, false)?.then(|| unlock(file, &range)).is_some();
        *kind = if is_free { UNLOCKED } else { WRITING };
        return Ok(());
    }
    let old = Vec::from_iter(held.extract_if(.., |it| overlaps(it)));
    let outside =
        old.iter().flat_map(|(it, how)| [(it.start..range.start, *how), (range.end..it.end, *how)]);
    let new = outside
        .filter(|it| !it.0.is_empty())
        .chain((*kind != UNLOCKED).then(|| (range.clone(), *kind == WRITING)));
    old.iter().for_each(|it| unlock(file, &it.0));
    match take_all(file, new.collect(), held) {
        true => Ok(()),
        false if take_all(file, old, held) => Err(Errno::AGAIN),
        // Another process was faster, and the program must not believe in its earlier lock.
        false => Err(Errno::IO),
    }
}

/// Takes all locks or none.
fn take_all(file: &File, wanted: Vec<Held>, held: &mut Vec<Held>) -> bool {
    let refused = wanted.iter().position(|it| !matches!(lock(file, &it.0, it.1, false), Ok(true)));
    match refused {
        Some(count) => wanted[..count].iter().for_each(|it| unlock(file, &it.0)),
        None => held.extend(wanted),
    }
    refused.is_none()
}

fn range(mut file: &File, whence: i64, start: i64, len: i64) -> Result<Option<Range<u64>>> {
    let base = match whence {
        0 => 0,
        1 => file.stream_position()?,
        2 => file.metadata()?.len(),
        _ => return Ok(None),
    };
    let start = base.checked_add_signed(start).filter(|it| *it < END);
    let end = if len == 0 { Some(END) } else { start.and_then(|it| it.checked_add_signed(len)) };
    Ok(start.zip(end).map(|(a, b)| a.min(b)..a.max(b).min(END)))
}
