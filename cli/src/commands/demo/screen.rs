//! Prints the chapters and the commands of a story.

use node::shell::quote;
use report::{
    exit::CliError,
    output::{self, Style},
};

use super::machine::Machine;

pub(super) fn print_line(line: &str) -> Result<(), CliError> {
    Ok(output::say(line)?)
}

pub(super) fn chapter(number: usize, title: &str) -> Result<(), CliError> {
    print_line("")?;
    heading(number, title)
}

pub(super) fn heading(number: usize, title: &str) -> Result<(), CliError> {
    print_line(&Style::Bold.paint(&output::plain(&format!("{number}. {title}"))))
}

/// Prints a command line, and some lines of its output.
pub(super) fn transcript<'l>(
    machine: &Machine,
    command: &str,
    args: &[&str],
    lines: impl IntoIterator<Item = &'l str>,
) -> Result<(), CliError> {
    let args = String::from_iter(args.iter().map(|arg| format!(" {}", quote(arg))));
    let typed = output::plain(&format!("{}$ {command}{args}", machine.name));
    print_line(&format!("  {}", Style::Bold.paint(&typed)))?;

    lines.into_iter().try_for_each(|line| print_line(&format!("    {}", output::plain(line))))
}

/// Runs a command, which may fail. Prints its errors, and the lines for which `is_shown` is `true`.
pub(super) fn show_command(
    machine: &Machine,
    args: &[&str],
    is_shown: impl Fn(&str) -> bool,
) -> Result<(), CliError> {
    let text = machine.run(args)?.text();
    transcript(
        machine,
        "assize",
        args,
        text.lines().filter(|line| line.starts_with("error") || is_shown(line)),
    )
}
