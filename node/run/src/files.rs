//! Applies a [`View`] to a component.

use std::{io, path::Path};

use component::{Entry, Files, Lookup, Place, Purpose};
use platform::{
    paths::from_program,
    posix::{
        fs::{FileType, Mode, chmodat, lstat},
        io::{Errno, into_file, standard},
    },
};

use crate::{
    resolve::{last_name, open_parent},
    view::{Target, Use, View},
};

/// The file from which a component reads one line of the terminal, without an echo.
const PASSWORD: &str = "dev/password";

impl View {
    fn target(&self, Lookup { from, path, follows, purpose }: Lookup<'_>) -> io::Result<Target> {
        let purpose = match purpose {
            Purpose::Read => Use::Read,
            Purpose::Write => Use::Write,
            Purpose::Move => Use::Move,
        };
        self.settle_claims();
        let path = from_program(path.as_bytes()).ok_or(Errno::INVAL)?;
        Ok(self.look_up(from, &path, follows, purpose)?)
    }
}

/// Denies other users what the replaced file denies them, because a component cannot set modes.
fn keep_private(moved: &Path, replaced: &Path) -> Result<(), Errno> {
    let modes @ [moved_mode, replaced_mode] = [lstat(moved)?.st_mode, lstat(replaced)?.st_mode];
    if modes.map(FileType::from_raw_mode) != [FileType::RegularFile; 2] {
        return Ok(());
    }
    let mode = Mode::from_raw_mode(moved_mode & (replaced_mode | 0o700) & 0o777);
    chmodat(&open_parent(moved)?, last_name(moved), mode)
}

impl Files for View {
    fn find(&self, lookup: Lookup<'_>) -> io::Result<Place<'_>> {
        let reads = lookup.purpose == Purpose::Read;
        let is_password = lookup.from.is_none() && lookup.path == PASSWORD && reads;
        let lookup = if is_password { Lookup { path: "dev/tty", ..lookup } } else { lookup };
        Ok(match self.target(lookup)? {
            Target::Stream(terminal) if is_password => Place::Stream(Box::new(move || {
                crate::screen::read_password(terminal.open(true, false)?)
            })),
            // The caller's terminal can be read through stdout too.
            Target::Stdio(fd) if reads != (fd == 0) => {
                Place::Stream(Box::new(|| Err(Errno::ACCESS.into())))
            }
            Target::File { path, writable } => Place::Entry(Entry {
                directory: into_file(open_parent(&path)?)?,
                is_writable: writable,
                path,
            }),
            Target::Passage(_) => Place::Passage,
            Target::Stdio(fd) => Place::Stream(Box::new(move || Ok(into_file(standard(fd)?)?))),
            Target::Stream(stream) => {
                Place::Stream(Box::new(move || Ok(into_file(stream.open(reads, !reads)?)?)))
            }
        })
    }

    fn check_move(&self, old: Lookup<'_>, new: Lookup<'_>) -> io::Result<()> {
        match (self.target(old)?, self.target(new)?) {
            (Target::File { path: old, .. }, Target::File { path: new, .. }) => {
                self.check_rename(&old, &new)?;
                // Usually nothing is replaced, and some file systems have no modes.
                let _ = keep_private(&old, &new);
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
