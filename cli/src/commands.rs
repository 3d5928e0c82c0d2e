//! The command-line interface: global options, and the list of subcommands.

use std::{ffi::OsString, path::PathBuf, process::ExitCode, sync::LazyLock};

use ::node::machine::{BuildOptions, Call, purpose::Purpose, votes::marks};
use clap::{
    CommandFactory as _, FromArgMatches as _,
    error::{ContextKind, ContextValue, ErrorKind},
};
use protocol::capitals::lowered;
use report::{
    exit::{self, CliError, Code},
    output::Colour,
};

use crate::{
    args::with_home_in_paths,
    context::Context,
    group_choice::{Choice, Names, Rule},
    kept_options::KeptOptions,
};

/// Formats the examples at the end of a help text. `tests/cli/help.rs` runs them.
macro_rules! examples {
    ($($command:literal),+) => { concat!("Examples:", $("\n  ", $command),+) };
}

mod advisories;
mod allow;
mod attest;
mod audit;
mod bootstrap;
mod build;
mod completions;
mod dashboard;
mod demo;
mod doctor;
mod eval;
mod fetch;
mod fool;
mod group;
mod hook;
mod info;
mod init;
mod install;
mod installed;
mod join;
mod key;
mod log;
mod manual;
mod nar;
mod node;
mod outdated;
mod peer;
mod policy;
mod port;
mod publish;
mod push;
mod releases;
mod run;
mod sbom;
mod sets;
mod shell;
mod show;
mod site;
mod status;
mod store;
mod suggestions;
mod tools;
mod trust;
mod verify;
mod watch;
mod why;

const EXAMPLES: &str = examples!("assize demo", "assize build lua");

static VERSION: LazyLock<String> = LazyLock::new(|| {
    let stamped = ::node::fetch::stamp::Stamp::own().commit.as_deref();
    format!("{} ({})", env!("CARGO_PKG_VERSION"), stamped.unwrap_or(env!("COMPILED_COMMIT")))
});

/// A peer-to-peer network that accepts a binary only if builders you chose got the same bytes
///
/// Join a group, and install the packages on which its members agree. Each member runs a node, which
/// builds the packages and votes for the results. The build system executes only WebAssembly, so a
/// package gives the same bytes on every machine.
#[derive(clap::Parser, Debug)]
#[command(
    name = "assize",
    version = VERSION.as_str(),
    after_help = EXAMPLES,
    after_long_help = format!("{}\n\n{EXAMPLES}", exit::CODES_HELP),
    max_term_width = 100,
    disable_help_subcommand = true
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,

    /// Print JSON: results on stdout, progress and errors on stderr
    #[arg(long, global = true)]
    json: bool,

    /// Print only results and errors
    #[arg(short, long, global = true)]
    quiet: bool,

    /// Control when to use colours
    #[arg(long, global = true, value_enum, default_value_t = Colour::Auto, value_name = "WHEN")]
    color: Colour,

    /// Store directory [default: $ASSIZE_HOME, or `assize` in the user's data directory]
    #[arg(long, global = true, value_name = "DIR")]
    home: Option<PathBuf>,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    Demo(demo::Demo),
    Join(join::Join),
    #[command(subcommand)]
    Group(group::GroupCommand),
    Push(push::Push),
    Build(build::Build),
    Fetch(fetch::Fetch),
    Run(run::Run),
    Install(install::Install),
    Info(info::Info),
    List(installed::List),
    Outdated(outdated::Outdated),
    Advisories(advisories::Advisories),
    Sbom(sbom::Sbom),
    Upgrade(install::Upgrade),
    Allow(allow::Allow),
    Remove(installed::Remove),
    Rollback(installed::Rollback),
    Generations(installed::Generations),
    Init(init::Init),
    Bootstrap(bootstrap::Bootstrap),
    Port(port::Port),
    #[command(hide = true)]
    PortTool(port::PortTool),
    Add(sets::Add),
    Update(sets::Update),
    Use(tools::Use),
    Hook(hook::Hook),
    Shell(shell::Shell),
    Eval(eval::Eval),
    Show(show::Show),
    Log(log::Log),
    Status(status::Status),
    Publish(publish::Publish),
    Search(releases::Search),
    Release(releases::Release),
    Verify(verify::Verify),
    Site(site::Site),
    Why(why::Why),
    WhoCanFoolMe(fool::WhoCanFoolMe),
    #[command(subcommand)]
    Attest(attest::AttestCommand),
    Watch(watch::Watch),
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    Dashboard(dashboard::DashboardCommand),
    #[command(subcommand)]
    Trust(trust::TrustCommand),
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    #[command(subcommand)]
    Key(key::KeyCommand),
    #[command(subcommand)]
    Node(node::NodeCommand),
    #[command(subcommand)]
    Peer(peer::PeerCommand),
    #[command(subcommand)]
    Store(store::StoreCommand),
    #[command(subcommand)]
    Nar(nar::NarCommand),
    Doctor(doctor::Doctor),
    Completions(completions::Completions),
    #[command(hide = true)]
    Complete(completions::Complete),
    Man(manual::Man),
}

