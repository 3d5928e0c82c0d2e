//! `assize node status`: describes the running node.

use std::process::ExitCode;

use node::{Machine, control::NodeClient, daemon::Roles, driver::NodeStatus};
use report::{
    conditions::{self, Condition, Kind},
    exit::CliError,
    network, output,
};
use serde_json::json;

use crate::context::Context;

/// Maximum number of disagreements in the text.
const ALERTS_SHOWN_MAX: usize = 10;

pub(super) fn print(context: &Context) -> Result<ExitCode, CliError> {
    let machine = &context.machine;
    let node = NodeClient::connect(machine.home())?;
    let call = context.call();
    let status = call.block_on(async move { node.status().await })??;
    let all = conditions::open_and_list(&call);
    let texts = |needs_decision| {
        let chosen =
            all.iter().filter(|condition| condition.kind.needs_decision() == needs_decision);
        Vec::from_iter(chosen.map(|condition| &condition.text))
    };
    let alerts = texts(true);
    let troubles = texts(false);
    let disagreements = all.iter().filter(|condition| condition.kind == Kind::Dissent).count();

    if context.json {
        let mut data = json!(status);
        data["alerts"] = json!(alerts);
        data["warnings"] = json!(troubles);
        data["conditions"] = all.iter().map(to_json).collect();
        output::json("status", &data)?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut lines = describe(machine, &status)?;
    // The node reports invalid settings among its troubles.
    let roles = Roles::read(&call).unwrap_or_default();
    lines.extend(roles.iter().flat_map(report::roles::describe));
    lines.extend(troubles.iter().map(|text| format!("warning    {text}")));
    lines.extend(alerts.iter().take(ALERTS_SHOWN_MAX).map(|text| format!("alert      {text}")));
    lines.iter().try_for_each(|line| output::say(&output::plain(line)))?;
    if disagreements > 0 {
        context.tell(&format!(
            "{} in all; run `assize audit list`",
            output::count(disagreements, "disagreement")
        ));
    }
    Ok(ExitCode::SUCCESS)
}

fn to_json(Condition { kind, text, .. }: &Condition) -> serde_json::Value {
    json!({ "kind": kind.name(), "isOutage": kind.is_outage(), "text": text })
}

fn describe(machine: &Machine, status: &NodeStatus) -> Result<Vec<String>, CliError> {
    let NodeStatus { node, addresses, reachable, peers, absent, neighbours, feeds, .. } = status;
    let label = network::peer_labels(machine);
    let mut lines = vec![format!("node       {node}")];
    lines.extend(addresses.iter().map(|address| format!("address    {address}")));
    lines.push(format!("reachable  {}", network::reachable(reachable)));
    lines.push(format!("visible    {}", network::shared(machine)?));
    lines.extend(peers.iter().map(|(id, address)| format!("connected  {}  {address}", label(id))));
    lines.extend(absent.iter().map(|id| format!("offline    {}", label(id))));
    let nearby = neighbours.iter().filter(|(id, _)| !peers.contains_key(*id));
    lines.extend(nearby.map(|(id, address)| format!("nearby     {id}  {address}")));
    let missing = match feeds.missing {
        0 => String::new(),
        n => format!(", {n} missing"),
    };
    let statements = output::count(feeds.statements, "statement");
    lines.push(format!(
        "feeds      {}, with {statements}{missing}; {} followed",
        feeds.feeds, feeds.followed
    ));
    if feeds.downloads > 0 {
        lines.push(format!("downloads  {}", output::count(feeds.downloads, "archive")));
    }
    Ok(lines)
}
