//! `assize hook`: lets a shell follow the pinned tools of the current directory.
//!
//! The shell only assigns the answers to variables, so no text from a checkout is ever evaluated.

use std::{
    env, io,
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    internal::{
        pinning::{self, Changes},
        tools::{Stored, Tools},
    },
    machine::BuildOptions,
    run::internal::projects,
    shell::{find_command, quote, search_path},
};
use protocol::plain::escape_line;
use report::{Context, exit::CliError, internal::updates::package, output};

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

/// Answers the shell at a prompt: prints the state of the tools, and then the PATH if it changes.
/// `seen` is the state at the previous prompt.
fn step(context: &Context, seen: &str) -> Result<(), CliError> {
    let found = Tools::find().transpose();
    let state = match &found {
        None => "none".into(),
        Some(Err(_)) => "invalid".into(),
        Some(Ok(tools)) => tools.generation(),
    };
    // This comes first, so that a failed or interrupted download is not repeated at each prompt.
    output::say(&state)?;
    let top = found.iter().flatten().next().map(|tools| tools.directory.clone());
    let is_unpinned = found.is_none();
    let bin = match found {
        Some(Ok(tools)) if let Some(bin) = pinning::active(&context.machine, &tools) => Some(bin),
        Some(tools) if state != seen => catch_up(context, tools).unwrap_or_else(|error| {
            error.detail("the project's tools are not on your PATH").report(false);
            None
        }),
        _ => None,
    };
    let old = search_path();
    let (active, others): (Vec<_>, Vec<_>) =
        old.into_iter().partition(|directory| projects::is_bin(directory));
    if bin.is_some() || is_unpinned {
        active.iter().for_each(|old| tell_lost(context, old, bin.as_deref(), top.as_deref()));
    }
    // A shell's settings may have put other directories before an inherited entry.
    if active != bin.as_slice() || bin.is_some() && state != seen {
        let path = env::join_paths(bin.into_iter().chain(others)).map_err(io::Error::other)?;
        output::raw(path.as_encoded_bytes())?;
    }
    Ok(())
}

/// Names the commands that leave the PATH although the user stays in their project. Any program can
/// change the pins, and a native command of the same name would then run without a sandbox.
fn tell_lost(context: &Context, old: &Path, new: Option<&Path>, top: Option<&Path>) {
    let Some(here) = env::current_dir().ok().filter(|_| Some(old) != new) else { return };
    let mut inside =
        here.ancestors().take_while(|above| top.is_none_or(|top| above.starts_with(top)));
    if !inside.any(|directory| projects::is_bin_of(old, directory)) {
        return;
    }
    let commands = old.read_dir().into_iter().flatten().flatten().map(|entry| entry.file_name());
    for command in commands.filter(|command| new.is_none_or(|new| !new.join(command).exists())) {
        let text = format!("assize: `{}` is no longer pinned here", command.display());
        context.tell(&escape_line(&text));
    }
}

/// Gets changed tools, if the user has approved the project and it asks for nothing new.
fn catch_up(context: &Context, tools: io::Result<Tools>) -> Result<Option<PathBuf>, CliError> {
    let tools = tools?;
    let call = context.call();
    // A merge that has begun in the meantime is not for the hook to finish.
    let stored =
        Stored::find()?.filter(|stored| stored.clone().into_tools().is_ok_and(|own| own == tools));
    if stored.is_some() && pinning::is_trusted(&call, &tools)? {
        let plan = pinning::plan(&call, stored, &Changes::default())?;
        if plan.requests.is_empty() {
            let applied = pinning::apply(&call, plan, &BuildOptions::default())?;
            applied
                .moved
                .iter()
                .for_each(|tool| context.tell(&format!("assize: {}", package(tool))));
            return Ok(pinning::active(&context.machine, &applied.tools));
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
