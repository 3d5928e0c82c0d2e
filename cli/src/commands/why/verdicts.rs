//! Prints the verdicts on a package or an action.

use std::{collections::BTreeMap, process::ExitCode, sync::Arc};

use node::{
    control::NodeClient,
    eval::Evaluation,
    judgement::{TrustState, package_name},
    machine::{Call, list_sources, ran_without_outputs, single_root},
    substitute,
};
use protocol::id::ActionId;
use report::{
    Context,
    exit::{CliError, Code},
    output::{self, Line, Style},
    provenance,
    verdict::{exit_code, explain, mark, next_step},
};
use serde_json::{Value, json};
use store::Store;
use trust::{
    resolve::{NodeState, OutputSource, Resolution},
    verdict::{Outcome, Verdict},
};

pub(super) fn explain_package(
    context: &Context,
    call: &Call,
    store: &Arc<Store>,
    judgement: &TrustState,
    evaluation: &Evaluation,
    attribute: &str,
    all: bool,
) -> Result<ExitCode, CliError> {
    let only = single_root(evaluation, attribute)?;
    let prebuilt = &only.about.prebuilt;
    if let Some(origin) = prebuilt.as_ref().filter(|_| !context.json) {
        let note = format!("prebuilt: {origin}. Votes do not prove that it matches its source");
        output::say(&output::plain(&note))?;
    }
    let remote = call.cluster_results(store, evaluation)?;
    let action = match all {
        true => None,
        false => judgement.resolve_action(&evaluation.derivations, only.derivation)?,
    };
    let Some(action) = action else {
        return print_all(context, &context.machine.resolve(judgement, evaluation)?, &remote, all);
    };
    let package = only.name.clone();
    let verdict = judgement.judge(&action, &package)?;
    let action = action.id();
    if context.json {
        let data = json!({ "action": action.to_string(), "package": package, "prebuilt": prebuilt, "verdict": verdict });
        print_json(context, store, &action, data)?;
    } else {
        explain(&action, &package, &verdict).iter().try_for_each(Line::print_data)?;
        print_next_step(context, store, &action, &verdict)?;
    }
    Ok(exit_code(&verdict.outcome))
}

fn print_json(
    context: &Context,
    store: &Arc<Store>,
    action: &ActionId,
    mut data: Value,
) -> Result<(), CliError> {
    if let Some(url) = context.call().executor_of(store, action)? {
        data["executor"] = url.into();
    }
    Ok(output::json("why", &data)?)
}

fn by_cluster(url: &str) -> String {
    output::plain(&format!("executed by your cluster {url}; not a vote"))
}

fn print_next_step(
    context: &Context,
    store: &Arc<Store>,
    action: &ActionId,
    verdict: &Verdict,
) -> Result<(), CliError> {
    let call = context.call();
    if let Some(url) = call.executor_of(store, action)? {
        output::say(&by_cluster(&url))?;
    } else if verdict.accepted().is_none() && ran_without_outputs(store, action)? {
        context.tell(&format!(
            "the action was executed here, but has no outputs; run `assize log {action}` to see its log"
        ));
    } else if matches!(verdict.outcome, Outcome::Pending | Outcome::Untrusted)
        && context.machine.group()?.is_some()
    {
        context
            .tell(&output::hint("run `assize group show` to see when each member has last voted"));
    } else if let Some(next) =
        next_step(verdict, NodeClient::connect(context.machine.home()).is_ok())
    {
        if let Ok(node) = NodeClient::connect(context.machine.home()) {
            call.report_absent(&node)?;
        }
        let next = context.hints.complete(&next);
        output::print_error(&format!("{}: {next}", Style::Hint.paint("hint")));
    }
    Ok(())
}

