//! Opening a store. Only one process can own a store at a time. Any corruption is repaired when the
//! store is opened.
//!
//! ```text
//! lock ─ taken ─▶ does the owner serve? ─ yes ─▶ become its client
//!  │                    └ no ─▶ wait, then try again
//!  │
//!  └ free ─▶ empty tmp/ ─▶ open the index ─▶ does it match the journal? ─ yes ─▶ apply new records
//!                            └ corrupted ─▶ quarantine, rebuild └ no ─▶ rebuild
//! ```

use std::{
    fs::{self},
    io,
    path::Path,
    sync::Mutex,
};

use crate::{
    Layout, Notice, OpenError, RebuildReason, Store,
    backend::{Backend, LocalBackend},
    client::Client,
    disk::{self, DiskError, IoContext as _, create_dir, sync_dir},
    home::Home,
    index::{Index, buffer::BufferedIndex, remove_torn_snapshots},
    journal::{
        Journal, newer,
        recover::{self, Survey},
    },
    link::{Entered, Link, Search, StoreEvent},
    lock::{Access, FileLock},
};

impl Store {
    /// Opens the store in the directory `home`, sharing it with other processes. Creates the store
    /// if it does not exist, and repairs any corruption.
    ///
    /// This process becomes the owner only if there is no other owner, and only for as long as it
    /// needs the store. Changes of ownership are transparent to the caller. Other processes cannot
    /// collect garbage until the store is dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read or written, or if the owner is running a
    /// different version.
    pub fn join(
        home: &Path,
        observer: impl Fn(StoreEvent<'_>) + Send + Sync + 'static,
    ) -> Result<Self, OpenError> {
        create_home(home)?;
        let home = Home::new(home);
        let link = Link::new(home.clone(), None, Box::new(observer));
        link.attach()?;
        Self::from_link(home, link)
    }

    /// Opens the store, making this process its owner until the returned value is dropped. If the
    /// current owner has merely joined the store, it gives up ownership and waits until the caller
    /// [serves](Self::serve) the store.
    ///
    /// # Errors
    ///
    /// Returns [`OpenError::Busy`] if another process already serves the store permanently.
    pub fn take_over(home: &Path, observer: impl Fn(StoreEvent<'_>)) -> Result<Self, OpenError> {
        create_home(home)?;
        let home = Home::new(home);
        let waiting = |pid| {
            observer(StoreEvent::from_delay(pid));
            true
        };
        let lock = Search::new(&home, waiting).take_over()?;
        Self::own(home, lock)
    }

    /// Opens the store, making this process its owner until the returned value is dropped. If
    /// another process is already serving the store, this process [joins](Self::join) as a client
    /// instead.
    ///
    /// If the owner does not respond, `waiting` is called with the owner's process id. If `waiting`
    /// returns `true`, this function waits until the store is available.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is in use, or cannot be read or written. Corruption is not an
    /// error: it is repaired, and reported in [`Store::notices`].
    pub fn open(home: &Path, waiting: impl FnOnce(Option<u32>) -> bool) -> Result<Self, OpenError> {
        create_home(home)?;
        let home = Home::new(home);
        match Search::new(&home, waiting).lock_or_connect()? {
            Entered::Owner(lock) => Self::own(home, lock),
            Entered::Client(stream) => {
                Self::from_link(home.clone(), Link::new(home, Some(stream), Box::new(|_| ())))
            }
        }
    }

    fn from_link(home: Home, link: Link) -> Result<Self, OpenError> {
        let in_use = FileLock::open(home.clients_lock())?;
        if !in_use.try_lock(Access::Shared)? {
            link.notify(StoreEvent::CollectingGarbage);
            in_use.lock(Access::Shared)?;
        }
        Ok(Self::new(home, Vec::new(), Backend::Remote(Box::new(Client::new(link, in_use)))))
    }

    /// Opens the journal and the index.
    pub(crate) fn own(mut home: Home, lock: FileLock) -> Result<Self, OpenError> {
        Layout::read(&home.root)?;
        for dir in [&home.cas, &home.journal, &home.logs] {
            create_dir(dir)?;
        }
        for dir in [&home.tmp, &home.quarantine, &home.shared, &home.running] {
            create_dir(dir)?;
        }
        // The directories may not be durable yet, because the process that created them may have
        // been killed before it synced them.
        sync_dir(&home.root)?;
        let mut notices = empty_temp(&home)?;
        let (journal, index) = match recover(&home, None, &mut notices) {
            // sled writes when it opens, but the commands that free space need the store.
            Err(OpenError::Index(error)) if error.is_full() => {
                discard_index(&home)?;
                home = home.with_temporary_index().ok_or(error)?;
                recover(&home, Some(RebuildReason::Failed), &mut notices)?
            }
            opened => opened?,
        };
        let local = LocalBackend::new(home.clone(), index, journal, lock);
        Ok(Self::new(home, notices, Backend::Local(Box::new(local))))
    }

    fn new(home: Home, notices: Vec<Notice>, backend: Backend) -> Self {
        Self {
            home,
            notices,
            backend,
            added_during_gc: Mutex::default(),
            gc_lock: Mutex::default(),
            durable_dirs: Mutex::default(),
        }
    }
}

/// Creates the store directory, accessible only to the current user. If the directory already
/// exists, removes any permissions granted to other users.
///
/// # Errors
///
/// Returns an error if the directory belongs to another user. Also returns an error if other users
/// could have written the files in it. Those users may have tampered with the machine code that
/// runs during builds.
pub fn create_home(root: &Path) -> Result<(), OpenError> {
    create_dir(root)?;
    let metadata = fs::metadata(root).context("read the metadata of", root)?;
    let exposure = platform::files::exposure(&metadata);
    if let Some(owner) = exposure.foreign_owner {
        return Err(OpenError::Foreign { path: root.into(), owner });
    }
    if exposure.is_writable && !disk::list(root)?.is_empty() {
        return Err(OpenError::Writable { path: root.into(), mode: exposure.mode });
    }
    if exposure.is_accessible || !platform::files::KNOWS_EXPOSURE && disk::list(root)?.is_empty() {
        platform::files::make_directory_private(root).context("set the permissions of", root)?;
    }
    Ok(())
}

/// Empties `tmp/`, unless clients may have files in it.
fn empty_temp(home: &Home) -> Result<Vec<Notice>, DiskError> {
    let lock = FileLock::open(home.clients_lock())?;
    // Take the lock only if necessary. While it is held, clients report that garbage collection is
    // running.
    match !disk::list(&home.tmp)?.is_empty() && lock.try_lock(Access::Exclusive)? {
        true => remove_contents(&home.tmp),
        false => Ok(Vec::new()),
    }
}

/// Removes everything in `tmp/`. No other process may be using the directory. Returns a notice for
/// each entry that could not be removed.
fn remove_contents(tmp: &Path) -> Result<Vec<Notice>, DiskError> {
    let mut left = Vec::new();
    for entry in disk::list(tmp)? {
        let path = entry.path();
        let removed = match entry.file_type() {
            Ok(kind) if kind.is_dir() => fs::remove_dir_all(&path),
            _ => fs::remove_file(&path),
        };
        if removed.is_err() {
            left.push(Notice::TempLeft { path });
        }
    }
    Ok(left)
}

/// Opens the journal and the index, repairs them, and applies any missing records to the index. If
/// `rebuild` is set, builds a new index.
pub(crate) fn recover(
    home: &Home,
    rebuild: Option<RebuildReason>,
    notices: &mut Vec<Notice>,
) -> Result<(Journal, BufferedIndex), OpenError> {
    // This comes first, so that the index of a newer journal stays unchanged, too.
    let segments = recover::segments(&home.journal)?;
    let known = recover::journal_id(&home.journal, &segments)?;
    let rebuild =
        rebuild.or_else(|| home.discarded_index().exists().then_some(RebuildReason::Failed));
    if rebuild.is_some() {
        discard_index(home)?;
    }
    let (mut index, mut reason) = match open_index(home, notices)? {
        (index, None) => (index, rebuild),
        (index, damaged) => (index, rebuild.or(damaged)),
    };

    let id = match known {
        Some(id) => id,
        None => random_id()?,
    };
    let from = match index.applied() {
        Ok(Some(applied))
            if applied.journal == id
                && recover::contains_record(&home.journal, applied.last, applied.crc)? =>
        {
            (applied.last.segment, applied.last.end())
        }
        unusable => {
            reason = reason.or(Some(match unusable {
                Ok(Some(_)) => RebuildReason::Mismatch,
                Ok(None) => RebuildReason::Unsynced,
                Err(_) => RebuildReason::Damaged,
            }));
            index = fresh_index(index, home)?;
            (1, 0)
        }
    };
    let (mut survey, mut index) = replay(home, &segments, from, id, index)?;
    if !survey.gaps.is_empty() {
        reason = Some(RebuildReason::JournalRepaired);
        // Discard the index before the locations change, because the process may be killed in
        // between.
        drop(index);
        discard_index(home)?;
        repair(home, id, &survey, notices)?;
        let (fresh, _) = open_index(home, notices)?;
        (survey, index) = replay(home, &recover::segments(&home.journal)?, (1, 0), id, fresh)?;
    }
    if let Some(torn) = survey.torn {
        let saved = recover::save_torn(&home.journal, &home.quarantine, torn)?;
        let (segment, at, to) = torn;
        notices.push(Notice::TornTail { segment, at, cut: to - at, saved });
    }
    notices
        .extend(survey.missing.iter().map(|segment| Notice::SegmentMissing { segment: *segment }));
    notices.extend(
        survey
            .unknown
            .iter()
            .map(|(segment, at)| Notice::UnknownFact { segment: *segment, at: *at }),
    );
    let tail = recover::open_tail(&home.journal, id, &survey)?;
    if let Some(reason) = reason
        && (survey.facts > 0 || reason == RebuildReason::Requested)
    {
        notices.push(Notice::IndexRebuilt { reason, facts: survey.facts });
    }
    Ok((Journal::new(home.journal.clone(), id, tail), index))
}

/// Opens the index. An index that sled cannot open is moved to the quarantine and replaced with a
/// new one.
fn open_index(
    home: &Home,
    notices: &mut Vec<Notice>,
) -> Result<(Index, Option<RebuildReason>), OpenError> {
    remove_torn_snapshots(&home.index).context("clean up", &home.index)?;
    match Index::open(&home.index, home.synced_mark()) {
        Ok(index) => Ok((index, None)),
        Err(e) if e.is_damage() => {
            let saved = disk::quarantine(&home.index, &home.quarantine)?;
            notices.push(Notice::IndexSaved { saved });
            Ok((Index::open(&home.index, home.synced_mark())?, Some(RebuildReason::Damaged)))
        }
        Err(e) => Err(e.into()),
    }
}

/// Replaces an unusable index with an empty one.
fn fresh_index(index: Index, home: &Home) -> Result<Index, OpenError> {
    if index.is_empty() {
        return Ok(index);
    }
    drop(index);
    discard_index(home)?;
    Ok(Index::open(&home.index, home.synced_mark())?)
}

/// Removes the index files. sled must not have them open.
pub(crate) fn discard_index(home: &Home) -> Result<(), DiskError> {
    let discarded = home.discarded_index();
    let ignore_missing = |done: io::Result<()>| match done {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    };
    ignore_missing(fs::remove_dir_all(&discarded)).context("remove", &discarded)?;
    // Rename the index first, because it must never be opened after some of its files have been
    // removed.
    ignore_missing(platform::files::rename(&home.index, &discarded))
        .context("move", &home.index)?;
    // The caller is about to modify the journal, so the old index must not reappear after a power
    // failure.
    sync_dir(&home.root)?;
    ignore_missing(fs::remove_dir_all(&discarded)).context("remove", &discarded)
}

/// Copies corrupted segments to the quarantine, and rewrites them from their intact records.
fn repair(
    home: &Home,
    id: [u8; 16],
    survey: &Survey,
    notices: &mut Vec<Notice>,
) -> Result<(), DiskError> {
    let lost = survey.gaps.iter().filter(|(_, from, to)| from != to);
    notices.extend(lost.map(|(segment, from, to)| Notice::JournalDamaged {
        segment: *segment,
        from: *from,
        to: *to,
    }));
    for segment in survey.damaged_segments() {
        let saved = recover::rewrite(&home.journal, segment, id, &home.tmp, &home.quarantine)?;
        notices.push(Notice::SegmentRewritten { segment, saved });
    }
    Ok(())
}

/// Applies the records in the journal to the index, starting at `from`.
fn replay(
    home: &Home,
    segments: &[u32],
    from: (u32, u32),
    id: [u8; 16],
    index: Index,
) -> Result<(Survey, BufferedIndex), OpenError> {
    let index = BufferedIndex::new(index, id);
    let mut applied = Ok(());
    let survey = recover::survey(&home.journal, segments, from, None, |record, _| {
        if applied.is_ok() {
            applied = index.push([record.clone()]);
        }
    })?;
    if let Err(error) = applied.and_then(|()| index.flush().map(drop)) {
        home.discard_failed_index();
        return Err(error.into());
    }
    if from == (1, 0) {
        newer::retain(&home.journal, &survey.guarded)?;
    }
    Ok((survey, index))
}

/// Returns a random id for a new journal.
fn random_id() -> Result<[u8; 16], DiskError> {
    let mut id = [0; 16];
    getrandom::fill(&mut id)
        .map_err(io::Error::other)
        .context("choose a random id for the", "journal".as_ref())?;
    Ok(id)
}
