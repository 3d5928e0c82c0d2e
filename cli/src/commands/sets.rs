//! `assize add` and `assize update`: pin package sets, and move pins and fetches to new versions.

use std::process::ExitCode;

use node::{
    machine::{Change, MemberError, Pinned},
    sets::Origin,
};
use protocol::{name::Name, plain::escape_line};
use report::{exit::CliError, output};

use crate::{args::ProjectArgs, context::Context};

/// Add a package set to the project, and lock it in `assize.lock`
///
/// Build files can then use `import '@NAME'`. An existing set with the same name is replaced.
/// To pin a tool such as jq, see `assize use`.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize add packages builtin"))]
pub(crate) struct Add {
    /// Name under which the set is imported
    #[arg(value_name = "NAME")]
    name: Name,

    /// Origin of the set: builtin, group, PUBLISHER/NAME, the URL of an archive, git+URL[#BRANCH],
    /// npm:NAME, pypi:NAME or crate:NAME; add @VERSION to a name to stay at that version
    #[arg(value_name = "ORIGIN", value_parser = source)]
    origin: Source,

    #[command(flatten)]
    project: ProjectArgs,
}

#[derive(Clone, Debug)]
enum Source {
    Group,
    Other(Origin),
}

fn source(text: &str) -> Result<Source, String> {
    if text == "group" { Ok(Source::Group) } else { text.parse().map(Source::Other) }
}

impl Add {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let origin = match (self.origin, context.machine.group()?) {
            (Source::Group, group) => Origin::of_group(&group.ok_or(MemberError::NoGroup)?),
            (Source::Other(Origin::Builtin), Some(_)) => {
                context.tell("note: these are the packages of this Assize; the origin `group` has those of your group");
                Origin::Builtin
            }
            (Source::Other(origin), _) => origin,
        };
        let change = context.call().add_set(&self.project.get(), &self.name, &origin)?;
        report(context, &[change])?;
        context.tell(&format!("use the set with `import '@{}'`", self.name));
        Ok(ExitCode::SUCCESS)
    }
}

/// Move the project's package sets and fetches to their newest versions
///
/// Sets are updated in `assize.lock`. For fetches of registry packages, the version and the hash
/// are replaced in the build files. A fetch of a URL gets a new hash only if you name it.
///
/// New hashes are taken on trust from the servers. Review the changes, then build.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize update --dry-run", "assize update packages"))]
pub(crate) struct Update {
    /// Package sets, registry packages or fetches [default: all sets and registry packages]
    #[arg(value_name = "NAME")]
    names: Vec<String>,

    /// Only show what would change
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    project: ProjectArgs,
}

impl Update {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let changes = context.call().update(&self.project.get(), &self.names, self.dry_run)?;
        report(context, &changes)?;
        Ok(ExitCode::SUCCESS)
    }
}

fn report(context: &Context, changes: &[Change]) -> Result<(), CliError> {
    if context.json {
        return Ok(output::json("update", &changes)?);
    }
    let show = |Pinned { version, hash }: &Pinned| match version {
        Some(version) => format!("{} ({hash:.16})", escape_line(version)),
        None => format!("{hash:.16}"),
    };
    for Change { name, before, after } in changes {
        let before = before.as_ref().map(|before| show(before) + " → ").unwrap_or_default();
        output::say(&format!("{name}  {before}{}", show(after)))?;
    }
    if changes.is_empty() {
        context.tell("found nothing to update");
    }
    Ok(())
}
