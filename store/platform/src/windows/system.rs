//! Facts about the machine and its processes.

use std::{
    os::windows::io::AsRawHandle as _,
    ptr::{null, null_mut},
    time::Duration,
};

use windows_sys::Win32::{
    Foundation::FILETIME,
    System::{
        ProcessStatus::{GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS},
        Registry as registry,
        SystemInformation::{GlobalMemoryStatusEx, MEMORYSTATUSEX},
        Threading::{
            GetCurrentProcess, GetProcessTimes, OpenProcess, PROCESS_QUERY_LIMITED_INFORMATION,
            TerminateProcess,
        },
    },
};

use super::{checked, owned, wide};

fn ticks(time: FILETIME) -> u64 {
    u64::from(time.dwHighDateTime) << 32 | u64::from(time.dwLowDateTime)
}

pub fn cpu_time(pid: u32) -> Option<Duration> {
    let [mut start, mut end, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: The handle is new, and the call fills these structures.
    unsafe {
        let process = owned(OpenProcess(PROCESS_QUERY_LIMITED_INFORMATION, 0, pid)).ok()?;
        checked(GetProcessTimes(
            process.as_raw_handle(),
            &mut start,
            &mut end,
            &mut kernel,
            &mut user,
        ))
        .ok()?;
    }
    Some(Duration::from_nanos(100 * (ticks(kernel) + ticks(user))))
}

pub fn anonymous_memory() -> Option<u64> {
    let mut counters = PROCESS_MEMORY_COUNTERS::default();
    // SAFETY: The call knows the size of the structure.
    checked(unsafe {
        GetProcessMemoryInfo(GetCurrentProcess(), &raw mut counters, size_of_val(&counters) as u32)
    })
    .ok()?;
    Some(counters.PagefileUsage as u64)
}

pub fn available_memory() -> Option<u64> {
    let mut status =
        MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    // SAFETY: The structure states its size.
    checked(unsafe { GlobalMemoryStatusEx(&mut status) }).ok().map(|()| status.ullAvailPhys)
}

pub fn host_name() -> Option<String> {
    std::env::var("COMPUTERNAME").ok()
}

/// Uses the time of an empty registry key, which Windows forgets when the user signs out.
pub fn boot_id() -> Option<String> {
    let name = wide(r"Software\AssizeBoot");
    let mut key = null_mut();
    let mut time = FILETIME::default();
    let none = null_mut::<u32>();
    // SAFETY: The name ends in NUL, and all omitted results are optional.
    let status = unsafe {
        if registry::RegCreateKeyExW(
            registry::HKEY_CURRENT_USER,
            name.as_ptr(),
            0,
            null(),
            registry::REG_OPTION_VOLATILE,
            registry::KEY_READ,
            null(),
            &mut key,
            none,
        ) != 0
        {
            return None;
        }
        let status = registry::RegQueryInfoKeyW(
            key,
            null_mut(),
            none,
            none,
            none,
            none,
            none,
            none,
            none,
            none,
            none,
            &mut time,
        );
        registry::RegCloseKey(key);
        status
    };
    (status == 0).then(|| format!("{:032x}", ticks(time)))
}

pub(super) fn terminate(status: i32) {
    // SAFETY: The call takes only numbers.
    unsafe { TerminateProcess(GetCurrentProcess(), status.cast_unsigned()) };
}
