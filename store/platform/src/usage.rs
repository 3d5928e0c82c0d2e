//! Measures the resources that processes use.

use std::time::Duration;

/// Returns the sum of a process's `utime` and `stime` (proc_pid_stat(5)).
pub fn cpu_time(pid: u32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let fields = stat.rsplit_once(')')?.1.split_whitespace();
    // Linux reports 100 ticks per second on all supported architectures.
    let time = |ticks: &str| Some(Duration::from_millis(10 * ticks.parse::<u64>().ok()?));
    fields.skip(11).take(2).map(time).sum()
}

/// Returns the resident memory of this process in bytes, not counting memory-mapped files. Returns
/// `None` if the system does not report it.
pub fn anonymous_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}
