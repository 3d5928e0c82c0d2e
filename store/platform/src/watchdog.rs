//! Threads that end this process, on systems whose kernel cannot. They stop a program that has run
//! away, but not one that has escaped from its engine.

use std::{os::unix::process::parent_id, thread, time::Duration};

use rustix::process::{Signal, getpid, kill_process};

const CHECK_INTERVAL: Duration = Duration::from_millis(20);

pub fn die_with_parent() {
    let parent = parent_id();
    kill_when(move || parent_id() != parent);
}

pub fn limit_memory(bytes: u64, used: fn() -> Option<u64>) {
    kill_when(move || used().is_some_and(|it| it > bytes));
}

fn kill_when(is_due: impl Fn() -> bool + Send + 'static) {
    // Without the thread, the limits of the engine and the parent's timeout still apply.
    let _ = thread::Builder::new().name("watchdog".into()).spawn(move || {
        while !is_due() {
            thread::sleep(CHECK_INTERVAL);
        }
        kill_process(getpid(), Signal::KILL)
    });
}
