//! `assize outdated`: lists the installed programs that have a newer build.

use std::process::ExitCode;

use protocol::{name::Name, plain::escape_line};
use report::{
    Context,
    exit::{CliError, Code},
    output,
};

/// List the installed programs that `assize upgrade` would change
///
/// Builds nothing. Exits with 1 if a program could not be checked.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize outdated", "assize outdated --json"))]
pub(crate) struct Outdated {
    /// Commands to check [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<Name>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Outdated {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let (found, is_complete) = context.call().outdated(&self.names)?;
        if context.json {
            output::json("outdated", &found)?;
        } else if found.is_empty() && is_complete {
            context.tell("all programs are up to date");
        }
        for program in found.iter().filter(|_| !context.json) {
            let change = match (&program.installed, &program.current) {
                (Some(old), Some(new)) if old.as_str() != new => format!("{old} → {new}"),
                (_, Some(new)) => format!("{new}, another build"),
                (_, None) => "another build".into(),
            };
            output::say(&format!("{}  {}", program.name, escape_line(&change)))?;
        }
        if !is_complete {
            let hint = match context.machine.group()? {
                Some(_) => {
                    "run `assize group show` to check your group, or fix the programs' projects"
                }
                None => "fix their projects, or remove them with `assize remove NAME`",
            };
            return Err(
                CliError::new(Code::Failed, "some programs could not be checked").hint(hint)
            );
        }
        Ok(ExitCode::SUCCESS)
    }
}
