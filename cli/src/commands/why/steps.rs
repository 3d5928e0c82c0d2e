//! Lists the steps of a package, with the work that remains.

use std::{collections::BTreeMap, process::ExitCode};

use node::substitute;
use protocol::id::DerivationId;
use report::{
    exit::CliError,
    output::{self, Style},
    verdict::exit_code,
};
use serde_json::json;
use trust::{
    resolve::{NodeState, OutputSource, Resolution, ResolvedNode},
    verdict::Verdict,
};

use crate::context::Context;

/// Maximum number of dependencies that are listed without `--all`.
const LISTED_MAX: usize = 8;

/// Maximum number of inputs that are named for a step that waits.
const BLOCKERS_MAX: usize = 5;

/// Prints the status of the derivations, and a summary of the remaining work. Without `all`, a
/// long list is reduced to the roots and the first builds that can begin.
pub(super) fn print_all(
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
        resolution.nodes.iter().map(|node| (node.derivation, node.name.as_str())).collect();

    let mut execute = 0;
    let mut code = ExitCode::SUCCESS;
    let is_whole = all || resolution.nodes.len() <= LISTED_MAX;
    let mut listed = 0;
    for node in &resolution.nodes {
        let cluster = remote.get(&node.derivation);
        if let NodeState::Execute { verdict, .. } = &node.state {
            code = exit_code(&verdict.outcome);
            if cluster.is_none() {
                execute += 1;
            }
        }

        let line = match cluster {
            Some(url) => {
                format!("{}  {}: {}", Style::Busy.paint("built"), node.name, by_cluster(url))
            }
            None => status_line(node, &names),
        };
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

fn status_line(node: &ResolvedNode, names: &BTreeMap<DerivationId, &str>) -> String {
    let todo = if node.fetch { "fetch" } else { "build" };
    match &node.state {
        NodeState::Accepted { by: OutputSource::Local, .. } => {
            format!("{}  {}", Style::Good.paint("built here"), node.name)
        }
        NodeState::Accepted { by: OutputSource::Quorum, verdict, .. } => {
            format!("{}  {}: {}", Style::Good.paint("accepted"), node.name, voters(verdict))
        }
        NodeState::Execute { verdict, .. } => {
            format!("{}  {}: {verdict}", Style::Busy.paint(&format!("to {todo}")), node.name)
        }
        NodeState::Blocked { on } => {
            let on: Vec<_> =
                on.iter().take(BLOCKERS_MAX).filter_map(|id| names.get(id)).copied().collect();
            format!("{}  {}: waits for {}", Style::Dim.paint("to build"), node.name, on.join(", "))
        }
    }
}

pub(super) fn by_cluster(url: &str) -> String {
    output::plain(&format!("executed by your cluster {url}; not a vote"))
}

/// Lists the builders of accepted outputs, and those that have got other ones.
fn voters(verdict: &Verdict) -> String {
    let votes = verdict.reasoning.sides.iter().take(1).flat_map(|side| &side.votes);
    let agreeing = output::list(votes.filter(|vote| vote.counts).map(|vote| &vote.voter));
    let dissenters = output::list(verdict.dissenters().map(|vote| &vote.voter));
    if dissenters.is_empty() {
        agreeing
    } else {
        format!("{agreeing}; {dissenters} got different outputs")
    }
}
