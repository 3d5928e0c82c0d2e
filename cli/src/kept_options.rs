//! Repeats in a hint the options without which the suggested command would mean something else.
//!
//! For example, after `fetch --policy strict`, a plain `fetch --wait` would accept fewer votes.

use clap::ArgMatches;
use node::shell::quote;
use report::exit::CliError;

/// Each option is quoted, and begins with a space.
#[derive(Debug, Clone, Default)]
pub(crate) struct KeptOptions {
    commit: String,
    /// The options that only a suggested `fetch` takes.
    fetch: String,
    /// The label of the further group that the command uses.
    pub(crate) group: Option<String>,
}

impl KeptOptions {
    pub(crate) fn new(matches: &ArgMatches) -> Self {
        let commit =
            crate::args::commit(matches).map(|revision| format!(" --commit={}", quote(&revision)));
        let fetch = matches.subcommand_matches("fetch").map(|matches| {
            option(matches, "policy", "--policy ") + &option(matches, "output", "-o ")
        });
        Self { commit: commit.unwrap_or_default(), fetch: fetch.unwrap_or_default(), group: None }
    }

    /// Appends the options to each command in backticks that takes them.
    pub(crate) fn add_to(&self, hint: &str) -> String {
        let parts = hint.split('`').map(|part| match Vec::from_iter(part.split(' '))[..] {
            ["assize", "join"] | ["assize", "group", "show" | "leave"]
                if let Some(label) = &self.group =>
            {
                format!("{part} {label}")
            }
            ["assize", "fetch", ..] => format!("{part}{}{}", self.commit, self.fetch),
            ["assize", "build" | "why", ..]
            | ["assize", "audit", "show" | "diff" | "reproduce", ..] => {
                format!("{part}{}", self.commit)
            }
            _ => part.into(),
        });
        Vec::from_iter(parts).join("`")
    }

    pub(crate) fn add_to_error(&self, error: CliError) -> CliError {
        match error.summary().1.map(|hint| self.add_to(hint)) {
            Some(hint) => error.hint(hint),
            None => error,
        }
    }
}

fn option(matches: &ArgMatches, id: &str, prefix: &str) -> String {
    let values = matches.get_raw(id).into_iter().flatten();
    values.map(|value| format!(" {prefix}{}", quote(&value.to_string_lossy()))).collect()
}
