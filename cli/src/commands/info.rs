//! `assize info`: describes a package without building it.

use std::process::ExitCode;

use node::{
    bom::bill::Contents,
    machine::{
        Entry, Error, Supply,
        inspect::{bills, catalogue::Description},
        install::pinning,
        package_name::PackageName,
        purpose::SetChoice,
    },
};
use protocol::plain::escape_line;
use report::{
    exit::CliError,
    installed,
    output::{self, Style},
};
use serde_json::json;

use crate::{args::ProjectArgs, context::Context};
use node::machine::group::choosing::Group;

/// Show a package's version, contents, licences, permissions and cost, without building it
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize info lua", "assize info ripgrep --json"))]
pub(crate) struct Info {
    /// Package, installed command, or signed release such as `alice/tally` or its link
    #[arg(value_name = "ATTR")]
    attribute: String,

    #[command(flatten)]
    project: ProjectArgs,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Info {
    fn describe(&self, context: &Context) -> Result<Description, CliError> {
        let Self { attribute, project, .. } = self;
        let machine = &context.machine;
        let project = project.get();
        let call = match project.file {
            Some(_) => context.call(),
            None => context.call().refresh_for_listing()?,
        };
        let describe = || -> Result<_, Error> {
            let project = match PackageName::parse(attribute, project.file.as_deref())? {
                PackageName::Link(_) => project.clone(),
                _ => call.project_for_program(&project, attribute)?,
            };
            call.with_set_choice(SetChoice::Describing).describe_name(&project, attribute)
        };
        let program = match pinning::pinned(machine, &project, attribute)? {
            Some(pinned) => pinned,
            None => match describe() {
                Err(error)
                    if error.is_missing()
                        && !project.is_named()
                        && let Some(started) = pinning::started_by(machine, attribute) =>
                {
                    started
                }
                described => return described.map_err(search_hint),
            },
        };
        // The package may have changed or vanished since the installation.
        let package = call.describe(&(&program.from).into(), &program.from.attribute);
        let contents = bills::installed_contents(&call, attribute, program.clone());
        let entry = Entry {
            name: attribute.clone(),
            version: program.version.map(|version| version.to_string()),
            description: program.description,
            access: program.access,
            ..package.map(|(entry, _)| entry).unwrap_or_default()
        };
        Ok(Description { entry, supply: Supply::Store { nar: program.nar }, contents })
    }

    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let Description { entry, supply, contents } = self.describe(context)?;
        let mut programs = context.machine.profile()?.programs()?;
        programs.retain(|name, program| {
            name.as_str() == self.attribute
                || program.from.attribute == entry.name
                || entry.aliases.contains(&program.from.attribute)
        });
        if context.json {
            let mut data = json!(entry);
            data["supply"] = json!(supply);
            data["contents"] = json!(contents);
            data["installed"] = json!(programs);
            output::json("info", &data)?;
            return Ok(ExitCode::SUCCESS);
        }
        let title = format!("{} {}", entry.name, entry.version.as_deref().unwrap_or_default());
        output::say(&Style::Bold.paint(&escape_line(title.trim_end())))?;
        entry
            .description
            .iter()
            .try_for_each(|description| output::say(&escape_line(description)))?;
        let group = context.machine.in_group(&Group::First).group()?;
        let installed = programs.iter().map(|(name, program)| {
            (
                "installed",
                format!(
                    "{} as `{name}` ({})",
                    installed::short(program),
                    super::installed::describe_origin(context, program, group.as_ref())
                ),
            )
        });
        for (label, text) in
            rows(entry, &supply).into_iter().chain(content_rows(contents)).chain(installed)
        {
            output::say(&format!("  {label:<12} {}", escape_line(&text)))?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Adds `assize search` to the hint for a package that does not exist.
pub(super) fn search_hint(error: Error) -> CliError {
    let is_missing = error.is_missing() && !matches!(error, Error::Io(_));
    let error = CliError::from(error);
    let (_, hint) = error.summary();
    // Only a question, which suggests another spelling, is kept.
    let similar = hint
        .filter(|hint| hint.ends_with('?'))
        .map(|question| format!("{question} Otherwise, "))
        .unwrap_or_default();
    if is_missing {
        error.hint(format!("{similar}run `assize search WORD` to find a package"))
    } else {
        error
    }
}

/// Replaces the Markdown links in a text by their labels.
fn without_links(text: &str) -> String {
    let mut parts = text.split("](");
    let mut labels = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        labels += part.split_once(')').map_or(part, |(_address, rest)| rest);
    }
    labels.replace('[', "")
}

fn content_rows(contents: Option<Contents>) -> Vec<(&'static str, String)> {
    let Some(Contents { components, licenses, unlicensed, gaps }) = contents else {
        return vec![("contains", "not known yet; run `assize sbom` for this package".into())];
    };
    let components = components.iter().map(|(name, versions)| {
        format!("{name} {}", Vec::from_iter(versions.iter().cloned()).join(" and "))
            .trim_end()
            .to_owned()
    });
    let unknown = (!unlicensed.is_empty())
        .then(|| format!("none is declared for {}", output::list(unlicensed)));
    let rows = [
        ("contains", output::list(components)),
        ("licensed as", output::list(licenses.into_iter().chain(unknown))),
    ];
    rows.into_iter()
        .filter(|(_, text)| !text.is_empty())
        .chain(gaps.into_iter().map(|gap| ("security gap", gap)))
        .collect()
}

fn rows(entry: Entry, supply: &Supply) -> Vec<(&'static str, String)> {
    let optional = [
        ("other names", Some(entry.aliases.join(", ")).filter(|aliases| !aliases.is_empty())),
        ("licence", entry.about.license),
        ("homepage", entry.about.homepage),
        ("prebuilt", entry.about.prebuilt),
        (
            "differences",
            entry.differences.as_deref().map(without_links).or(Some(
                "none recorded; like all programs, it has no threads, and starts no native programs".into(),
            )),
        ),
        ("permissions", Some("use the current directory, and the files in its arguments".into())),
    ];
    let mut rows =
        Vec::from_iter(optional.into_iter().filter_map(|(label, text)| Some((label, text?))));
    rows.extend(
        entry
            .access
            .iter()
            .filter(|permission| !permission.is_current_directory())
            .map(|permission| ("", permission.to_string())),
    );
    match supply {
        Supply::Refused { reason } => {
            rows.push(("to get it", format!("not possible now: {reason}")))
        }
        Supply::Store { .. } => rows.push(("to get it", "it is already in the store".into())),
        Supply::Download { bytes, .. } => rows
            .push(("to get it", format!("will be downloaded: at most {}", output::bytes(*bytes)))),
        Supply::Build { missing } => {
            rows.push((
                "to get it",
                "will be built here from downloaded sources and compilers, because no accepted build is known".into(),
            ));
            rows.push((
                "cost",
                entry.cost.map_or("not measured".into(), |cost| {
                    format!(
                        "{}, in {}; the result has {} MiB",
                        installed::cost(&cost),
                        output::count(cost.builds, "build"),
                        cost.size_mib
                    )
                }),
            ));
            rows.push(("", installed::FIRST_USE.into()));
            rows.extend(missing.iter().map(|compiler| {
                (
                    "missing",
                    format!(
                        "`{compiler}`, which no registry has; it must come from a peer, or from the mirror of a group"
                    ),
                )
            }));
        }
    }
    rows
}
