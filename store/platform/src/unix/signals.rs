//! The signals of this process, by their numbers in WebAssembly programs.

use std::{
    io,
    os::{fd::OwnedFd, unix::net::UnixStream},
    thread,
};

use nix::unistd::alarm;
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
    let mut arrivals = signal_hook::iterator::Signals::new(signals.map(on_host))?;
    let thread = thread::Builder::new().name("signals".into());
    thread.spawn(move || arrivals.forever().map(in_program).for_each(arrived)).map(drop)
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
    let (bell, ringer) = UnixStream::pair()?;
    bell.set_nonblocking(true).and(ringer.set_nonblocking(true))?;
    Ok(Some([bell.into(), ringer.into()]))
}
