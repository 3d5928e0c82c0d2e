//! The layout of `--help`, and `assize man`, which turns the help texts into manual pages.

#[cfg(test)]
mod reference;

use std::{
    ffi::OsString,
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::{Arg, ArgAction, Command, CommandFactory as _};
use clap_mangen::roff::{Roff, roman};
use report::{
    exit::{CODES_HELP, CliError},
    output,
};

use super::Cli;
use crate::context::Context;

/// A heading in a list of commands, with the names below it.
type Listed = (&'static str, &'static [&'static str]);

/// The groups in the list of all commands.
#[rustfmt::skip]
const GROUPS: [Listed; 4] = [
    ("User", &[
        "demo", "join", "search", "info", "install", "list", "outdated", "upgrade", "remove",
        "rollback", "allow", "run", "shell", "use", "hook", "fetch", "why", "advisories", "doctor",
    ]),
    ("Member and admin", &["group", "node", "dashboard", "audit", "key", "push"]),
    ("Author", &["init", "build", "log", "add", "update", "publish", "release", "verify", "sbom"]),
    ("Expert", &[
        "generations", "port", "bootstrap", "eval", "show", "status", "site", "who-can-fool-me",
        "trust", "policy", "attest", "watch", "peer", "store", "nar", "completions", "man",
    ]),
];

/// The commands that `assize --help` lists, in the order in which a newcomer needs them.
const EVERYDAY: [Listed; 3] = [
    ("User", &["demo", "join", "search", "install", "upgrade", "use", "fetch", "why"]),
    ("Member and admin", &["group", "node", "dashboard", "audit"]),
    ("Author", &["init", "build", "verify"]),
];

/// The subcommands of everyday commands, with those for experts apart.
const SUBCOMMANDS: [(&str, [Listed; 2]); 3] = [
    (
        "group",
        [
            ("Everyday", &["show", "start", "change", "leave"]),
            ("Expert", &["draft", "sign", "build", "workflow", "login"]),
        ],
    ),
    ("node", [("Everyday", &["start", "status", "stop"]), ("Expert", &["run"])]),
    ("audit", [("Everyday", &["list", "diff", "reproduce"]), ("Expert", &["show", "report"])]),
];

/// The option that makes `--help` list all commands.
const ALL: &str = "all";

/// The commands in the help text of `assize` itself.
#[derive(Clone, Copy)]
pub(super) enum Listing {
    Everyday,
    All,
}

impl Listing {
    pub(super) fn from_words(words: &[OsString]) -> Self {
        let is_all =
            |word: &OsString| word.to_str().and_then(|word| word.strip_prefix("--")) == Some(ALL);
        if words.iter().any(is_all) { Self::All } else { Self::Everyday }
    }
}

const GLOBAL_OPTIONS: &str =
    "Global options (see `assize --help`): --json, -q, --quiet, --color, --home";

const ENVIRONMENT: &str = "\
ASSIZE_HOME              directory of the store, unless --home is given
ASSIZE_CACHE             directory of the cache, which all stores share
ASSIZE_LOG               level of the diagnostics, such as `debug`
ASSIZE_LOGINS            logins of private mirrors, as lines of the form `URL SECRET`
ASSIZE_NO_FALLBACK       if set, no public archive is asked for a file that has vanished
ASSIZE_PASSPHRASE_FILE   file with the passphrase of an encrypted key
ASSIZE_RELEASE_URL       directory with the files of this version, such as compilers
ASSIZE_RUN_FALSE         if 1, a program starts although this machine has proved it false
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
pub(super) fn help_command(listing: Listing) -> Command {
    let root = Cli::command();
    let lists = match listing {
        Listing::All => list_commands(&root, &GROUPS),
        Listing::Everyday => {
            let lists = list_commands(&root, &EVERYDAY);
            format!("{lists}\nRun `assize help --all` to list all commands.\n")
        }
    };
    let all = Arg::new(ALL).long(ALL).action(ArgAction::SetTrue).hide(true);
    let globals: Vec<_> = root.get_arguments().map(|arg| arg.clone().hide(true)).collect();
    let mut root = root.arg(all).mut_subcommands(|command| shorten(command.args(&globals)));
    for (name, groups) in SUBCOMMANDS {
        root = root.mut_subcommand(name, |command| {
            let lists = list_commands(&command, &groups);
            with_lists(command, &lists)
        });
    }
    with_lists(root, &lists)
}

fn with_lists(command: Command, lists: &str) -> Command {
    let header = *command.get_styles().get_header();
    command.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{lists}\n{header}Options:{header:#}\n{{options}}{{after-help}}"
    ))
}

fn list_commands(root: &Command, groups: &[(&str, &[&str])]) -> String {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let line = |name: &&str| {
        let about = root
            .find_subcommand(name)
            .and_then(Command::get_about)
            .expect("a test compares the names");
        format!("  {literal}{name:16}{literal:#} {about}\n")
    };
    let list = |(title, names): &(&str, &[&str])| {
        format!(
            "{header}{title} commands:{header:#}\n{}",
            String::from_iter(names.iter().map(line))
        )
    };
    Vec::from_iter(groups.iter().map(list)).join("\n")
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
        let mut command = help_command(Listing::All);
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn groups_have_all_commands() {
        let root = Cli::command();
        let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
        let visible = BTreeSet::from_iter(visible.map(Command::get_name));
        let names = |groups: &[(_, &'static [&'static str])]| {
            BTreeSet::from_iter(groups.iter().flat_map(|(_, names)| names.iter().copied()))
        };
        assert_eq!(names(&GROUPS), visible);
        assert!(names(&EVERYDAY).is_subset(&visible));

        for (name, groups) in SUBCOMMANDS {
            let subcommands = root.find_subcommand(name).unwrap().get_subcommands();
            let visible = subcommands.filter(|command| !command.is_hide_set());
            assert_eq!(names(&groups), visible.map(Command::get_name).collect(), "{name}");
        }
    }
}
