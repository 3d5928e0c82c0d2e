//! Tells the user what an installed program has asked for and has not got.
//!
//! The texts name the installed program, even if one of its children has asked, because those have
//! its access.

use std::collections::BTreeSet;

use node::{
    access::{Access, Meaning},
    run::{
        Refusal,
        profile::commands::COMPILERS,
        unit::{Limit, PROCESSES_MAX},
        view::notices::{Effect, Notice},
    },
    shell::quote,
};
use protocol::{name::Name, plain::escape_line};
use serde_json::Map;

use crate::output::{self, Style};

/// The list of the built-in packages. A launcher evaluates nothing, so it cannot ask the set itself.
const CATALOGUE: &str = include_str!("../../../docs/catalogue.md");
const ALIASES: &str = include_str!("../../../packages/aliases.json");
const SECOND_COMMANDS: &str = include_str!("../../../packages/commands.json");

struct Explanation {
    /// The rest of a sentence that begins with the program's name.
    fact: String,
    cure: Option<String>,
}

fn with_cure(fact: impl Into<String>, cure: impl Into<String>) -> Explanation {
    Explanation { fact: fact.into(), cure: Some(cure.into()) }
}

fn without_cure(fact: impl Into<String>) -> Explanation {
    Explanation { fact: fact.into(), cure: None }
}

fn file(name: &Name, refusal: &Refusal) -> Explanation {
    let path = refusal.path.to_string_lossy();
    let option = if refusal.writes { "--write" } else { "--read" };
    let cure = if refusal.can_be_granted && refusal.path.parent().is_none() {
        format!(
            "that directory holds all your files; if you trust the program, run `assize allow {name} --all`"
        )
    } else if refusal.can_be_granted {
        format!("run `assize allow {name} {option} {}`", quote(&path))
    } else if refusal.path.starts_with("/proc") {
        "an argument can name a file there that belongs to no process".into()
    } else {
        "it belongs to Assize".into()
    };
    with_cure(format!("has no access to `{path}`"), cure)
}

fn variables(name: &Name, variables: &BTreeSet<String>) -> Explanation {
    let list = Vec::from_iter(variables.iter().map(String::as_str)).join(", ");
    let noun = if variables.len() == 1 { "variable" } else { "variables" };
    let options =
        String::from_iter(variables.iter().map(|variable| format!(" --env {}", quote(variable))));
    with_cure(
        format!("does not get the {noun} {list}"),
        format!("run `assize allow {name}{options}`"),
    )
}

/// Returns the name under which a built-in package gives this command, such as `gzip` for `gunzip`.
fn package_for(command: &str) -> Option<String> {
    if command == "sh" {
        return Some("busybox".into());
    }

    let [aliases, second_commands] = [ALIASES, SECOND_COMMANDS]
        .map(|table| serde_json::from_str::<Map<_, _>>(table).unwrap_or_default());
    if aliases.contains_key(command) || CATALOGUE.contains(&format!("\n| [`{command}`](")) {
        return Some(command.into());
    }
    let mut packages = second_commands.into_iter();
    packages.find(|(_, commands)| commands.get(command).is_some()).map(|(package, _)| package)
}

fn native(name: &Name, is_pinned: bool, command: &str) -> Explanation {
    if let Some(package) = package_for(command) {
        let verb = if is_pinned { "use" } else { "install" };
        return with_cure(
            format!("cannot start your native `{command}`"),
            format!("run `assize {verb} {package}`"),
        );
    }

    let without = format!(
        "to continue as if it did not exist, run `assize allow {name} --without {}`",
        quote(command)
    );
    let cure = if command == "assize" {
        "run that step outside it".into()
    } else if COMPILERS.contains(&command) {
        format!("to compile, run `assize build` or your native {name}; {without}")
    } else {
        format!("Assize has no package of that name; {without}")
    };
    with_cure(format!("needs the native program `{command}`"), cure)
}

fn explain(name: &Name, is_pinned: bool, notice: &Notice) -> Explanation {
    match notice {
        Notice::File(refusal) => file(name, refusal),
        Notice::Pins(path) => with_cure(
            format!("may not change `{}`", path.display()),
            "Assize takes a project's programs from such files, so use a native program",
        ),
        Notice::Obeyed(path) => with_cure(
            format!("may not change `{}`, because later commands obey it", path.display()),
            format!("run `assize allow {name} --write {}`", quote(&path.to_string_lossy())),
        ),
        Notice::Protected(path) => without_cure(format!(
            "may not change `{}`, because its script lacks a variable",
            path.display()
        )),
        Notice::Disguised(path) => without_cure(format!(
            "may not choose the name of a new file there, so it is `{}`",
            path.display()
        )),
        Notice::Variables(names) => variables(name, names),
        Notice::AllVariables => with_cure(
            "searches the variables, but gets only a few of yours",
            format!("to pass all of them, with any secrets, run `assize allow {name} --env '*'`"),
        ),
        Notice::Native(command) => native(name, is_pinned, command),
        Notice::Unpinned(package) => with_cure(
            "is pinned, and starts only what its project pins",
            format!("run `assize use {}`", quote(package)),
        ),
        Notice::NoCommand => without_cure("has tried to start a command that it cannot have here"),
        Notice::NoCompiler => {
            with_cure("cannot compile", format!("run `assize build`, or your native {name}"))
        }
        Notice::Feature(feature) => with_cure(
            format!("has the shell of BusyBox as its `bash`, and that lacks {feature}"),
            "use the syntax of `sh` there",
        ),
        Notice::Limit(Limit::Memory { bytes }) => with_cure(
            format!("has processes that need more than {} together", output::bytes(*bytes)),
            format!("start fewer, or raise `limits.memory` and run `assize upgrade {name}`"),
        ),
        Notice::Limit(_) => {
            without_cure(format!("cannot have more than {PROCESSES_MAX} processes at once"))
        }
        Notice::Leftovers => with_cure(
            "has left processes in the background, which have been ended",
            "let its script `wait` for them",
        ),
        other => without_cure(format!("{other:?}")),
    }
}

/// Returns one error with its hint, or only a hint if the result does not suffer.
pub fn describe(name: &Name, is_pinned: bool, notice: &Notice, effect: Effect) -> String {
    let Explanation { fact, cure } = explain(name, is_pinned, notice);
    let fact = escape_line(&fact);
    let cure = cure.as_deref().map(escape_line);

    let error = match (effect, &cure) {
        (Effect::Stop, _) => format!("stopped `{name}`, which {fact}"),
        (Effect::Loss, _) => format!("`{name}` {fact}, so the result may be incomplete"),
        (_, Some(cure)) => return output::hint(&format!("`{name}` {fact}; {cure}")),
        (_, None) => return format!("note: `{name}` {fact}"),
    };
    let hint = cure.map(|cure| format!("\n{}", output::hint(&cure))).unwrap_or_default();
    format!("{} {error}{hint}", Style::Error.paint("error:"))
}

/// Returns the question for access that a running program needs. A command that Assize can install gets
/// none, because its hint is the better answer.
pub fn question(name: &Name, wanted: &Access) -> Option<String> {
    let mut lines = String::new();
    for permission in wanted {
        if matches!(permission.meaning(), Meaning::Without(command) if package_for(command).is_some())
        {
            return None;
        }
        lines += &format!("  {}\n", escape_line(&permission.to_string()));
    }
    Some(format!(
        "assize: to continue, `{name}` asks to\n{lines}Allow this? (y = from now on, o = once) [y/o/N] "
    ))
}
