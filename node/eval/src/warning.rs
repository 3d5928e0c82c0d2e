//! The warnings of an evaluation. They travel as traces, so a result with a warning is not cached.

/// A line from `std.trace` begins with its location instead.
const PREFIX: &str = "warning: ";

pub(crate) fn send(text: &str) {
    super::stderr::trace(&format!("{PREFIX}{}", text.replace('\n', " ")));
}

pub fn from_trace(line: &str) -> Option<&str> {
    line.strip_prefix(PREFIX)
}
