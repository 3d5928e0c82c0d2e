//! The options that several commands share.

use std::path::PathBuf;

use clap::{
    Arg, ArgMatches, Args as _, Command, ValueHint,
    builder::{PathBufValueParser, TypedValueParser as _},
    parser::ValueSource,
};
use node::machine::purpose::SetChoice;
use node::{
    machine::{Allowed, BuildOptions, Project},
    net::Multiaddr,
    shell::quote,
};
use protocol::glob::Glob;
use report::{
    exit::{CliError, Code},
    hints::Hints,
};

/// The project that a command evaluates.
#[derive(clap::Args, Debug, Clone, Default)]
pub(crate) struct ProjectArgs {
    /// File to evaluate, or directory with a `build.jsonnet` [default: the current directory if it
    /// has one, otherwise the built-in packages]
    #[arg(short, long, value_name = "PATH")]
    pub(crate) file: Option<PathBuf>,

    /// Directory that must contain all imports and sources [default: the directory of the file]
    #[arg(long, value_name = "DIR")]
    pub(crate) root: Option<PathBuf>,

    /// Use the built-in packages, even if the current directory has a `build.jsonnet`
    #[arg(long, conflicts_with_all = ["file", "root"])]
    pub(crate) builtin: bool,
}

impl ProjectArgs {
    pub(crate) fn get(&self) -> Project {
        Project { file: self.file.clone(), root: self.root.clone(), builtin: self.builtin }
    }
}

/// The option of the commands that can take a project from Git. The call applies it.
#[derive(clap::Args, Debug, Clone, Default)]
pub(crate) struct CommitArgs {
    /// Take the project as it is in Git's HEAD, or in another commit, as in `--commit=v1.0`
    #[arg(long, value_name = "REVISION", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "HEAD", conflicts_with = "builtin")]
    commit: Option<String>,
}

/// Returns the value of [`CommitArgs`], if the command has that option.
pub(crate) fn commit(matches: &ArgMatches) -> Option<String> {
    match matches.subcommand() {
        Some((_, inner)) => commit(inner),
        None => matches.try_get_one("commit").ok()?.cloned(),
    }
}

/// The option of all commands that can make sources public.
#[derive(clap::Args, Debug, Clone, Copy, Default)]
pub(crate) struct Ignored {
    /// Allow `.git`, and files that Git ignores, in sources that become public
    #[arg(long)]
    share_ignored: bool,
}

impl Ignored {
    /// `hidden` is the value of `--hidden`.
    pub(crate) fn allowed(self, hidden: bool) -> Allowed {
        Allowed { ignored: self.share_ignored, hidden }
    }
}

/// The options shared by all commands that build packages.
#[derive(clap::Args, Debug, Clone, Default)]
pub(crate) struct BuildArgs {
    /// Number of parallel builds and fetches [default: number of processors]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,

    /// Keep the files of failed builds in this directory, or in `assize-failed` if none is given
    #[arg(long, value_name = "DIR", num_args = 0..=1, default_missing_value = "assize-failed")]
    keep_failed: Option<PathBuf>,

    /// Continue as far as possible after a failure, and print the outputs of all successful builds
    #[arg(short, long)]
    keep_going: bool,

    /// Run without network access
    #[arg(long)]
    offline: bool,

    /// Build everything on this machine, even if trusted builders agree on the outputs
    #[arg(long)]
    no_substitute: bool,

    /// Let other nodes download the package with its sources and dependencies, and sign the build
    ///
    /// This cannot be undone. Without this option, packages are private, unless the `share` setting
    /// names a directory that contains the project.
    #[arg(long)]
    share: bool,

    #[command(flatten)]
    ignored: Ignored,
}

impl BuildArgs {
    /// Returns the call for a command that gets programs. A user who builds everything needs no votes,
    /// and therefore no earlier set.
    pub(crate) fn for_programs(&self, call: &node::machine::Call) -> node::machine::Call {
        call.with_set_choice(if self.no_substitute {
            SetChoice::Current
        } else {
            SetChoice::Installing
        })
    }

    pub(crate) fn options(&self) -> BuildOptions {
        BuildOptions {
            jobs: self.jobs.map(usize::from),
            keep_failed: self.keep_failed.clone(),
            keep_going: self.keep_going,
            no_substitute: self.no_substitute,
            repeat: None,
            share: self.share,
            allowed: self.ignored.allowed(false),
        }
    }
}

/// Cleans an argument that people copy from a mail or a chat.
pub(crate) fn pasted(text: &str) -> Result<String, std::convert::Infallible> {
    Ok(protocol::text::pasted(text))
}

/// Parses the address of a node.
pub(crate) fn parse_address(text: &str) -> Result<Multiaddr, CliError> {
    protocol::text::pasted(text).parse().map_err(|error| {
        CliError::new(Code::Usage, format!("`{text}` is not a valid address: {error}"))
            .hint("use an address such as /ip4/192.0.2.1/tcp/4720/p2p/12D3KooW…")
    })
}

/// Returns the parts of the command line that are copied into hints.
pub(crate) fn hints(command: &Command, matches: &ArgMatches) -> Hints {
    if let Some((name, matches)) = matches.subcommand() {
        return command
            .find_subcommand(name)
            .map(|subcommand| hints(subcommand, matches))
            .unwrap_or_default();
    }
    let project = ProjectArgs::augment_args(Command::new("project"));
    let is_given =
        |arg: &&Arg| matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine);
    let mut hints = Hints::default();
    let arguments = command.get_arguments().filter(|arg| arg.get_id() != "help");
    for arg in arguments.filter(is_given) {
        let values = matches.get_raw(arg.get_id().as_str()).into_iter().flatten();
        let values = values.map(|value| format!(" {}", quote(&value.to_string_lossy())));
        if value_name(arg).starts_with("ATTR") {
            hints.packages.extend(values);
        } else if let Some(long) = arg.get_long()
            && project.get_arguments().any(|option| option.get_long() == Some(long))
        {
            hints.project +=
                &arg.get_short().map_or(format!(" --{long}"), |letter| format!(" -{letter}"));
            hints.project.extend(values.filter(|_| arg.get_action().takes_values()));
        }
    }
    hints
}

/// Returns the placeholder for an argument's value, such as `ATTR`.
pub(crate) fn value_name(arg: &Arg) -> &str {
    arg.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str())
}

/// Parses a pattern for the names of packages.
pub(crate) fn parse_pattern(text: &str) -> Result<Glob, String> {
    let pattern = Glob::new(text).map_err(|error| error.to_string())?;
    node::typed::pattern_doubt(&pattern).map_or(Ok(pattern), Err)
}

/// Makes each path of a command and its subcommands understand `~/`. A shell leaves that alone
/// after `=`, and inside quotes.
pub(crate) fn with_home_in_paths(command: Command) -> Command {
    let path_type = clap::value_parser!(PathBuf).type_id();

    command.mut_subcommands(with_home_in_paths).mut_args(|arg| {
        if arg.get_value_parser().type_id() != path_type {
            return arg;
        }
        let parser = PathBufValueParser::new().map(platform::host::expand_home);
        arg.value_parser(parser).value_hint(ValueHint::AnyPath)
    })
}
