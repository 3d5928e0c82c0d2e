//! Threads that end this process, on systems whose kernel cannot. They stop a program that has run
//! away, but not one that has escaped from its engine.

use std::{thread, time::Duration};

const CHECK_INTERVAL: Duration = Duration::from_millis(20);

pub fn die_with_parent(parent_id: fn() -> u32, kill_self: fn()) {
    let parent = parent_id();
    when(move || parent_id() != parent, kill_self);
}

pub fn limit_memory(bytes: u64, used: fn() -> Option<u64>, kill_self: fn()) {
    when(move || used().is_some_and(|used_bytes| used_bytes > bytes), kill_self);
}

/// Starts a thread that calls `end` once `is_due` returns `true`.
pub(crate) fn when(is_due: impl Fn() -> bool + Send + 'static, end: fn()) {
    // Without the thread, the limits of the engine and the parent's timeout still apply.
    let _ = thread::Builder::new().name("watchdog".into()).spawn(move || {
        while !is_due() {
            thread::sleep(CHECK_INTERVAL);
        }
        end()
    });
}
