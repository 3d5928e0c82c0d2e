//! The calls that read and change the attributes of files and descriptors.

use platform::posix::{
    fs::{self, AtFlags, FileType, OFlags, Stat, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT},
    io::{Errno, Result},
};

use super::{Call, Guest, descriptors::Role, lookup::Name};
use crate::view::{Target, Use};

/// Values of the WASI type `rights`.
pub(super) const READ: u64 = 1 << 1;
pub(super) const WRITE: u64 = 1 << 6;
const SEEK: u64 = 1 << 2 | 1 << 5;
const LIST: u64 = 1 << 14;
const RESIZE: u64 = 1 << 22;
const ALL: u64 = (1 << 30) - 1;

/// The bits of the WASI type `fdflags`, beginning with the lowest.
const FLAGS: [OFlags; 5] =
    [OFlags::APPEND, OFlags::DSYNC, OFlags::NONBLOCK, OFlags::SYNC, OFlags::SYNC];

const NANOSECONDS: u64 = 1_000_000_000;

/// Returns the flags whose positions in `table` are set in `bits`.
pub(super) fn select(table: &[OFlags], bits: u32) -> Result<OFlags> {
    let chosen =
        table.iter().enumerate().filter(|(n, _)| bits >> n & 1 != 0).map(|(_, flag)| *flag);
    (bits >> table.len() == 0).then(|| chosen.collect()).ok_or(Errno::INVAL)
}

pub(super) fn descriptor_flags(bits: u32) -> Result<OFlags> {
    select(&FLAGS, bits)
}

/// Returns a value of the WASI type `filetype`, which has none for pipes.
pub(super) fn type_number(file_type: FileType) -> u8 {
    match file_type {
        FileType::Fifo | FileType::Unknown => 0,
        FileType::BlockDevice => 1,
        FileType::CharacterDevice => 2,
        FileType::Directory => 3,
        FileType::RegularFile => 4,
        FileType::Socket => 6,
        FileType::Symlink => 7,
    }
}

