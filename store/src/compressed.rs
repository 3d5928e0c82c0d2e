//! The compressed copies of archives that a node has served. A copy goes when its archive does.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use protocol::id::NarHash;

use crate::{Store, disk, marks};

#[doc(hidden)]
impl Store {
    /// Returns the directory of the temporary files.
    pub fn temp_path(&self) -> &Path {
        &self.home.tmp
    }

    pub fn compressed_copy(&self, nar: &NarHash) -> Option<File> {
        File::open(self.compressed_path(nar)).ok()
    }

    /// Removes all copies, to free the disk. Those that are in use may stay.
    pub fn remove_compressed_copies(&self) {
        let _ = fs::remove_dir_all(&self.home.compressed);
    }

    /// Saves the copy that `compress` writes from an intact archive.
    pub fn add_compressed_copy(
        &self,
        nar: &NarHash,
        compress: impl FnOnce(File, &mut File) -> io::Result<()>,
    ) -> io::Result<()> {
        self.check_nar(nar).map_err(io::Error::other)?;
        let mut copy = tempfile::NamedTempFile::new_in(&self.home.tmp)?;
        compress(File::open(self.nar_path(nar))?, copy.as_file_mut())?;
        disk::sync_file(copy.as_file())?;

        fs::create_dir_all(&self.home.compressed)?;
        platform::files::replace(copy, self.compressed_path(nar))?;
        // The archive may have been collected in the meantime.
        if !self.contains(nar) {
            self.remove_compressed_copy(nar);
        }
        Ok(())
    }
}

impl Store {
    fn compressed_path(&self, nar: &NarHash) -> PathBuf {
        marks::path(&self.home.compressed, nar)
    }

    pub(crate) fn remove_compressed_copy(&self, nar: &NarHash) {
        // Most archives have no copy.
        let _ = fs::remove_file(self.compressed_path(nar));
    }
}
