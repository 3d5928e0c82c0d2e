//! `assize completions`: shell completion scripts, and the candidates that these scripts request.

use std::process::ExitCode;

use clap::{Arg, Args as _, Command, CommandFactory as _, FromArgMatches as _, ValueHint};
use clap_complete::Shell;
use node::{eval::Mode, net::peers::PeersFile, shell::quote};
use report::{
    exit::{CliError, Code},
    output,
};
use trust::{policy::Preset, roster::SELF};

use super::Cli;
use crate::{
    args::{ProjectArgs, value_name},
    context::Context,
};

const BASH: &str = r#"_assize() {
    local found
    COMPREPLY=()
    if found=$(assize complete -- "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null); then
        [[ -z $found ]] || mapfile -t COMPREPLY <<< "$found"
    else
        compopt -o default
    fi
}
complete -F _assize assize
"#;

const ZSH: &str = r#"#compdef assize
_assize() {
    local found
    if found=$(assize complete -- "${(@Q)words[2,CURRENT]}" 2>/dev/null); then
        compadd -- ${(f)found}
    else
        _files
    fi
}
if [[ $funcstack[1] == _assize ]]; then _assize; else compdef _assize assize; fi
"#;

const FISH: &str = r#"function __assize_complete
    set -l current (commandline -ct)
    assize complete -- (commandline -opc)[2..] "$current" 2>/dev/null
    or __fish_complete_path "$current"
end
complete -c assize -f -a '(__assize_complete)'
"#;

/// Print completions for a shell
///
/// In bash, fish and zsh, the completions include packages, builders, presets, GC roots and peers.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize completions bash >> ~/.bash_completion", "assize completions fish > assize.fish"))]
pub(crate) struct Completions {
    /// Shell that will load the completions
    shell: Shell,
}

