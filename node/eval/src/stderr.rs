//! The lines that a worker sends to its parent on stderr.

use std::io::Write as _;

use super::error::clean;

/// Prefix that marks a stderr line as a report of the current activity.
pub(super) const DOING: char = '\u{1d}';

/// Prefix that marks a stderr line as `std.trace` output.
pub(super) const TRACE: char = '\u{1e}';

/// Prefix that marks a stderr line as a question, which the parent answers on stdin.
pub(super) const QUESTION: char = '\u{1f}';

/// Maximum output length per `std.trace` call, in bytes.
const TRACE_BYTES_MAX: usize = 16 << 10;

/// Reports the current activity. If the parent has to kill this process, it includes the activity
/// in its error message.
pub(super) fn report(doing: &str) {
    write_line(DOING, doing);
}

/// Sends `std.trace` output to the parent.
pub(super) fn trace(text: &str) {
    let end = text.floor_char_boundary(TRACE_BYTES_MAX);
    let dots = if end < text.len() { "…" } else { "" };
    for line in format!("{}{dots}", &text[..end]).lines() {
        write_line(TRACE, line);
    }
}

/// Sends a question to the parent.
pub(super) fn ask(json: &str) {
    // If the parent is gone, reading the answer fails.
    let _ = std::io::stderr().lock().write_all(format!("{QUESTION}{json}\n").as_bytes());
}

fn write_line(kind: char, text: &str) {
    let line = format!("{kind}{}\n", clean(text).replace('\n', " "));
    // An error means that the parent has closed the pipe, so the error cannot be reported.
    let _ = std::io::stderr().lock().write_all(line.as_bytes());
}
