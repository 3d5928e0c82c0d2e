//! `assize info` and `assize outdated`: describe packages without building them.

use std::process::ExitCode;

use node::{
    internal::{PackageName, bills, bom::bill::Contents, pinning},
    machine::{Entry, Error, Supply},
};
use protocol::{name::Name, plain::escape_line};
use report::{
    Context,
    exit::{CliError, Code},
    installed,
    output::{self, Style},
};
use serde_json::json;

use crate::args::ProjectArgs;

/// Show a package's version, contents, licences, permissions and cost, without building it
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize info lua", "assize info ripgrep --json"))]
pub(crate) struct Info {
    /// Package, installed command, or release such as `alice/tally` or its link
    #[arg(value_name = "ATTR")]
    attribute: String,

    #[command(flatten)]
    project: ProjectArgs,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Info {
    fn describe(&self, context: &Context) -> Result<(Entry, Supply, Option<Contents>), CliError> {
        let Self { attribute, project, .. } = self;
        let machine = &context.machine;
        let project = project.get();
        let describe = || -> Result<_, Error> {
            let project = match PackageName::parse(attribute, project.file.as_deref())? {
                PackageName::Link(_) => project.clone(),
                _ => machine.default_call().project_for_program(&project, attribute)?,
            };
            let (entry, supply) = machine.default_call().describe(&project, attribute)?;
            Ok((entry, supply, bills::contents(&machine.default_call(), &project, attribute, None)))
        };
        let program = match pinning::pinned(machine, &project, attribute)? {
            Some(pinned) => pinned,
            None => match describe() {
                Err(error)
                    if error.is_missing()
                        && !project.is_named()
                        && let Some(it) = pinning::started_by(machine, attribute) =>
                {
                    it
                }
                described => return described.map_err(search_hint),
            },
        };
        // The package may have changed or vanished since the installation.
        let package =
            machine.default_call().describe(&(&program.from).into(), &program.from.attribute);
        let contents =
            bills::contents(&machine.default_call(), &project, attribute, Some(program.clone()));
        let entry = Entry {
            name: attribute.clone(),
            version: program.version.map(|it| it.to_string()),
            description: program.description,
            access: program.access,
            ..package.map(|it| it.0).unwrap_or_default()
        };
        Ok((entry, Supply::Store { nar: program.nar }, contents))
    }

    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let (entry, supply, contents) = self.describe(context)?;
        let mut programs = context.machine.profile()?.programs()?;
        programs.retain(|name, it| {
            name.as_str() == self.attribute
                || it.from.attribute == entry.name
                || entry.aliases.contains(&it.from.attribute)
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
        entry.description.iter().try_for_each(|it| output::say(&escape_line(it)))?;
        let installed = programs.iter().map(|(name, it)| {
            (
                "installed",
                format!("{} as `{name}` ({})", installed::short(it), installed::describe(&it.from)),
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
    let similar = error
        .summary()
        .1
        .filter(|it| it.ends_with('?'))
        .map(|it| format!("{it} Otherwise, "))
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
    let first = parts.next().into_iter();
    String::from_iter(first.chain(parts.map(|it| it.split_once(')').map_or(it, |it| it.1))))
        .replace('[', "")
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
        .filter(|it| !it.1.is_empty())
        .chain(gaps.into_iter().map(|it| ("security gap", it)))
        .collect()
}

fn rows(entry: Entry, supply: &Supply) -> Vec<(&'static str, String)> {
    let optional = [
        ("other names", Some(entry.aliases.join(", ")).filter(|it| !it.is_empty())),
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
        Vec::from_iter(optional.into_iter().filter_map(|(label, it)| Some((label, it?))));
    rows.extend(
        entry.access.iter().filter(|it| !it.is_current_directory()).map(|it| ("", it.to_string())),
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
                entry.cost.map_or("not measured".into(), |it| {
                    format!(
                        "{}, in {}; the result has {} MiB",
                        installed::cost(&it),
                        output::count(it.builds, "build"),
                        it.size_mib
                    )
                }),
            ));
            rows.push(("", installed::FIRST_USE.into()));
            rows.extend(missing.iter().map(|it| {
                (
                    "missing",
                    format!(
                        "`{it}`, which no registry has; it must come from a peer, or from the mirror of a group"
                    ),
                )
            }));
        }
    }
    rows
}

/// List the installed programs that `assize upgrade` would change
///
/// Builds nothing. Exits with 1 if a program could not be checked.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize outdated", "assize outdated --json"))]
pub(crate) struct Outdated {
    /// Commands to check [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<Name>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Outdated {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let (found, is_complete) = context.call().outdated(&self.names)?;
        if context.json {
            output::json("outdated", &found)?;
        } else if found.is_empty() && is_complete {
            context.tell("all programs are up to date");
        }
        for it in found.iter().filter(|_| !context.json) {
            let change = match (&it.installed, &it.current) {
                (Some(old), Some(new)) if old.as_str() != new => format!("{old} → {new}"),
                (_, Some(new)) => format!("{new}, another build"),
                (_, None) => "another build".into(),
            };
            output::say(&format!("{}  {}", it.name, escape_line(&change)))?;
        }
        if !is_complete {
            let hint = match context.machine.group()? {
                Some(_) => {
                    "run `assize group show` to check your group, or fix the programs' projects"
                }
                None => "fix their projects, or remove them with `assize remove NAME`",
            };
            return Err(
                CliError::new(Code::Failed, "some programs could not be checked").hint(hint)
            );
        }
        Ok(ExitCode::SUCCESS)
    }
}