impl Completions {
    pub(crate) fn run(self) -> Result<ExitCode, CliError> {
        let mut text = Vec::new();
        match self.shell {
            Shell::Bash => text.extend(BASH.bytes()),
            Shell::Zsh => text.extend(ZSH.bytes()),
            Shell::Fish => text.extend(FISH.bytes()),
            other => clap_complete::generate(other, &mut Cli::command(), "assize", &mut text),
        }
        output::raw(&text)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Print the candidates for the last word, or fail if the shell should offer files
#[derive(clap::Args, Debug)]
pub(crate) struct Complete {
    /// The command line up to the cursor, without the program name
    #[arg(last = true)]
    words: Vec<String>,
}

impl Complete {
    pub(crate) fn run(self) -> Result<ExitCode, CliError> {
        let Some((word, before)) = self.words.split_last() else { return Ok(ExitCode::SUCCESS) };
        let mut root = Cli::command();
        root.build();
        let line = Line::parse(&root, before);
        let mut found = line.candidates(word);
        // A build file can contain any name, and bash inserts candidates without quotes.
        found.retain(|candidate| candidate.starts_with(word) && quote(candidate) == *candidate);
        found.iter().try_for_each(|candidate| output::say(candidate))?;
        let is_path = |arg: &Arg| {
            arg.get_value_hint() == ValueHint::AnyPath
                || ["FILE", "DIR", "PATH", "ARG"]
                    .iter()
                    .any(|placeholder| value_name(arg).contains(placeholder))
        };
        match found.is_empty() && (line.is_escaped || line.argument().is_some_and(is_path)) {
            true => Ok(Code::NotFound.into()),
            false => Ok(ExitCode::SUCCESS),
        }
    }
}

/// A parsed command line, excluding the word being completed.
struct Line<'c> {
    command: &'c Command,
    /// The long name and the value of each option.
    options: Vec<(&'c str, Option<String>)>,
    /// The option whose value comes next.
    open: Option<&'c Arg>,
    positionals: usize,
    /// `true` after `--`.
    is_escaped: bool,
}

impl<'c> Line<'c> {
    fn parse(command: &'c Command, words: &[String]) -> Self {
        let mut line =
            Self { command, options: vec![], open: None, positionals: 0, is_escaped: false };
        // Bash splits `--file=x` into three words.
        for word in words.iter().filter(|word| *word != "=") {
            match word.split_once('=').filter(|_| word.starts_with("--")) {
                Some((option, value)) => [option, value].iter().for_each(|word| line.push(word)),
                None => line.push(word),
            }
        }
        line
    }

    fn push(&mut self, word: &str) {
        let is_named = |arg: &&Arg| {
            arg.get_long().is_some_and(|long| word == format!("--{long}"))
                || arg.get_short().is_some_and(|short| word == format!("-{short}"))
        };
        if let Some(option) = self.open.take() {
            let value =
                platform::host::expand_home(word.trim_matches(['\'', '"']).replace("\\ ", " "));
            let value = value.to_string_lossy().into_owned();
            self.options.extend(option.get_long().map(|long| (long, Some(value))));
        } else if let Some(option) = self.command.get_arguments().find(is_named) {
            match option.get_action().takes_values() {
                true => self.open = Some(option),
                false => self.options.extend(option.get_long().map(|long| (long, None))),
            }
        } else if let Some(subcommand) = self.command.find_subcommand(word) {
            self.command = subcommand;
        } else {
            self.is_escaped |= word == "--";
            self.positionals += usize::from(!word.starts_with('-'));
        }
    }

    /// Returns the argument that takes the next word as its value.
    fn argument(&self) -> Option<&'c Arg> {
        let repeats = |arg: &&Arg| matches!(arg.get_action(), clap::ArgAction::Append);
        let next = self.command.get_positionals().nth(self.positionals);
        self.open.or(next).or_else(|| self.command.get_positionals().last().filter(repeats))
    }

    fn candidates(&self, word: &str) -> Vec<String> {
        if self.is_escaped {
            return Vec::new();
        }
        if word.starts_with('-') {
            let options = self.command.get_arguments().filter(|arg| !arg.is_hide_set());
            return options.filter_map(Arg::get_long).map(|long| format!("--{long}")).collect();
        }
        // Ignore errors here. A broken project or store will be reported when the command runs.
        if let Some(argument) = self.argument() {
            return self.values(argument, word).unwrap_or_default();
        }
        let commands = self.command.get_subcommands().filter(|command| !command.is_hide_set());
        commands.map(|command| command.get_name().to_owned()).collect()
    }

    fn values(&self, argument: &Arg, word: &str) -> Result<Vec<String>, CliError> {
        let home = self.options.iter().find(|(name, _)| *name == "home");
        let context = crate::context::create(
            home.and_then(|(_, dir)| dir.as_ref()).map(Into::into),
            false,
            true,
        )?;
        let context = context.with_call(context.call().offline());
        let call = context.call();
        let attesters = || -> Result<Vec<_>, CliError> {
            Ok(call.attesters()?.iter().map(|(name, _)| name.to_string()).collect())
        };
        Ok(match (self.command.get_bin_name().unwrap_or_default(), value_name(argument)) {
            (_, name) if name.starts_with("ATTR") => self.attributes(&context, word)?,
            (_, name) if name.starts_with("PRESET") => {
                Preset::ALL.iter().map(|preset| preset.name().into()).collect()
            }
            (_, "NAME|key:…") => [attesters()?, vec![SELF.into()]].concat(),
            (_, "GROUP" | "GROUPS") => {
                call.attesters()?.groups().iter().map(ToString::to_string).collect()
            }
            (
                "assize trust remove"
                | "assize trust group"
                | "assize watch"
                | "assize who-can-fool-me",
                "NAME",
            ) => attesters()?,
            ("assize store unpin", "NAME") => {
                context.machine.store()?.pins()?.into_keys().collect()
            }
            ("assize peer remove", "ID") => PeersFile::new(context.machine.home())
                .read()?
                .peers
                .keys()
                .map(ToString::to_string)
                .collect(),
            _ => {
                argument.get_possible_values().iter().map(|value| value.get_name().into()).collect()
            }
        })
    }

    fn attributes(&self, context: &Context, word: &str) -> Result<Vec<String>, CliError> {
        let parser = ProjectArgs::augment_args(Command::new("project").no_binary_name(true));
        let mut words = Vec::new();
        for (name, value) in &self.options {
            if parser.get_arguments().any(|arg| arg.get_long() == Some(name)) {
                words.push(format!("--{name}"));
                words.extend(value.clone());
            }
        }
        let project = parser
            .try_get_matches_from(words)
            .and_then(|matches| ProjectArgs::from_arg_matches(&matches));
        let project = project.map_err(|error| CliError::from_error(Code::Usage, &error))?;
        let parent = word.rsplit_once('.').map(|(parent, _)| parent);
        let call = context.call().within_store();
        let (_, listed) = call.evaluate(&project.get(), parent, Mode::List)?;
        Ok(listed.attributes.into_iter().map(|attribute| attribute.path).collect())
    }
}
