//! A program's descriptors. Each has a descriptor of the host, so locks and positions work as usual.

use std::{
    cell::OnceCell,
    path::{Path, PathBuf},
};

use platform::posix::{
    fs::{FileType, Stat, fstat},
    io::{Errno, OwnedFd, Result, fcntl_dupfd_cloexec},
};

/// Maximum number of open descriptors.
const DESCRIPTORS_MAX: usize = 65_536;

/// The kind of object that a descriptor refers to, which decides what a program may do with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Role {
    /// Stdin, stdout, stderr, or a pipe or device. Its flags and attributes belong to the caller.
    Stream,
    /// A pipe that a program has created.
    Pipe,
    Listener,
    Connection,
    /// The `/` of a program that has a view.
    Root,
    /// A directory on the way to granted files. Its listing has at most declared settings.
    Passage(PathBuf),
    File {
        path: PathBuf,
        writable: bool,
    },
}

/// The directions in which a program may transfer data through a descriptor.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rights {
    pub(super) reads: bool,
    pub(super) writes: bool,
}

impl Rights {
    pub(super) const READ: Self = Self { reads: true, writes: false };
    pub(super) const WRITE: Self = Self { reads: false, writes: true };
    pub(super) const BOTH: Self = Self { reads: true, writes: true };
}

#[derive(Debug)]
pub(crate) struct Descriptor {
    pub(super) fd: OwnedFd,
    pub(super) role: Role,
    pub(super) rights: Rights,
    /// `true` once the program has used this descriptor for a lock.
    pub(super) has_locked: bool,
    /// The name under which the program finds this descriptor when it starts.
    pub(super) preopened: Option<String>,
    /// The entries of a directory in WASI's encoding. The cookie of an entry is its offset.
    pub(super) listing: Option<Vec<u8>>,
    file_type: OnceCell<FileType>,
    is_terminal: OnceCell<bool>,
}

impl Descriptor {
    pub(super) fn new(fd: OwnedFd, role: Role, rights: Rights) -> Self {
        Self {
            fd,
            role,
            rights,
            has_locked: false,
            preopened: None,
            listing: None,
            file_type: OnceCell::new(),
            is_terminal: OnceCell::new(),
        }
    }

    pub(super) fn named(self, name: &str) -> Self {
        Self { preopened: Some(name.into()), ..self }
    }

    pub(super) fn duplicate(&self) -> Result<Self> {
        Ok(Self::new(fcntl_dupfd_cloexec(&self.fd, 3)?, self.role.clone(), self.rights))
    }

    pub(super) fn attributes(&self) -> Result<Stat> {
        let stat = fstat(&self.fd)?;
        self.file_type.get_or_init(|| FileType::from_raw_mode(stat.st_mode));
        Ok(stat)
    }

    pub(super) fn file_type(&self) -> FileType {
        *self.file_type.get_or_init(|| {
            fstat(&self.fd).map_or(FileType::Unknown, |stat| FileType::from_raw_mode(stat.st_mode))
        })
    }

    pub(super) fn is_terminal(&self) -> bool {
        *self.is_terminal.get_or_init(|| platform::posix::io::is_terminal(&self.fd))
    }

    /// Returns `true` if the program may use this descriptor in the direction of a standard stream.
    pub(super) fn serves_as(&self, number: u32) -> bool {
        let has_right = if number == 0 { self.rights.reads } else { self.rights.writes };
        has_right && self.file_type() != FileType::Directory
    }

    pub(super) fn is_socket(&self) -> bool {
        matches!(self.role, Role::Listener | Role::Connection)
    }

    /// Fails unless the program may change the file's mode, owner and times.
    pub(super) fn changeable(&self) -> Result<&OwnedFd> {
        let is_writable = matches!(self.role, Role::File { writable: true, .. });
        is_writable.then_some(&self.fd).ok_or(Errno::PERM)
    }
}

/// All of a program's descriptors, indexed by number.
#[derive(Debug, Default)]
pub(super) struct Descriptors(Vec<Option<Descriptor>>);

impl Descriptors {
    pub(super) fn get(&self, fd: u32) -> Result<&Descriptor> {
        self.0.get(fd as usize).and_then(Option::as_ref).ok_or(Errno::BADF)
    }

    pub(super) fn get_mut(&mut self, fd: u32) -> Result<&mut Descriptor> {
        self.0.get_mut(fd as usize).and_then(Option::as_mut).ok_or(Errno::BADF)
    }

    /// The caller may have opened stdout for reading too, so the host's own check is not enough.
    pub(super) fn readable(&self, fd: u32) -> Result<&Descriptor> {
        self.get(fd).ok().filter(|descriptor| descriptor.rights.reads).ok_or(Errno::BADF)
    }

    pub(super) fn writable(&self, fd: u32) -> Result<&Descriptor> {
        self.get(fd).ok().filter(|descriptor| descriptor.rights.writes).ok_or(Errno::BADF)
    }

    pub(super) fn lowest_free(&self, from: u32) -> Result<u32> {
        (from..DESCRIPTORS_MAX as u32).find(|fd| self.get(*fd).is_err()).ok_or(Errno::MFILE)
    }

    pub(super) fn add(&mut self, descriptor: Descriptor) -> Result<u32> {
        self.set(self.lowest_free(0)?, descriptor)
    }

    /// Closes any descriptor that had the number before.
    pub(super) fn set(&mut self, fd: u32, descriptor: Descriptor) -> Result<u32> {
        if fd as usize >= DESCRIPTORS_MAX {
            return Err(Errno::BADF);
        }
        self.0.resize_with(self.0.len().max(fd as usize + 1), || None);
        self.0[fd as usize] = Some(descriptor);
        Ok(fd)
    }

    pub(super) fn close(&mut self, fd: u32) -> Result<Descriptor> {
        self.0.get_mut(fd as usize).and_then(Option::take).ok_or(Errno::BADF)
    }

    /// Returns the paths of the open files and directories.
    pub(super) fn paths(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        self.0.iter_mut().flatten().filter_map(|descriptor| match &mut descriptor.role {
            Role::File { path, .. } => Some(path),
            _ => None,
        })
    }

    /// Lets open directories follow a move.
    pub(super) fn moved(&mut self, old: &Path, new: &Path) {
        for path in self.paths() {
            if let Ok(inside) = path.strip_prefix(old) {
                *path = new.iter().chain(inside).collect();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn null() -> Descriptor {
        Descriptor::new(
            std::fs::File::open("/dev/null").unwrap().into(),
            Role::Stream,
            Rights::READ,
        )
    }

    #[test]
    fn lowest_number_is_reused_first() {
        let mut all = Descriptors::default();
        assert_eq!([(); 3].map(|()| all.add(null())), [Ok(0), Ok(1), Ok(2)]);
        all.close(1).unwrap();
        assert_eq!(all.close(1).err(), Some(Errno::BADF));
        assert_eq!([(); 2].map(|()| all.add(null())), [Ok(1), Ok(3)]);
    }

    #[test]
    fn numbers_are_bounded() {
        let mut all = Descriptors::default();
        let last = DESCRIPTORS_MAX as u32 - 1;
        assert_eq!(all.set(last, null()), Ok(last));
        assert_eq!(all.lowest_free(last), Err(Errno::MFILE));
        assert_eq!(all.set(last + 1, null()), Err(Errno::BADF));
    }
}
