//! Tells the user what an installed program has asked for and has not got.

use node::{
    run::{Refusal, View},
    shell::quote,
};
use protocol::{name::Name, plain::escape_line};

/// Returns the hint for a variable that the program `name` does not get.
pub fn variable_hint(name: &Name, variable: &str) -> String {
    escape_line(&format!(
        "`{name}` does not get the variable {variable}; run `assize allow {name} --env {}`",
        quote(variable)
    ))
}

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

/// Returns the hints for a run. `told` has the variables that were reported before it.
pub fn after_run(name: &Name, view: &View, has_failed: bool, told: &[String]) -> Vec<String> {
    let missed = view.missed();
    let files = view.refusals(has_failed);
    let mut hints = Vec::from_iter(files.iter().map(|refusal| file_hint(name, refusal)));
    hints.extend(
        missed
            .variables
            .iter()
            .filter(|variable| !told.contains(variable))
            .map(|variable| variable_hint(name, variable)),
    );
    if missed.unknown_variables {
        hints.push(format!(
            "the code searches the variables, but `{name}` gets only a few of yours"
        ));
    }
    hints.extend(missed.protected.map(|path| {
        format!("`{name}` may not change `{}`, because its script lacks a variable", path.display())
    }));
    hints.extend(view.disguised().iter().map(|path| {
        format!(
            "`{name}` may not choose the name of a new file there, so it is `{}`",
            path.display()
        )
    }));
    if let Some(native) = &missed.native {
        let advice = match native.as_str() {
            "sh" => "for a shell and its utilities, run `assize install busybox`".into(),
            other => format!("look for it with `assize search {}`", quote(other)),
        };
        hints.push(format!("`{name}` has tried to start a command that exists only as a native program, `{native}`; {advice}"));
    } else if missed.command {
        hints.push(format!("`{name}` has tried to start a command, which it cannot do here"));
    }
    if missed.data {
        hints.push("the result may be incomplete, so the exit code is not 0".into());
    }
    if files.iter().any(|refusal| refusal.can_be_granted)
        || missed.unknown_variables
        || !missed.variables.is_empty()
    {
        hints.push(format!(
            "if you trust it with all your files and variables, run `assize allow {name} --all`"
        ));
    }
    hints.iter().map(|hint| escape_line(hint)).collect()
}
