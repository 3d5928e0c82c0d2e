//! Shows the progress of a download or a compilation. On a terminal, this is a single line that is
//! repainted. Elsewhere, a new line is printed at regular intervals.

use std::{
    io::Write as _,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use super::{Mode, REPAINT_INTERVAL};
use crate::output::{bytes, duration, plain, print_error, tell};

/// Interval between progress lines if stderr is not a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// Minimum size of a program whose compilation takes long enough to need an explanation.
const NOTABLE_MODULE_BYTES: usize = 1 << 20;

pub(super) fn compiling_begins(name: &str, size: usize) -> String {
    let size = bytes(size as u64);
    plain(&format!("compiling {name} to machine code ({size}), which is needed only once"))
}

/// Describes a compilation that has taken `time` so far.
pub(super) fn compiling(name: &str, percent: u8, time: Duration) -> String {
    // Near the start and the end of a compilation, the remaining time cannot be estimated reliably.
    let left = match u32::from(percent) {
        done @ 5..90 => format!(", {} left", duration(time * (100 - done) / done)),
        _ => String::new(),
    };
    plain(&format!("compiling {name}, about {percent}%{left}"))
}

/// The progress of a download or a compilation.
pub struct Meter {
    label: &'static str,
    total: u64,
    mode: Mode,
    begun: Instant,
    last_shown: Mutex<Instant>,
}

impl Meter {
    /// Creates a meter for `total` bytes.
    pub fn new(label: &'static str, total: u64, quiet: bool, json: bool) -> Self {
        let now = Instant::now();
        Self {
            label,
            total,
            mode: Mode::from_flags(quiet, json),
            begun: now,
            last_shown: Mutex::new(now),
        }
    }

    /// Sets the number of bytes received.
    pub fn set(&self, done: u64) {
        self.show(|time| {
            let rate = bytes((done as f64 / time.as_secs_f64().max(0.001)) as u64);
            let total = bytes(self.total);
            format!("{} {} of {total}, {rate}/s ({})", self.label, bytes(done), duration(time))
        });
    }

    /// Returns a function that shows the progress of compiling a module of `size` bytes.
    pub fn compiling(name: String, size: usize, quiet: bool, json: bool) -> impl FnMut(u8) {
        let meter = Self::new("compiling", size as u64, quiet, json);
        move |percent| match percent {
            0 if size < NOTABLE_MODULE_BYTES && !json => {}
            0 => tell(quiet, json, &compiling_begins(&name, size)),
            _ => meter.show(|time| compiling(&name, percent, time)),
        }
    }

    fn show(&self, line: impl FnOnce(Duration) -> String) {
        let pause = match self.mode {
            Mode::Tree => REPAINT_INTERVAL,
            Mode::Lines => LINE_INTERVAL,
            Mode::Json | Mode::Silent => return,
        };
        let mut last_shown = self.last_shown.lock().unwrap_or_else(PoisonError::into_inner);
        if last_shown.elapsed() < pause {
            return;
        }
        *last_shown = Instant::now();
        let line = line(self.begun.elapsed());
        match self.mode {
            Mode::Tree => self.paint(&line),
            _ => print_error(&line),
        }
    }

    fn paint(&self, line: &str) {
        // Ignore errors, because a download must not fail if its progress cannot be shown.
        let _ = write!(std::io::stderr().lock(), "\r\x1b[K{line}");
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        let was_shown = self.last_shown.get_mut().is_ok_and(|last| *last != self.begun);
        if self.mode == Mode::Tree && was_shown {
            self.paint("");
        }
    }
}
