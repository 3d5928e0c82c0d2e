//! `assize hook`: lets a shell follow the pinned tools of the current directory.
//!
//! The shell only assigns the answers to variables, so no text from a checkout is ever evaluated.

use std::{
    env,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash},
    io,
    path::Path,
    process::ExitCode,
};

use node::{
    Machine, fault_marks,
    machine::{
        BuildOptions,
        install::{
            pin_changes::{self, Commands},
            pinning::{self, Changes},
        },
    },
    run::profile::{CURRENT, projects},
    set_updates::{ChangeKind, PackageChange},
    shell::{find_command, search_path},
    tools::{Stored, Tools},
};
use protocol::plain::escape_line;
use report::{exit::CliError, output, updates::package};

use crate::context::Context;

#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

/// Print the script that puts each project's pinned tools on the PATH
///
/// Add `eval "$(assize hook bash)"` to ~/.bashrc, the same with `zsh` to ~/.zshrc, or `assize hook
/// fish | source` to config.fish. A project has no effect until you run `assize use` in it.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize hook bash"))]
pub(crate) struct Hook {
    /// Shell that reads the script
    #[arg(value_enum)]
    shell: Shell,

    /// Print the next value of this option, and then the PATH if it changes
    #[arg(long, hide = true)]
    seen: Option<String>,
}

impl Hook {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        if let Some(seen) = &self.seen {
            return step(context, seen).map(|()| ExitCode::SUCCESS);
        }
        // The name on the PATH outlasts an upgrade by a package manager.
        let own = find_command("assize").filter(|path| path.is_absolute());
        let own = own.as_ref().unwrap_or(&context.machine.paths().executable).to_string_lossy();
        // `shell::quote` follows PowerShell on Windows.
        let quote = |word: &str| format!("'{}'", word.replace('\'', r"'\''"));
        let script = match self.shell {
            Shell::Fish => include_str!("hook/fish.fish")
                .replace("@assize@", &quote(&own.replace('\\', r"\\"))),
            Shell::Bash | Shell::Zsh => {
                include_str!("hook/bash.sh").replace("@assize@", &quote(&own))
            }
        };
        output::raw(script.as_bytes())?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Answers the shell at a prompt: prints a line that stands for the pins, the directory and the faults, and then
/// the PATH if it changes. `seen` is that line at the previous prompt.
fn step(context: &Context, seen: &str) -> Result<(), CliError> {
    let machine = &context.machine;
    let mut seen = seen.split(' ');
    let [seen_pins, seen_place, seen_faults] =
        std::array::from_fn(|_| seen.next().unwrap_or_default());
    let found = Tools::find().transpose();
    let pins = match &found {
        None => "none".into(),
        Some(Err(_)) => "invalid".into(),
        Some(Ok(tools)) => tools.generation(),
    };
    let place = digest(env::current_dir().ok());
    let warnings = fault_warnings(machine, &pins);
    let faults = digest(&warnings);
    // This comes first, so that a failed or interrupted download is not repeated at each prompt.
    output::say(&format!("{pins} {place} {faults}"))?;
    if faults != seen_faults {
        warnings.iter().for_each(|warning| context.tell(warning));
    }
    let (is_new, has_moved) = (pins != seen_pins, place != seen_place);

    let is_unpinned = found.is_none();
    let tools = match found {
        Some(Ok(tools)) if pinning::active(machine, &tools).is_some() => Some(tools),
        Some(tools) if is_new => catch_up(context, tools).unwrap_or_else(|error| {
            error.detail("the project's tools are not on your PATH").print(false);
            None
        }),
        _ => None,
    };
    let bin = tools.as_ref().and_then(|tools| pinning::active(machine, tools));
    let (active, others): (Vec<_>, Vec<_>) =
        search_path().into_iter().partition(|directory| projects::is_bin(directory));
    let is_changed = active != bin.as_slice();

    let new = || bin.as_ref().and_then(|bin| Commands::read(machine, bin)).unwrap_or_default();
    let old = active.first().filter(|old| Some(*old) != bin.as_ref());
    let old = old.and_then(|old| outdated(machine, old, tools.as_ref().filter(|_| has_moved)));
    // Another shell may have taken the news, so this one compares with its own PATH.
    let own = old.map(|old| match new() {
        new if pin_changes::is_requested(machine, &new) => Vec::new(),
        new => old.changes(&new),
    });
    let is_settled = is_unpinned || tools.is_some();
    let news = (is_settled && (is_new || has_moved || is_changed))
        .then(|| pin_changes::take(machine, tools.as_ref(), |_, _| false));
    for command in own.or(news).unwrap_or_default() {
        let inactive = || escape_line(&format!("the pinned `{}` has left your PATH", command.name));
        let text = if is_settled { describe(&command) } else { inactive() };
        context.tell(&format!("assize: {text}"));
    }

    // A shell's settings may have put other directories before an inherited entry.
    if is_changed || bin.is_some() && is_new {
        let path = env::join_paths(bin.into_iter().chain(others)).map_err(io::Error::other)?;
        output::raw(path.as_encoded_bytes())?;
    }
    Ok(())
}

fn digest(value: impl Hash) -> String {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value).to_string()
}

