//! `assize search`, `assize release` and `assize verify`: find releases, write them to files, and
//! check them.

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode};

use node::{
    eval::Mode,
    release::{Reference, ReleaseFile},
};
use protocol::{evidence::Evidence, name::Name, plain::escape_line};
use serde::Serialize;
use serde_json::json;
use trust::{date::Day, roster::SELF, verdict::Outcome};

use crate::{
    context::{Context, Project},
    evidence_file,
    exit::{CliError, Code},
    file,
    output::{self, Style},
    policy::read_policy,
    program::hint,
    releases::{self, Found, Judged},
};

/// Find packages by name or description
///
/// Searches the built-in packages, and the releases of everyone in your roster. Exits with code 4
/// if nothing matches.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize search json", "assize search self/"))]
pub(crate) struct Search {
    /// Words that must all occur [default: list everything]
    #[arg(value_name = "WORD")]
    words: Vec<String>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

#[derive(Serialize)]
struct Match {
    name: String,
    version: Option<Name>,
    set: bool,
    description: String,
}

impl Search {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let (_, builtin) = context.evaluate(&Project::builtin(), None, Mode::List)?;
        let builtin = builtin.attributes.into_iter().filter_map(|attribute| {
            Some(Match {
                name: attribute.path,
                version: None,
                set: false,
                description: attribute.description?,
            })
        });
        let mut found: Vec<_> = builtin.collect();
        let store = context.store()?;
        let _connected = context.node(&store, context.reach())?;
        let trust = context.judgement(&store, None)?;
        for publisher in trust.voters().keys().map(|(_, name)| name).collect::<BTreeSet<_>>() {
            for published in context.releases(&trust, publisher, None)?.newest() {
                let release = published.release.clone();
                found.push(Match {
                    name: format!("{publisher}/{}", release.name),
                    version: Some(release.version),
                    set: release.package.is_none(),
                    description: release.description,
                });
            }
        }
        found.retain(|Match { name, description, .. }| {
            let text = format!("{name} {description}").to_lowercase();
            self.words.iter().all(|word| text.contains(&word.to_lowercase()))
        });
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
        let store = context.store()?;
        let found = context.find_release(&self.release).map_err(|error| match error.code {
            Code::NotFound if self.release.publisher == SELF => {
                error.hint("run `assize publish` in the project first")
            }
            _ => error,
        })?;
        let judged = found.judge(context, &store, &found.evaluate(context, Mode::Build)?, None)?;
        // The publisher could have named a private archive of this machine as the output.
        if !judged.resolution.is_complete() {
            let error =
                CliError::new(Code::Pending, format!("`{}` is not accepted", found.label()));
            return Err(
                error.hint(format!("run `assize verify {}` to see the votes", found.label()))
            );
        }
        // A reader's roster may contain an earlier key of any voter.
        let trust = context.judgement(&store, None)?;
        let voters = judged.reproducers.keys().chain([&found.publisher]);
        let mut keys: Vec<_> = voters.flat_map(|name| trust.voters().keys_of(name)).collect();
        keys.extend(context.keys().attesters()?);
        let actions: BTreeSet<_> = judged.reproducers.values().flatten().copied().collect();
        let mut items = vec![Evidence::Statement(found.published.signed.clone())];
        items.extend(evidence_file::collect(&store, actions, keys)?);
        let evidence = evidence_file::encode(&items);
        let output = context.published_archive(&store, found.package()?.output)?;
        file::write(&self.output, |to| {
            Ok(ReleaseFile::write(context.cache(), &evidence, &found.source, &output, to)?)
        })?;
        context.tell(&format!("wrote {}, {}", found.label(), judged.reproduced_by()));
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

    /// Use another policy: a preset such as `one` or `strict`, or a JSON file
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Verify {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let policy = self.policy.as_deref().map(read_policy).transpose()?;
        let found = match self.release.parse() {
            Ok(reference) if !releases::is_file(&self.release) => {
                context.find_release(&reference)?
            }
            _ => context.open_release_file(self.release.as_ref())?,
        };
        let evaluation = found.evaluate(context, Mode::Build)?;
        let judged = found.judge(context, &context.store()?, &evaluation, policy)?;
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
    lines.push(judged.reproduced_by());
    lines.extend(judged.objections());
    lines.push(if accepted {
        Style::Good.paint("✔ accepted")
    } else {
        Style::Busy.paint("not accepted")
    });
    Ok(lines.iter().try_for_each(|line| output::say(line))?)
}
