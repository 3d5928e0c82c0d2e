//! Records each dissent, equivocation and change of the rule as a condition.

use std::{collections::BTreeMap, sync::Arc};

use node::{
    daemon::DisputeMonitor,
    judgement::TrustState,
    machine::{Call, release::verifying::sha256, votes::marks},
};
use report::{
    agreement,
    conditions::{
        Kind,
        records::{self, Alert, WARNING},
    },
    disputes,
    exit::CliError,
    findings::{self, Finding},
    output::{self, Line},
};
use store::Store;

/// Maximum number of open alerts. A lying member can cause any number of disagreements.
const ALERTS_MAX: usize = 10_000;

/// Brings the open alerts up to date. `log` gets the new ones.
pub(super) fn raise(
    call: &Call,
    store: &Arc<Store>,
    monitor: &mut DisputeMonitor,
    log: impl Fn(&str),
) -> Result<(), CliError> {
    let Some(trust) = monitor.step(call, store)? else { return Ok(()) };
    marks::update(&call.unattended().within_store());

    let file = records::alerts(call.machine.home());
    let mut known = file.read_or_discard::<Alert>()?;
    known.retain(|id, _| !id.starts_with(WARNING));
    let found = texts(call, store, &trust, monitor, &known)?;
    found.iter().filter(|(id, _)| !known.contains_key(*id)).for_each(|(_, text)| log(text));
    if !found.iter().eq(known.iter().map(|(id, alert)| (id, &alert.text))) {
        file.change::<Alert, _>(|all| {
            all.retain(|id, _| id.starts_with(WARNING) || found.contains_key(id));
            for (id, text) in found {
                let is_delivered = all.get(&id).is_some_and(|alert| alert.is_delivered);
                all.insert(id, Alert { text, is_delivered });
            }
        })?;
    }
    Ok(())
}

fn texts(
    call: &Call,
    store: &Arc<Store>,
    trust: &TrustState,
    monitor: &DisputeMonitor,
    known: &BTreeMap<String, Alert>,
) -> Result<BTreeMap<String, String>, CliError> {
    let text = |line: Line| {
        output::plain(&String::from_iter(line.parts.into_iter().map(|(_, text)| text)))
    };
    let removal = match call.machine.group()? {
        Some(_) => {
            "an admin removes a member with `assize group change --remove NAME`; a job cannot retract, so add `--member NAME=KEY` with its new key"
        }
        None => "`assize trust remove NAME` removes a builder",
    };
    let with_remedy = |finding: &Finding| {
        format!(
            "{}; `assize audit reproduce {}` shows who is wrong, and that builder settles it with `assize attest retract ENTRY`; otherwise, {removal}",
            text(finding.line()),
            finding.action
        )
    };

    let mut found = BTreeMap::new();
    if let Some(change) =
        call.machine.group_files().open_change()?.filter(|change| change.needs_own_approval)
    {
        // The key stays while only the package sets change, so the alert is delivered once.
        let rule = sha256(report::group::rule_changes(&change).concat().as_bytes());
        found.insert(
            records::id(Kind::Approval, &rule.to_string()),
            agreement::request_to(&call.machine.keys().attesters()?, &change.current),
        );
    }
    for voter in disputes::equivocations(trust, store)?.iter().filter(|found| found.who.is_some()) {
        found.insert(
            format!("equivocation {}", voter.key),
            text(disputes::equivocation(voter)) + &format!("; {removal}"),
        );
    }
    let disputes = monitor.disputes.iter().take(ALERTS_MAX);
    let disputes = disputes.map(|(action, dispute)| Finding::new(store, *action, dispute.clone()));
    let mut disputes = disputes.collect::<Result<Vec<_>, _>>()?;
    let id = |finding: &Finding| {
        format!("{} {}", disputes::severity_name(finding.dispute().severity()), finding.action)
    };
    // The search for names is costly, so it is repeated only for a new disagreement.
    if disputes.iter().any(|finding| !known.contains_key(&id(finding))) {
        findings::add_labels(call, store, trust, &mut disputes)?;
        found.extend(disputes.iter().map(|finding| (id(finding), with_remedy(finding))));
    } else {
        found
            .extend(disputes.iter().map(|finding| (id(finding), known[&id(finding)].text.clone())));
    }
    Ok(found)
}
