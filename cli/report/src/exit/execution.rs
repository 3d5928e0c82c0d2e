//! The exit codes and hints for failed builds and fetches.

use std::error::Error as _;

use node::{
    build::{BuildError, Failure},
    realise::RealiseError,
};
use store::GetError;

use crate::exit::{CliError, Code, cures::cure};

/// Maximum length of a log line in the error message of a failed build, in characters.
const LOG_LINE_CHARS_MAX: usize = 240;

/// Converts a build or fetch failure into a `CliError`.
pub fn execution_error(failed: &node::realise::Failed) -> CliError {
    if let RealiseError::Substitute(error) = &failed.error {
        let what = format!(
            "`{}` was not built, because a mirror or a node may have it, and cannot be read now",
            failed.name
        );
        return CliError::new(Code::Unreachable, what)
            .caused_by(Some(error))
            .hint(crate::exit::extra::TRY_LATER);
    }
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
    error.message = in_plain_words(&error.message);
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
                error.details.extend(tail.lines().map(|line| {
                    failed_phase(line, tail)
                        .unwrap_or_else(|| line.chars().take(LOG_LINE_CHARS_MAX).collect())
                }));
            }
            error.hint = Some(match build {
                BuildError::Failed { tail, kept, .. } if let Some(cure) = cure(tail) => {
                    let kept = kept.as_ref().map(|kept| format!(", and the files are in `{}`", kept.display()));
                    format!("{cure}; `assize log {}` shows the full log{}", failed.action, kept.unwrap_or_default())
                }
                BuildError::Failed { kept: Some(kept), .. } => {
                    format!(
                        "its files are in `{}`; run `assize log {}` for the full log",
                        kept.display(),
                        failed.action
                    )
                }
                BuildError::Failed { .. } => format!(
                    "run `assize log {}` for the full log, or build with `--shell` to look inside, or with `--keep-failed` to keep the files",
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

/// Replaces the engine's words for a trap. C's `abort` and Rust's panics end with the same one.
pub(crate) fn in_plain_words(text: &str) -> String {
    text.replace("trapped: wasm trap: wasm `unreachable` instruction executed", "aborted")
        .replace("trapped: wasm trap: ", "trapped: ")
}

/// Replaces the shell's report on the default command of a phase, which the user has never written.
fn failed_phase(line: &str, log: &str) -> Option<String> {
    let (phase, report) = line.split_once(": line ")?;
    let (_, command) = report.split_once(": /in/phase ")?;
    let tool = match command.split(' ').next()? {
        "configure" => "configuring the project",
        "finish" => "checking the installed files",
        _ if log.contains("make: *** ") => "make",
        _ => "the project's build system",
    };
    Some(format!("{phase}: {tool} has failed"))
}

pub(super) fn not_deterministic(action: &protocol::id::ActionId) -> String {
    format!(
        "run `assize show {action}` to see the action, and report it, because a difference between two executions is a bug in assize"
    )
}
