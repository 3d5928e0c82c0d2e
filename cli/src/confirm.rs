//! Asks the user to agree.

use std::{
    io::{self, IsTerminal as _},
    sync::OnceLock,
    time::Duration,
};

use report::{
    Context,
    exit::{CliError, Code},
    output,
};

/// `true` if the command line has `--yes`.
pub(crate) static HAS_AGREED: OnceLock<bool> = OnceLock::new();

pub(crate) fn can_ask(json: bool) -> bool {
    !json && io::stdin().is_terminal() && io::stderr().is_terminal()
}

pub(crate) fn answer(question: &str) -> io::Result<String> {
    let _turn = platform::terminal::take_turn(Duration::MAX);
    output::print_error(question);
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map(|_| answer.trim().into())
}

/// Fails unless the user agrees at a terminal. The command must have the option `--yes`.
pub(crate) fn confirm(
    context: &Context,
    request: &str,
    details: &[String],
) -> Result<(), CliError> {
    ask(context.json, request, details)
}

pub(crate) fn ask(json: bool, request: &str, details: &[String]) -> Result<(), CliError> {
    if !can_ask(json) {
        let error = CliError::new(Code::Failed, request).hint("add `--yes` to agree");
        return Err(details.iter().fold(error, CliError::detail));
    }
    let question = format!("{request}\n  {}\nDo you agree? [y/N]", details.join("\n  "));
    match answer(&question)?.to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(CliError::new(Code::Failed, "you did not agree; nothing was changed")),
    }
}
