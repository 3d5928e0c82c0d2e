//! The identity and the clocks of this process.

use std::{
    sync::{
        LazyLock,
        atomic::{AtomicU32, Ordering},
    },
    time::{Instant, UNIX_EPOCH},
};

use windows_sys::Win32::{Foundation::SYSTEMTIME, System::Time::GetTimeZoneInformation};

use super::types::Mode;
pub use super::types::Timespec;

/// The user and the group of this process and of all files.
pub(super) const OWNER: u32 = 1000;

#[derive(Debug, Clone, Copy)]
pub enum ClockId {
    Realtime,
    Monotonic,
    ProcessCPUTime,
    ThreadCPUTime,
}

pub fn identity() -> [u32; 4] {
    [OWNER; 4]
}

/// New files get the permissions of their directory, whatever the mask is.
pub fn umask(mask: Mode) -> Mode {
    static MASK: AtomicU32 = AtomicU32::new(0o22);
    MASK.swap(mask.bits(), Ordering::Relaxed).into()
}

pub fn clock_gettime(clock: ClockId) -> Timespec {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let time = match clock {
        ClockId::Realtime => UNIX_EPOCH.elapsed().ok(),
        ClockId::Monotonic => Some(START.elapsed()),
        ClockId::ProcessCPUTime | ClockId::ThreadCPUTime => {
            crate::windows::system::cpu_time(std::process::id())
        }
    };
    time.and_then(|time| time.try_into().ok()).unwrap_or(Timespec { tv_sec: 0, tv_nsec: 0 })
}

pub fn clock_getres(_: ClockId) -> Timespec {
    Timespec { tv_sec: 0, tv_nsec: 100 }
}

/// Applies this year's rules to all years.
pub fn local_zone() -> String {
    let mut zone = Default::default();
    // SAFETY: The call fills this structure. After a failure, it describes UTC.
    unsafe { GetTimeZoneInformation(&mut zone) };
    let offset = |west: i32| {
        // The name shows the offset to the east, but POSIX counts to the west.
        let [shown, sign] = if west > 0 { ['-', '+'] } else { ['+', '-'] };
        let hours = west.abs() / 60;
        let minutes = west.abs() % 60;
        format!("<{shown}{hours:02}{minutes:02}>{sign}{hours}:{minutes:02}")
    };
    let date = |change: SYSTEMTIME| {
        format!(
            ",M{}.{}.{}/{}:{:02}",
            change.wMonth, change.wDay, change.wDayOfWeek, change.wHour, change.wMinute
        )
    };
    match zone.DaylightDate.wMonth {
        0 => offset(zone.Bias),
        _ => [
            offset(zone.Bias + zone.StandardBias),
            offset(zone.Bias + zone.DaylightBias),
            date(zone.DaylightDate),
            date(zone.StandardDate),
        ]
        .concat(),
    }
}
