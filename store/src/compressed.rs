//! The compressed copies of shared archives, and their patches. Each archive has a directory in
//! `compressed/`, which goes when the archive does.
//!
//! ```text
//! best, quick    the whole archive
//! piece-N        the body of a piece
//! nar-…          the patch from that base
//! ```
//!
//! An empty file records an attempt that has saved too little, so that nobody repeats it.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::{Arc, LazyLock, Mutex, PoisonError},
};

use platform::files::free_space;
use protocol::{compressed::WHOLE_ARCHIVE_BYTES_MAX, id::NarHash};

use crate::{Archive, DiskError, Store, compression, disk, marks};

/// Maximum number of requests that wait for a compression.
pub const COMPRESSIONS_WAITING_MAX: usize = 32;

/// Minimum free space that a copy leaves, in bytes.
const FREE_BYTES_MIN: u64 = 2 << 30;

/// Outsiders choose the requests, so a process compresses for one of them at a time.
static TURNS: LazyLock<Arc<Mutex<()>>> = LazyLock::new(Arc::default);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Form {
    Best,
    /// Stands in for [`Form::Best`] if a client has asked for a large archive before it was prepared.
    Quick,
    Piece(u64),
    Patch {
        base: NarHash,
    },
}

fn has_room(free: Option<u64>, size: u64) -> bool {
    free.is_none_or(|free| free >= size.saturating_add(FREE_BYTES_MIN))
}

#[doc(hidden)]
impl Store {
    /// Returns the directory of the temporary files.
    pub fn temp_path(&self) -> &Path {
        &self.home.tmp
    }

    /// Returns a copy that others may get.
    pub fn compressed_copy(&self, nar: &NarHash, form: Form) -> Option<File> {
        if !self.may_serve(nar, form) {
            return None;
        }

        let file = File::open(self.copy_path(nar, form)).ok()?;
        (file.metadata().ok()?.len() > 0).then_some(file)
    }

    /// Returns the whole archive for a client that is waiting, and compresses it if necessary.
    /// Returns `None` if the node lacks the time or the room for that.
    pub fn compressed_on_demand(&self, nar: &NarHash) -> io::Result<Option<File>> {
        let existing = || {
            self.compressed_copy(nar, Form::Best).or_else(|| self.compressed_copy(nar, Form::Quick))
        };
        if let Some(copy) = existing() {
            return Ok(Some(copy));
        }
        if !self.may_serve(nar, Form::Best) {
            return Ok(None);
        }

        // Each request that waits holds a further reference.
        let turns = TURNS.clone();
        if Arc::strong_count(&turns) > 1 + COMPRESSIONS_WAITING_MAX {
            return Ok(None);
        }
        let _turn = turns.lock().unwrap_or_else(PoisonError::into_inner);

        if fs::metadata(self.nar_path(nar))?.len() <= WHOLE_ARCHIVE_BYTES_MAX / 2 {
            self.prepare_whole(nar)?;
        } else if existing().is_none() {
            self.prepare_copy(nar, Form::Quick, |_, to| {
                // A mapped archive would count as resident memory.
                let from = File::open(self.nar_path(nar))?;
                zstd::stream::copy_encode(from, to, compression::QUICK_LEVEL)
            })?;
        }
        Ok(existing())
    }

    /// Makes the copy [`Form::Best`].
    pub fn prepare_whole(&self, nar: &NarHash) -> io::Result<()> {
        self.prepare_copy(nar, Form::Best, |archive, to| {
            to.write_all(&compression::compress_well(archive.bytes())?)
        })?;

        if self.compressed_copy(nar, Form::Best).is_some() {
            // Most archives have no such copy.
            let _ = fs::remove_file(self.copy_path(nar, Form::Quick));
        }
        Ok(())
    }

    pub fn prepare_patch(&self, nar: &NarHash, base: &NarHash) -> io::Result<()> {
        if nar == base || !self.contains(base) {
            return Ok(());
        }

        self.prepare_copy(nar, Form::Patch { base: *base }, |archive, to| {
            let base = self.open_intact(base)?;
            let patch = compression::make_patch(archive.bytes(), base.bytes())?;
            to.write_all(&patch.unwrap_or_default())
        })
    }

