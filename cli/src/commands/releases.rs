//! `assize search` and `assize release`: find releases, and write them to files.

use std::{path::PathBuf, process::ExitCode};

use node::{internal::catalogue, machine::Match, release::Reference};
use protocol::plain::escape_line;
use report::{
    Context,
    exit::{CliError, Code},
    file, output, releases,
};
use trust::{group::Document, roster::SELF};

/// Find packages by name or description
///
/// Searches the built-in packages, and the releases of everyone in your roster. Exits with code 4
/// if nothing matches.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize search json", "assize search ripgrep"))]
pub(crate) struct Search {
    /// Words that must all occur [default: list everything]
    #[arg(value_name = "WORD")]
    words: Vec<String>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Search {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let found = context.call().search(&self.words)?;
        if found.is_empty() {
            let words = self.words.join(" ");
            let hint = match catalogue::nearest_package(&context.call(), &words)? {
                Some(name) => format!("did you mean `{name}`? `assize search` lists all packages"),
                None => "run `assize search` to list all packages".into(),
            };
            let message = format!("no package matches `{words}`");
            return Err(CliError::new(Code::NotFound, message).hint(hint));
        }
        print_matches(context, &found, context.machine.group()?)?;
        Ok(ExitCode::SUCCESS)
    }
}

fn print_matches(
    context: &Context,
    found: &[Match],
    group: Option<Document>,
) -> std::io::Result<()> {
    let is_built = |it: &Match| {
        let set = group.as_ref().filter(|_| !it.name.contains('/'))?.packages(node::attest::now());
        Some(
            set.attributes
                .iter()
                .any(|name| name.trim_matches('"') == it.name || it.aliases.contains(name)),
        )
    };
    if context.json {
        let entry = |it| {
            let mut entry = serde_json::json!(it);
            is_built(it).inspect(|it| entry["builtByGroup"] = (*it).into());
            entry
        };
        return output::json("search", &Vec::from_iter(found.iter().map(entry)));
    }
    let title =
        |it: &Match| it.version.as_ref().map_or(it.name.clone(), |v| format!("{} {v}", it.name));
    let width = found.iter().map(|it| title(it).len()).max().unwrap_or(0);
    found.iter().try_for_each(|it| {
        let kind = match is_built(it) {
            Some(true) => "(group builds it) ",
            Some(false) => "(you build it)    ",
            None if it.set => "(package set) ",
            None => "",
        };
        output::say(
            format!("{:width$}  {kind}{}", title(it), escape_line(&it.description)).trim_end(),
        )
    })
}

/// Write a release to one file, which can be verified and installed offline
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
        let found = context.call().find_release(&self.release).map_err(CliError::from).map_err(
            |error| match error.code {
                Code::NotFound if self.release.publisher == SELF => {
                    error.hint("run `assize publish` in the project first")
                }
                _ => error,
            },
        )?;
        let (judged, write) = context.call().prepare_release_file(&store, &found)?;
        file::write(&self.output, |to| Ok(write(to)?))?;
        context.tell(&format!("wrote {}, {}", found.label(), releases::reproduced_by(&judged)));
        Ok(ExitCode::SUCCESS)
    }
}
