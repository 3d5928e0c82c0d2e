//! Applies a [`View`] to a component.

use std::{fs::File, io, path::Path};

use component::{Entry, Files, Lookup, Place, Purpose};
use rustix::{
    fs::{Mode, OFlags, openat},
    io::Errno as Os,
};

use super::view::{Target, View};
use sandbox::errno::Errno;

impl Files for View {
    fn find(&self, lookup: Lookup<'_>) -> io::Result<Place<'_>> {
        let reads = lookup.purpose == Purpose::Read;
        Ok(match self.look_up(lookup).map_err(os_error)? {
            Target::File { base, path } => Place::Entry(Entry {
                directory: open_without_symlinks(path.parent().unwrap_or(&path))?,
                is_writable: self.bases()[base].writable,
                path,
            }),
            Target::Passage(_) => Place::Passage,
            stream @ (Target::Stdio(_) | Target::Stream(..)) => {
                Place::Stream(Box::new(move || {
                    stream.open_stream(reads, !reads).map(File::from).map_err(os_error)
                }))
            }
        })
    }

    fn check_move(&self, old: Lookup<'_>, new: Lookup<'_>) -> io::Result<()> {
        let check = || self.check_rename(&self.look_up(old)?, &self.look_up(new)?);
        check().map_err(os_error)
    }
}

/// Opens each directory in turn, so that another process cannot redirect a path after its check.
fn open_without_symlinks(directory: &Path) -> io::Result<File> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let root = rustix::fs::open("/", flags, Mode::empty())?;
    let mut names = directory.iter().skip(1);
    Ok(names.try_fold(root, |at, name| openat(at, name, flags, Mode::empty()))?.into())
}

fn os_error(errno: Errno) -> io::Error {
    io::Error::from(match errno {
        Errno::Noent => Os::NOENT,
        Errno::Notdir => Os::NOTDIR,
        Errno::Loop => Os::LOOP,
        Errno::Nametoolong => Os::NAMETOOLONG,
        _ => Os::PERM,
    })
}