impl Cli {
    /// Parses the command line and runs the command.
    pub(crate) fn main() -> ExitCode {
        let mut command = with_home_in_paths(Self::command());
        let words = command_line();
        let matches = command.try_get_matches_from_mut(&words);
        match matches.and_then(|matches| Ok((Self::from_arg_matches(&matches)?, matches))) {
            Ok((cli, matches)) => cli.run(&command, &matches, &words),
            // Clap reports `--help` as an error, too. Lay out the help only here, so that ordinary
            // commands avoid the cost.
            Err(error) => {
                let mut error = manual::help_command(manual::Listing::from_words(&words))
                    .try_get_matches_from(&words)
                    .err()
                    .unwrap_or(error);
                let starts_program =
                    (words.iter().skip(1).find_map(|word| command.find_subcommand(word)))
                        .is_some_and(|found| found.get_arguments().any(clap::Arg::is_last_set));
                if starts_program && error.kind() == ErrorKind::UnknownArgument {
                    let tip = vec!["arguments for the program go after `--`".into()];
                    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tip));
                }
                suggestions::add(&mut error, &command, &words);
                report_clap_error(&error)
            }
        }
    }

    fn run(
        self,
        definition: &clap::Command,
        matches: &clap::ArgMatches,
        words: &[OsString],
    ) -> ExitCode {
        self.color.decide();
        crate::confirm::HAS_AGREED.get_or_init(|| has_flag(matches, "yes"));

        let json = self.json;
        let hints = crate::args::hints(definition, matches);
        let names = Names::new(definition, matches);
        let mut kept = KeptOptions::new(matches);

        let context = crate::context::create(self.home, json, self.quiet);
        let result = context.and_then(|context| {
            crate::diagnostics::start(json)?;
            let context = context.with_call(with_terms(&context.call(), &self.command, matches));
            check_layout(&self.command, &context)?;

            let Choice { group, words } =
                names.choose(&context, group_rule(&self.command), words)?;
            let command = words.map_or(self.command, |words| {
                let matches = definition.clone().get_matches_from(words);
                Command::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
            });
            kept.group = group.label().map(Into::into);

            let chosen = context.in_group(&group);
            execute(command, &chosen.with_hints(hints.clone(), kept.clone()))
                .map_err(|error| names.add_hint(&context, error))
        });
        match result {
            Ok(code) => code,
            Err(error) => kept.add_to_error(error.complete_hint(&hints)).report(json),
        }
    }
}