/// Returns a warning for each marked program, among the installed ones and those of the generation
/// `pins`. A generation that cannot be read has no command on the `PATH`.
fn fault_warnings(machine: &Machine, pins: &str) -> Vec<String> {
    let Some(profile) =
        fault_marks::exist(machine.home()).then(|| machine.profile().ok()).flatten()
    else {
        return Vec::new();
    };

    let generations = [pins, CURRENT].into_iter().filter_map(|name| profile.read(name).ok());
    let programs = generations.flat_map(|generation| generation.programs);
    let faults = programs
        .filter_map(|(name, program)| fault_marks::read(machine.home(), name.as_str(), &program));
    faults
        .map(|fault| {
            escape_line(&format!("assize: warning: {}", report::packages::warning(&fault)))
        })
        .collect()
}

/// Returns the commands in a directory that leaves the PATH, unless the user has left their project.
/// `entered` has the tools of the current directory, if the user has just come there.
fn outdated(machine: &Machine, bin: &Path, entered: Option<&Tools>) -> Option<Commands> {
    let project = pin_changes::enclosing_project(bin)?;
    let is_inner =
        |tools: &Tools| tools.directory != project && tools.directory.starts_with(&project);
    Commands::read(machine, bin).filter(|_| !entered.is_some_and(is_inner))
}

/// Says what has become of a pinned command.
pub(super) fn describe(command: &PackageChange) -> String {
    match command.change {
        ChangeKind::Removed => escape_line(&format!("`{}` is no longer pinned here", command.name)),
        _ => format!("changed {}", package(command)),
    }
}

/// Gets changed tools, if the user has approved the project and it asks for nothing new.
fn catch_up(context: &Context, tools: io::Result<Tools>) -> Result<Option<Tools>, CliError> {
    let tools = tools?;
    let call = context.call();
    // A merge that has begun in the meantime is not for the hook to finish.
    let stored =
        Stored::find()?.filter(|stored| stored.clone().into_tools().is_ok_and(|own| own == tools));
    if stored.is_some() && pinning::is_trusted(&call, &tools)? {
        let plan = pinning::plan(&call, stored, &Changes::default())?;
        if plan.requests.is_empty() {
            return Ok(Some(pinning::apply(&call, plan, &BuildOptions::default())?.tools));
        }
    }
    context.tell(&escape_line(&format!(
        "assize: the tools in `{}` are not on your PATH; run `assize use` to review them",
        tools.path().display()
    )));
    Ok(None)
}

/// Says how to activate tools, unless the user's shell has the hook.
pub(super) fn advice() -> Option<String> {
    let shell = platform::shell::preferred();
    let lasting = match Path::new(&shell).file_stem().and_then(|stem| stem.to_str()) {
        _ if env::var_os("ASSIZE_HOOK").is_some() => return None,
        Some("fish") => {
            ", or add `assize hook fish | source` to `~/.config/fish/config.fish`".into()
        }
        Some(name @ ("bash" | "zsh")) => {
            format!(", or add `eval \"$(assize hook {name})\"` to `~/.{name}rc`")
        }
        _ => String::new(),
    };
    Some(format!("to get the tools on your PATH, run `assize shell`{lasting}"))
}
