//! Asks the user to agree.

use std::io::{self, IsTerminal as _};

use report::{
    Context,
    exit::{CliError, Code},
    output,
};

/// Fails unless the user agrees at a terminal. The command must have the option `--yes`.
pub(crate) fn confirm(
    context: &Context,
    request: &str,
    details: &[String],
) -> Result<(), CliError> {
    ask(context.json, request, details)
}

pub(crate) fn ask(json: bool, request: &str, details: &[String]) -> Result<(), CliError> {
    if json || !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        let error = CliError::new(Code::Failed, request).hint("add `--yes` to agree");
        return Err(details.iter().fold(error, CliError::detail));
    }
    output::print_error(&format!("{request}\n  {}\nDo you agree? [y/N]", details.join("\n  ")));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(CliError::new(Code::Failed, "you did not agree; nothing was changed")),
    }
}
