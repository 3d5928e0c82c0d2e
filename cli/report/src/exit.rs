//! Turns errors into messages with causes, a hint and an exit code.

mod crates;
mod cures;
mod execution;
mod exports;
mod extra;
mod group;
mod machine;
mod parts;
mod pins;

use std::{error::Error, fmt, io, path::Path, process::ExitCode};

use crate::{
    hints::Hints,
    output::{self, Style},
};

#[doc(hidden)]
pub use self::crates::suggest_native_crates;
pub(crate) use self::execution::in_plain_words;
pub(crate) use self::group::remedy;
pub use self::{
    execution::execution_error,
    parts::{UNLOCK_HINT, signing_hint},
};

/// The list of exit codes in `assize --help`.
pub const CODES_HELP: &str = "\
Exit codes:
    0  success
    1  failure, or invalid input
    2  wrong usage
    3  evaluation error
    4  not found
   10  not enough votes yet
   11  disputed outputs
   12  invalid policy or roster
   13  unusable key, or invalid signature
   20  no node is running, or no peer has the archive
   21  damaged store
   30  an advisory applies
   70  internal error in assize
   74  an installed program was refused something
  100  build failed
  101  build timed out
  102  hash mismatch
  104  build is not deterministic";

pub const UPGRADE_HINT: &str = "upgrade Assize; the data is not damaged";

/// Exit codes. [`CODES_HELP`] explains them.
///
/// Invalid input results in [`Code::Failed`]. [`Code::HashMismatch`] is used only for data that
/// does not have the expected hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    Failed = 1,
    Usage = 2,
    Evaluation = 3,
    NotFound = 4,
    Pending = 10,
    Disputed = 11,
    Policy = 12,
    Key = 13,
    Unreachable = 20,
    StoreDamaged = 21,
    Internal = 70,
    BuildFailed = 100,
    TimedOut = 101,
    HashMismatch = 102,
    NotDeterministic = 104,
}

impl From<Code> for ExitCode {
    fn from(code: Code) -> Self {
        Self::from(code as u8)
    }
}

/// Runs `main`, and returns [`Code::Internal`] if it panics. Rust's default exit code for a panic,
/// 101, is already used for build timeouts. The panic has already printed its message.
pub fn catch_panic(main: fn() -> ExitCode) -> ExitCode {
    std::panic::catch_unwind(main).unwrap_or_else(|_| Code::Internal.into())
}

/// An error message with its exit code.
#[derive(Debug)]
pub struct CliError {
    pub code: Code,
    /// The failure and its reason, in one line.
    message: String,
    /// The underlying causes, one line each.
    causes: Vec<String>,
    /// Additional lines, such as a backtrace or the end of a log.
    details: Vec<String>,
    /// The recommended next step.
    hint: Option<String>,
}

impl CliError {
    /// Creates an error without causes.
    pub fn new(code: Code, what: impl fmt::Display) -> Self {
        Self { code, message: what.to_string(), causes: vec![], details: vec![], hint: None }
    }

    /// Creates an error with its chain of causes.
    pub fn from_error(code: Code, error: &dyn Error) -> Self {
        Self::new(code, error).caused_by(error.source())
    }

    /// Adds a chain of causes. Leaves out causes that only repeat the text above them.
    pub fn caused_by(mut self, mut cause: Option<&dyn Error>) -> Self {
        while let Some(error) = cause {
            let text = error.to_string();
            let above = self.causes.last().unwrap_or(&self.message);
            if !above.contains(&text) {
                self.causes.push(text);
            }
            cause = error.source();
        }
        self
    }

    /// Creates an error for a file that cannot be read. If the file does not exist, the code is
    /// [`Code::NotFound`].
    pub fn unreadable(path: &Path, error: &io::Error) -> Self {
        let code = match error.kind() {
            io::ErrorKind::NotFound => Code::NotFound,
            _ => Code::Failed,
        };
        let this = Self::new(code, format!("cannot read `{}`: {error}", path.display()));
        match code {
            Code::NotFound => {
                this.hint("check the path, which is relative to the current directory")
            }
            _ => this,
        }
    }

