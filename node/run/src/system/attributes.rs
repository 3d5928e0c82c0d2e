//! The calls that read and change the attributes of files and descriptors.

use platform::posix::{
    fs::{self, AtFlags, FileType, OFlags, Stat, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT},
    io::{Errno, Result},
};

use super::{Call, descriptors::Role, lookup::Name};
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
    let chosen = table.iter().enumerate().filter(|(n, _)| bits >> n & 1 != 0).map(|(_, it)| *it);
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
        let it = self.guest.descriptors.get(fd)?;
        let (lacking, flags) = match it.file_type() {
            // A C library asks before each `open`.
            FileType::Directory => (SEEK | RESIZE, OFlags::empty()),
            FileType::RegularFile | FileType::BlockDevice => (0, fs::fcntl_getfl(&it.fd)?),
            // Programs take a character device without these rights for a terminal.
            FileType::CharacterDevice if !it.is_terminal() => (0, fs::fcntl_getfl(&it.fd)?),
            _ => (SEEK, fs::fcntl_getfl(&it.fd)?),
        };
        let lacking =
            lacking | if it.reads { 0 } else { READ | LIST } | if it.writes { 0 } else { WRITE };
        let flags: u64 = (0..).zip(FLAGS).map(|(n, it)| u64::from(flags.contains(it)) << n).sum();
        let first = u64::from(type_number(it.file_type())) | flags << 16;
        self.memory.put_words(to, [first, ALL & !lacking, ALL])
    }

    pub(super) fn fd_fdstat_set_flags(&mut self, fd: u32, flags: u32) -> Result<()> {
        let it = self.guest.descriptors.get(fd)?;
        match (&it.role, descriptor_flags(flags)?) {
            (Role::Stream, _) => Err(Errno::NOTSUP),
            (_, flags) if it.is_socket() && !OFlags::NONBLOCK.contains(flags) => Err(Errno::INVAL),
            (_, flags) => fs::fcntl_setfl(&it.fd, flags),
        }
    }

    pub(super) fn fd_fdstat_set_rights(&mut self, fd: u32, _: u64, _: u64) -> Result<()> {
        self.guest.descriptors.get(fd).and(Err(Errno::NOTSUP))
    }

    pub(super) fn fd_filestat_get(&mut self, fd: u32, to: u32) -> Result<()> {
        let it = self.guest.descriptors.get(fd)?;
        let stat = fs::fstat(&it.fd)?;
        self.put_stat(to, if matches!(it.role, Role::Passage(_)) { veiled(stat) } else { stat })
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
        self.guest.quickly(name, Use::Inspect, |guest, target| match &target {
            Target::File { path, .. } => {
                let (directory, last) = guest.recent_parent(path)?;
                let stat = fs::statat(directory, last, AtFlags::SYMLINK_NOFOLLOW)?;
                let is_link = FileType::from_raw_mode(stat.st_mode) == FileType::Symlink;
                if is_link && name.follows { Err(Errno::LOOP) } else { Ok(stat) }
            }
            Target::Passage(path) => fs::stat(path).map(veiled),
            Target::Stdio(fd) => fs::fstat(&guest.descriptors.get(*fd)?.fd),
            Target::Stream(stream) => Ok(stream.stat),
        })
    }

    #[allow(clippy::unnecessary_cast, reason = "the types depend on the processor")]
    fn put_stat(&mut self, to: u32, it: Stat) -> Result<()> {
        self.guest.last_stat = Some(it);
        let time = |seconds: i64, rest: u64| {
            (seconds.max(0) as u64).saturating_mul(NANOSECONDS).saturating_add(rest)
        };
        self.memory.put_words(
            to,
            [
                it.st_dev as u64,
                it.st_ino,
                type_number(FileType::from_raw_mode(it.st_mode)).into(),
                it.st_nlink as u64,
                it.st_size as u64,
                time(it.st_atime, it.st_atime_nsec as u64),
                time(it.st_mtime, it.st_mtime_nsec as u64),
                time(it.st_ctime, it.st_ctime_nsec as u64),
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
        fs::futimens(
            self.guest.descriptors.get(fd)?.changeable()?,
            &times(accessed, modified, flags)?,
        )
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
fn veiled(mut it: Stat) -> Stat {
    (it.st_nlink, it.st_size, it.st_blocks) = (1, 0, 0);
    (it.st_atime, it.st_mtime, it.st_ctime) = (0, 0, 0);
    (it.st_atime_nsec, it.st_mtime_nsec, it.st_ctime_nsec) = (0, 0, 0);
    it
}

fn times(accessed: u64, modified: u64, flags: u32) -> Result<Timestamps> {
    let one = |time: u64, flags| match flags {
        0 => Ok(Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT }),
        1 => Ok(Timespec { tv_sec: (time / NANOSECONDS) as _, tv_nsec: (time % NANOSECONDS) as _ }),
        2 => Ok(Timespec { tv_sec: 0, tv_nsec: UTIME_NOW }),
        _ => Err(Errno::INVAL),
    };
    Ok(Timestamps {
        last_access: one(accessed, flags & 3)?,
        last_modification: one(modified, flags >> 2)?,
    })
}
