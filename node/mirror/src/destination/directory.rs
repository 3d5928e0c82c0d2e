//! A mirror in a directory. A lock makes its writes conditional.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use protocol::limits::EVIDENCE_BYTES_MAX;
use store::Store;
use tempfile::TempDir;

use super::{Storage, Tagged};

/// The private directory for new files, if the store is on another file system.
const STAGING: &str = ".assize-tmp";

pub(super) struct Directory {
    root: PathBuf,
    /// A killed writer leaves a signed feed that the next one contradicts. No server or commit may
    /// pick up that file, so it is written in the store.
    scratch: TempDir,
}

impl Directory {
    pub(super) fn new(root: &Path, store: &Store) -> io::Result<Self> {
        fs::create_dir_all(root)?;
        let directory = Self { root: root.into(), scratch: store.temp_dir()? };
        directory.lock().map(|_| directory)
    }

    fn lock(&self) -> io::Result<File> {
        let lock = platform::locks::hold(&self.root)?;
        local::cache::remove(&self.root.join(STAGING)).map(|()| lock)
    }
}

impl Storage for Directory {
    fn exists(&self, path: &str) -> io::Result<bool> {
        fs::exists(self.root.join(path))
    }

    fn read(&self, path: &str) -> io::Result<Option<Tagged>> {
        let content = match File::open(self.root.join(path)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => crate::read_limited(file?, EVIDENCE_BYTES_MAX)?,
        };
        let tag = blake3::hash(&content).to_string();
        Ok(Some(Tagged { content, tag }))
    }

    fn replace(&self, path: &str, old: Option<&str>, content: &[u8]) -> io::Result<bool> {
        let _lock = self.lock()?;
        if self.read(path)?.map(|file| file.tag).as_deref() != old {
            return Ok(false);
        }
        let target = self.root.join(path);
        let parent = target.parent().unwrap_or(&self.root);
        fs::create_dir_all(parent)?;
        let write_through = |directory: &Path| {
            // A file gets its group and its ACL from the directory in which it is created.
            let (mut file, empty) = tempfile::Builder::new()
                .make_in(parent, |path| File::create_new(path))?
                .into_parts();
            let hidden = directory.join("new");
            platform::files::rename(&empty, &hidden)?;
            file.write_all(content)?;
            file.sync_all()?;
            platform::files::rename(&hidden, &target)
        };
        match write_through(self.scratch.path()) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                let staging = self.root.join(STAGING);
                platform::files::private_directory().create(&staging)?;
                write_through(&staging).and(local::cache::remove(&staging))?;
            }
            result => result?,
        }
        platform::files::sync_directory(parent)?;
        platform::files::sync_directory(&self.root).map(|()| true)
    }

    fn is_conditional(&self) -> io::Result<bool> {
        Ok(true)
    }
}
