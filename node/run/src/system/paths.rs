//! The calls that open, create, move and remove files.
//!
//! A path is resolved and checked first. The operation then follows no symlink, so another process
//! cannot redirect it after the check.

use std::path::PathBuf;

use platform::{
    paths::folded,
    posix::{
        fs::{self, AtFlags, Mode, OFlags},
        io::{Errno, Result},
    },
};

use super::{
    Call, Guest,
    attributes::{READ, WRITE, descriptor_flags, select},
    descriptors::{Descriptor, Rights, Role},
    lookup::{Entry, Name},
    plain,
};
use crate::{
    resolve::{access_mode, open_exactly, wants_directory},
    view::{Target, Use},
};

/// The bits of the WASI type `oflags`, beginning with the lowest.
const OPEN_FLAGS: [OFlags; 4] = [OFlags::CREATE, OFlags::DIRECTORY, OFlags::EXCL, OFlags::TRUNC];

/// A rename of a file that the program has not created.
pub(super) struct Move {
    from: PathBuf,
    to: PathBuf,
}

impl Call<'_> {
    pub(super) fn path_open(
        &mut self,
        fd: u32,
        lookup: u32,
        path: u32,
        len: u32,
        open_flags: u32,
        rights: u64,
        _inheriting: u64,
        flags: u32,
        to: u32,
    ) -> Result<()> {
        self.memory.slice(to, 4)?;
        let mut name = self.name(fd, path, len)?.following(lookup);
        let flags = select(&OPEN_FLAGS, open_flags)? | descriptor_flags(flags)?;
        let rights = Rights { reads: rights & READ != 0, writes: rights & WRITE != 0 };
        if flags.contains(OFlags::CREATE) && wants_directory(&name.text) {
            return Err(Errno::ISDIR);
        }
        if flags.contains(OFlags::CREATE | OFlags::EXCL) {
            name.follows = false;
            self.guest.allow_private(&name);
        }
        let changes = rights.writes || flags.intersects(OFlags::CREATE | OFlags::TRUNC);
        let purpose = if changes { Use::Write } else { Use::Read };
        let open = |guest: &mut Guest, target| guest.open(target, flags, rights);
        let opened = self.guest.with_target(&name, purpose, open, Descriptor::attributes)?;
        self.memory.put_u32(to, self.guest.descriptors.add(opened)?)
    }

    pub(super) fn path_create_directory(&mut self, fd: u32, path: u32, len: u32) -> Result<()> {
        let name = self.name(fd, path, len)?;
        let guest = &mut *self.guest;
        guest.allow_private(&name);
        let entry = Entry::open(guest.find(&name, Use::Write)?, Errno::EXIST)?;
        if let Some(view) = &guest.view {
            view.check_new_directory(&entry.path)?;
        }
        let lock = plain::lock_for(&entry.path, &mut guest.descriptors)?;
        fs::mkdirat(&entry.directory, entry.name(), guest.creation_mode.unwrap_or(0o777.into()))?;
        if let Some(lock) = lock {
            guest.directory_locks.insert(entry.path, lock);
        }
        Ok(())
    }

    pub(super) fn path_remove_directory(&mut self, fd: u32, path: u32, len: u32) -> Result<()> {
        let entry = self.guest.entry(&self.name(fd, path, len)?, Use::Move)?;
        self.guest.directory_locks.remove(&entry.path);
        fs::unlinkat(&entry.directory, entry.name(), AtFlags::REMOVEDIR)
    }

    pub(super) fn path_unlink_file(&mut self, fd: u32, path: u32, len: u32) -> Result<()> {
        let name = self.name(fd, path, len)?;
        let entry = self.guest.entry(&name, Use::Move)?;
        check_slash(&name, &entry)?;
        fs::unlinkat(&entry.directory, entry.name(), AtFlags::empty())
    }

    pub(super) fn path_rename(
        &mut self,
        fd: u32,
        path: u32,
        len: u32,
        new_fd: u32,
        new_path: u32,
        new_len: u32,
    ) -> Result<()> {
        let old_name = self.name(fd, path, len)?;
        let new_name = self.name(new_fd, new_path, new_len)?;
        let old = self.guest.entry(&old_name, Use::Move)?;
        let new = self.guest.entry(&new_name, Use::Move)?;
        // Both names must fit the file that moves.
        check_slash(&old_name, &old)?;
        check_slash(&new_name, &old)?;
        if let Some(view) = &self.guest.view {
            view.check_rename(&old.path, &new.path)?;
        }
        self.guest.keep_permissions(&old, &new);
        // A name that differs only in case resolves to the old one.
        let respelled = new_name.text.file_name().filter(|passed| {
            old.path == new.path && folded(passed.as_ref()) == folded(new.name().as_ref())
        });
        fs::renameat(&old.directory, old.name(), &new.directory, respelled.unwrap_or(new.name()))?;
        self.guest.descriptors.moved(&old.path, &new.path);
        Ok(())
    }

    pub(super) fn path_readlink(
        &mut self,
        fd: u32,
        path: u32,
        len: u32,
        buffer: u32,
        room: u32,
        to: u32,
    ) -> Result<()> {
        let read = |_: &mut Guest, target| {
            let entry = Entry::open(target, Errno::INVAL)?;
            Ok((fs::readlinkat(&entry.directory, entry.name(), [])?, entry))
        };
        let attributes = |(_, entry): &(_, Entry)| {
            fs::statat(&entry.directory, entry.name(), AtFlags::SYMLINK_NOFOLLOW)
        };
        let name = self.name(fd, path, len)?;
        let (target, _) = self.guest.with_target(&name, Use::Inspect, read, attributes)?;
        let part = &target.as_bytes()[..target.count_bytes().min(room as usize)];
        self.memory.put(buffer, part)?;
        self.memory.put_u32(to, part.len() as u32)
    }

    pub(super) fn path_symlink(
        &mut self,
        target: u32,
        target_len: u32,
        fd: u32,
        path: u32,
        len: u32,
    ) -> Result<()> {
        let target = self.memory.path(target, target_len)?;
        let link = self.new_link(fd, path, len)?;
        match &self.guest.view {
            Some(view) => view.check_symlink(&link.path)?,
            // The program's `/` is not the host's.
            None if target.is_absolute() => return Err(Errno::PERM),
            None => {}
        }
        fs::symlinkat(target, &link.directory, link.name())?;
        if let Some(view) = &self.guest.view
            && let Err(error) = view.record_links(&link.path)
        {
            // A later run would trust a link that has no record.
            fs::unlinkat(&link.directory, link.name(), AtFlags::empty())?;
            return Err(error);
        }
        Ok(())
    }

    pub(super) fn path_link(
        &mut self,
        fd: u32,
        lookup: u32,
        path: u32,
        len: u32,
        new_fd: u32,
        new_path: u32,
        new_len: u32,
    ) -> Result<()> {
        let old = self.guest.entry(&self.name(fd, path, len)?.following(lookup), Use::Write)?;
        let new = self.new_link(new_fd, new_path, new_len)?;
        if let Some(view) = &self.guest.view {
            view.check_hard_link(&old.path, &new.path)?;
        }
        fs::linkat(&old.directory, old.name(), &new.directory, new.name(), AtFlags::empty())
    }

    fn new_link(&mut self, fd: u32, path: u32, len: u32) -> Result<Entry> {
        let name = self.name(fd, path, len)?;
        let entry = self.guest.entry(&name, Use::Write)?;
        if wants_directory(&name.text) && !entry.path.is_dir() {
            Err(Errno::NOENT)
        } else {
            Ok(entry)
        }
    }
}

