//! Output: results on stdout, messages on stderr. Control characters in untrusted text are escaped.

use std::{
    fmt::Write as _,
    io::{self, IsTerminal as _, Write as _},
    sync::OnceLock,
};

use protocol::plain::is_plain;
use serde::Serialize;

/// `true` if output is coloured. Set once, based on `--color`, `NO_COLOR` and the terminal.
static COLOURS: OnceLock<bool> = OnceLock::new();

/// The values of `--color`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Colour {
    /// Use colours on a terminal, unless NO_COLOR is set or TERM is `dumb`
    Auto,
    /// Always use colours
    Always,
    /// Never use colours
    Never,
}

impl Colour {
    pub fn decide(self) {
        let set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let yes = match self {
            Self::Always => true,
            Self::Never => false,
            Self::Auto
                if set("NO_COLOR")
                    || std::env::var_os("TERM").is_some_and(|terminal| terminal == "dumb") =>
            {
                false
            }
            Self::Auto => set("CLICOLOR_FORCE") || io::stderr().is_terminal(),
        };
        let _ = COLOURS.set(yes);
    }
}

/// The style of a piece of text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    Error,
    Hint,
    Good,
    Busy,
    Dim,
    Bold,
}

impl Style {
    /// Returns the text in this style, or unchanged if colours are off.
    pub fn paint(self, text: &str) -> String {
        use anstyle::{AnsiColor, Style as Ansi};
        if !COLOURS.get().copied().unwrap_or(false) {
            return text.to_owned();
        }
        let style = match self {
            Self::Error => AnsiColor::Red.on_default().bold(),
            Self::Hint => AnsiColor::Cyan.on_default().bold(),
            Self::Good => AnsiColor::Green.on_default(),
            Self::Busy => AnsiColor::Yellow.on_default(),
            Self::Dim => Ansi::new().dimmed(),
            Self::Bold => Ansi::new().bold(),
        };
        format!("{style}{text}{style:#}")
    }
}

/// A line of text whose parts have individual styles. It looks the same on a terminal and in the
/// dashboard. The text may be untrusted.
#[derive(Debug, Clone, Default)]
pub struct Line {
    /// The indentation level.
    pub depth: usize,
    pub parts: Vec<(Option<Style>, String)>,
}

impl Line {
    /// Creates a line that begins with unstyled text.
    pub fn new(text: impl Into<String>) -> Self {
        Self::default().and(text)
    }

    /// Creates a line that begins with styled text.
    pub fn styled(style: Style, text: impl Into<String>) -> Self {
        Self { depth: 0, parts: vec![(Some(style), text.into())] }
    }

    /// Appends unstyled text.
    pub fn and(mut self, text: impl Into<String>) -> Self {
        self.parts.push((None, text.into()));
        self
    }

    /// Appends styled text.
    pub fn and_styled(mut self, style: Style, text: impl Into<String>) -> Self {
        self.parts.push((Some(style), text.into()));
        self
    }

    /// Sets the indentation level.
    pub fn indented(mut self, depth: usize) -> Self {
        self.depth = depth;
        self
    }

    /// Formats the line for a terminal.
    pub fn paint(&self) -> String {
        let mut line = "  ".repeat(self.depth);
        for (style, text) in &self.parts {
            let text = plain(text);
            line.push_str(&style.map_or_else(|| text.clone(), |style| style.paint(&text)));
        }
        line
    }

    /// Prints the line to stdout.
    pub fn print_data(&self) -> io::Result<()> {
        say(&self.paint())
    }
}

/// Escapes control characters and invisible characters in untrusted text.
pub fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\n' | '\t' => plain.push(character),
            character if is_plain(character) => plain.push(character),
            character => {
                let _ = write!(plain, "\\u{{{:x}}}", character as u32);
            }
        }
    }
    plain
}

/// Splits a log into texts, each with the escape sequence for its colour. Sequences that could hide
/// text or move the cursor remain part of the texts.
fn colour_runs(log: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_colour =
        |code: &str| matches!(code.as_bytes(), [b'0'..=b'2'] | [b'3' | b'9', b'1'..=b'6']);
    let starts = [0].into_iter().chain(log.match_indices('\x1b').map(|(at, _)| at));
    starts.clone().zip(starts.skip(1).chain([log.len()])).map(move |(start, end)| {
        let run = &log[start..end];
        match run.strip_prefix("\x1b[").and_then(|rest| rest.split_once('m')) {
            Some((codes, text)) if codes.split(';').all(is_colour) => {
                run.split_at(run.len() - text.len())
            }
            _ => ("", run),
        }
    })
}

pub fn without_colours(log: &str) -> String {
    colour_runs(log).map(|(_, text)| text).collect()
}

/// Like [`plain`], but keeps the colours of a build log if colours are on.
pub fn log_text(log: &str) -> String {
    if COLOURS.get() != Some(&true) || colour_runs(log).all(|(colour, _)| colour.is_empty()) {
        return plain(&without_colours(log));
    }
    colour_runs(log).map(|(colour, text)| colour.to_owned() + &plain(text)).collect::<String>()
        + "\x1b[0m"
}

