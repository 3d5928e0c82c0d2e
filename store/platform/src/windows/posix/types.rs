//! Flags and structures, with the names that `rustix` gives them.

use std::time::Duration;

bitflags::bitflags! {
    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
    pub struct OFlags: u32 {
        const RDONLY = 0;
        const WRONLY = 1 << 0;
        const RDWR = 1 << 1;
        const APPEND = 1 << 2;
        const CLOEXEC = 1 << 3;
        const CREATE = 1 << 4;
        const DIRECTORY = 1 << 5;
        const DSYNC = 1 << 6;
        const EXCL = 1 << 7;
        const NOCTTY = 1 << 8;
        const NONBLOCK = 1 << 9;
        const PATH = 1 << 10;
        const SYNC = 1 << 11;
        const TRUNC = 1 << 12;
    }

    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
    pub struct Mode: u32 {
        const WUSR = 0o200;
        const RWXU = 0o700;
        const SGID = 0o2000;
        const SUID = 0o4000;
        const _ = 0o7777;
    }

    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
    pub struct AtFlags: u32 {
        const REMOVEDIR = 1 << 0;
        const SYMLINK_NOFOLLOW = 1 << 1;
    }

    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
    pub struct Access: u32 {
        const EXEC_OK = 1 << 0;
        const WRITE_OK = 1 << 1;
    }
}

impl Mode {
    pub fn from_raw_mode(mode: u32) -> Self {
        Self::from_bits_truncate(mode)
    }
}

impl From<u32> for Mode {
    fn from(mode: u32) -> Self {
        Self::from_raw_mode(mode)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileType {
    Unknown = 0,
    Fifo = 0o10000,
    CharacterDevice = 0o20000,
    Directory = 0o40000,
    BlockDevice = 0o60000,
    RegularFile = 0o100000,
    Symlink = 0o120000,
    Socket = 0o140000,
}

impl FileType {
    pub fn from_raw_mode(mode: u32) -> Self {
        let all = [
            Self::Fifo,
            Self::CharacterDevice,
            Self::Directory,
            Self::RegularFile,
            Self::Symlink,
            Self::Socket,
        ];
        all.into_iter().find(|kind| *kind as u32 == mode & !0o7777).unwrap_or(Self::Unknown)
    }

    pub(super) fn from_std(file_type: std::fs::FileType) -> Self {
        match file_type {
            _ if file_type.is_symlink() => Self::Symlink,
            _ if file_type.is_dir() => Self::Directory,
            _ => Self::RegularFile,
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Stat {
    pub st_mode: u32,
    pub st_uid: u32,
    pub st_gid: u32,
    pub st_nlink: u32,
    pub st_dev: u64,
    pub st_ino: u64,
    pub st_rdev: u64,
    pub st_size: u64,
    pub st_blksize: u64,
    pub st_blocks: u64,
    pub st_atime: i64,
    pub st_mtime: i64,
    pub st_ctime: i64,
    pub st_atime_nsec: i64,
    pub st_mtime_nsec: i64,
    pub st_ctime_nsec: i64,
}

pub const UTIME_NOW: i64 = -1;
pub const UTIME_OMIT: i64 = -2;

#[derive(Debug, Clone, Copy)]
pub struct Timespec {
    pub tv_sec: i64,
    pub tv_nsec: i64,
}

impl TryFrom<Duration> for Timespec {
    type Error = std::num::TryFromIntError;

    fn try_from(duration: Duration) -> Result<Self, Self::Error> {
        Ok(Self { tv_sec: duration.as_secs().try_into()?, tv_nsec: duration.subsec_nanos().into() })
    }
}

impl TryFrom<Timespec> for Duration {
    type Error = std::num::TryFromIntError;

    fn try_from(time: Timespec) -> Result<Self, Self::Error> {
        Ok(Self::new(time.tv_sec.try_into()?, time.tv_nsec.try_into()?))
    }
}

pub struct Timestamps {
    pub last_access: Timespec,
    pub last_modification: Timespec,
}
