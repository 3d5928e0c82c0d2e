//! Garbage collection: removes archives and other files that are no longer needed.
//!
//! Archives do not refer to each other, so there are no references to follow. Archives that are
//! pinned or named by the caller are kept. The others are removed, oldest first. Facts are kept,
//! because they remain true and make it possible to download or rebuild a removed archive.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, Metadata},
    io,
    path::Path,
    sync::PoisonError,
    time::{Duration, SystemTime},
};

use protocol::id::{ActionId, NarHash};

use crate::{
    ArchiveInfo, Area, DiskError, Fact, GcOptions, GcReport, LookupError, Store,
    backend::Backend,
    disk::{self, IoContext as _},
    failed,
    journal::{newer, recover},
    lock::{Access, FileLock},
    retention::RetentionMarks,
};

/// Minimum age at which logs and temporary files are removed. Newer ones may belong to a running
/// process.
const TEMP_AGE_MIN: Duration = Duration::from_secs(24 * 3600);

/// Time after which an unused incomplete archive is removed, unless [`GcOptions::older_than`] is
/// set.
const PARTIAL_AGE_MIN: Duration = Duration::from_secs(7 * 24 * 3600);

#[doc(hidden)]
impl Store {
    /// Returns all archives in the store.
    pub fn archives(&self) -> Result<Vec<ArchiveInfo>, DiskError> {
        let (archives, _) = self.nars_here()?;
        Ok(archives)
    }

    /// Removes archives, unless they have been pinned or installed in the meantime. Like a garbage
    /// collection, this fails with [`LookupError::InUse`] while a command or a build uses the store.
    pub fn evict(&self, nars: &[NarHash]) -> Result<(), LookupError> {
        let in_use = FileLock::open(self.home.clients_lock())?;
        if !in_use.try_lock(Access::Exclusive)? {
            return Err(LookupError::InUse);
        }
        let roots = self.roots()?;
        for nar in nars.iter().filter(|nar| !roots.contains(nar)) {
            self.unlink_nar(nar)?;
        }
        Ok(())
    }
}

impl Store {
    /// Removes archives that are not pinned, installed, kept for the store's group or in
    /// [`GcOptions::keep`]. Also removes unused logs and temporary files.
    ///
    /// Archives that are added during garbage collection are kept. A removed archive remains
    /// readable by processes that have it open.
    ///
    /// Other processes may need archives that are not pinned. Garbage collection is therefore
    /// refused while another client has the store open, or while collection is
    /// [inhibited](Self::inhibit_gc). A dry run is never refused.
    ///
    /// New clients have to wait until garbage collection has finished. Other threads of this
    /// process are not taken into account, so the caller must make sure that they do not need
    /// unpinned archives. However, an incomplete archive ([`Store::partial`]) is never removed
    /// while a thread has it open.
    ///
    /// # Errors
    ///
    /// If the error is [`LookupError::InUse`], or if the pins cannot be read, nothing is removed.
    pub fn gc(&self, options: &GcOptions) -> Result<GcReport, LookupError> {
        self.gc_or_wait(options, || false)
    }

    /// Like [`Self::gc`], but calls `waiting` if the store is in use. If `waiting` returns `true`,
    /// blocks until the store is no longer in use. Other processes can still open the store in the
    /// meantime.
    pub fn gc_or_wait(
        &self,
        options: &GcOptions,
        waiting: impl FnOnce() -> bool,
    ) -> Result<GcReport, LookupError> {
        let _sweeping = self.gc_lock.lock().unwrap_or_else(PoisonError::into_inner);
        if options.dry_run {
            return self.sweep(options, SystemTime::now());
        }
        match &self.backend {
            Backend::Local(_) => {
                self.sweep_alone(&FileLock::open(self.home.clients_lock())?, options, waiting)
            }
            Backend::Remote(client) => {
                let report = self.sweep_alone(&client.in_use, options, waiting);
                client.in_use.lock(Access::Shared)?;
                report
            }
        }
    }

    /// Prevents garbage collection until the returned value is dropped. If a collection is already
    /// running, blocks until it finishes.
    ///
    /// An owner must call this function before it builds or downloads, because both operations use
    /// archives that are not pinned. Clients are always protected.
    pub fn inhibit_gc(&self) -> Result<FileLock, DiskError> {
        FileLock::acquire(self.home.clients_lock(), Access::Shared)
    }

    fn sweep_alone(
        &self,
        in_use: &FileLock,
        options: &GcOptions,
        waiting: impl FnOnce() -> bool,
    ) -> Result<GcReport, LookupError> {
        if !in_use.try_lock(Access::Exclusive)? {
            if !waiting() {
                return Err(LookupError::InUse);
            }
            in_use.lock(Access::Exclusive)?;
        }
        // No other process is using the store, so any remaining lock files were left by
        // killed processes.
        sweep_files(&self.home.running, false, |_, _| true)?;
        *self.added_during_gc.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(BTreeSet::new());
        let report = self.sweep(options, SystemTime::now());
        *self.added_during_gc.lock().unwrap_or_else(PoisonError::into_inner) = None;
        report
    }

