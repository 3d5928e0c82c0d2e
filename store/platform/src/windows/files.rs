//! Files and their identities.

use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _},
    os::windows::{
        fs::{FileExt as _, OpenOptionsExt as _},
        io::AsRawHandle as _,
    },
    path::{Path, PathBuf},
    ptr::null_mut,
    thread,
    time::{Duration, Instant},
};

use tempfile::{NamedTempFile, TempDir};
use windows_sys::Win32::{Foundation as base, Storage::FileSystem as api};

pub use std::os::windows::fs::symlink_file as symlink;

pub use super::privacy::*;
use super::{checked, is_any, records, wide};
use crate::types::{ChangeStamp, Readers};

pub const TIME_STEP: u64 = 100;

/// The time that a virus scanner gets to close a file.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of a pointer, in bytes.
const POINTER_BYTES_MAX: u64 = 128 << 10;

/// The byte that stands for a whole file.
const LOCKED: std::ops::Range<u64> = records::END..records::END + 1;

/// The start of 1970, in seconds since 1601.
const EPOCH: i64 = 11_644_473_600;

pub trait Positioned {
    fn read_at(&self, to: &mut [u8], at: u64) -> io::Result<usize>;
    fn write_at(&self, from: &[u8], at: u64) -> io::Result<usize>;

    fn read_exact_at(&self, to: &mut [u8], at: u64) -> io::Result<()> {
        repeat(to.len(), ErrorKind::UnexpectedEof, |done| {
            self.read_at(&mut to[done..], at + done as u64)
        })
    }

    fn write_all_at(&self, from: &[u8], at: u64) -> io::Result<()> {
        repeat(from.len(), ErrorKind::WriteZero, |done| {
            self.write_at(&from[done..], at + done as u64)
        })
    }
}

impl Positioned for File {
    fn read_at(&self, to: &mut [u8], at: u64) -> io::Result<usize> {
        keeping_position(self, || self.seek_read(to, at))
    }

    fn write_at(&self, from: &[u8], at: u64) -> io::Result<usize> {
        keeping_position(self, || self.seek_write(from, at))
    }
}

/// Calls `step` with the number of bytes done until all are. Fails with `end` if a step does none.
fn repeat(
    len: usize,
    end: ErrorKind,
    mut step: impl FnMut(usize) -> io::Result<usize>,
) -> io::Result<()> {
    let mut done = 0;
    while done < len {
        match step(done)? {
            0 => return Err(end.into()),
            count => done += count,
        }
    }
    Ok(())
}

fn keeping_position(
    mut file: &File,
    action: impl FnOnce() -> io::Result<usize>,
) -> io::Result<usize> {
    let position = file.stream_position()?;
    let result = action();
    file.seek(SeekFrom::Start(position)).and(result)
}

/// Opens a file or a directory with these rights.
pub(super) fn open_any(path: &Path, rights: u32) -> io::Result<File> {
    File::options().access_mode(rights).custom_flags(api::FILE_FLAG_BACKUP_SEMANTICS).open(path)
}

pub fn open_for_times(path: &Path) -> io::Result<File> {
    open_any(path, base::GENERIC_READ | api::FILE_WRITE_ATTRIBUTES).or_else(|_| File::open(path))
}

/// A directory cannot be locked, so an empty file of this user takes its place.
pub fn open_for_lock(path: &Path) -> io::Result<File> {
    if !path.is_dir() {
        return File::open(path);
    }
    let (volume, number) = identity(&information(&open_any(path, 0)?)?);
    let locks = crate::windows::host::directories()?.cache.join("locks");
    private_directory().recursive(true).create(&locks)?;
    File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(locks.join(format!("{volume:x}-{number:x}")))
}

pub(crate) fn lock(file: &File, is_exclusive: bool, waits: bool) -> Result<(), TryLockError> {
    unlock(file);
    records::lock(file, &LOCKED, is_exclusive, waits)
        .map_err(TryLockError::Error)?
        .ok_or(TryLockError::WouldBlock)
}

pub(crate) fn unlock(file: &File) {
    records::unlock(file, &LOCKED)
}

pub fn is_busy(error: &io::Error) -> bool {
    is_any(
        error,
        &[base::ERROR_ACCESS_DENIED, base::ERROR_SHARING_VIOLATION, base::ERROR_USER_MAPPED_FILE],
    )
}

pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let begun = Instant::now();
    loop {
        match fs::rename(&from, &to) {
            Err(error) if !is_busy(&error) || to.as_ref().is_dir() => return Err(error),
            Err(error) if begun.elapsed() > BUSY_TIMEOUT => {
                return Err(io::Error::new(
                    error.kind(),
                    format!(
                        "{error}; another program, such as a virus scanner, may have the file open"
                    ),
                ));
            }
            Err(_) => thread::sleep(BUSY_TIMEOUT / 500),
            Ok(()) => return Ok(()),
        }
    }
}