    /// Describes a build function's refusal of a project. Its user has written no Jsonnet, so positions
    /// in the library mean nothing to them. Such a message has the form `function: fact; advice`.
    pub fn refusal(error: node::eval::EvalError) -> Self {
        let text = error.fault.to_string();
        let is_own_file = error
            .at
            .as_ref()
            .is_some_and(|at| !at.file.starts_with('@') && at.file != "assize.libsonnet");
        let usual = Self::from(error);
        if is_own_file {
            return usual;
        }

        let text = text.split_once("js.bundle: ").map_or(&*text, |(_, rest)| rest);
        let (fact, advice) = text.split_once("; ").unzip();
        Self {
            hint: advice.map(Into::into).or(usual.hint),
            ..Self::new(usual.code, fact.unwrap_or(text))
        }
    }

    /// Puts the error into one sentence after `opening`. With `keeps_details`, a program can still
    /// read the causes and the log.
    pub fn in_one_sentence(self, opening: &str, keeps_details: bool) -> Self {
        let (fact, _) = self.summary();
        let message =
            format!("{opening}: {}", Vec::from_iter(fact.lines().map(str::trim)).join(" "));
        if keeps_details {
            return Self { message, ..self };
        }
        Self { hint: self.hint, ..Self::new(self.code, message) }
    }

    pub fn detail(mut self, line: impl Into<String>) -> Self {
        self.details.push(line.into());
        self
    }

    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Adds the missing arguments to the commands in the hint. If the disk is full, replaces the
    /// hint instead, because a full disk can make any step fail.
    pub fn complete_hint(mut self, hints: &Hints) -> Self {
        // Errors from other processes arrive as text.
        let (text, _) = self.summary();
        if platform::files::mentions_full_disk(&text) {
            self.code = Code::Failed;
            return self
                .hint("the disk is full; free some space, for example with `assize store gc`");
        }
        if let Some(limit) = platform::process::address_space_limit()
            && ["alloc", "mmap", "os error 11", "os error 12", "out of memory"]
                .iter()
                .any(|phrase| text.contains(phrase) || self.details.concat().contains(phrase))
        {
            return self.hint(format!(
                "the address space is limited to {}; raise that with `ulimit -v`",
                output::bytes(limit)
            ));
        }
        if text.contains(protocol::format::Newer::WORDS) {
            // The usual hints for unreadable data suggest repairing or removing it.
            return self.hint(UPGRADE_HINT);
        }
        self.hint = self.hint.map(|hint| hints.complete(&hint));
        self
    }

    /// Returns the message and its causes in one line, and the hint.
    pub fn summary(&self) -> (String, Option<&str>) {
        let what = std::iter::once(&self.message).chain(&self.causes);
        (what.map(String::as_str).collect::<Vec<_>>().join(": "), self.hint.as_deref())
    }

    /// Prints the error on stderr and returns the exit code.
    pub fn report(&self, json: bool) -> ExitCode {
        self.print(json);
        self.code.into()
    }

    /// Prints the error on stderr.
    #[doc(hidden)]
    pub fn print(&self, json: bool) {
        if json {
            let error = serde_json::json!({
                "code": self.code as u8,
                "message": self.message,
                "causes": self.causes,
                "details": Vec::from_iter(self.details.iter().map(|detail| output::without_colours(detail))),
                "hint": self.hint,
            });
            output::print_error(&output::envelope("error", &error).to_string());
        } else {
            output::print_error(&format!(
                "{}: {}",
                Style::Error.paint("error"),
                output::plain(&self.message)
            ));
            for cause in &self.causes {
                output::print_error(&format!(
                    "  {} {}",
                    Style::Dim.paint("because"),
                    output::plain(cause)
                ));
            }
            for detail in &self.details {
                output::print_error(&format!(
                    "  {} {}",
                    Style::Dim.paint("│"),
                    output::log_text(detail)
                ));
            }
            if let Some(hint) = &self.hint {
                output::print_error(&format!(
                    "{}: {}",
                    Style::Hint.paint("hint"),
                    output::plain(hint)
                ));
            }
        }
    }
}

impl fmt::Display for CliError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for CliError {}

/// Describes an error now, so that the caller can take it apart before choosing the code.
fn described(error: &dyn std::error::Error) -> impl FnOnce(Code) -> CliError + use<> {
    let error = CliError::from_error(Code::Failed, error);
    move |code| CliError { code, ..error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_does_not_look_like_timeout() {
        let code = catch_panic(|| panic!("expected by this test"));
        assert_eq!(code, Code::Internal.into());
    }
}