fn execute(command: Command, context: &Context) -> Result<ExitCode, CliError> {
    if !keeps_node(&command) {
        context.register_store();
    }

    let _node = keeps_node(&command).then(|| context.machine.keep_node());
    let installs = matches!(command, Command::Install(_) | Command::Upgrade(_));
    let imports = matches!(command, Command::Attest(_));
    let is_node = matches!(command, Command::Node(node::NodeCommand::Run(_)));
    let result = dispatch(command, context);

    // A node does all of the following while it runs. By now, `node stop` has returned, and its
    // script may be deleting the settings. One of the node's threads may also still own the store
    // without serving it, so this process would wait for itself.
    if is_node {
        return result;
    }

    // The command may have created the store.
    context.register_store();

    // Launchers and the shell's hook learn of the command's news only through the marks.
    if installs {
        marks::update_and_warn(&context.call());
    } else if imports || !context.call().asked_groups().is_empty() {
        marks::update(&context.call());
    }
    result
}

fn group_rule(command: &Command) -> Rule {
    match command {
        Command::Why(_) | Command::Audit(_) => Rule::ByNameOrProgram,
        Command::Sbom(_)
        | Command::Advisories(_)
        | Command::Build(_)
        | Command::Fetch(_)
        | Command::Run(_)
        | Command::Info(_)
        | Command::WhoCanFoolMe(_)
        | Command::Eval(_)
        | Command::Show(_)
        | Command::Log(_) => Rule::ByName,
        _ => Rule::None,
    }
}

/// Returns a call with the terms that follow from a command and its flags.
fn with_terms(call: &Call, command: &Command, matches: &clap::ArgMatches) -> Call {
    let no_substitute = has_flag(matches, "no_substitute");
    let mut call = call
        .with_purpose(purpose(command, matches))
        .with_reading(BuildOptions { no_substitute, ..BuildOptions::default() })
        .with_commit(crate::args::commit(matches));

    if has_flag(matches, "offline") {
        call = call.offline();
    }
    if let Command::Audit(_) | Command::Node(_) | Command::Watch(_) = command {
        call = call.with_whole_feeds();
    }
    call
}

/// Returns `false` for the commands that last, or that need the store or the keys for themselves. All
/// others use one temporary node from their first request to their end.
fn keeps_node(command: &Command) -> bool {
    let lasts = matches!(
        command,
        Command::Node(_)
            | Command::Dashboard(_)
            | Command::Watch(_)
            | Command::Demo(_)
            | Command::Run(_)
            | Command::Shell(_)
    );
    !lasts && !matches!(command, Command::Store(_) | Command::Key(_))
}

fn purpose(command: &Command, matches: &clap::ArgMatches) -> Purpose {
    match command {
        // A missing compiler must not end these commands early.
        _ if has_flag(matches, "dry_run") || has_flag(matches, "keep_going") => Purpose::Evaluate,
        Command::Build(_)
        | Command::Run(_)
        | Command::Install(_)
        | Command::Upgrade(_)
        | Command::Shell(_)
        | Command::Use(_) => Purpose::Build,
        _ => Purpose::Evaluate,
    }
}

/// Returns the arguments of this process, with `assize help build` as `assize build --help`, and
/// with keys and ids in lower case.
fn command_line() -> Vec<OsString> {
    let mut words: Vec<_> = std::env::args_os().collect();
    // The words after `--` belong to another program.
    for word in words.iter_mut().take_while(|word| *word != "--") {
        let Some(text) = word.to_str() else { continue };
        *word = match text.split_once('=').filter(|_| text.starts_with("--")) {
            Some((option, value)) => format!("{option}={}", lowered(value)).into(),
            None => lowered(text).into(),
        };
    }
    if words.get(1).is_some_and(|first| first == "help" || first == "version") {
        let flag = format!("--{}", words.remove(1).display());
        words.push(flag.into());
    }
    words
}

