//! The calls that only Linux has.

use std::{
    fs, io,
    os::{fd::OwnedFd, unix::net::UnixStream},
    path::{Path, PathBuf},
    time::Duration,
};

use nix::fcntl::{FcntlArg, fcntl};
use rustix::{
    fs::{CWD, Mode, OFlags, ResolveFlags, openat2},
    process::{Resource, Signal, set_parent_process_death_signal},
};

/// Opens a directory that may be entered, but not listed.
pub const PASS_THROUGH: OFlags = OFlags::PATH;

/// Returns the sum of a process's `utime` and `stime` (proc_pid_stat(5)).
pub fn cpu_time(pid: u32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name of the command, in parentheses, may contain spaces.
    let (_, after_name) = stat.rsplit_once(')')?;
    let fields = after_name.split_whitespace();
    // Linux reports 100 ticks per second on all supported architectures.
    let time = |ticks: &str| Some(Duration::from_millis(10 * ticks.parse::<u64>().ok()?));
    fields.skip(11).take(2).map(time).sum()
}

/// Returns the resident memory of this process in bytes, not counting memory-mapped files. Returns
/// `None` if the system does not report it.
pub fn anonymous_memory() -> Option<u64> {
    size_field("/proc/self/status", "RssAnon:")
}

/// Returns the memory that new programs can use, in bytes.
pub fn available_memory() -> Option<u64> {
    size_field("/proc/meminfo", "MemAvailable:")
}

pub fn is_suspended(pid: u32) -> bool {
    field(&format!("/proc/{pid}/status"), "State:").is_some_and(|state| state.starts_with('T'))
}

/// Returns the signals that this process ignores, for example because `nohup` has started it.
pub(crate) fn ignored_signals() -> Vec<i32> {
    let bits =
        field("/proc/self/status", "SigIgn:").and_then(|hex| u64::from_str_radix(&hex, 16).ok());
    (1..=64).filter(|signal| bits.unwrap_or(0) >> (signal - 1) & 1 != 0).collect()
}

pub fn host_name() -> Option<String> {
    field("/proc/sys/kernel/hostname", "")
}

/// Returns a text that changes whenever the machine starts.
pub fn boot_id() -> Option<String> {
    field("/proc/sys/kernel/random/boot_id", "")
}

/// Makes the kernel kill this worker when its parent exits, so that no build outlives the command
/// that started it.
pub fn die_with_parent() {
    // If the system does not support this, the worker exits when it next writes to the closed pipe.
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
}

pub(crate) fn limit_memory(bytes: u64) {
    super::limits::lower(Resource::Data, bytes);
}

/// Returns a path of this program. It stays valid if Assize is upgraded in the meantime.
pub fn own_executable() -> io::Result<PathBuf> {
    Ok("/proc/self/exe".into())
}

pub(crate) fn peer_user(stream: &UnixStream) -> Option<u32> {
    Some(rustix::net::sockopt::socket_peercred(stream).ok()?.uid.as_raw())
}

/// Opens a path that has no symlink anywhere, in one step. Fails with `ENOSYS` if the system cannot.
pub(crate) fn open_without_links(
    path: &Path,
    flags: OFlags,
    mode: Mode,
) -> rustix::io::Result<OwnedFd> {
    openat2(CWD, path, flags, mode, ResolveFlags::NO_SYMLINKS)
}

pub fn sync_data(file: &OwnedFd) -> rustix::io::Result<()> {
    rustix::fs::fdatasync(file)
}

pub(crate) fn record_lock(
    file: &fs::File,
    only_asks: bool,
    lock: &mut nix::libc::flock,
) -> nix::Result<i32> {
    fcntl(file, if only_asks { FcntlArg::F_OFD_GETLK(lock) } else { FcntlArg::F_OFD_SETLK(lock) })
}

/// Returns the rest of the first line of a file that begins with `name`.
fn field(file: &str, name: &str) -> Option<String> {
    Some(
        fs::read_to_string(file)
            .ok()?
            .lines()
            .find_map(|line| line.strip_prefix(name))?
            .trim()
            .into(),
    )
}

/// Returns a field that is given in kibibytes, in bytes.
fn size_field(file: &str, name: &str) -> Option<u64> {
    Some(field(file, name)?.strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}
