//! `assize search`, `assize release` and `assize verify`: find releases, write them to files, and
//! check them.

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode};

use node::{
    eval::Mode,
    machine::{Found, Match, is_release_file},
    release::{Judged, Reference, ReleaseFile},
};
use protocol::{evidence::Evidence, plain::escape_line};
use report::{
    Context,
    exit::{CliError, Code},
    file,
    output::{self, Style, hint},
    policy::read_policy,
    releases,
};
use serde_json::json;
use trust::{date::Day, roster::SELF, verdict::Outcome};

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
        let found = context.machine.search(&self.words)?;
        if found.is_empty() {
            return Err(CliError::new(
                Code::NotFound,
                format!("no package matches `{}`", self.words.join(" ")),
            )
            .hint("run `assize search` to list all packages"));
        }
        print_matches(context, &found)?;
        Ok(ExitCode::SUCCESS)
    }
}

fn print_matches(context: &Context, found: &[Match]) -> std::io::Result<()> {
    if context.json {
        return output::json("search", &found);
    }
    let title =
        |it: &Match| it.version.as_ref().map_or(it.name.clone(), |v| format!("{} {v}", it.name));
    let width = found.iter().map(|it| title(it).len()).max().unwrap_or(0);
    found.iter().try_for_each(|it| {
        let kind = if it.set { "(package set) " } else { "" };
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
        let found = context.machine.find_release(&self.release).map_err(CliError::from).map_err(
            |error| match error.code {
                Code::NotFound if self.release.publisher == SELF => {
                    error.hint("run `assize publish` in the project first")
                }
                _ => error,
            },
        )?;
        let (judged, write) = context.machine.prepare_release_file(&store, &found)?;
        file::write(&self.output, |to| Ok(write(to)?))?;
        context.tell(&format!("wrote {}, {}", found.label(), releases::reproduced_by(&judged)));
        Ok(ExitCode::SUCCESS)
    }
}

/// Check a release, and show who has reproduced it from source
///
/// Evaluates the sources of the release, and applies your policy to every step of the build. Builds
/// nothing. A release file is checked without network access.
///
/// Exits with 0 if the release is accepted, with 10 if votes are missing, and with 11 if builders
/// disagree.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize verify lua.assize", "assize verify self/lua"))]
pub(crate) struct Verify {
    /// Release file, or the name of a release
    #[arg(value_name = "FILE|PUBLISHER/NAME")]
    release: String,

    /// Use another policy: a preset such as `one`, a rule such as `2 of alice,bob`, or a JSON file
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Verify {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let policy = self.policy.as_deref().map(read_policy).transpose()?;
        let author = node::mirror::Address::is_meant(&self.release).then(|| self.release.parse());
        let author: Option<node::machine::AuthorLink> =
            author.transpose().map_err(node::machine::Error::from)?;
        let machine = author
            .as_ref()
            .map_or(Ok(context.machine.clone()), |it| context.machine.trusting(it))?;
        if author.is_some() && policy.is_none() {
            context.tell("note: with a link, the vote of its author suffices");
        }
        let found = match author.map_or_else(|| self.release.parse(), |it| Ok(it.reference())) {
            Ok(reference) if !is_release_file(&self.release) => machine.find_release(&reference)?,
            _ => machine.open_release_file(self.release.as_ref())?,
        };
        let evaluation = machine.evaluate_release(&found, Mode::Build)?;
        let judged = machine.judge_release(&found, &machine.store()?, &evaluation, policy)?;
        print_verification(context, &found, &judged)?;
        if judged.resolution.is_complete() {
            return Ok(ExitCode::SUCCESS);
        }
        let release = node::shell::quote(&self.release);
        context.tell(&hint(&format!(
            "`assize install {release}` builds the missing steps on this machine"
        )));
        let mut open = judged.resolution.executable_nodes().filter_map(|node| node.state.verdict());
        Ok(if open.any(|it| it.outcome == Outcome::Disputed) {
            Code::Disputed
        } else {
            Code::Pending
        }
        .into())
    }
}

fn print_verification(context: &Context, found: &Found, judged: &Judged) -> Result<(), CliError> {
    let statement = found.published.signed.statement();
    let accepted = judged.resolution.is_complete();
    let sums = found.file.as_ref().map(ReleaseFile::sums);
    let keys: BTreeSet<_> =
        found.file.iter().flat_map(|file| &file.evidence).map(Evidence::attester).collect();
    if context.json {
        let data = json!({
            "publisher": found.publisher, "key": statement.attester, "time": statement.time,
            "release": found.release(), "accepted": accepted, "sha256sums": sums, "keys": keys,
            "reproducedBy": judged.reproducers.keys().collect::<Vec<_>>(),
        });
        return Ok(output::json("release", &data)?);
    }
    let mut lines = vec![
        format!("{}, published on {}", found.label(), Day::from_time(statement.time)),
        format!("key     {}", statement.attester),
        format!("source  {}", found.release().source.nar),
        format!("output  {}", found.package()?.output.nar),
    ];
    lines.extend(sums.iter().flat_map(|sums| sums.lines()).map(|line| format!("sha256  {line}")));
    lines.push(releases::reproduced_by(judged));
    lines.extend(releases::objections(judged));
    lines.push(if accepted {
        Style::Good.paint("✔ accepted")
    } else {
        Style::Busy.paint("not accepted")
    });
    Ok(lines.iter().try_for_each(|line| output::say(line))?)
}
