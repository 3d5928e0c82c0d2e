//! Exposes private functions to tests that feed them hostile input. Production code must not use
//! this module.

use std::{
    io,
    path::Path,
    pin::pin,
    task::{Context, Poll, Waker},
};

use sandbox::vfs::{Id, Quota, ROOT, Vfs};

use super::{
    files::open_archive,
    frames::{self, FrameError},
    job::{Answer, Frame},
};

/// Parses the complete output of a worker. Returns the kind and the bytes of each frame.
pub fn frames(mut bytes: &[u8]) -> Result<Vec<(u8, Vec<u8>)>, FrameError> {
    let mut found = Vec::new();
    loop {
        let next = pin!(frames::next(&mut bytes)).poll(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(next) = next else { unreachable!("reading from memory never waits") };
        let Some((kind, content)) = next? else { return Ok(found) };
        match kind {
            Frame::Log | Frame::Place => {}
            Frame::Step | Frame::Alarm => drop(serde_json::from_slice::<usize>(&content)?),
            Frame::Answer => drop(serde_json::from_slice::<Answer>(&content)?),
        }
        found.push((kind as u8, content));
    }
}

/// A file system with a single mounted archive.
pub struct Mounted {
    vfs: Vfs,
    first: u64,
}

impl Mounted {
    /// Opens the archive file at `path` and mounts it.
    pub fn open(path: &Path) -> io::Result<Self> {
        let archive = open_archive(path)?;
        let mut vfs = Vfs::new(0, Quota { bytes: 1 << 20, files: 100 }, None);
        let directory = vfs.fixture("in", true);
        vfs.mount(directory, "x", archive);
        let root =
            vfs.find(ROOT, b"in/x", false).map_err(|errno| io::Error::other(errno.to_string()))?;
        let first = vfs.stat(root).inode;
        Ok(Self { vfs, first })
    }

    /// Resolves `path` relative to `base`, which is the path of a directory in the archive. Returns
    /// the index of the node in the archive, or `None` if only the last component does not exist.
    ///
    /// Errors are returned as WASI error numbers.
    pub fn resolve(&self, base: &[u8], path: &[u8], follow: bool) -> Result<Option<u64>, u16> {
        let base = [b"in/x/", base].concat();
        let base = self.vfs.find(ROOT, &base, false).map_err(|errno| errno as u16)?;
        let place = self.vfs.resolve(base, path, follow).map_err(|errno| errno as u16)?;
        let inode = |id: Id| self.vfs.stat(id).inode - self.first;
        Ok(place.node.map(inode))
    }
}