/// Refuses a store of a newer version, because some commands change its files without opening it.
fn check_layout(command: &Command, context: &Context) -> Result<(), CliError> {
    let is_harmless = matches!(
        command,
        Command::Completions(_)
            | Command::Man(_)
            | Command::Nar(_)
            | Command::Demo(_)
            | Command::Node(node::NodeCommand::Stop)
    );
    match ::store::Layout::read(context.machine.home()) {
        Err(error) if !is_harmless && error.source.kind() == std::io::ErrorKind::Unsupported => {
            Err(CliError::from_error(Code::Failed, &error))
        }
        _ => Ok(()),
    }
}

/// Returns `true` if a flag was passed to the command. The machine applies some flags, so most
/// commands only declare them.
fn has_flag(matches: &clap::ArgMatches, flag: &str) -> bool {
    match matches.subcommand() {
        Some((_, inner)) => has_flag(inner, flag),
        None => matches!(matches.try_get_one(flag), Ok(Some(true))),
    }
}

/// Prints the requested help, or reports a usage error.
fn report_clap_error(error: &clap::Error) -> ExitCode {
    // Ignore any `--json` after `--`, because it belongs to the program being run.
    let json = std::env::args_os().take_while(|arg| arg != "--").any(|arg| arg == "--json");
    if !(json && error.use_stderr()) {
        error.exit();
    }
    let text = error.render().to_string();
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let message = lines.next().unwrap_or_default();
    let mut usage = CliError::new(Code::Usage, message.trim_prefix("error: "));
    for line in lines.filter(|line| !line.starts_with("For more information")) {
        usage = usage.detail(line);
    }
    usage.hint("run `assize --help`, or add `--help` to the command").report(true)
}

fn dispatch(command: Command, context: &Context) -> Result<ExitCode, CliError> {
    match command {
        Command::Demo(command) => command.run(context),
        Command::Join(command) => command.run(context),
        Command::Group(command) => command.run(context),
        Command::Push(command) => command.run(context),
        Command::Build(command) => command.run(context),
        Command::Fetch(command) => command.run(context),
        Command::Run(command) => command.run(context),
        Command::Install(command) => command.run(context),
        Command::Info(command) => command.run(context),
        Command::List(command) => command.run(context),
        Command::Outdated(command) => command.run(context),
        Command::Advisories(command) => command.run(context),
        Command::Sbom(command) => command.run(context),
        Command::Upgrade(command) => command.run(context),
        Command::Allow(command) => command.run(context),
        Command::Remove(command) => command.run(context),
        Command::Rollback(command) => command.run(context),
        Command::Generations(command) => command.run(context),
        Command::Init(command) => command.run(context),
        Command::Bootstrap(command) => command.run(context),
        Command::Port(command) => command.run(context),
        Command::PortTool(command) => command.run(),
        Command::Add(command) => command.run(context),
        Command::Update(command) => command.run(context),
        Command::Use(command) => command.run(context),
        Command::Hook(command) => command.run(context),
        Command::Shell(command) => command.run(context),
        Command::Eval(command) => command.run(context),
        Command::Show(command) => command.run(context),
        Command::Log(command) => command.run(context),
        Command::Status(command) => command.run(context),
        Command::Publish(command) => command.run(context),
        Command::Search(command) => command.run(context),
        Command::Release(command) => command.run(context),
        Command::Verify(command) => command.run(context),
        Command::Site(command) => command.run(context),
        Command::Why(command) => command.run(context),
        Command::WhoCanFoolMe(command) => command.run(context),
        Command::Attest(command) => command.run(context),
        Command::Watch(command) => command.run(context),
        Command::Audit(command) => command.run(context),
        Command::Dashboard(command) => command.run(context),
        Command::Trust(command) => command.run(context),
        Command::Policy(command) => command.run(context),
        Command::Key(command) => command.run(context),
        Command::Node(command) => command.run(context),
        Command::Peer(command) => command.run(context),
        Command::Store(command) => command.run(context),
        Command::Nar(command) => command.run(context),
        Command::Doctor(command) => command.run(context),
        Command::Completions(command) => command.run(),
        Command::Complete(command) => command.run(),
        Command::Man(command) => command.run(context),
    }
}
