//! `assize who-can-fool-me`: shows the smallest groups of attesters that could make this machine
//! accept false outputs.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::ExitCode,
    sync::Arc,
};

use node::{
    eval::Mode,
    judgement::{TrustState, package_name},
    machine::prebuilt::{self, Prebuilt},
    sync::Depth,
};
use protocol::{id::ActionId, name::Name};
use report::{
    exit::{CliError, Code},
    group::Admins,
    output,
    policy::packages,
};
use serde::Serialize;
use serde_json::json;
use store::Store;
use trust::{
    coalition::{Exposure, executed_files, voter_impacts, weakest_package, who_can_fool},
    ledger::Claims,
    policy::{PackagePolicy, Policy, RuleSource},
};

use crate::{args::ProjectArgs, context::Context};

/// Maximum number of packages to list.
const PACKAGES_SHOWN_MAX: usize = 6;

/// Show how few of the people you trust could deceive you by lying together
///
/// For an attribute, also considers its dependencies, and lists the prebuilt files that no vote
/// covers, such as compilers. With --attester, shows which verdicts depend on one
/// builder.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize who-can-fool-me", "assize who-can-fool-me lua"))]
pub(crate) struct WhoCanFoolMe {
    /// Attributes of the project [default: all packages]
    #[arg(value_name = "ATTR")]
    attributes: Vec<String>,

    #[command(flatten)]
    project: ProjectArgs,

    /// Show which verdicts would change if this builder lied, or did not vote
    #[arg(long, value_name = "NAME", conflicts_with = "attributes")]
    attester: Option<Name>,
}

impl WhoCanFoolMe {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        call.refresh(Depth::Votes)?;
        let admins = context.machine.group()?.as_ref().map(Admins::new);
        let judgement = call.judgement(&store, None)?;
        if let Some(attester) = &self.attester {
            call.require_whole_feeds(&store)?;
            return print_impact(context, &store, &judgement, attester);
        }
        let ineligible = judgement.voters().ineligible();
        if self.attributes.is_empty() {
            let exposure = |view: PackagePolicy<'_>| Answer {
                subject: match view.source() {
                    RuleSource::Everything => "any package".into(),
                    RuleSource::Override { .. } | RuleSource::Exemption { .. } => packages(&view),
                },
                exposure: who_can_fool(&view, ineligible),
                executed_files: Vec::new(),
                prebuilt_files: Vec::new(),
                admins: admins.clone(),
            };
            let answers = judgement.policy().package_policies().map(exposure);
            return print(context, &answers.collect::<Vec<_>>());
        }
        let mut answers = Vec::new();
        for attribute in &self.attributes {
            let (origin, evaluation) =
                call.evaluate_name(&self.project.get(), Some(attribute), Mode::Build)?;
            let packages: BTreeSet<Name> = evaluation
                .derivations
                .values()
                .map(|derivation| derivation.name().clone())
                .collect();
            let found = weakest_package(judgement.policy(), &packages, ineligible);
            let subject = match &found {
                Some((package, _)) => format!("`{attribute}` (through `{package}`)"),
                None => format!("`{attribute}`"),
            };
            let exposure = found.map_or(Exposure::Nobody, |(_, exposure)| exposure);
            let files = executed_files(&evaluation.derivations).into_iter().map(|fetch| {
                ExecutedFile { locations: fetch.locations.clone(), hash: fetch.sri.to_string() }
            });
            answers.push(Answer {
                subject,
                exposure,
                admins: admins.clone(),
                executed_files: files.collect(),
                prebuilt_files: prebuilt::find_in(&call, &origin, &evaluation),
            });
        }
        print(context, &answers)
    }
}

/// The parties that could deceive this machine about some packages.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    /// The packages, in words.
    #[serde(rename = "of")]
    subject: String,
    exposure: Exposure,
    #[serde(skip_serializing_if = "Option::is_none")]
    admins: Option<Admins>,
    /// The fetched files that provide the programs used in the build.
    executed_files: Vec<ExecutedFile>,
    prebuilt_files: Vec<Prebuilt>,
}

#[derive(Serialize)]
struct ExecutedFile {
    locations: Vec<String>,
    hash: String,
}

fn print(context: &Context, answers: &[Answer]) -> Result<ExitCode, CliError> {
    if context.json {
        output::json("exposure", &answers)?;
        return Ok(ExitCode::SUCCESS);
    }
    for Answer { subject, exposure, admins, executed_files, prebuilt_files } in answers {
        output::say(&format!("{subject}: {}", report::policy::exposure(exposure)))?;
        admins.iter().try_for_each(|admins| output::say(&format!("{subject}: {admins}")))?;
        for line in report::prebuilt::lines(prebuilt_files) {
            output::say(&format!("{subject}: {line}"))?;
        }

        // The others are the sources of programs that the builders compile, and then run.
        let is_listed = |file: &&ExecutedFile| {
            let mut names = prebuilt_files.iter().flat_map(|prebuilt| &prebuilt.files);
            file.locations[0].starts_with("nar:")
                || names.any(|name| name.starts_with(&file.locations[0]))
        };
        for ExecutedFile { locations, hash } in
            executed_files.iter().filter(|file| !is_listed(file))
        {
            let location = output::plain(&locations[0]);
            output::say(&format!(
                "{subject}: the makers of {location} ({hash}), because builds run a program from it"
            ))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// An action that has votes.
struct Attested {
    action: ActionId,
    claims: Claims,
    package: Name,
}

/// Prints the verdicts that depend on one attester.
fn print_impact(
    context: &Context,
    store: &Arc<Store>,
    judgement: &TrustState,
    attester: &Name,
) -> Result<ExitCode, CliError> {
    if judgement.roster().get(attester).is_none() {
        return Err(CliError::new(Code::NotFound, format!("unknown builder `{attester}`"))
            .hint("run `assize trust list` to list the builders"));
    }
    let policy: &Policy = judgement.policy();
    let mut actions = Vec::new();
    for action in store.attested_actions()? {
        let package = package_name(store, &action)?;
        actions.push(Attested { action, claims: judgement.claims(&action)?, package });
    }
    let cases: Vec<(_, PackagePolicy<'_>)> = actions
        .iter()
        .map(|Attested { claims, package, .. }| (claims, policy.for_package(package)))
        .collect();
    let impacts = voter_impacts(attester, cases);
    if context.json {
        let data: Vec<_> = impacts
            .iter()
            .map(|impact| {
                let Attested { action, package, .. } = &actions[impact.index];
                json!({ "action": action.to_string(), "package": package, "now": impact.now,
                        "absent": impact.absent, "wrong": impact.wrong })
            })
            .collect();
        output::json("blastRadius", &data)?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut packages: BTreeMap<&Name, usize> = BTreeMap::new();
    for impact in &impacts {
        *packages.entry(&actions[impact.index].package).or_default() += 1;
    }
    output::say(&format!(
        "{} of {} verdicts would change if `{attester}` lied, or did not vote",
        impacts.len(),
        actions.len()
    ))?;
    for (package, count) in packages.iter().take(PACKAGES_SHOWN_MAX) {
        output::say(&format!("  {package}: {count}"))?;
    }
    Ok(ExitCode::SUCCESS)
}
