//! Tells the operator of each dissent, equivocation and change of the rule: in the log, in `assize node status`, and
//! through the command in the setting `alert`.

use std::{
    collections::BTreeMap,
    io::{self, Seek as _, Write as _},
    path::Path,
    process::{Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use node::{
    Machine,
    judgement::TrustState,
    machine::{Call, group::duties::Lookout, release::verifying::sha256},
    records::Records,
};
use platform::process;
use report::{
    agreement, disputes,
    exit::{CliError, Code},
    findings::{self, Finding},
    output::{self, Line},
};
use serde::{Deserialize, Serialize};
use store::Store;

/// Maximum number of open alerts. A lying member can cause any number of disagreements.
const ALERTS_MAX: usize = 10_000;

/// The kind of the alert that asks a member to approve a change.
const APPROVAL: &str = "approval";

/// Timeout for the operator's command.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Alert {
    text: String,
    /// `true` once the operator's command has succeeded.
    is_delivered: bool,
}

/// The open alerts, by their kind and their action or key. With this file, a restart repeats none.
fn file(home: &Path) -> Records {
    Records(home.join("alerts.json"))
}

/// The texts of the open alerts.
pub(super) struct Open {
    pub(super) texts: Vec<String>,
    /// Number of those that `assize audit list` explains.
    pub(super) disagreements: usize,
}

pub(super) fn open(home: &Path) -> io::Result<Open> {
    let all = file(home).read_or_discard::<Alert>()?;
    let disagreements = all.keys().filter(|id| !id.starts_with(APPROVAL)).count();
    Ok(Open { texts: all.into_values().map(|alert| alert.text).collect(), disagreements })
}

/// Brings the open alerts up to date. `log` gets the new ones.
pub(super) fn raise(
    call: &Call,
    store: &Arc<Store>,
    lookout: &mut Lookout,
    log: impl Fn(&str),
) -> Result<(), CliError> {
    let Some(trust) = lookout.step(call, store)? else { return Ok(()) };
    let file = file(call.machine.home());
    let known = file.read_or_discard::<Alert>()?;
    let found = texts(call, store, &trust, lookout, &known)?;
    found.iter().filter(|(id, _)| !known.contains_key(*id)).for_each(|(_, text)| log(text));
    if !found.iter().eq(known.iter().map(|(id, alert)| (id, &alert.text))) {
        file.change::<Alert, _>(|all| {
            let is_delivered = |id: &String| all.get(id).is_some_and(|alert| alert.is_delivered);
            *all = found
                .into_iter()
                .map(|(id, text)| (id.clone(), Alert { text, is_delivered: is_delivered(&id) }))
                .collect();
        })?;
    }
    Ok(())
}

fn texts(
    call: &Call,
    store: &Arc<Store>,
    trust: &TrustState,
    lookout: &Lookout,
    known: &BTreeMap<String, Alert>,
) -> Result<BTreeMap<String, String>, CliError> {
    let text = |line: Line| {
        output::plain(&String::from_iter(line.parts.into_iter().map(|(_, text)| text)))
    };
    let mut found = BTreeMap::new();
    if let Some(change) = call.machine.open_change()?.filter(|change| change.needs_own_approval) {
        // The key stays while only the package sets change, so the alert is delivered once.
        let rule = sha256(report::group::rule_changes(&change).concat().as_bytes());
        found.insert(format!("{APPROVAL} {rule}"), agreement::request(&change.current));
    }
    for voter in disputes::equivocations(trust, store)?.iter().filter(|found| found.who.is_some()) {
        found.insert(format!("equivocation {}", voter.key), text(disputes::equivocation(voter)));
    }
    let disputes = lookout.disputes.iter().take(ALERTS_MAX);
    let disputes = disputes.map(|(action, dispute)| Finding::new(store, *action, dispute.clone()));
    let mut disputes = disputes.collect::<Result<Vec<_>, _>>()?;
    let id = |finding: &Finding| {
        format!("{} {}", disputes::severity_name(finding.dispute().severity()), finding.action)
    };
    // The search for names is costly, so it is repeated only for a new disagreement.
    if disputes.iter().any(|finding| !known.contains_key(&id(finding))) {
        findings::add_labels(call, store, trust, &mut disputes)?;
        found.extend(disputes.iter().map(|finding| (id(finding), text(finding.line()))));
    } else {
        found
            .extend(disputes.iter().map(|finding| (id(finding), known[&id(finding)].text.clone())));
    }
    Ok(found)
}

/// Runs the operator's command once for all alerts that it has not got yet.
pub(super) fn deliver(machine: &Machine) -> Result<(), CliError> {
    let file = file(machine.home());
    let mut due = file.read_or_discard::<Alert>()?;
    due.retain(|_, alert| !alert.is_delivered);
    if due.is_empty() {
        return Ok(());
    }
    let command = machine.node_settings()?.alert;
    let Some((program, arguments)) = command.split_first() else { return Ok(()) };
    // Unlike a pipe, a file cannot block this process if the command does not read it.
    let mut input = tempfile::tempfile_in(machine.home())?;
    due.values().try_for_each(|alert| writeln!(input, "{}", alert.text))?;
    input.rewind()?;
    run(Command::new(program).args(arguments).stdin(input).stdout(Stdio::null()))
        .map_err(|error| CliError::new(Code::Failed, format!("`{program}` failed: {error}")))?;
    Ok(file.change::<Alert, _>(|all| {
        all.iter_mut().for_each(|(id, alert)| alert.is_delivered |= due.contains_key(id))
    })?)
}

fn run(command: &mut Command) -> io::Result<()> {
    let mut child = process::spawn_apart(command)?;
    let begun = Instant::now();
    while begun.elapsed() < COMMAND_TIMEOUT {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(io::Error::other(status.to_string())),
            None => std::thread::sleep(Duration::from_millis(50)),
        }
    }
    process::kill_tree(&mut child).and(Err(io::ErrorKind::TimedOut.into()))
}
