//! Finds the file that a descriptor and a path stand for, if the program may use it.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
};

use platform::posix::{
    fs::{Mode, Stat},
    io::{Errno, OwnedFd, Result},
};

use super::{Call, Guest, descriptors::Role};
use crate::{
    pins,
    resolve::{self, last_name, open_parent},
    view::{Stream, Target, Use},
};

/// A path as a program has passed it.
pub(super) struct Name {
    fd: u32,
    pub(super) text: PathBuf,
    /// `true` if a symlink in the last component is followed.
    pub(super) follows: bool,
}

impl Name {
    /// Applies a value of the WASI type `lookupflags`.
    pub(super) fn following(self, lookup: u32) -> Self {
        Self { follows: lookup & 1 != 0, ..self }
    }
}

/// A checked path with its open directory.
pub(super) struct Entry {
    pub(super) directory: OwnedFd,
    pub(super) path: PathBuf,
}

impl Entry {
    /// Opens the directory of a granted file. Fails with `otherwise` for any other target.
    pub(super) fn open(target: Target, otherwise: Errno) -> Result<Self> {
        let Target::File { path, .. } = target else { return Err(otherwise) };
        Ok(Self { directory: open_parent(&path)?, path })
    }

    pub(super) fn set_mode(&self, mode: Mode) -> Result<()> {
        platform::posix::fs::chmodat(&self.directory, self.name(), mode)
    }

    pub(super) fn name(&self) -> &OsStr {
        last_name(&self.path)
    }
}

impl Call<'_> {
    pub(super) fn name(&self, fd: u32, at: u32, len: u32) -> Result<Name> {
        Ok(Name { fd, text: self.memory.path(at, len)?, follows: false })
    }
}

impl Guest {
    /// Resolves a path, and checks that the program may use it for this purpose.
    pub(super) fn find(&mut self, name: &Name, purpose: Use) -> Result<Target> {
        if let Some(ambiguous) = self.view.as_ref().and_then(|view| view.ambiguous()) {
            self.end = Some(ambiguous.into());
            return Err(Errno::INVAL);
        }
        let Name { fd, text, follows } = name;
        let from = self.descriptors.get(*fd)?;
        match (&from.role, &self.view) {
            (Role::Root, Some(view)) => {
                let commands = self
                    .family
                    .commands
                    .as_ref()
                    .filter(|_| purpose == Use::Inspect && self.is_greeted);
                commands
                    .and_then(|commands| commands.inspect(view, &Path::new("/").join(text)))
                    .unwrap_or_else(|| view.look_up(None, text, *follows, purpose))
            }
            (Role::File { path, .. } | Role::Passage(path), Some(view)) => {
                view.look_up(Some(path), text, *follows, purpose)
            }
            (Role::File { path: top, writable }, None) => {
                let follows = purpose.follows(text, *follows)?;
                let path = resolve::beneath(top, text, follows)?;
                let moves = || path == *top || pins::below(&path).is_some();
                if (purpose.changes() && (!writable || pins::is_pin(&path)))
                    || (purpose == Use::Move && moves())
                {
                    return Err(Errno::PERM);
                }
                Target::File { path, writable: *writable }.spelled(text)
            }
            (Role::Stream, _) if *text == *"." => {
                let device = from.preopened.as_ref().and_then(|path| Stream::at(path.as_ref()));
                device.map(Target::Stream).ok_or(Errno::NOTDIR)
            }
            _ => Err(Errno::NOTDIR),
        }
    }

    pub(super) fn entry(&mut self, name: &Name, purpose: Use) -> Result<Entry> {
        Entry::open(self.find(name, purpose)?, Errno::PERM)
    }

    /// Calls `action` with a path's target. Most paths have no symlinks, so the first attempt does
    /// not look for any. `action` must fail with [`Errno::LOOP`] if it meets one. `attributes` returns
    /// those of the file that the action has found, which show whether it is a protected one.
    pub(super) fn with_target<T>(
        &mut self,
        name: &Name,
        purpose: Use,
        action: impl Fn(&mut Self, Target) -> Result<T>,
        attributes: impl Fn(&T) -> Result<Stat>,
    ) -> Result<T> {
        let action = |guest: &mut Self, target: Target| {
            if let (Some(view), Target::File { path, .. }) = (&guest.view, &target) {
                view.note_module(path);
            }
            action(guest, target)
        };
        let guess = match (&self.descriptors.get(name.fd)?.role, &self.view) {
            _ if purpose.changes() => None,
            (Role::Root, Some(view)) => view.shortcut(None, &name.text),
            (Role::File { path, .. }, Some(view)) => view.shortcut(Some(path), &name.text),
            (Role::File { path, writable }, None) => resolve::literally(path, &name.text, None)
                .map(|path| Target::File { path, writable: *writable }),
            _ => None,
        };
        let result = guess.map(|target| action(self, target));
        let is_ordinary = |found: &T| {
            let view = self.view.as_ref();
            view.is_none_or(|view| attributes(found).is_ok_and(|stat| !view.may_be_guarded(&stat)))
        };
        match result {
            Some(Ok(found)) if is_ordinary(&found) => Ok(found),
            Some(Err(error)) if ![Errno::LOOP, Errno::NOTDIR].contains(&error) => Err(error),
            _ => self.find(name, purpose).and_then(|target| action(self, target)),
        }
    }

    /// Returns the directory of a path, and the name in it. A walk asks for the same one many times.
    pub(super) fn recent_parent<'p>(&mut self, path: &'p Path) -> Result<(&OwnedFd, &'p OsStr)> {
        let entry = match self.recent.take().filter(|entry| entry.path.parent() == path.parent()) {
            Some(entry) => entry,
            None => Entry { directory: open_parent(path)?, path: path.into() },
        };
        Ok((&self.recent.insert(entry).directory, last_name(path)))
    }
}