/// Wraps data in the versioned envelope that all commands use.
pub fn envelope(kind: &str, data: &impl Serialize) -> serde_json::Value {
    let mut envelope = serde_json::json!({ "v": 1, "kind": kind, "data": data });
    crate::compat::add_fields(kind, &mut envelope["data"]);
    envelope
}

/// Prints data to stdout as JSON.
pub fn json(kind: &str, data: &impl Serialize) -> io::Result<()> {
    say(&envelope(kind, data).to_string())
}

/// Prints a line to stdout. A closed pipe, as in `assize … | head`, is not an error.
pub fn say(line: &str) -> io::Result<()> {
    raw((harmless(line) + "\n").as_bytes())
}

/// Escapes everything that could control a terminal, except for colours if they are on. Every line
/// passes through here, so a caller cannot forget [`plain`]. JSON keeps its value.
pub fn harmless(line: &str) -> String {
    let mut safe = String::with_capacity(line.len() + 1);
    for (colour, text) in colour_runs(line) {
        let (kept, escaped) =
            if COLOURS.get() == Some(&true) { (colour, "") } else { ("", colour) };
        safe.push_str(kept);
        for character in escaped.chars().chain(text.chars()) {
            if is_plain(character) || character == '\n' || character == '\t' {
                safe.push(character);
            } else {
                character
                    .encode_utf16(&mut [0; 2])
                    .iter()
                    .for_each(|unit| _ = write!(safe, "\\u{unit:04x}"));
            }
        }
    }
    safe
}

/// Prints bytes to stdout unchanged.
pub fn raw(bytes: &[u8]) -> io::Result<()> {
    Stdout.write_all(bytes)?;
    Stdout.flush()
}

/// Standard output. If the reader closes the pipe, the process exits with 0.
pub struct Stdout;

impl io::Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        end_if_closed(io::stdout().lock().write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        end_if_closed(io::stdout().lock().flush())
    }
}

fn end_if_closed<T>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => std::process::exit(0),
        other => other,
    }
}

/// Prints a line to stderr. Errors are ignored, because there is nowhere else to report them.
pub fn print_error(line: &str) {
    let _ = writeln!(io::stderr().lock(), "{}", harmless(line));
}

/// Prints a message on stderr, unless `quiet` is set.
pub fn tell(quiet: bool, json: bool, text: &str) {
    match (quiet, json) {
        (true, _) => {}
        (_, true) => print_error(&envelope("notice", &text).to_string()),
        _ => print_error(text),
    }
}

/// Formats a hint that is not attached to an error.
pub fn hint(text: &str) -> String {
    format!("{}: {}", Style::Hint.paint("hint"), plain(text))
}

/// Formats a number of bytes: `312 B`, `4.2 KiB`, `27.1 MiB`.
pub fn bytes(n: u64) -> String {
    let mut value = n as f64;
    for unit in ["B", "KiB", "MiB", "GiB"] {
        if value < 1024.0 {
            return if unit == "B" { format!("{n} B") } else { format!("{value:.1} {unit}") };
        }
        value /= 1024.0;
    }
    format!("{value:.1} TiB")
}

/// Formats a number with a noun. `one` is the singular of the noun: `1 archive`, `2 archives`.
pub fn count(n: impl TryInto<u64>, one: &str) -> String {
    match n.try_into().unwrap_or(u64::MAX) {
        1 => format!("1 {one}"),
        n => format!("{n} {one}s"),
    }
}

/// Formats a duration: `0.4 s`, `12 s`, `3 min 05 s`.
pub fn duration(time: std::time::Duration) -> String {
    match time.as_secs() {
        0..10 => format!("{:.1} s", time.as_secs_f64()),
        seconds @ 10..60 => format!("{seconds} s"),
        seconds => format!("{} min {:02} s", seconds / 60, seconds % 60),
    }
}

/// Formats seconds since the Unix epoch according to RFC 3339: `2027-01-31T08:05:00Z`.
pub fn time(seconds: u64) -> String {
    let day = trust::date::Day::from_time(seconds);
    format!("{day}T{:02}:{:02}:{:02}Z", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60)
}

/// Joins items with commas.
pub fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(
            plain("a\x1b[31mb\u{202e}c\r\n\td\u{7f}"),
            "a\\u{1b}[31mb\\u{202e}c\\u{d}\n\td\\u{7f}"
        );
    }

    #[test]
    fn amounts_have_units() {
        assert_eq!(
            [bytes(0), bytes(1023), bytes(1024), bytes(5 << 30)],
            ["0 B", "1023 B", "1.0 KiB", "5.0 GiB"]
        );
        assert_eq!(time(1_234_567_890), "2009-02-13T23:31:30Z");
        let seconds = std::time::Duration::from_secs;
        assert_eq!(
            [duration(seconds(3)), duration(seconds(42)), duration(seconds(65))],
            ["3.0 s", "42 s", "1 min 05 s"]
        );
    }

    #[test]
    fn only_harmless_colours_are_recognised() {
        let log = "a\x1b[1;91mb\x1b[0m\x1b[8mc\x1b[2Jm\x1b[+1m\x1b";
        assert_eq!(without_colours(log), "ab\x1b[8mc\x1b[2Jm\x1b[+1m\x1b");
        assert!(!log_text(log).contains('\x1b'));
    }
}
