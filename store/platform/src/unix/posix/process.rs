//! The identity and the clocks of this process.

use rustix::process::{getegid, geteuid, getgid, getuid};
pub use rustix::{
    process::umask,
    time::{ClockId, Timespec, clock_getres, clock_gettime},
};

/// Returns the real and the effective user, and the same for the group.
pub fn identity() -> [u32; 4] {
    [getuid().as_raw(), geteuid().as_raw(), getgid().as_raw(), getegid().as_raw()]
}

/// Returns the local time zone as a value of `TZ`.
pub fn local_zone() -> String {
    "localtime".into()
}