    /// Returns the archives that are pinned or installed.
    #[doc(hidden)]
    pub fn roots(&self) -> Result<BTreeSet<NarHash>, LookupError> {
        let mut roots = crate::roots::protected(&self.home.root)?;
        // A full disk makes the index of a running node fail.
        let pins = self.pins().or_else(|error| self.pins_in_journal()?.ok_or(error))?;
        roots.extend(pins.into_values().flatten());
        Ok(roots)
    }

    /// Reads the pins without the index. Returns `None` if damage may hide a pin.
    fn pins_in_journal(&self) -> Result<Option<BTreeMap<String, BTreeSet<NarHash>>>, DiskError> {
        let dir = &self.home.journal;
        let mut pins = BTreeMap::new();
        let survey = recover::survey(dir, &recover::segments(dir)?, (1, 0), None, |_, payload| {
            match Fact::from_bytes(payload) {
                Ok(Fact::Pinned { name, nars }) => _ = pins.insert(name, nars),
                Ok(Fact::Unpinned { name }) => _ = pins.remove(&name),
                _ => {}
            }
        })?;
        Ok((survey.facts > 0 && survey.damage(survey.end).is_empty()).then_some(pins))
    }

    fn sweep(&self, options: &GcOptions, start: SystemTime) -> Result<GcReport, LookupError> {
        let mut keep = self.roots()?;
        keep.extend(&options.keep);
        keep.extend(RetentionMarks::new(&self.home.root).spared()?);
        let mut report = GcReport::default();
        let mut unwanted = Vec::new();
        let (nars, _) = self.nars_here()?;
        // A record of a newer version may be a kind of pin.
        let hashes = nars.iter().map(|nar| *nar.hash.as_bytes()).collect();
        keep.extend(
            newer::mentioned(&self.home.journal, &hashes)?.into_iter().map(NarHash::from_bytes),
        );
        for nar in nars {
            let old = is_older(start, nar.added_at, options.older_than.unwrap_or_default());
            if keep.contains(&nar.hash) || !old {
                report.kept.add(nar.size);
            } else {
                unwanted.push(nar);
            }
        }
        unwanted.sort_by_key(|nar| (nar.added_at, nar.hash));
        for nar in unwanted {
            if options.dry_run || self.unlink_nar(&nar.hash)? {
                report.nar_bytes += nar.size;
                report.nars.push(nar);
            } else {
                report.kept.add(nar.size);
            }
        }
        let swept: BTreeSet<NarHash> = report.nars.iter().map(|nar| nar.hash).collect();
        self.sweep_logs(options, start, &swept, &mut report)?;
        if !options.dry_run {
            self.sweep_copies()?;
        }
        report.temp = sweep_files(&self.home.tmp, options.dry_run, |_, metadata| {
            is_older(start, last_use(metadata), TEMP_AGE_MIN)
        })?;
        let age = options.older_than.unwrap_or(PARTIAL_AGE_MIN);
        let partial = sweep_files(&self.home.partial, options.dry_run, |path, metadata| {
            // An incomplete archive is locked while it is open.
            let free = || platform::locks::try_hold(path).is_ok();
            is_older(start, last_use(metadata), age) && free()
        })?;
        report.temp.files += partial.files;
        report.temp.bytes += partial.bytes;
        Ok(report)
    }

    /// Removes an archive that turned out to be useless. The archive is kept if a pin or a local
    /// execution refers to it. Returns `true` if the archive was removed.
    ///
    /// Callers must discard only archives that they added themselves, because the store does not
    /// know which archives other callers are about to use.
    pub fn discard(&self, hash: &NarHash) -> Result<bool, LookupError> {
        Ok(self.producers(hash)?.is_empty()
            && !self.roots()?.contains(hash)
            && self.unlink_nar(hash)?)
    }

