//! Tells the user what an installed program has asked for and has not got.

use node::{
    run::{
        Refusal,
        unit::{Limit, PROCESSES_MAX},
        view::notices::Notice,
    },
    shell::quote,
};
use protocol::{name::Name, plain::escape_line};

use crate::output;

fn file_hint(name: &Name, refusal: &Refusal) -> String {
    let path = refusal.path.to_string_lossy();
    let option = if refusal.writes { "--write" } else { "--read" };
    let advice = match refusal.can_be_granted {
        true => format!(
            "name it in an argument by this path, or run `assize allow {name} {option} {}`",
            quote(&path)
        ),
        false if refusal.path.starts_with("/proc") => {
            "an argument can name a file there that belongs to no process".into()
        }
        false => "it belongs to Assize".into(),
    };
    format!("`{name}` has no access to `{path}`; {advice}")
}

/// The way on for a script that can do without a command.
fn without_hint(name: &Name, command: &str) -> String {
    format!(
        "to continue as if it did not exist, run `assize allow {name} --without {}`, or use `--without '*'` for all such commands",
        quote(command)
    )
}

fn native_hint(name: &Name, command: &str) -> String {
    let advice = match command {
        "sh" => "for a shell and its utilities, run `assize install busybox`".into(),
        "assize" => "run that step outside it".into(),
        other => format!("look for it with `assize search {}`", quote(other)),
    };
    format!("`{name}` needs `{command}`, which exists only as a native program; {advice}")
}

fn limit_hint(name: &Name, limit: Limit) -> String {
    match limit {
        Limit::Memory { bytes } => format!(
            "the processes of `{name}` need more than {} together; start fewer, or raise `limits.memory` and run `assize upgrade {name}`",
            output::bytes(bytes)
        ),
        _ => format!("`{name}` cannot have more than {PROCESSES_MAX} processes at once"),
    }
}

/// Returns the hints for a notice. They name the installed program, whose access its children have.
pub fn hints(name: &Name, notice: &Notice) -> Vec<String> {
    let first = match notice {
        Notice::File(refusal) | Notice::LostFile(refusal) => file_hint(name, refusal),
        Notice::Pins(path) => format!(
            "`{name}` may not change `{}`, because Assize takes a project's programs from such files",
            path.display()
        ),
        Notice::Obeyed(path) => format!(
            "`{name}` may not change `{}`, because later commands obey it; name the file in an argument, or run `assize allow {name} --write {}`",
            path.display(),
            quote(&path.to_string_lossy())
        ),
        Notice::Protected(path) => format!(
            "`{name}` may not change `{}`, because its script lacks a variable",
            path.display()
        ),
        Notice::Disguised(path) => format!(
            "`{name}` may not choose the name of a new file there, so it is `{}`",
            path.display()
        ),
        Notice::Variable(variable) => format!(
            "`{name}` does not get the variable {variable}; run `assize allow {name} --env {}`",
            quote(variable)
        ),
        Notice::AllVariables => {
            format!("the code searches the variables, but `{name}` gets only a few of yours")
        }
        Notice::Native(command) => native_hint(name, command),
        Notice::Unpinned(package) => format!(
            "`{name}` is pinned, so it starts only what its project pins; run `assize use {}`",
            quote(package)
        ),
        Notice::NoCommand => {
            format!("`{name}` has tried to start a command, which it cannot do here")
        }
        Notice::Feature(feature) => format!(
            "the `bash` of `{name}` is the shell of BusyBox, which lacks {feature}; use the syntax of `sh` there"
        ),
        Notice::Limit(limit) => limit_hint(name, *limit),
        Notice::Leftovers => format!(
            "`{name}` has left processes in the background, which have been ended; let its script `wait` for them"
        ),
        Notice::Stopped => {
            format!("`{name}` has been stopped, so that its script cannot act on the refusal")
        }
        Notice::Incomplete => "the result may be incomplete, so the exit code is not 0".into(),
        Notice::Grantable => format!(
            "if you trust it with all your files and variables, run `assize allow {name} --all`"
        ),
        other => format!("{other:?}"),
    };
    let second = match notice {
        Notice::Native(command) if command != "sh" => Some(without_hint(name, command)),
        _ => None,
    };
    [first].into_iter().chain(second).map(|hint| escape_line(&hint)).collect()
}
