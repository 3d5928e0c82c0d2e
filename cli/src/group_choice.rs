//! Lets a command that works on packages use the group in a name such as `public:jq`.
//!
//! The commands that install can combine several groups, so they read such names themselves.

use std::ffi::OsString;

use clap::{ArgMatches, Command};
use node::{
    machine::{Error, error::extra::ExtraError, group::choosing::Group, inspect::subjects},
    shell::quote,
};
use report::exit::{CliError, Code};

use crate::{args::value_name, context::Context};

/// The way in which a command finds its group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    /// The command uses the first group, or chooses by itself.
    None,
    ByName,
    /// The name of an installed or pinned program also stands for its group.
    ByNameOrProgram,
}

/// The packages on a command line.
pub(crate) struct Names {
    texts: Vec<String>,
    /// `true` if an option names a project, whose attributes they then are.
    has_project: bool,
    /// `true` if the command takes `--builtin`, and the user has not passed it.
    lacks_builtin: bool,
}

pub(crate) struct Choice {
    pub(crate) group: Group,
    /// The command line with bare names, if it had others.
    pub(crate) words: Option<Vec<OsString>>,
}

impl Names {
    pub(crate) fn new(command: &Command, matches: &ArgMatches) -> Self {
        if let Some((name, inner)) = matches.subcommand()
            && let Some(subcommand) = command.find_subcommand(name)
        {
            return Self::new(subcommand, inner);
        }

        let attributes =
            command.get_positionals().filter(|arg| value_name(arg).starts_with("ATTR"));
        let values = attributes.flat_map(|arg| matches.get_raw(arg.get_id().as_str())).flatten();
        let is_given = |id| matches!(matches.try_get_raw(id), Ok(Some(_)));
        Self {
            texts: values
                .flat_map(|value| value.to_str())
                .filter(|text| !text.is_empty())
                .map(Into::into)
                .collect(),
            has_project: ["file", "root", "commit"].into_iter().any(is_given),
            lacks_builtin: matches!(matches.try_get_one("builtin"), Ok(Some(false))),
        }
    }

    pub(crate) fn choose(
        &self,
        context: &Context,
        rule: Rule,
        words: &[OsString],
    ) -> Result<Choice, Error> {
        let mut choice = Choice { group: Group::First, words: None };
        if rule == Rule::None || self.has_project {
            return Ok(choice);
        }

        for (place, text) in self.texts.iter().enumerate() {
            let group = if let Some(qualified) = context.machine.qualified(text)? {
                let words = choice.words.get_or_insert_with(|| self.for_set(words));
                if let Some(word) = words.iter_mut().find(|word| *word == text.as_str()) {
                    *word = qualified.name.into();
                }
                qualified.group
            } else if rule == Rule::ByNameOrProgram && self.lacks_builtin {
                subjects::group_of_subject(&context.call(), text)?
            } else {
                Group::First
            };

            if place > 0 && group != choice.group {
                return Err(ExtraError::MixedGroups.into());
            }
            choice.group = group;
        }
        Ok(choice)
    }

    /// Returns a command line that ignores the project in the current directory.
    fn for_set(&self, words: &[OsString]) -> Vec<OsString> {
        let mut words = words.to_vec();
        if self.lacks_builtin {
            let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
            words.insert(end, "--builtin".into());
        }
        words
    }

    /// Says how to name a missing package if a further group has it, and the native form of a crate
    /// that has failed to build.
    pub(crate) fn add_hint(&self, context: &Context, error: CliError) -> CliError {
        if error.code == Code::BuildFailed && !self.has_project {
            return report::exit::suggest_native_crates(error, &self.texts);
        }
        if error.code != Code::NotFound || self.has_project {
            return error;
        }

        let message = error.summary().0;
        for name in self.texts.iter().filter(|name| message.contains(&format!("`{name}`"))) {
            // The original hint is still right if the other groups cannot be read.
            let groups = context.call().groups_with(name).unwrap_or_default();
            let labels = groups.iter().filter_map(Group::label);
            let names = Vec::from_iter(
                labels.map(|label| format!("`{}`", quote(&format!("{label}:{name}")))),
            );
            if !names.is_empty() {
                return error
                    .hint(format!("another of your groups has it; write {}", names.join(" or ")));
            }
        }
        error
    }
}
