//! `assize search` and `assize release`: find releases, and write them to files.

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode};

use node::machine::purpose::SetChoice;
use node::{
    machine::{Call, Error, Match, MemberError, inspect::catalogue, package_name::PackageName},
    release::Reference,
};
use protocol::plain::escape_line;
use report::{
    exit::{CliError, Code},
    output, releases,
};
use trust::roster::SELF;

use crate::context::Context;

/// The attributes that a group builds, without quotes.
type Attributes = BTreeSet<String>;

/// Find packages by name or description
///
/// Searches the packages of all your groups or the built-in ones, and the signed releases of everyone in your roster. Exits with code 4
/// if nothing matches.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize search json", "assize search ripgrep"))]
pub(crate) struct Search {
    /// Words that must all occur [default: list everything]
    #[arg(value_name = "WORD")]
    words: Vec<String>,

    /// List only the packages that your group builds
    #[arg(long)]
    group: bool,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

/// A package, as the user would name it.
struct Listed {
    package: Match,
    /// `None` if no group could build it.
    is_built: Option<bool>,
}

impl Search {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let call = context.call().with_set_choice(SetChoice::Describing);
        let groups = context.machine.all_groups()?;
        let mut found = Vec::new();
        for (group, result) in
            groups.iter().zip(call.for_each_group(&groups, |call| self.search(call)))
        {
            for mut listed in call.tolerate(group, result)?.unwrap_or_default() {
                if let Some(label) = group.label() {
                    listed.package.name.insert_str(0, &format!("{label}:"));
                }
                found.push(listed);
            }
        }

        if self.group {
            if groups.len() == 1 && context.machine.group()?.is_none() {
                return Err(MemberError::NoGroup.into());
            }

            let matches = found.len();
            found.retain(|listed| listed.is_built == Some(true));
            if found.is_empty() && matches > 0 {
                let message = "your group builds none of the matching packages";
                return Err(CliError::new(Code::NotFound, message)
                    .hint("leave out `--group` to see those that you can build yourself"));
            }
        }

        if found.is_empty() {
            let words = self.words.join(" ");
            // The search has just downloaded what this needs.
            let hint = match catalogue::nearest_package(&call.offline(), &words)? {
                Some(name) => format!("did you mean `{name}`? `assize search` lists all packages"),
                None => "run `assize search` to list all packages".into(),
            };
            let message = format!("no package matches `{words}`");
            return Err(CliError::new(Code::NotFound, message).hint(hint));
        }
        print_matches(context, &found)?;
        Ok(ExitCode::SUCCESS)
    }

    fn search(&self, call: &Call) -> Result<Vec<Listed>, Error> {
        let call = call.refresh_for_listing()?;
        let found = call.search(&self.words)?;
        let set = call.offline().current_set()?.map(|set| call.with_list(&set)).transpose()?;
        let built: Option<Attributes> = set
            .map(|set| set.attributes.iter().map(|name| name.trim_matches('"').into()).collect());

        let listed = |package| Listed {
            is_built: built.as_ref().and_then(|built| is_built_by(built, &package)),
            package,
        };
        Ok(found.into_iter().map(listed).collect())
    }
}

/// Returns whether the group builds a package, or `None` for a release, which no group builds.
fn is_built_by(built: &Attributes, package: &Match) -> Option<bool> {
    if let Ok(PackageName::Release(_)) = PackageName::parse(&package.name, None) {
        return None;
    }
    let objects = package.name.match_indices('.').map(|(end, _)| &package.name[..end]);
    let mut names =
        package.aliases.iter().chain([&package.name]).map(String::as_str).chain(objects);
    Some(names.any(|name| built.contains(name)))
}

fn print_matches(context: &Context, found: &[Listed]) -> std::io::Result<()> {
    if context.json {
        let entry = |Listed { package, is_built }: &Listed| {
            let mut entry = serde_json::json!(package);
            if let Some(is_built) = is_built {
                entry["builtByGroup"] = (*is_built).into();
            }
            entry
        };
        return output::json("search", &Vec::from_iter(found.iter().map(entry)));
    }
    let title = |package: &Match| {
        package
            .version
            .as_ref()
            .map_or(package.name.clone(), |version| format!("{} {version}", package.name))
    };
    let width = found.iter().map(|listed| title(&listed.package).len()).max().unwrap_or(0);
    found.iter().try_for_each(|Listed { package, is_built }| {
        let kind = match is_built {
            Some(true) => "(group builds it) ",
            Some(false) => "(you build it)    ",
            None if package.set => "(package set) ",
            None => "",
        };
        output::say(
            format!("{:width$}  {kind}{}", title(package), escape_line(&package.description))
                .trim_end(),
        )
    })
}

/// Write a signed release to one file, which can be verified and installed offline
///
/// The file contains the program, its sources, all known votes for it, and the SHA-256 of each
/// file in the output. Publish the release first, and wait until others have reproduced it.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize release lua -o lua.assize"))]
pub(crate) struct Release {
    /// Release to write; PUBLISHER defaults to `self`
    #[arg(value_name = "[PUBLISHER/]NAME[@VERSION]", value_parser = own_by_default)]
    release: Reference,

    /// File to write; `assize install` expects a name that ends in `.assize`
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

fn own_by_default(text: &str) -> Result<Reference, &'static str> {
    if text.contains('/') { text.parse() } else { format!("{SELF}/{text}").parse() }
}

impl Release {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let found =
            call.find_release(&self.release).map_err(CliError::from).map_err(
                |error| match error.code {
                    Code::NotFound if self.release.publisher == SELF => {
                        error.hint("run `assize publish` in the project first")
                    }
                    _ => error,
                },
            )?;
        let (judged, write) = call.prepare_release_file(&store, &found)?;
        context.write_file(&self.output, |to| Ok(write(to)?))?;
        context.tell(&format!("wrote {}, {}", found.label(), releases::reproduced_by(&judged)));
        Ok(ExitCode::SUCCESS)
    }
}
