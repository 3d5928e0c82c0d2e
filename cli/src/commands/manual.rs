//! The layout of `--help`, and `assize man`, which turns the help texts into manual pages.

#[cfg(test)]
mod reference;

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::{Command, CommandFactory as _};
use clap_mangen::roff::{Roff, roman};
use report::{
    Context,
    exit::{CODES_HELP, CliError},
    output,
};

use super::Cli;

/// The groups in the list of commands.
const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Program",
        &[
            "run",
            "install",
            "search",
            "info",
            "list",
            "outdated",
            "advisories",
            "sbom",
            "upgrade",
            "allow",
            "remove",
            "rollback",
            "generations",
            "use",
            "hook",
            "shell",
        ],
    ),
    ("Package", &["build", "fetch", "init", "port", "add", "update", "bootstrap"]),
    ("Inspection", &["eval", "show", "log", "status"]),
    ("Release", &["publish", "release", "verify", "site"]),
    ("Trust", &["why", "who-can-fool-me", "trust", "policy", "attest", "audit", "watch", "key"]),
    ("Network", &["join", "group", "push", "node", "peer", "dashboard"]),
    ("Other", &["demo", "store", "nar", "doctor", "completions", "man"]),
];

const GLOBAL_OPTIONS: &str =
    "Global options (see `assize --help`): --json, -q, --quiet, --color, --home";

const ENVIRONMENT: &str = "\
ASSIZE_HOME              directory of the store, unless --home is given
ASSIZE_CACHE             directory of the cache, which all stores share
ASSIZE_LOGINS            logins of private mirrors, as lines of the form `URL SECRET`
ASSIZE_NO_FALLBACK       if set, no public archive is asked for a file that has vanished
ASSIZE_PASSPHRASE_FILE   file with the passphrase of an encrypted key
ASSIZE_RELEASE_URL       directory with the files of this release, such as compilers
SSH_AUTH_SOCK            socket of the ssh-agent that holds the key
NO_COLOR                 turns colours off
CLICOLOR_FORCE           turns colours on
HTTPS_PROXY, NO_PROXY    proxies for fetches";

const FILES: &str = "\
build.jsonnet                      packages of a project
assize.lock                        package sets of a project
~/.config/assize/config.jsonnet    settings, unless the store has some
~/.cache/assize/                   machine code, evaluations and package sets
~/.local/share/assize/             store, keys, roster and log";

/// Returns the command definition used to render help. It lists the subcommands in groups, and
/// describes the global options only once.
pub(super) fn help_command() -> Command {
    let root = Cli::command();
    let header = *root.get_styles().get_header();
    let literal = *root.get_styles().get_literal();
    let mut lists = GROUPS.map(|(title, _)| format!("{header}{title} commands:{header:#}\n"));
    for command in root.get_subcommands().filter(|command| !command.is_hide_set()) {
        let name = command.get_name();
        let about = command.get_about().unwrap_or_default();
        let group = GROUPS.iter().position(|(_, names)| names.contains(&name)).unwrap_or(0);
        lists[group] += &format!("  {literal}{name:16}{literal:#} {about}\n");
    }
    let lists = lists.join("\n");
    let globals: Vec<_> = root.get_arguments().map(|arg| arg.clone().hide(true)).collect();
    root.mut_subcommands(|command| shorten(command.args(&globals))).help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{lists}\n{header}Options:{header:#}\n{{options}}{{after-help}}"
    ))
}

fn shorten(command: Command) -> Command {
    let end = format!("{GLOBAL_OPTIONS}\n\n{}", command.get_after_help().unwrap_or_default());
    command.after_help(end).mut_subcommands(shorten)
}

/// Returns the name of a command's manual page, such as `assize-store-gc`.
fn page_name(command: &Command) -> &str {
    command.get_display_name().unwrap_or(command.get_name())
}

/// Writes a section without reflowing its lines.
fn write_section(to: &mut dyn Write, title: &str, text: &str) -> io::Result<()> {
    let mut roff = Roff::new();
    roff.control("SH", [title]).control("nf", []).text([roman(text)]).control("fi", []);
    roff.to_writer(to)
}

fn write_page(to: &mut dyn Write, command: &Command) -> io::Result<()> {
    let page = clap_mangen::Man::new(command.clone())
        .source(concat!("assize ", env!("CARGO_PKG_VERSION")));
    page.render_title(to)?;
    page.render_name_section(to)?;
    let usage = command.clone().render_usage().to_string();
    write_section(to, "SYNOPSIS", usage.trim_start_matches("Usage: "))?;
    page.render_description_section(to)?;
    page.render_options_section(to)?;
    if command.has_subcommands() {
        page.render_subcommands_section(to)?;
    }
    let end = command.get_after_help().unwrap_or_default().to_string();
    let examples = end.lines().skip_while(|line| *line != "Examples:").skip(1).map(str::trim);
    write_section(to, "EXAMPLES", &examples.collect::<Vec<_>>().join("\n"))?;
    if page_name(command) != "assize" {
        return write_section(
            to,
            "SEE ALSO",
            "assize(1) for global options, exit codes, variables and files",
        );
    }
    write_section(to, "EXIT STATUS", CODES_HELP.trim_start_matches("Exit codes:\n"))?;
    write_section(to, "ENVIRONMENT", ENVIRONMENT)?;
    write_section(to, "FILES", FILES)
}

fn write_pages(directory: &Path, command: &Command) -> io::Result<()> {
    let mut page = Vec::new();
    write_page(&mut page, command)?;
    std::fs::write(directory.join(format!("{}.1", page_name(command))), page)?;
    let mut commands = command.get_subcommands().filter(|command| !command.is_hide_set());
    commands.try_for_each(|command| write_pages(directory, command))
}

/// Print the manual page, or write the pages of all commands to a directory
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize man ~/.local/share/man/man1"))]
pub(crate) struct Man {
    /// Directory for the manual pages
    #[arg(value_name = "DIR")]
    directory: Option<PathBuf>,
}

impl Man {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let mut command = help_command();
        command.build();
        match self.directory {
            Some(directory) => {
                std::fs::create_dir_all(&directory)?;
                write_pages(&directory, &command)?;
                if context.json {
                    output::json(
                        "man",
                        &serde_json::json!({ "directory": directory.display().to_string() }),
                    )?;
                }
            }
            None => {
                let mut text = Vec::new();
                write_page(&mut text, &command)?;
                output::raw(&text)?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
