//! Reports how a program has exited.

use std::{io, process::ExitCode};

use node::run::{ListenError, RunError};

use crate::{
    Context,
    exit::{CliError, Code},
    output,
};

/// The exit code that shells report for a program that has aborted.
const ABORTED: u8 = 134;

/// Returns the exit code of a program that has terminated. Reports traps.
pub fn exit_code(
    label: &str,
    ended: Result<i32, RunError>,
    json: bool,
) -> Result<ExitCode, CliError> {
    let error = match ended {
        Ok(code) => return Ok(ExitCode::from(code as u8)),
        Err(RunError::Trap { trap, backtrace }) => {
            let error = CliError::new(
                Code::Failed,
                crate::exit::in_plain_words(&format!("`{label}` trapped: {trap}")),
            );
            backtrace.iter().fold(error, |error, frame| error.detail(format!("at {frame}")))
        }
        Err(RunError::Abort(abort)) => CliError::new(Code::Failed, format!("`{label}` {abort}"))
            .hint("to allow more memory, raise `limits.memory` in the configuration"),
        Err(error @ RunError::Directory { .. }) => {
            return Err(CliError::from_error(Code::NotFound, &error)
                .hint("choose an existing directory with `--dir PATH`"));
        }
        Err(RunError::Listen(error)) => return Err(unavailable(error)),
        Err(error @ RunError::NeedsComponent(_)) => {
            return Err(CliError::from_error(Code::Usage, &error)
                .hint("compile the program with `--target wasm32-wasip2`"));
        }
        Err(error @ RunError::NeedsAddress) => {
            return Err(CliError::from_error(Code::Usage, &error)
                .hint("use `assize run` with `--net 127.0.0.1:8080`"));
        }
        Err(error) => return Err(CliError::from_error(Code::Failed, &error)),
    };
    error.print(json);
    Ok(ABORTED.into())
}

/// Returns `true` if a program exited with a non-zero code. Traps and closed pipes do not count.
pub fn has_failed(ended: &Result<i32, RunError>) -> bool {
    !matches!(ended, Ok(0 | node::run::CLOSED_PIPE) | Err(_))
}

pub fn tell_failed_request(context: &Context, error: &RunError) {
    context.tell(&output::plain(&format!("cannot handle a request: {error}")));
}

/// Converts a failure to listen on an address into a `CliError`.
fn unavailable(error: ListenError) -> CliError {
    let hint = match error.source.kind() {
        io::ErrorKind::AddrInUse => "choose another port, or use port 0 for a free one",
        io::ErrorKind::PermissionDenied => "choose a port above 1023, or use port 0 for a free one",
        _ => "use 127.0.0.1 or [::1] for this machine only, 0.0.0.0 or [::] for all networks",
    };
    CliError::from_error(Code::Failed, &error).hint(hint)
}