impl Call<'_> {
    pub(super) fn fd_fdstat_get(&mut self, fd: u32, to: u32) -> Result<()> {
        let descriptor = self.guest.descriptors.get(fd)?;
        let (mut lacking, flags) = match descriptor.file_type() {
            // A C library asks before each `open`.
            FileType::Directory => (SEEK | RESIZE, OFlags::empty()),
            FileType::RegularFile | FileType::BlockDevice => (0, fs::fcntl_getfl(&descriptor.fd)?),
            // Programs take a character device without these rights for a terminal.
            FileType::CharacterDevice if !descriptor.is_terminal() => {
                (0, fs::fcntl_getfl(&descriptor.fd)?)
            }
            _ => (SEEK, fs::fcntl_getfl(&descriptor.fd)?),
        };
        if !descriptor.rights.reads {
            lacking |= READ | LIST;
        }
        if !descriptor.rights.writes {
            lacking |= WRITE;
        }
        let flags: u64 =
            (0..).zip(FLAGS).map(|(n, flag)| u64::from(flags.contains(flag)) << n).sum();
        let type_and_flags = u64::from(type_number(descriptor.file_type())) | flags << 16;
        self.memory.put_words(to, [type_and_flags, ALL & !lacking, ALL])
    }

    pub(super) fn fd_fdstat_set_flags(&mut self, fd: u32, flags: u32) -> Result<()> {
        let descriptor = self.guest.descriptors.get(fd)?;
        match (&descriptor.role, descriptor_flags(flags)?) {
            (Role::Stream, _) => Err(Errno::NOTSUP),
            (_, flags) if descriptor.is_socket() && !OFlags::NONBLOCK.contains(flags) => {
                Err(Errno::INVAL)
            }
            (_, flags) => fs::fcntl_setfl(&descriptor.fd, flags),
        }
    }

    pub(super) fn fd_fdstat_set_rights(&mut self, fd: u32, _: u64, _: u64) -> Result<()> {
        self.guest.descriptors.get(fd).and(Err(Errno::NOTSUP))
    }

    pub(super) fn fd_filestat_get(&mut self, fd: u32, to: u32) -> Result<()> {
        let descriptor = self.guest.descriptors.get(fd)?;
        let stat = fs::fstat(&descriptor.fd)?;
        self.put_stat(
            to,
            if matches!(descriptor.role, Role::Passage(_)) { without_details(stat) } else { stat },
        )
    }

    pub(super) fn path_filestat_get(
        &mut self,
        fd: u32,
        lookup: u32,
        path: u32,
        len: u32,
        to: u32,
    ) -> Result<()> {
        let name = self.name(fd, path, len)?.following(lookup);
        let stat = self.stat(&name)?;
        self.put_stat(to, stat)
    }

    fn stat(&mut self, name: &Name) -> Result<Stat> {
        let inspect = |guest: &mut Guest, target: Target| match &target {
            Target::File { path, .. } => {
                let (directory, last) = guest.recent_parent(path)?;
                let stat = fs::statat(directory, last, AtFlags::SYMLINK_NOFOLLOW)?;
                let is_link = FileType::from_raw_mode(stat.st_mode) == FileType::Symlink;
                if is_link && name.follows { Err(Errno::LOOP) } else { Ok(stat) }
            }
            Target::Passage(path) => fs::stat(path).map(without_details),
            Target::Stdio(fd) => fs::fstat(&guest.descriptors.get(*fd)?.fd),
            Target::Stream(stream) => Ok(stream.stat),
        };
        self.guest.with_target(name, Use::Inspect, inspect, |stat| Ok(*stat))
    }

    #[allow(clippy::unnecessary_cast, reason = "the types depend on the processor")]
    fn put_stat(&mut self, to: u32, stat: Stat) -> Result<()> {
        self.guest.last_stat = Some(stat);
        let time = |seconds: i64, rest: u64| {
            (seconds.max(0) as u64).saturating_mul(NANOSECONDS).saturating_add(rest)
        };
        self.memory.put_words(
            to,
            [
                stat.st_dev as u64,
                stat.st_ino,
                type_number(FileType::from_raw_mode(stat.st_mode)).into(),
                stat.st_nlink as u64,
                stat.st_size as u64,
                time(stat.st_atime, stat.st_atime_nsec as u64),
                time(stat.st_mtime, stat.st_mtime_nsec as u64),
                time(stat.st_ctime, stat.st_ctime_nsec as u64),
            ],
        )
    }

    pub(super) fn fd_filestat_set_times(
        &mut self,
        fd: u32,
        accessed: u64,
        modified: u64,
        flags: u32,
    ) -> Result<()> {
        let file = self.guest.descriptors.get(fd)?.changeable()?;
        fs::futimens(file, &times(accessed, modified, flags)?)
    }

    pub(super) fn path_filestat_set_times(
        &mut self,
        fd: u32,
        lookup: u32,
        path: u32,
        len: u32,
        accessed: u64,
        modified: u64,
        flags: u32,
    ) -> Result<()> {
        let entry = self.guest.entry(&self.name(fd, path, len)?.following(lookup), Use::Write)?;
        let times = times(accessed, modified, flags)?;
        fs::utimensat(&entry.directory, entry.name(), &times, AtFlags::SYMLINK_NOFOLLOW)
    }
}

/// Removes what the attributes of a directory reveal about its entries.
fn without_details(mut stat: Stat) -> Stat {
    (stat.st_nlink, stat.st_size, stat.st_blocks) = (1, 0, 0);
    (stat.st_atime, stat.st_mtime, stat.st_ctime) = (0, 0, 0);
    (stat.st_atime_nsec, stat.st_mtime_nsec, stat.st_ctime_nsec) = (0, 0, 0);
    stat
}

/// Converts two times with their `fstflags`, which have two bits for each: set it, or use the clock.
fn times(accessed: u64, modified: u64, flags: u32) -> Result<Timestamps> {
    let timespec = |time: u64, flags| match flags {
        0 => Ok(Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT }),
        1 => Ok(Timespec { tv_sec: (time / NANOSECONDS) as _, tv_nsec: (time % NANOSECONDS) as _ }),
        2 => Ok(Timespec { tv_sec: 0, tv_nsec: UTIME_NOW }),
        _ => Err(Errno::INVAL),
    };
    Ok(Timestamps {
        last_access: timespec(accessed, flags & 3)?,
        last_modification: timespec(modified, flags >> 2)?,
    })
}
