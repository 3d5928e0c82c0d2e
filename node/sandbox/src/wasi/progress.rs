//! Notices a script that waits for something that cannot happen.
//!
//! Only one process runs at a time, and sleeping takes no time. Such a script would therefore use a
//! core until its time limit. A script makes *progress* when it runs a command, uses a path, or
//! reads or writes data that it has not before. Repetitions and sleeps add to its *idleness*.

use std::{
    borrow::Cow,
    collections::HashSet,
    hash::{DefaultHasher, Hash, Hasher as _},
};

use crate::imports::number;

/// Maximum idleness since the last progress. Above it, the script counts as stuck.
const IDLENESS_MAX: u32 = 5_000_000;
/// The idleness that a sleep adds, whatever its duration.
const SLEEP: u32 = 2_000;
/// The idleness that a repeated command adds.
const COMMAND: u32 = 100;
/// The idleness that a repeated use of a path adds, or a repeated read or write of no bytes.
const LOOKUP: u32 = 1;

/// Maximum number of events that are remembered.
const EVENTS_MAX: usize = 1 << 16;

/// Maximum number of bytes that are hashed at each end of a buffer, to recognize repeated data.
const SAMPLE_BYTES_MAX: usize = 128;

/// Maximum length of a command in a message, in characters.
const COMMAND_CHARS_MAX: usize = 100;

/// Maximum number of commands in a message.
const COMMANDS_MAX: usize = 6;

const READ: u8 = number("fd_read");
const WRITE: u8 = number("fd_write");
const OPEN: u8 = number("path_open");
const STAT: u8 = number("path_filestat_get");
const CREATE_DIRECTORY: u8 = number("path_create_directory");

#[derive(Default)]
pub(super) struct Progress {
    seen: HashSet<u64>,
    idleness: u32,
    /// The running commands, outermost first.
    commands: Vec<String>,
}

impl Progress {
    fn note(&mut self, event: impl Hash, weight: u32) {
        let mut hasher = DefaultHasher::new();
        event.hash(&mut hasher);
        if self.seen.len() == EVENTS_MAX {
            self.seen.clear();
        }
        let is_new = self.seen.insert(hasher.finish());
        self.idleness = if is_new { 0 } else { self.idleness.saturating_add(weight) };
    }

    /// Records a WASI call. `regions` are the parts of the program's memory that the call has read
    /// or written. A failed call has no regions.
    pub(super) fn call(&mut self, function: u8, regions: &[Cow<'_, [u8]>]) {
        match (function, regions) {
            (READ | WRITE, [data @ .., _count]) => {
                for bytes in data {
                    let len = bytes.len().min(SAMPLE_BYTES_MAX);
                    let sample = (bytes.len(), &bytes[..len], &bytes[bytes.len() - len..]);
                    self.note(
                        sample,
                        LOOKUP * u32::from(data.iter().all(|buffer| buffer.is_empty())),
                    );
                }
            }
            (OPEN | STAT | CREATE_DIRECTORY, _) => self.note(regions.first(), LOOKUP),
            _ => {}
        }
    }

    pub(super) fn sleep(&mut self) {
        self.idleness = self.idleness.saturating_add(SLEEP);
    }

    /// Records the start of a command. Each argument ends with a NUL.
    pub(super) fn enter(&mut self, args: &[Vec<u8>]) {
        self.note(args, COMMAND);
        let start = Vec::from_iter(args.iter().flatten().copied().take(4 * COMMAND_CHARS_MAX));
        let line = String::from_utf8_lossy(&start).replace(char::is_control, " ");
        self.commands.push(line.trim_end().chars().take(COMMAND_CHARS_MAX).collect());
    }

    pub(super) fn leave(&mut self) {
        self.commands.pop();
    }

    /// Returns the running commands for an error message, one on each line, innermost first.
    pub(super) fn place(&self) -> String {
        self.commands
            .iter()
            .rev()
            .take(COMMANDS_MAX)
            .flat_map(|command| ["  in: ", command, "\n"])
            .collect()
    }

    pub(super) fn is_stuck(&self) -> bool {
        self.idleness > IDLENESS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_stuck_after(rounds: u32, output: impl Fn(u32) -> String) -> bool {
        let mut progress = Progress::default();
        (0..rounds).any(|round| {
            progress.call(WRITE, &[output(round).into_bytes().into(), vec![0; 4].into()]);
            progress.enter(&[b"sleep\0".into(), b"1\0".into()]);
            progress.sleep();
            assert_eq!(progress.place(), "  in: sleep 1\n");
            progress.leave();
            progress.is_stuck()
        })
    }

    #[test]
    fn only_long_repetition_is_stuck() {
        assert!(is_stuck_after(3_000, |_| "waiting".into()));
        assert!(!is_stuck_after(2_000, |_| "waiting".into()));
        assert!(!is_stuck_after(10_000, |round| format!("test {round}")));
    }
}