/// Explains the verdict on an action, and on the actions that it was built from. Shows only those
/// that are not accepted, unless `all` is set.
pub(super) fn explain_action(
    context: &Context,
    call: &Call,
    store: &Arc<Store>,
    trust: &TrustState,
    root: ActionId,
    all: bool,
) -> Result<ExitCode, CliError> {
    let node = NodeClient::connect(context.machine.home()).ok();
    let mut judged = call.judge_provenance(store, node, trust, root)?;
    let sources = list_sources(trust, std::mem::take(&mut judged.sources))?;
    let verdict = &judged.verdicts[&root];
    let package = package_name(store, &root)?;
    if context.json {
        let open: BTreeMap<_, _> =
            judged.open_verdicts().iter().map(|(id, verdict)| (id.to_string(), *verdict)).collect();
        print_json(
            context,
            store,
            &root,
            json!({
                "action": root.to_string(),
                "package": package,
                "verdict": verdict,
                "accepted": judged.outputs.is_some(),
                "open": open,
                "sources": sources,
            }),
        )?;
    } else {
        explain(&root, &package, verdict).iter().try_for_each(Line::print_data)?;
        let others = match all {
            true => judged.verdicts.iter().map(|(id, verdict)| (*id, verdict)).collect(),
            false => judged.open_verdicts(),
        };
        for (id, verdict) in others.into_iter().filter(|(id, _)| *id != root) {
            let (style, sign, _) = mark(&verdict.outcome);
            output::say(&format!("{} {id}: {verdict}", style.paint(sign)))?;
        }
        let gaps = provenance::gaps(&judged);
        gaps.iter()
            .chain(&provenance::describe(&sources))
            .try_for_each(|line| output::say(line))?;
        print_next_step(context, store, &root, verdict)?;
    }
    Ok(match (&judged.outputs, &verdict.outcome) {
        // The action has enough votes, but its inputs do not.
        (None, Outcome::Accepted { .. }) => Code::Pending.into(),
        (_, outcome) => exit_code(outcome),
    })
}

/// Maximum number of dependencies that are listed without `--all`.
const LISTED_MAX: usize = 8;

/// Prints the status of the derivations, and a summary of the remaining work. Without `all`, a
/// long list is reduced to the roots and the first builds that can begin.
fn print_all(
    context: &Context,
    resolution: &Resolution,
    remote: &[node::machine::ClusterResult],
    all: bool,
) -> Result<ExitCode, CliError> {
    if context.json {
        let mut data = json!(resolution);
        if !remote.is_empty() {
            data["cluster"] = json!(remote);
        }
        output::json("resolution", &data)?;
    }
    let remote =
        BTreeMap::from_iter(remote.iter().map(|result| (result.derivation, &result.executor)));
    let names: BTreeMap<_, _> =
        resolution.nodes.iter().map(|node| (node.derivation, &node.name)).collect();
    let mut execute = 0;
    let mut code = ExitCode::SUCCESS;
    let is_whole = all || resolution.nodes.len() <= LISTED_MAX;
    let mut listed = 0;
    for node in &resolution.nodes {
        let todo = if node.fetch { "fetch" } else { "build" };
        let line = match &node.state {
            NodeState::Accepted { by: OutputSource::Local, .. } => {
                format!("{}  {}", Style::Good.paint("built here"), node.name)
            }
            NodeState::Accepted { by: OutputSource::Quorum, verdict, .. } => {
                format!("{}  {}: {verdict}", Style::Good.paint("accepted"), node.name)
            }
            NodeState::Execute { verdict, .. } => {
                execute += usize::from(!remote.contains_key(&node.derivation));
                code = exit_code(&verdict.outcome);
                format!("{}  {}: {verdict}", Style::Busy.paint(&format!("to {todo}")), node.name)
            }
            NodeState::Blocked { on } => {
                let on: Vec<_> = on
                    .iter()
                    .take(5)
                    .filter_map(|id| names.get(id))
                    .map(|name| name.as_str())
                    .collect();
                format!(
                    "{}  {}: waits for {}",
                    Style::Dim.paint("to build"),
                    node.name,
                    on.join(", ")
                )
            }
        };
        let line = remote.get(&node.derivation).map_or(line, |url| {
            format!("{}  {}: {}", Style::Busy.paint("built"), node.name, by_cluster(url))
        });
        let is_next = matches!(node.state, NodeState::Execute { .. }) && listed < LISTED_MAX;
        if !context.json && (is_whole || node.root || is_next) {
            output::say(&line)?;
            listed += 1;
        }
    }
    let bytes = substitute::total(&resolution.download);
    context.tell(&format!(
        "{execute} to execute now; {} to download, {}",
        output::count(resolution.download.len(), "archive"),
        output::bytes(bytes)
    ));
    if !context.json && listed < resolution.nodes.len() {
        let total = resolution.nodes.len();
        context.tell(&output::hint(&format!("add `--all` to list all {total} derivations")));
    }
    Ok(code)
}