    /// Removes an archive, unless it was added after garbage collection began. Returns `false` if
    /// the archive was kept.
    pub(crate) fn unlink_nar(&self, hash: &NarHash) -> Result<bool, DiskError> {
        let path = self.nar_path(hash);
        let added_archives = self.added_during_gc.lock().unwrap_or_else(PoisonError::into_inner);
        if added_archives.as_ref().is_some_and(|added| added.contains(hash)) {
            return Ok(false);
        }
        match fs::remove_file(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) if platform::files::is_busy(&e) => return Ok(false),
            other => other.context("remove", &path)?,
        }
        RetentionMarks::new(&self.home.root).forget_step(hash);
        self.remove_copies_of(hash);
        Ok(true)
    }

    /// Removes old logs of actions that failed or have no outputs left in the store.
    fn sweep_logs(
        &self,
        options: &GcOptions,
        start: SystemTime,
        swept: &BTreeSet<NarHash>,
        report: &mut GcReport,
    ) -> Result<(), LookupError> {
        let age = options.older_than.unwrap_or(TEMP_AGE_MIN).max(TEMP_AGE_MIN);
        let mut failed = None;
        let is_present = |nar: &NarHash| !swept.contains(nar) && self.contains(nar);
        report.logs = sweep_files(&self.home.logs, options.dry_run, |path, metadata| {
            let Some(id) = log_name(path) else { return false };
            is_older(start, modified(metadata), age)
                && match self.realisation(&id) {
                    Ok(None) => true,
                    Ok(Some(built)) => {
                        !built.outputs.values().any(|output| is_present(&output.nar))
                    }
                    Err(e) => {
                        failed.get_or_insert(e);
                        false
                    }
                }
        })?;
        failed.map_or(Ok(()), Err)
    }

    /// Returns the stored archives, and the files in `cas/` that are not archives.
    pub(crate) fn nars_here(
        &self,
    ) -> Result<(Vec<ArchiveInfo>, Vec<std::path::PathBuf>), DiskError> {
        let mut nars = Vec::new();
        let mut foreign = Vec::new();
        disk::walk(&self.home.cas, &mut |path, metadata| match nar_name(&self.home.cas, path) {
            Some(hash) if metadata.is_file() => {
                nars.push(ArchiveInfo { hash, size: metadata.len(), added_at: modified(metadata) });
            }
            _ => foreign.push(path.to_owned()),
        })?;
        Ok((nars, foreign))
    }
}

/// Removes the files below `dir` for which `unwanted` returns `true`.
fn sweep_files(
    dir: &Path,
    dry_run: bool,
    mut unwanted: impl FnMut(&Path, &Metadata) -> bool,
) -> Result<Area, DiskError> {
    let mut area = Area::default();
    let mut failed = Ok(());
    disk::walk(dir, &mut |path, metadata| {
        if failed.is_ok() && unwanted(path, metadata) {
            match if dry_run { Ok(()) } else { fs::remove_file(path) } {
                Ok(()) => area.add(metadata.len()),
                Err(e) if platform::files::is_busy(&e) => {}
                error => failed = error.context("remove", path),
            }
        }
    })?;
    failed.map(|()| area)
}

/// Parses the hash in a path such as `cas/ab/cdef….nar`.
fn nar_name(cas: &Path, path: &Path) -> Option<NarHash> {
    // Refuse paths such as `cas/x/ab/cdef….nar`.
    let in_place = path.parent().and_then(Path::parent) == Some(cas);
    hex_name(path, "nar").filter(|_| in_place).and_then(|hex| NarHash::from_hex(&hex))
}

/// Parses the action id in a path such as `logs/ab/cdef….log`, or in the mark of its failure.
fn log_name(path: &Path) -> Option<ActionId> {
    hex_name(path, "log")
        .or_else(|| hex_name(path, failed::SUFFIX))
        .and_then(|hex| ActionId::from_hex(&hex))
}

fn hex_name(path: &Path, suffix: &str) -> Option<String> {
    let rest = path.file_name()?.to_str()?.strip_suffix(suffix)?.strip_suffix('.')?;
    let first = path.parent()?.file_name()?.to_str()?;
    (first.len() == 2).then(|| format!("{first}{rest}"))
}

fn is_older(now: SystemTime, then: SystemTime, age: Duration) -> bool {
    // A time in the future counts as recent. This can happen after the clock has been set back.
    now.duration_since(then).is_ok_and(|passed| passed >= age)
}

fn modified(metadata: &Metadata) -> SystemTime {
    metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH)
}

/// Returns the time at which a file was last written or read. Most file systems update the access
/// time at most once a day.
fn last_use(metadata: &Metadata) -> SystemTime {
    modified(metadata).max(metadata.accessed().unwrap_or(SystemTime::UNIX_EPOCH))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discarded_archive_is_kept_while_pinned() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let archive = protocol::nar::dump_file(Vec::new(), false, 1, &[7][..]).unwrap();
        let hash = store.add_archive(&archive[..], None, 1000).unwrap().hash;
        store.pin("mine", &[hash].into()).unwrap();
        assert!(!store.discard(&hash).unwrap() && store.contains(&hash));
        store.unpin("mine").unwrap();
        assert!(store.discard(&hash).unwrap() && !store.contains(&hash));
    }

    /// Checks that an archive survives if it is added between the listing and removal phases of
    /// garbage collection.
    #[test]
    fn archive_added_during_gc_is_kept() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let archive = |n: u8| protocol::nar::dump_file(Vec::new(), false, 1, &[n][..]).unwrap();
        let admit = |n| store.add_archive(&archive(n)[..], None, 1000).unwrap().hash;
        let old = admit(0);
        let again = admit(1);
        *store.added_during_gc.lock().unwrap() = Some(BTreeSet::new());
        let new = admit(2);
        admit(1);
        assert_eq!(
            [old, again, new].map(|hash| store.unlink_nar(&hash).unwrap()),
            [true, false, false]
        );
        assert_eq!([old, again, new].map(|hash| store.contains(&hash)), [false, true, true]);
    }
}
