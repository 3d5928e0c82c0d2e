//! `assize advisories`: list the known vulnerabilities in programs and packages.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::PathBuf,
    process::ExitCode,
};

use node::machine::inspect::advisories::{self, Checked, Finding, Request};
use node::machine::purpose::SetChoice;
use protocol::plain::escape_line;
use report::{
    exit::{CliError, Code},
    output::{self, Style},
};

use crate::{args::ProjectArgs, context::Context};

/// The exit code if an advisory applies.
const FOUND: u8 = 30;

/// List the known vulnerabilities in installed programs, a project or a signed release
///
/// Sends the name and version of each component to api.osv.dev, which can thereby tell what you
/// use. With `--data`, nothing is sent. Advisories that a patch has fixed are left out.
///
/// A component counts as checked only if an advisory could have matched it. All others are listed.
///
/// Exits with 30 if an advisory applies, and otherwise with 1 if data is missing or old.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize advisories lua", "assize advisories -f . --data osv --download"))]
pub(crate) struct Advisories {
    /// Packages, installed commands, signed releases or release files [default: all installed and pinned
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

    /// Accept an advisory by its name, or an unchecked component by its package URL
    #[arg(long, value_name = "ID")]
    ignore: Vec<String>,

    /// Accept those in a file, whose lines are `ID YYYY-MM-DD REASON`, until each line's day
    #[arg(long, value_name = "FILE")]
    ignore_file: Vec<PathBuf>,

    /// Exit with 1 if a component is neither checked nor accepted
    #[arg(long)]
    strict: bool,

    /// Include the tools of the builds, unmaintained crates, and what Debian calls unimportant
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
        let request = Request {
            project: self.project.get(),
            names: self.names,
            data: self.data,
            download: self.download,
            days_max: self.max_age,
            ignored: self.ignore,
            ignore_files: self.ignore_file,
            all: self.all,
            is_strict: self.strict,
        };
        let call = context.call().with_set_choice(SetChoice::Describing);
        let report = advisories::check(&call, &request)?;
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
    let checked = output::count(package.checked, "component");
    let result = match (package.advisories.len(), package.unchecked.len()) {
        (0, _) if !is_complete => "the check is incomplete".into(),
        (0, _) if package.checked == 0 => {
            "not checked, because no advisory could have matched".into()
        }
        (0, 0) => format!("no open advisories for {checked}"),
        (0, others) => format!("no open advisories for {checked}, and {others} not checked"),
        (1, _) => "1 advisory".into(),
        (count, _) => format!("{count} advisories"),
    };
    output::say(&format!("{}: {result}", Style::Bold.paint(&escape_line(title.trim_end()))))?;
    let mut lines = findings(package).into_iter().chain(remarks(package));
    lines.try_for_each(|line| output::say(&format!("  {}", escape_line(&line))))
}

fn component(Finding { component, version, .. }: &Finding) -> String {
    format!("{component} {}", version.as_deref().unwrap_or_default())
}

fn findings(package: &Checked) -> Vec<String> {
    let mut lines = Vec::new();
    for findings in package.advisories.chunk_by(|finding, next| finding.purl == next.purl) {
        for finding @ Finding { advisory, component: name, upgrade_helps, .. } in findings {
            let others = output::list(advisory.severity.iter().chain(&advisory.aliases));
            let others = if others.is_empty() { others } else { format!(" ({others})") };
            lines.push(format!("{} in {}{others}", advisory.id, component(finding)));
            lines.push(format!("  {}", advisory.summary));
            let fix = match &advisory.fixed_in {
                Some(fixed) => format!("fixed in {name} {fixed}"),
                None => "OSV names no version with a fix".into(),
            };
            lines.push(match upgrade_helps {
                Some(true) if package.is_pinned => format!("  {fix}; `assize use --update` helps"),
                Some(true) => format!("  {fix}; `assize upgrade` helps"),
                Some(false) => format!("  {fix}; an upgrade does not help yet"),
                None => format!("  {fix}"),
            });
        }
        if let [first @ Finding { component: name, all_fixed_in, .. }, _, ..] = findings {
            let all = format!("all {} advisories in {}", findings.len(), component(first));
            lines.push(match all_fixed_in {
                Some(fixed) => format!("{all} are fixed in {name} {fixed}"),
                None => format!("OSV names no version that ends {all}"),
            });
        }
    }
    lines
}

/// Returns the lines about all that does not count as an open advisory.
fn remarks(package: &Checked) -> Vec<String> {
    let list = |label: &str, all: &BTreeSet<String>| {
        (!all.is_empty()).then(|| format!("{label}: {}", output::list(all)))
    };
    let mut lines = Vec::from_iter(list("ignored", &package.ignored));
    for entry in &package.accepted {
        if let (Some(until), Some(reason)) = (entry.until, &entry.reason) {
            lines.push(format!("{} is accepted until {until}: {reason}", entry.id));
        }
    }
    lines.extend(list("unimportant according to Debian", &package.unimportant));
    let notice = |finding: &Finding| format!("{} ({})", component(finding), finding.advisory.id);
    lines.extend(list("unmaintained", &package.unmaintained.iter().map(notice).collect()));
    let mut by_reason = BTreeMap::<_, BTreeSet<String>>::new();
    for part in &package.unchecked {
        by_reason.entry(part.reason).or_default().insert(part.short_purl().into());
    }
    for (reason, purls) in &by_reason {
        lines.extend(list(&format!("not checked ({reason})"), purls));
    }
    lines.extend(package.gaps.iter().map(|gap| format!("known gap in {gap}")));
    lines
}