    /// Saves what `write` makes of an intact archive. Does nothing if that has been tried before, if
    /// nobody may get the copy, or if the disk is nearly full.
    pub fn prepare_copy(
        &self,
        nar: &NarHash,
        form: Form,
        write: impl FnOnce(&Archive, &mut File) -> io::Result<()>,
    ) -> io::Result<()> {
        let path = self.copy_path(nar, form);
        if path.exists() || !self.may_serve(nar, form) {
            return Ok(());
        }

        let archive = self.open_intact(nar)?;
        if !has_room(free_space(self.home()), archive.size()) {
            return Ok(());
        }

        let mut copy = tempfile::NamedTempFile::new_in(&self.home.tmp)?;
        write(&archive, copy.as_file_mut())?;
        if copy.as_file().metadata()?.len() > 0 {
            disk::sync_file(copy.as_file())?;
        }

        fs::create_dir_all(self.copies_path(nar))?;
        platform::files::replace(copy, path)?;
        // The archive may have been collected in the meantime.
        if !self.contains(nar) {
            self.remove_copies_of(nar);
        }
        Ok(())
    }

    /// Returns the bases for which a patch has been tried.
    pub fn patch_bases(&self, nar: &NarHash) -> Result<Vec<NarHash>, DiskError> {
        let copies = disk::list(&self.copies_path(nar))?;
        Ok(copies.iter().filter_map(|copy| marks::parse(&copy.file_name())).collect())
    }

    /// Returns an archive whose hash may be named to others as the base of a patch.
    pub fn open_base(&self, base: &NarHash) -> Option<Archive> {
        self.open_nar(base).ok().filter(|_| self.is_shared_nar(base))
    }

    /// Removes all copies, to free the disk. Those that are in use may stay.
    pub fn remove_compressed_copies(&self) {
        let _ = fs::remove_dir_all(&self.home.compressed);
    }
}

impl Store {
    /// A patch reveals parts of its base, so that must be shared too.
    fn may_serve(&self, nar: &NarHash, form: Form) -> bool {
        let has_private_base = matches!(form, Form::Patch { base } if !self.is_shared_nar(&base));
        self.is_shared_nar(nar) && self.contains(nar) && !has_private_base
    }

    fn open_intact(&self, nar: &NarHash) -> io::Result<Archive> {
        self.check_nar(nar).and_then(|()| self.open_nar(nar)).map_err(io::Error::other)
    }

    fn copies_path(&self, nar: &NarHash) -> PathBuf {
        marks::path(&self.home.compressed, nar)
    }

    fn copy_path(&self, nar: &NarHash, form: Form) -> PathBuf {
        let directory = self.copies_path(nar);
        match form {
            Form::Best => directory.join("best"),
            Form::Quick => directory.join("quick"),
            Form::Piece(number) => directory.join(format!("piece-{number}")),
            Form::Patch { base } => marks::path(&directory, &base),
        }
    }

    pub(crate) fn remove_copies_of(&self, nar: &NarHash) {
        // Most archives have no copy.
        let _ = fs::remove_dir_all(self.copies_path(nar));
    }

