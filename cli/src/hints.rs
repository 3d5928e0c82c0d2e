//! Adds the project and packages from the command line to the commands that hints suggest, so that
//! the user can paste those commands unchanged.

use clap::{Arg, ArgMatches, Args as _, Command, parser::ValueSource};
use node::shell::quote;

use crate::context::Project;

/// The suggested commands that evaluate a project, each with the maximum number of packages to pass
/// to it.
const COMMANDS: [(&str, usize); 7] = [
    ("assize audit show", 1),
    ("assize build", usize::MAX),
    ("assize eval", 0),
    ("assize fetch", usize::MAX),
    ("assize log", 1),
    ("assize show", 1),
    ("assize why", 1),
];

/// The parts of the command line that are copied into hints. Each word is quoted, and begins with a
/// space.
#[derive(Debug, Clone, Default)]
pub(crate) struct Hints {
    project: String,
    packages: Vec<String>,
}

impl Hints {
    pub(crate) fn new(command: &Command, matches: &ArgMatches) -> Self {
        if let Some((name, matches)) = matches.subcommand() {
            return command
                .find_subcommand(name)
                .map(|it| Self::new(it, matches))
                .unwrap_or_default();
        }
        let project = Project::augment_args(Command::new("project"));
        let is_given = |arg: &&Arg| {
            matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
        };
        let mut hints = Self::default();
        let arguments = command.get_arguments().filter(|arg| arg.get_id() != "help");
        for arg in arguments.filter(is_given) {
            let values = matches.get_raw(arg.get_id().as_str()).into_iter().flatten();
            let values = values.map(|value| format!(" {}", quote(&value.to_string_lossy())));
            if value_name(arg).starts_with("ATTR") {
                hints.packages.extend(values);
            } else if let Some(long) = arg.get_long()
                && project.get_arguments().any(|option| option.get_long() == Some(long))
            {
                hints.project +=
                    &arg.get_short().map_or(format!(" --{long}"), |c| format!(" -{c}"));
                hints.project.extend(values.filter(|_| arg.get_action().takes_values()));
            }
        }
        hints
    }

    /// Adds the missing arguments to each command enclosed in backticks.
    pub(crate) fn complete(&self, hint: &str) -> String {
        let parts = hint.split('`').map(|part| self.command(part).unwrap_or_else(|| part.into()));
        parts.collect::<Vec<_>>().join("`")
    }

    fn command(&self, text: &str) -> Option<String> {
        let (name, max) = COMMANDS.into_iter().find(|(name, _)| text.starts_with(name))?;
        let rest = &text[name.len()..];
        if rest.contains(" act:") {
            return None;
        }
        let has_package = rest.split_whitespace().any(|word| !word.starts_with('-'));
        let is_usable = |package: &&String| name != "assize build" || !package.starts_with(" act:");
        let packages =
            self.packages.iter().filter(is_usable).take(if has_package { 0 } else { max });
        // Put the packages first. Otherwise, an option such as `--wait` would consume a package
        // name as its value.
        Some(format!("{name}{}{}{rest}", self.project, packages.cloned().collect::<String>()))
    }
}

/// Returns the placeholder for an argument's value, such as `ATTR`.
pub(crate) fn value_name(arg: &Arg) -> &str {
    arg.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str())
}
