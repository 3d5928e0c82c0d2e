//! Suggests a command for a word that is none, but is no misspelling either.

use std::ffi::OsString;

use clap::{
    Command,
    error::{ContextKind, ContextValue},
};

/// The commands of other package managers, each with the way to do the same.
const FOREIGN: [(&[&str], &str); 9] = [
    (
        &["clean", "cleanup", "prune", "autoremove", "collect-garbage"],
        "to free disk space, run `assize generations --keep 1`, and then `assize store gc`",
    ),
    (&["exec", "x"], "to run a command with a project's tools, use `assize shell -- COMMAND`"),
    (&["develop"], "for a shell inside a package's build, run `assize build --shell`"),
    (&["test"], "to run a project's tests, use `assize build --all`"),
    (&["dev", "env", "activate"], "for a shell with a project's tools, run `assize shell`"),
    (&["rm", "delete", "erase"], "to remove a program, run `assize remove NAME`"),
    (&["ls"], "to list the installed programs, run `assize list`"),
    (&["pin"], "to pin a tool for a project, run `assize use NAME`"),
    (&["undo"], "to undo the last installation, run `assize rollback`"),
];

/// Replaces Clap's guess, which rests on spelling alone, if an unknown command has a known meaning.
pub(super) fn add(error: &mut clap::Error, root: &Command, words: &[OsString]) {
    let Some(ContextValue::String(unknown)) = error.get(ContextKind::InvalidSubcommand) else {
        return;
    };
    let mut earlier = words.iter().skip(1).take_while(|word| *word != unknown.as_str());
    let tip = if let Some(parent) = earlier.find_map(|word| root.find_subcommand(word)) {
        overview(parent, unknown)
    } else {
        let foreign = FOREIGN.iter().find(|(names, _)| names.contains(&unknown.as_str()));
        foreign.map(|(_, tip)| (*tip).to_owned()).or_else(|| nested(root, unknown))
    };

    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}

/// Returns a question about the word that a command uses for an overview, such as `group show`.
fn overview(parent: &Command, unknown: &str) -> Option<String> {
    const SYNONYMS: [&str; 5] = ["status", "list", "ls", "show", "info"];
    let own = SYNONYMS.iter().find_map(|word| parent.find_subcommand(word))?;
    SYNONYMS.contains(&unknown).then(|| format!("did you mean `assize {parent} {own}`?"))
}

/// Returns a question about the subcommands with this name, such as `store gc` for `gc`.
fn nested(root: &Command, name: &str) -> Option<String> {
    let parents = root.get_subcommands().filter(|parent| parent.find_subcommand(name).is_some());
    let commands = Vec::from_iter(parents.map(|parent| format!("`assize {parent} {name}`")));
    (!commands.is_empty()).then(|| format!("did you mean {}?", commands.join(" or ")))
}