    /// Removes the copies of archives that have left the store, and the patches from such archives.
    pub(crate) fn sweep_copies(&self) -> Result<(), DiskError> {
        for entry in disk::list(&self.home.compressed)? {
            let Some(nar) = marks::parse::<NarHash>(&entry.file_name()) else { continue };
            if !self.contains(&nar) {
                self.remove_copies_of(&nar);
            }

            for base in self.patch_bases(&nar)?.into_iter().filter(|base| !self.contains(base)) {
                // A patch that is in use goes with the next collection.
                let _ = fs::remove_file(self.copy_path(&nar, Form::Patch { base }));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::{io::Read as _, thread, time::Duration};

    use protocol::nar;

    use super::*;
    use crate::GcOptions;

    /// Adds an archive that differs from the other versions only in its last byte.
    fn add_version(store: &Store, version: u8, len: usize) -> NarHash {
        let mut content = vec![version; len];
        blake3::Hasher::new().finalize_xof().fill(&mut content[..len - 1]);
        let bytes = nar::dump_file(Vec::new(), false, len as u64, &content[..]).unwrap();
        store.add_archive(&bytes[..], None, u64::MAX).unwrap().hash
    }

    fn store_with_versions() -> (tempfile::TempDir, Store, [NarHash; 2]) {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let versions = [1, 2].map(|version| add_version(&store, version, 50_000));
        (home, store, versions)
    }

    #[test]
    fn patch_needs_both_archives_to_be_shared() {
        for private in [0, 1] {
            let (_home, store, versions @ [base, new]) = store_with_versions();
            store.share(None, [&versions[1 - private]]).unwrap();
            store.prepare_patch(&new, &base).unwrap();
            assert_eq!(store.patch_bases(&new).unwrap(), []);

            store.share(None, &versions).unwrap();
            store.prepare_patch(&new, &base).unwrap();
            assert!(store.compressed_copy(&new, Form::Patch { base }).is_some());

            fs::remove_file(marks::path(&store.home.shared, &versions[private])).unwrap();
            assert!(store.compressed_copy(&new, Form::Patch { base }).is_none());
        }
    }

    #[test]
    fn patch_is_collected_with_either_archive() {
        for kept in [0, 1] {
            let (_home, store, versions @ [base, new]) = store_with_versions();
            store.share(None, &versions).unwrap();
            store.prepare_patch(&new, &base).unwrap();
            store.pin("kept", &[versions[kept]].into()).unwrap();
            assert_eq!(store.patch_bases(&new).unwrap(), [base]);

            let all = GcOptions { older_than: Some(Duration::ZERO), ..GcOptions::default() };
            store.gc(&all).unwrap();
            assert_eq!(store.patch_bases(&new).unwrap(), []);
        }
    }

    #[test]
    fn useless_copy_is_tried_once_and_never_served() {
        let (_home, store, [nar, _]) = store_with_versions();
        store.share(None, [&nar]).unwrap();

        store.prepare_copy(&nar, Form::Piece(0), |_, _| Ok(())).unwrap();
        store.prepare_copy(&nar, Form::Piece(0), |_, _| panic!("a second attempt")).unwrap();
        assert!(store.compressed_copy(&nar, Form::Piece(0)).is_none());
    }

    #[test]
    fn copy_leaves_two_gibibytes_free() {
        assert!(has_room(Some((2 << 30) + 100), 100));
        assert!(!has_room(Some((2 << 30) + 100), 101));
    }

    /// One test covers both, because the turns belong to the process.
    #[test]
    fn requests_take_turns_and_get_a_quick_copy_until_the_best_exists() {
        let (_home, store, _) = store_with_versions();
        let nar = add_version(&store, 3, WHOLE_ARCHIVE_BYTES_MAX as usize);
        assert!(store.compressed_on_demand(&nar).unwrap().is_none());
        store.share(None, [&nar]).unwrap();

        let turn = TURNS.lock().unwrap();
        thread::scope(|scope| {
            for _ in 0..COMPRESSIONS_WAITING_MAX {
                scope.spawn(|| store.compressed_on_demand(&nar).unwrap().unwrap());
            }
            while Arc::strong_count(&TURNS) <= COMPRESSIONS_WAITING_MAX {
                thread::yield_now();
            }
            assert!(store.compressed_on_demand(&nar).unwrap().is_none());
            drop(turn);
        });
        assert!(store.compressed_copy(&nar, Form::Best).is_none());

        store.prepare_whole(&nar).unwrap();
        assert!(store.compressed_copy(&nar, Form::Quick).is_none());
        let copy = store.compressed_on_demand(&nar).unwrap().unwrap();
        let mut bytes = Vec::new();
        zstd::Decoder::new(copy).unwrap().read_to_end(&mut bytes).unwrap();
        assert_eq!(NarHash::from_archive(&bytes), nar);
    }
}
