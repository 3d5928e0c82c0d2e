//! `assize publish`: signs a release.

use std::{collections::BTreeSet, process::ExitCode};

use node::machine::PublishOptions;
use protocol::{name::Name, plain::escape_line};
use report::{exit::CliError, output, statements};

use crate::{
    args::{Ignored, ProjectArgs},
    context::Context,
};

/// Sign a release, so that others can find and install it
///
/// Builds the package on this machine, and shares it together with the files that its evaluation
/// uses. People who have you in their roster as `alice` can then install `alice/NAME`.
///
/// Sharing cannot be undone, and a version cannot be replaced. `assize attest retract` withdraws a
/// release.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize publish lua --version 5.4.8", "assize publish --set tools --version 1.0 --dry-run"))]
pub(crate) struct Publish {
    /// Package to publish [default: the only package of the project]
    #[arg(value_name = "ATTR", default_value = "", hide_default_value = true)]
    attribute: String,

    /// Publish the whole project as a package set, except for names that begin with a dot
    #[arg(long, value_name = "NAME", conflicts_with = "attribute", requires = "version")]
    set: Option<Name>,

    /// Version of the release [default: the `version` field of the package]
    #[arg(long, value_name = "VERSION")]
    version: Option<Name>,

    /// Text that `assize search` shows [default: the `description` field of the package]
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,

    /// Allow sources with names that begin with a dot, such as `.git` and `.env`
    #[arg(long, conflicts_with = "set")]
    hidden: bool,

    #[command(flatten)]
    ignored: Ignored,

    /// Only list the files that would become public
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    project: ProjectArgs,
}

impl Publish {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let draft = match &self.set {
            Some(name) => {
                call.draft_set(&self.project.get(), name, self.ignored.allowed(self.hidden))?
            }
            None => call.draft_package(&self.project.get(), &self.attribute)?,
        };
        if self.dry_run {
            return print_files(context, &draft.files(&store)?);
        }
        let allowed = self.ignored.allowed(self.hidden);
        let options =
            PublishOptions { version: self.version, description: self.description, allowed };
        let (release, signed) = call.publish(&store, draft, options)?;
        let line = format!("published {} {}", release.name, release.version);
        match context.json {
            true => output::json("statement", &statements::to_json(&signed))?,
            false => output::say(&format!("{line} as entry {}", signed.statement().seq))?,
        }
        context.tell_if_not_sent();
        Ok(ExitCode::SUCCESS)
    }
}

fn print_files(context: &Context, paths: &BTreeSet<String>) -> Result<ExitCode, CliError> {
    match context.json {
        true => output::json("files", &paths)?,
        false => paths.iter().try_for_each(|path| output::say(&escape_line(path)))?,
    }
    Ok(ExitCode::SUCCESS)
}
