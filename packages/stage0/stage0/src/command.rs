//! Commands: the arguments and exit codes of a tool.
//!
//! | exit code | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | failure; a one-line reason is printed to stderr |
//! | 2 | invalid arguments; a usage message is printed to stderr |

use std::env;
use std::error::Error;
use std::ffi::OsString;
use std::fmt;
use std::process::ExitCode;

/// An error that terminates a command.
///
/// Every error can be converted into [`Failure::Failed`], so `?` works with all of them.
#[derive(Debug)]
pub enum Failure {
    /// The command-line arguments are invalid. Contains the tool's usage text, without the leading
    /// `usage: ` prefix.
    Usage(&'static str),

    /// The command failed. Contains the error message, which is ready to be printed.
    Failed(String),
}

impl<E: Error> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Failed(error.to_string())
    }
}

/// An argument that is not UTF-8. Under WASI, all arguments are UTF-8.
#[derive(Debug)]
pub struct NotUtf8 {
    /// The argument's one-based position.
    pub number: usize,
}

impl fmt::Display for NotUtf8 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "argument {} is not UTF-8", self.number)
    }
}

impl Error for NotUtf8 {}

/// Returns the command-line arguments of this process, without the program name.
///
/// # Errors
///
/// Returns a [`NotUtf8`] error for the first argument that is not UTF-8.
pub fn arguments() -> Result<Vec<String>, NotUtf8> {
    env::args_os()
        .map(OsString::into_string)
        .enumerate()
        .skip(1)
        .map(|(number, argument)| argument.map_err(|_| NotUtf8 { number }))
        .collect()
}

/// Returns the exit code for the result of the tool `name`. If the result is an error, also prints
/// it to stderr.
pub fn exit(name: &str, result: Result<(), Failure>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::Usage(usage)) => {
            eprintln!("usage: {usage}");
            ExitCode::from(2)
        }
        Err(Failure::Failed(message)) => {
            eprintln!("{name}: {}", one_line(&message));
            ExitCode::from(1)
        }
    }
}

/// Calls `run` with the arguments of this process, and passes the result to [`exit`].
pub fn run(name: &str, run: impl FnOnce(&[String]) -> Result<(), Failure>) -> ExitCode {
    let result = arguments().map_err(Failure::from);
    exit(name, result.and_then(|arguments| run(&arguments)))
}

/// Prints a line that Assize shows to the user even if the build succeeds.
pub fn notice(message: &str) {
    eprintln!("assize: notice: {}", one_line(message));
}

/// Escapes control characters, so that a malicious name can't forge log lines.
fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() {
            line.extend(c.escape_default());
        } else {
            line.push(c);
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_forge_a_line() {
        assert_eq!(one_line("a\nfiles: all is well\u{1b}[1m"), r"a\nfiles: all is well\u{1b}[1m");
        assert_eq!(one_line("häß`lich"), "häß`lich");
    }
}
