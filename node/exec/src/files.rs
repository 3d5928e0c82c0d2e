//! The files that a worker gives to the sandbox.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use platform::files::Positioned as _;
use protocol::nar;
use sandbox::{Disk, DiskFile, vfs::Archive};

struct Mapped(store::Archive);

pub(super) fn open_archive(path: &Path) -> io::Result<Arc<dyn Archive>> {
    Ok(Arc::new(Mapped(store::Archive::open(path).map_err(io::Error::other)?)))
}

impl Archive for Mapped {
    fn bytes(&self) -> &[u8] {
        self.0.bytes()
    }

    fn index(&self) -> &nar::Index {
        self.0.index()
    }
}

/// A directory for unnamed files.
pub(super) struct Scratch(pub(super) PathBuf);

struct Unnamed(File);

impl Disk for Scratch {
    fn create(&self) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(Unnamed(tempfile::tempfile_in(&self.0)?)))
    }
}

impl DiskFile for Unnamed {
    fn read_exact_at(&self, to: &mut [u8], at: u64) -> io::Result<()> {
        self.0.read_exact_at(to, at)
    }

    fn write_all_at(&self, from: &[u8], at: u64) -> io::Result<()> {
        self.0.write_all_at(from, at)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }
}
