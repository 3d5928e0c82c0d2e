//! Turns errors into messages with causes, a hint and an exit code.

use std::{error::Error, fmt, io, path::Path, process::ExitCode};

use rustix::io::Errno;

use crate::{
    hints::Hints,
    output::{self, Style},
};

/// The list of exit codes in `assize --help`.
pub(crate) const CODES_HELP: &str = "\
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
   70  internal error in assize
  100  build failed
  101  build timed out
  102  hash mismatch
  104  build is not deterministic";

pub(crate) const UPGRADE_HINT: &str = "upgrade Assize; the data is not damaged";

/// Exit codes. [`CODES_HELP`] explains them.
///
/// Invalid input results in [`Code::Failed`]. [`Code::HashMismatch`] is used only for data that
/// does not have the expected hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Code {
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
pub(crate) fn catch_panic(main: fn() -> ExitCode) -> ExitCode {
    std::panic::catch_unwind(main).unwrap_or_else(|_| Code::Internal.into())
}

/// An error message with its exit code.
#[derive(Debug)]
pub(crate) struct CliError {
    pub(crate) code: Code,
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
    pub(crate) fn new(code: Code, what: impl fmt::Display) -> Self {
        Self { code, message: what.to_string(), causes: vec![], details: vec![], hint: None }
    }

    /// Creates an error with its chain of causes.
    pub(crate) fn from_error(code: Code, error: &dyn Error) -> Self {
        Self::new(code, error).caused_by(error.source())
    }

