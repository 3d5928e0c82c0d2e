//! The signals of this process, by their numbers in WebAssembly programs.
//!
//! This module uses pipes, because man and others start their filters without the right to sockets.

use std::{
    io::{self, Read as _},
    os::fd::OwnedFd,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    thread,
};

use nix::unistd::alarm;
use rustix::fs::{OFlags, fcntl_setfl};
use signal_hook::consts::{SIGUSR1, SIGUSR2};

/// The signals whose numbers in a program can differ from those on the host.
const RENUMBERED: [(i32, i32); 2] = [(10, SIGUSR1), (12, SIGUSR2)];

fn on_host(signal: i32) -> i32 {
    RENUMBERED.iter().find(|it| it.0 == signal).map_or(signal, |it| it.1)
}

fn in_program(signal: i32) -> i32 {
    RENUMBERED.iter().find(|it| it.1 == signal).map_or(signal, |it| it.0)
}

pub fn ignored() -> Vec<i32> {
    super::system::ignored_signals().into_iter().map(in_program).collect()
}

/// Takes over signals for good. `arrived` runs on another thread.
pub fn watch(
    signals: impl Iterator<Item = i32>,
    arrived: impl Fn(i32) + Send + Sync + 'static,
) -> io::Result<()> {
    let (mut bell, ringer) = io::pipe()?;
    let pending = Vec::from_iter(signals.map(|signal| (signal, Arc::<AtomicBool>::default())));
    for (signal, flag) in &pending {
        signal_hook::flag::register(on_host(*signal), flag.clone())?;
        signal_hook::low_level::pipe::register(on_host(*signal), ringer.try_clone()?)?;
    }
    let deliver = move || {
        while bell.read_exact(&mut [0]).is_ok() {
            pending.iter().filter(|it| it.1.swap(false, SeqCst)).for_each(|it| arrived(it.0));
        }
    };
    thread::Builder::new().name("signals".into()).spawn(deliver).map(drop)
}

pub fn die_of(signal: i32) {
    // This fails only for an unknown signal.
    let _ = signal_hook::low_level::emulate_default_handler(on_host(signal));
}

/// Returns the rest of the previous alarm, or `None` if the system has no alarms.
pub fn alarm(seconds: u32) -> Option<u32> {
    Some(if seconds == 0 { alarm::cancel() } else { alarm::set(seconds) }.unwrap_or(0))
}

/// Returns a descriptor, and another that makes it readable. Returns `None` if a `poll` needs no
/// such help, because it ends often.
pub fn bell() -> io::Result<Option<[OwnedFd; 2]>> {
    let (bell, ringer) = io::pipe()?;
    fcntl_setfl(&bell, OFlags::NONBLOCK).and(fcntl_setfl(&ringer, OFlags::NONBLOCK))?;
    Ok(Some([bell.into(), ringer.into()]))
}