/// A name that ends in a slash fits only a directory, and not a symlink to one.
fn check_slash(name: &Name, entry: &Entry) -> Result<()> {
    let is_wrong = wants_directory(&name.text)
        && entry.path.symlink_metadata().is_ok_and(|metadata| !metadata.is_dir());
    if is_wrong { Err(Errno::NOTDIR) } else { Ok(()) }
}

impl Guest {
    /// Gives a new file the permissions that its program cannot copy from the one that it replaces.
    fn keep_permissions(&mut self, old: &Entry, new: &Entry) {
        if !self.created.remove(&old.path) {
            self.moved = Some(Move { from: old.path.clone(), to: new.path.clone() });
            return;
        }
        if !self.is_greeted {
            plain::inherit_mode(old, new);
        }
        let backup = self.moved.take().filter(|moved| moved.from == new.path);
        plain::inherit_acl(&old.path, backup.as_ref().map_or(&new.path, |moved| &moved.to));
    }

    /// Lets the program create a private file in `/tmp`. Many programs pass that directory to
    /// `mkstemp`, whatever `TMPDIR` is.
    fn allow_private(&self, name: &Name) {
        let is_private = self.creation_mode.is_some_and(|mode| Mode::RWXU.contains(mode));
        if is_private && let Some(view) = &self.view {
            view.claim_in_tmp(&name.text);
        }
    }

    fn open(&mut self, target: Target, flags: OFlags, rights: Rights) -> Result<Descriptor> {
        let Rights { reads, writes } = rights;
        let is_directory = flags.contains(OFlags::DIRECTORY);
        match target {
            Target::File { path, writable } => {
                let access = access_mode(reads, writes);
                if !self.is_greeted && access == OFlags::RDWR {
                    plain::check_unlocked(&path, &self.directory_locks)?;
                }
                let is_new = flags.contains(OFlags::CREATE) && !path.exists();
                let mode = self.creation_mode.unwrap_or(0o666.into());
                let fd = open_exactly(&path, flags | access, mode)?;
                if is_new && self.created.len() < plain::CREATED_MAX {
                    self.created.insert(path.clone());
                }
                let rights = Rights { reads: reads || !writes, writes };
                Ok(Descriptor::new(fd, Role::File { path, writable }, rights))
            }
            // Programs open the directory of a file to sync it.
            Target::Passage(path) if !writes && (is_directory || self.is_greeted) => {
                let open = |flags| open_exactly(&path, flags | OFlags::DIRECTORY, Mode::empty());
                let fd = open(OFlags::RDONLY).or_else(|_| open(fs::PASS_THROUGH))?;
                Ok(Descriptor::new(fd, Role::Passage(path), Rights::READ))
            }
            Target::Passage(path) => {
                Err(self.view.as_ref().map_or(Errno::PERM, |view| view.refuse_listing(&path)))
            }
            _ if is_directory => Err(Errno::NOTDIR),
            Target::Stdio(fd) => self.descriptors.get(fd)?.duplicate(),
            Target::Stream(stream) => {
                Ok(Descriptor::new(stream.open(reads, writes)?, Role::Stream, rights))
            }
        }
    }
}
