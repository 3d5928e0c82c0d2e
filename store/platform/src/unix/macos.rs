//! macOS. `linux.rs` documents the functions.
#![allow(unsafe_code, reason = "the C library has the only interface to these facts")]

use std::{
    ffi::CStr,
    fs::File,
    mem,
    os::{
        fd::{AsRawFd as _, OwnedFd},
        unix::net::UnixStream,
    },
    path::Path,
    ptr,
    time::Duration,
};

pub use std::env::current_exe as own_executable;

use nix::libc;
use rustix::{
    fs::{Mode, OFlags},
    io::Errno,
};

use super::limits::kill_self;

pub use rustix::fs::fsync as sync_data;

pub const PASS_THROUGH: OFlags = OFlags::from_bits_retain(libc::O_SEARCH.cast_unsigned());

/// The system reports ticks whose length depends on the processor.
pub fn cpu_time(_: u32) -> Option<Duration> {
    None
}

pub fn anonymous_memory() -> Option<u64> {
    // SAFETY: The structure has only integers, and is the one that this flavour fills.
    unsafe {
        let mut usage: libc::rusage_info_v0 = mem::zeroed();
        let result =
            libc::proc_pid_rusage(libc::getpid(), libc::RUSAGE_INFO_V0, (&raw mut usage).cast());
        (result == 0).then_some(usage.ri_phys_footprint)
    }
}

/// The system compresses memory as needed, so no figure is meaningful.
pub fn available_memory() -> Option<u64> {
    None
}

pub fn is_suspended(pid: u32) -> bool {
    let size = size_of::<libc::proc_bsdinfo>() as i32;
    // SAFETY: The structure has only integers, and the call writes at most `size` bytes.
    unsafe {
        let mut info: libc::proc_bsdinfo = mem::zeroed();
        libc::proc_pidinfo(
            pid.cast_signed(),
            libc::PROC_PIDTBSDINFO,
            0,
            (&raw mut info).cast(),
            size,
        ) == size
            && info.pbi_status == libc::SSTOP
    }
}

pub(crate) fn ignored_signals() -> Vec<i32> {
    // SAFETY: The structure has only integers. Without a new action, the call only reads.
    let is_ignored = |signal: &i32| unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        libc::sigaction(*signal, ptr::null(), &mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    };
    (1..32).filter(is_ignored).collect()
}

pub fn host_name() -> Option<String> {
    kernel_text(c"kern.hostname")
}

pub fn boot_id() -> Option<String> {
    kernel_text(c"kern.bootsessionuuid")
}

fn kernel_text(name: &CStr) -> Option<String> {
    let mut text = [0u8; 256];
    let mut len = text.len();
    // SAFETY: The call writes at most `len` bytes.
    let result = unsafe {
        libc::sysctlbyname(name.as_ptr(), text.as_mut_ptr().cast(), &mut len, ptr::null_mut(), 0)
    };
    Some(CStr::from_bytes_until_nul(&text).ok().filter(|_| result == 0)?.to_string_lossy().into())
}

pub(crate) fn peer_user(stream: &UnixStream) -> Option<u32> {
    let (user, _group) = nix::unistd::getpeereid(stream).ok()?;
    Some(user.as_raw())
}

pub(crate) fn open_without_links(_: &Path, _: OFlags, _: Mode) -> rustix::io::Result<OwnedFd> {
    Err(Errno::NOSYS)
}

pub(crate) fn record_lock(
    file: &File,
    only_asks: bool,
    lock: &mut libc::flock,
) -> nix::Result<i32> {
    let command = if only_asks { libc::F_OFD_GETLK } else { libc::F_OFD_SETLK };
    // SAFETY: Both commands take this structure.
    nix::Error::result(unsafe { libc::fcntl(file.as_raw_fd(), command, ptr::from_mut(lock)) })
}

pub(crate) fn limit_memory(bytes: u64) {
    crate::watchdog::limit_memory(bytes, anonymous_memory, kill_self);
}

pub fn die_with_parent() {
    crate::watchdog::die_with_parent(std::os::unix::process::parent_id, kill_self);
}