/// Windows cannot swap two paths at once.
pub fn exchange(_: &Path, _: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Ordinary users cannot create symlinks.
pub fn create_pointer(target: &Path, path: &Path) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    file.write_all(target.as_os_str().as_encoded_bytes()).and_then(|()| file.sync_all())
}

pub fn read_pointer(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    Ok(io::read_to_string(File::open(path)?.take(POINTER_BYTES_MAX))?.into())
}

pub fn is_writable(path: &Path) -> bool {
    open_any(path, api::FILE_WRITE_DATA).is_ok()
}

pub fn free_space(path: &Path) -> Option<u64> {
    let mut free = 0;
    // SAFETY: The path ends in NUL, and the other results are optional.
    checked(unsafe {
        api::GetDiskFreeSpaceExW(wide(path).as_ptr(), &mut free, null_mut(), null_mut())
    })
    .ok()
    .map(|()| free)
}

pub fn temporary_in(directory: &Path, readers: Readers<'_>) -> io::Result<NamedTempFile> {
    let file = NamedTempFile::new_in(directory)?;
    if let Readers::Owner = readers {
        make_directory_private(file.path())?;
    }
    Ok(file)
}

pub fn temporary_in_memory(prefix: &str) -> io::Result<TempDir> {
    let directory = TempDir::with_prefix(prefix)?;
    make_directory_private(directory.path()).map(|()| directory)
}

/// A read-only file could not be replaced. Its seal still shows a change.
pub fn protect_from_changes(_: &File, _: bool) -> io::Result<()> {
    Ok(())
}

pub fn set_executable(_: &Path, _: bool) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// The flag that would refuse a symlink also breaks the files of OneDrive.
pub fn open_no_follow(path: &Path) -> io::Result<File> {
    if path.is_symlink() {
        return Err(io::Error::other("it is a symlink"));
    }
    open_any(path, base::GENERIC_READ)
}

/// The root of a drive and some network drives cannot be synced.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    match open_any(path, base::GENERIC_WRITE).and_then(|directory| directory.sync_all()) {
        Err(error) if is_busy(&error) || is_any(&error, &[base::ERROR_INVALID_FUNCTION]) => Ok(()),
        result => result,
    }
}

pub(super) fn information(file: &File) -> io::Result<api::BY_HANDLE_FILE_INFORMATION> {
    let mut details = Default::default();
    // SAFETY: The file is open, and the call fills this structure.
    checked(unsafe { api::GetFileInformationByHandle(file.as_raw_handle(), &mut details) })
        .map(|()| details)
}

/// Returns the number of a file's volume, and the file's number on it.
pub(super) fn identity(details: &api::BY_HANDLE_FILE_INFORMATION) -> (u64, u64) {
    (
        details.dwVolumeSerialNumber.into(),
        u64::from(details.nFileIndexHigh) << 32 | u64::from(details.nFileIndexLow),
    )
}

/// Returns seconds and nanoseconds of the last access, modification and change.
pub(super) fn times(file: &File) -> io::Result<[(i64, i64); 3]> {
    let mut basic = api::FILE_BASIC_INFO::default();
    // SAFETY: The file is open, and this class has this structure.
    checked(unsafe {
        api::GetFileInformationByHandleEx(
            file.as_raw_handle(),
            api::FileBasicInfo,
            (&raw mut basic).cast(),
            size_of_val(&basic) as u32,
        )
    })?;
    Ok([basic.LastAccessTime, basic.LastWriteTime, basic.ChangeTime]
        .map(|ticks| (ticks / 10_000_000 - EPOCH, ticks % 10_000_000 * 100)))
}

pub fn is_named(file: &File, path: &Path) -> io::Result<bool> {
    let own = identity(&information(file)?);
    Ok(open_any(path, 0)
        .and_then(|named| information(&named))
        .is_ok_and(|details| identity(&details) == own))
}

/// A copy can keep all times, so the file's number is mixed into the nanoseconds.
pub fn change_stamp(path: &Path) -> io::Result<ChangeStamp> {
    let file = open_any(path, api::FILE_READ_ATTRIBUTES)?;
    let (_, number) = identity(&information(&file)?);
    let [.., (seconds, rest)] = times(&file)?;
    Ok(ChangeStamp {
        identity: (number, file.metadata()?.len()),
        time: (seconds, (rest + (number % 999_999_937) as i64) % 1_000_000_000),
    })
}

pub fn entry_stamp(entry: &std::fs::DirEntry) -> io::Result<ChangeStamp> {
    change_stamp(&entry.path())
}

pub fn mentions_full_disk(message: &str) -> bool {
    [base::ERROR_DISK_FULL, base::ERROR_HANDLE_DISK_FULL, base::ERROR_DISK_QUOTA_EXCEEDED]
        .iter()
        .any(|code| message.contains(&format!("(os error {code})")))
}
