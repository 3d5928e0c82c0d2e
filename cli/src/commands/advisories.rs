//! `assize advisories`: list the known vulnerabilities in programs and packages.

use std::{collections::BTreeSet, io, path::PathBuf, process::ExitCode};

use node::internal::advisories::{self, Checked, Finding, Request};
use protocol::plain::escape_line;
use report::{
    Context,
    exit::{CliError, Code},
    output::{self, Style},
};

use crate::args::ProjectArgs;

/// The exit code if an advisory applies.
const FOUND: u8 = 30;

/// List the known vulnerabilities in installed programs, a project or a release
///
/// Sends the name and version of each component to api.osv.dev, which can thereby tell what you
/// use. With `--data`, nothing is sent. Advisories that a patch has fixed are left out.
///
/// Exits with 30 if an advisory applies, and otherwise with 1 if data is missing or old.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize advisories lua", "assize advisories -f . --data osv --download"))]
pub(crate) struct Advisories {
    /// Packages, installed commands, releases or release files [default: all installed and pinned
    /// programs; with `-f`, all packages of the project]
    #[arg(value_name = "ATTR")]
    names: Vec<String>,

    /// Use a copy of OSV's data: a zip file, or a directory with zip or JSON files
    #[arg(long, value_name = "PATH")]
    data: Option<PathBuf>,

    /// First download the needed ecosystems into that directory
    #[arg(long, requires = "data", conflicts_with = "offline")]
    download: bool,

    /// Maximum age of each ecosystem's newest record in the copy
    #[arg(long, value_name = "DAYS", default_value_t = 7, requires = "data")]
    max_age: u64,

    /// Accept an advisory, by any of its names
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    ignore: Vec<String>,

    /// Include the tools of the builds, and advisories that Debian calls unimportant
    #[arg(long)]
    all: bool,

    #[command(flatten)]
    project: ProjectArgs,

    /// Run without network access
    #[arg(long, requires = "data")]
    offline: bool,
}

impl Advisories {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let Self {
            names, data, download, max_age: days_max, ignore: ignored, all, project, ..
        } = self;
        let request =
            Request { project: project.get(), names, data, download, days_max, ignored, all };
        let report = advisories::check(&context.call(), &request)?;
        if context.json {
            output::json("advisories", &report)?;
        } else {
            report
                .packages
                .iter()
                .try_for_each(|package| print(package, report.incomplete.is_empty()))?;
        }
        let mut code = ExitCode::SUCCESS;
        if !report.incomplete.is_empty() {
            let mut error = CliError::new(Code::Failed, "the check is incomplete");
            for reason in &report.incomplete {
                error = error.detail(escape_line(reason));
            }
            code = error.report(context.json);
        }
        Ok(if report.packages.iter().all(|package| package.advisories.is_empty()) {
            code
        } else {
            FOUND.into()
        })
    }
}

fn print(package: &Checked, is_complete: bool) -> io::Result<()> {
    let title = format!("{} {}", package.name, package.version.as_deref().unwrap_or_default())
        + if package.is_pinned { " (pinned)" } else { "" };
    let result = match package.advisories.len() {
        0 if !is_complete => "the check is incomplete".into(),
        0 if package.checked == 0 => {
            "not checked, because it has no component that OSV covers".into()
        }
        0 => format!("no open advisories for {}", output::count(package.checked, "component")),
        1 => "1 advisory".into(),
        count => format!("{count} advisories"),
    };
    output::say(&format!("{}: {result}", Style::Bold.paint(&escape_line(title.trim_end()))))?;
    let say = |text: String| output::say(&format!("  {}", escape_line(&text)));
    for Finding { advisory, component, version, upgrade_helps, .. } in &package.advisories {
        let others = output::list(advisory.severity.iter().chain(&advisory.aliases));
        let others = if others.is_empty() { others } else { format!(" ({others})") };
        say(format!(
            "{} in {component} {}{others}",
            advisory.id,
            version.as_deref().unwrap_or_default()
        ))?;
        say(format!("  {}", advisory.summary))?;
        let fix =
            advisory.fixed_in.as_ref().map_or("OSV names no version with a fix".into(), |fixed| {
                format!("fixed in {component} {fixed}")
            });
        say(match upgrade_helps {
            Some(true) if package.is_pinned => format!("  {fix}; `assize use --update` helps"),
            Some(true) => format!("  {fix}; `assize upgrade` helps"),
            Some(false) => format!("  {fix}; an upgrade does not help yet"),
            None => format!("  {fix}"),
        })?;
    }
    let list = |label, all: &BTreeSet<String>| {
        if all.is_empty() { Ok(()) } else { say(format!("{label}: {}", output::list(all))) }
    };
    list("ignored", &package.ignored)?;
    list("unimportant according to Debian", &package.unimportant)?;
    list("not covered by OSV", &package.uncovered)?;
    package.gaps.iter().try_for_each(|gap| say(format!("known gap in {gap}")))
}
