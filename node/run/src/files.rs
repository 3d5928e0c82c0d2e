//! Applies a [`View`] to a component.

use std::io;

use component::{Entry, Files, Lookup, Place, Purpose};
use platform::{
    paths::from_program,
    posix::io::{Errno, into_file, standard},
};

use crate::{
    resolve::open_parent,
    view::{Target, Use, View},
};

impl View {
    fn target(&self, Lookup { from, path, follows, purpose }: Lookup<'_>) -> io::Result<Target> {
        let purpose = match purpose {
            Purpose::Read => Use::Read,
            Purpose::Write => Use::Write,
            Purpose::Move => Use::Move,
        };
        self.settle_claims();
        Ok(self.look_up(
            from,
            &from_program(path.as_bytes()).ok_or(Errno::INVAL)?,
            follows,
            purpose,
        )?)
    }
}

impl Files for View {
    fn find(&self, lookup: Lookup<'_>) -> io::Result<Place<'_>> {
        let reads = lookup.purpose == Purpose::Read;
        Ok(match self.target(lookup)? {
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
                Ok(self.check_rename(&old, &new)?)
            }
            _ => Ok(()),
        }
    }
}
