//! The details and hints for errors about a project's pins.

use node::{
    machine::error::extra::KnownVersions,
    shell::quote,
    tools::{Conflicts, DIRECTORY, FILE, Fault, Tool},
};
use protocol::plain::escape_line;

use super::{CliError, Code};
use crate::output::{self, list};

pub(super) fn fault(fault: &Fault) -> CliError {
    let error = CliError::new(Code::Failed, fault);
    match fault {
        Fault::Conflicts(conflicts) => settlement(error, conflicts),
        Fault::Damaged { path, .. } if path.ends_with(node::tools::declared::FILE) => error.hint("correct the file in your editor, and run `assize use`"),
Fault::Unmerged(_) => error.hint("run `assize use`, which keeps the tools of both sides"),
        Fault::NoDirectory(_) => error.hint(format!(
            "let the person who has pinned the tools commit `{DIRECTORY}` too; to begin anew, delete `{FILE}`"
        )),
        _ => error.hint(
            "restore it, for example with `git restore`; or move it away, and pin the tools again with `assize use NAME`",
        ),
    }
}

/// Lists the sides of each conflict, and the commands that settle all conflicts.
fn settlement(error: CliError, conflicts: &Conflicts) -> CliError {
    let has_own_versions = |sides: &Vec<Tool>| {
        sides.iter().all(|tool| tool.version.is_some()) && sides[0].version != sides[1].version
    };
    let details = conflicts.iter().map(|(name, sides)| {
        let builds = sides.iter().map(|tool| match &tool.version {
            Some(version) if !has_own_versions(sides) => format!("{version} ({})", tool.nar),
            _ => tool.short(),
        });
        escape_line(&format!("{name}: {}", Vec::from_iter(builds).join(" or ")))
    });
    let command = |side: usize| {
        let pins = conflicts.iter().map(|(name, sides)| argument(name, &sides[side].short()));
        format!("`assize use {}`", Vec::from_iter(pins).join(" "))
    };
    let names = Vec::from_iter(conflicts.keys().map(|name| quote(name)));
    let update = format!("`assize use --update {}`", names.join(" "));
    let hint = match conflicts.values().all(has_own_versions) {
        true => format!(
            "to settle the conflict, run {} or {}; {update} takes the current set",
            command(0),
            command(1)
        ),
        false => format!("to settle the conflict, run {update}, which takes the current set"),
    };
    details.fold(error, CliError::detail).hint(escape_line(&hint))
}

fn argument(name: &str, version: &str) -> String {
    format!("{}@{}", quote(name), quote(version))
}

pub(super) fn no_version(
    error: CliError,
    name: &str,
    version: &str,
    KnownVersions { versions, waiting, is_partial, .. }: &KnownVersions,
) -> CliError {
    let mut details = Vec::new();
    details.extend((!versions.is_empty()).then(|| format!("versions: {}", list(versions))));
    details.extend(waiting.iter().map(|(next, time)| {
        format!("{next} is in the group's next set, which is waiting until {}", output::time(*time))
    }));
    details.extend(is_partial.then(|| "some earlier sets cannot be read now".into()));
    let hint = match (waiting, versions.first()) {
        (Some((next, _)), _) if next == version => "run the command again after that time".into(),
        (_, Some(newest)) => {
            format!("name one of them, as in `assize use {}`", argument(name, newest))
        }
        _ => "leave out the version, or run `assize search WORD` to find a package".into(),
    };
    details
        .iter()
        .map(|line| escape_line(line))
        .fold(error, CliError::detail)
        .hint(escape_line(&hint))
}