    /// Adds a chain of causes. Leaves out causes that only repeat the text above them.
    pub(crate) fn caused_by(mut self, mut cause: Option<&dyn Error>) -> Self {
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
    pub(crate) fn unreadable(path: &Path, error: &io::Error) -> Self {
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

    pub(crate) fn detail(mut self, line: impl Into<String>) -> Self {
        self.details.push(line.into());
        self
    }

    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Adds the missing arguments to the commands in the hint. If the disk is full, replaces the
    /// hint instead, because a full disk can make any step fail.
    pub(crate) fn complete_hint(mut self, hints: &Hints) -> Self {
        // Errors from other processes arrive as text.
        let (text, _) = self.summary();
        if [Errno::NOSPC, Errno::DQUOT].iter().any(|errno| text.contains(&errno.to_string())) {
            self.code = Code::Failed;
            return self
                .hint("the disk is full; free some space, for example with `assize store gc`");
        }
        if text.contains(protocol::format::Newer::WORDS) {
            // The usual hints for unreadable data suggest repairing or removing it.
            return self.hint(UPGRADE_HINT);
        }
        self.hint = self.hint.map(|hint| hints.complete(&hint));
        self
    }

    /// Returns the message and its causes in one line, and the hint.
    pub(crate) fn summary(&self) -> (String, Option<&str>) {
        let what = std::iter::once(&self.message).chain(&self.causes);
        (what.map(String::as_str).collect::<Vec<_>>().join(": "), self.hint.as_deref())
    }

    /// Prints the error on stderr and returns the exit code.
    pub(crate) fn report(&self, json: bool) -> ExitCode {
        if json {
            let error = serde_json::json!({
                "code": self.code as u8,
                "message": self.message,
                "causes": self.causes,
                "details": Vec::from_iter(self.details.iter().map(|it| output::without_colours(it))),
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
        self.code.into()
    }
}

impl fmt::Display for CliError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<std::io::Error> for CliError {
    fn from(error: std::io::Error) -> Self {
        Self::from_error(Code::Failed, &error)
    }
}

impl From<store::LookupError> for CliError {
    fn from(error: store::LookupError) -> Self {
        lookup_error(&error)
    }
}

/// Converts an error from a store lookup.
fn lookup_error(error: &store::LookupError) -> CliError {
    match error {
        // This error already says what to do, so it needs no hint.
        store::LookupError::Served(served) if !is_store_failure(served) => {
            CliError::from_error(Code::Failed, error)
        }
        _ => CliError::from_error(Code::StoreDamaged, error)
            .hint("run `assize store verify` to check the store"),
    }
}

/// Returns `true` if the process that has the store open reports a failure of the store itself,
/// such as a full disk.
fn is_store_failure(error: &store::ServedError) -> bool {
    error.fault().is_some_and(|fault| fault != store::Fault::Refused)
}

impl From<store::RecordError> for CliError {
    fn from(error: store::RecordError) -> Self {
        match &error {
            store::RecordError::Pin(_) => Self::from_error(Code::Usage, &error)
                .hint("choose a name of 1 to 1,024 bytes without control characters"),
            // This error already says what to do, so it needs no hint.
            store::RecordError::Served(served) if !is_store_failure(served) => {
                Self::from_error(Code::Failed, &error)
            }
            _ => Self::from_error(Code::Failed, &error)
                .hint("run `assize doctor` to check the free disk space"),
        }
    }
}

impl From<store::GetError> for CliError {
    fn from(error: store::GetError) -> Self {
        match &error {
            store::GetError::Missing { .. } => Self::from_error(Code::NotFound, &error),
            store::GetError::Damaged { .. } => Self::from_error(Code::StoreDamaged, &error).hint(
                "run `assize store verify --repair` to move corrupted archives to the quarantine",
            ),
            store::GetError::Disk(_) => Self::from_error(Code::Failed, &error),
        }
    }
}

impl From<node::key::KeyFileError> for CliError {
    fn from(error: node::key::KeyFileError) -> Self {
        use node::key::KeyFileError;
        let hint = match &error {
            KeyFileError::Exposed { path, .. } => {
                format!(
                    "run `chmod 600 {}`; if someone else may have read the key, run `assize key rotate` next",
                    node::shell::quote(&path.to_string_lossy())
                )
            }
            KeyFileError::Content { .. } => {
                "move the file away, then restore the key from a backup with `assize key restore DIR`".into()
            }
            KeyFileError::Exists { path, .. } => {
                format!(
                    "keep `{}`; to use another key, choose another store with `--home DIR`",
                    path.display()
                )
            }
            KeyFileError::WrongPassphrase { .. } | KeyFileError::EmptyPassphrase => "try again with another passphrase".into(),
            KeyFileError::Io { .. } | KeyFileError::Foreign { .. } | KeyFileError::Random(_) => {
                return Self::from_error(Code::Failed, &error);
            }
        };
        Self::from_error(Code::Key, &error).hint(hint)
    }
}

impl From<node::judgement::TrustStateError> for CliError {
    fn from(error: node::judgement::TrustStateError) -> Self {
        use node::judgement::TrustStateError;
        match &error {
            TrustStateError::Io { .. } => Self::from_error(Code::Failed, &error),
            TrustStateError::Roster { path, .. } => {
                Self::from_error(Code::Policy, &error).hint(format!("fix or remove `{}`", path.display()))
            }
            TrustStateError::Own(_) => Self::from_error(Code::Policy, &error)
                .hint("this machine is `self`; remove the other name with `assize trust remove NAME`"),
            TrustStateError::Policy(_) => Self::from_error(Code::Policy, &error).hint(
                "run `assize trust list` to see the names that rules can use, then fix `policy` in the configuration",
            ),
            TrustStateError::Lookup(lookup) => lookup_error(lookup),
        }
    }
}

impl From<trust::roster::RosterError> for CliError {
    fn from(error: trust::roster::RosterError) -> Self {
        Self::from_error(Code::Policy, &error).hint("run `assize trust list` to see the roster")
    }
}

impl From<store::IngestError> for CliError {
    fn from(error: store::IngestError) -> Self {
        match error {
            store::IngestError::Lookup(error) => error.into(),
            store::IngestError::Record(error) => error.into(),
        }
    }
}

impl From<store::AppendSignedError> for CliError {
    fn from(error: store::AppendSignedError) -> Self {
        match error {
            store::AppendSignedError::Ingest(error) => error.into(),
            store::AppendSignedError::Feed(_) => Self::from_error(Code::Failed, &error)
                .hint("this key has been replaced; run `assize key show` to see the current one"),
            store::AppendSignedError::Sign(protocol::statement::SignError::Signer(error)) => {
                error.into()
            }
            store::AppendSignedError::Sign(_) => Self::from_error(Code::Failed, &error),
        }
    }
}

impl From<node::attest::AttestError> for CliError {
    fn from(error: node::attest::AttestError) -> Self {
        match error {
            node::attest::AttestError::Lookup(error) => error.into(),
            node::attest::AttestError::Append(error) => error.into(),
            node::attest::AttestError::Key(error) => error.into(),
            _ => Self::new(Code::Failed, format!("cannot sign: {error}"))
                .hint(crate::signing::hint(&error)),
        }
    }
}

impl From<protocol::key::SignerError> for CliError {
    fn from(error: protocol::key::SignerError) -> Self {
        Self::from_error(Code::Key, &error).hint(crate::signing::UNLOCK_HINT)
    }
}

impl From<node::eval::EvalError> for CliError {
    fn from(error: node::eval::EvalError) -> Self {
        let code = match *error.fault {
            node::eval::Fault::MissingAttribute { .. }
            | node::eval::Fault::NoDerivations { .. } => Code::NotFound,
            _ => Code::Evaluation,
        };
        let mut this = Self::new(code, &error);
        this.details = error.trace.iter().take(8).cloned().collect();
        this.hint = error.hint();
        this
    }
}

impl<E: Error + 'static> From<node::schedule::ScheduleError<E>> for CliError {
    fn from(error: node::schedule::ScheduleError<E>) -> Self {
        use node::schedule::ScheduleError;
        match &error {
            ScheduleError::NotDeterministic { action, .. } => {
                Self::from_error(Code::NotDeterministic, &error).hint(not_deterministic(action))
            }
            ScheduleError::Graph(_) => Self::from_error(Code::Evaluation, &error),
            ScheduleError::Source { .. } => Self::from_error(Code::NotFound, &error),
            ScheduleError::Unresolved(_) => Self::from_error(Code::BuildFailed, &error),
            ScheduleError::Known(_) => Self::from_error(Code::StoreDamaged, &error)
                .hint("run `assize store verify` to check the store"),
        }
    }
}

impl From<trust::resolve::ResolveError<store::LookupError>> for CliError {
    fn from(error: trust::resolve::ResolveError<store::LookupError>) -> Self {
        use trust::resolve::ResolveError;
        match error {
            ResolveError::Lookup(error) => error.into(),
            ResolveError::Graph(_) => Self::from_error(Code::Evaluation, &error),
        }
    }
}

/// Maximum length of a log line in the error message of a failed build, in characters.
const LOG_LINE_CHARS_MAX: usize = 240;

/// Converts a build or fetch failure into a `CliError`.
pub(crate) fn execution_error(failed: &node::realise::Failed) -> CliError {
    use node::{
        build::{BuildError, Failure},
        realise::RealiseError,
    };
    use store::GetError;
    let verb = if matches!(failed.error, RealiseError::Fetch(_)) { "fetch" } else { "build" };
    let code = match &failed.error {
        RealiseError::Build(BuildError::TimedOut { .. }) => Code::TimedOut,
        RealiseError::Build(BuildError::Input { source: GetError::Damaged { .. }, .. }) => {
            Code::StoreDamaged
        }
        RealiseError::Build(_) => Code::BuildFailed,
        RealiseError::Fetch(fetch) if fetch.is_mismatch() => Code::HashMismatch,
        RealiseError::Transcript => Code::NotDeterministic,
        _ => Code::Failed,
    };
    let what = format!("cannot {verb} `{}`: {}", failed.name, failed.error);
    let mut error = CliError::new(code, what).caused_by(failed.error.source());
    match &failed.error {
        RealiseError::Fetch(fetch) => {
            error.hint = fetch.hint();
        }
        RealiseError::Build(build) => {
            if let BuildError::Failed { failure: Failure::Trap { backtrace, .. }, .. } = build {
                error.details.extend(backtrace.iter().map(|frame| format!("at {frame}")));
            }
            if let BuildError::Failed { tail, .. }
            | BuildError::TimedOut { tail, .. }
            | BuildError::Crashed { tail, .. } = build
            {
                error.details.extend(
                    tail.lines().map(|line| line.chars().take(LOG_LINE_CHARS_MAX).collect()),
                );
            }
            error.hint = Some(match build {
                BuildError::Failed { kept: Some(kept), .. } => {
                    format!(
                        "its files are in `{}`; run `assize log {}` for the full log",
                        kept.display(),
                        failed.action
                    )
                }
                BuildError::Failed { .. } => format!(
                    "run `assize log {}` for the full log, or build with `--keep-failed` to keep the files",
                    failed.action
                ),
                BuildError::Input { source: GetError::Damaged { .. }, .. } => {
                    "run `assize store verify --repair`, then build again".into()
                }
                BuildError::TimedOut { .. } => {
                    "if the build needs more time, raise `limits.seconds` in the derivation or the configuration".into()
                }
                _ => format!("run `assize log {}` for the full log", failed.action),
            });
        }
        RealiseError::Transcript => error.hint = Some(not_deterministic(&failed.action)),
        _ => {}
    }
    error
}

fn not_deterministic(action: &protocol::id::ActionId) -> String {
    format!(
        "run `assize show {action}` to see the action, and report it, because a difference between two executions is a bug in assize"
    )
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
