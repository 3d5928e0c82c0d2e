//! Describes the results, errors and events of rebuilders.

use std::collections::BTreeMap;

use node::{
    attest::Attested,
    build::BuildError,
    provenance::ProvenanceError,
    rebuild::{RebuildError, Rebuilt},
    watch::Event,
};
use protocol::{id::ActionId, name::Name};
use serde_json::{Value, json};
use trust::audit::Support;

use crate::{
    exit::{CliError, Code, signing_hint},
    output::{self, Line, Style},
    statements,
};

/// Converts an error from a rebuilder, and adds a hint about the next step.
pub fn rebuild_error(action: &ActionId, error: &RebuildError) -> CliError {
    let (code, hint) = match error {
        RebuildError::Unknown { .. } => (
            Code::NotFound,
            "name the package instead of the action, with `--commit=REVISION` for an earlier commit, or run `assize peer add TICKET` to connect to a node that has executed it".into(),
        ),
        RebuildError::NoFile { .. }
        | RebuildError::UnknownSize { .. } => (
            Code::NotFound,
            "run `assize peer add TICKET` to connect to a node that has executed it".into(),
        ),
        RebuildError::NoOrigin { .. } => (
            Code::NotFound,
            format!(
                "run `assize trust add NAME TICKET` to follow the builder that has built them, or take them on trust with `assize attest rebuild --unverified-inputs {action}`"
            ),
        ),
        RebuildError::WrongProducers { .. } => {
            (Code::Disputed, format!("run `assize audit show {action}` to see who signed what"))
        }
        RebuildError::InputsTimedOut { .. } | RebuildError::Paused => {
            (Code::TimedOut, "run the command again to continue with the remaining inputs".into())
        }
        RebuildError::PrivateInput { .. } => (
            Code::Failed,
            "run `assize build --share ATTR` for a package of yours that uses this input, or use another store with `--home DIR`".into(),
        ),
        RebuildError::Provenance(ProvenanceError::TooLong { .. }) => {
            (Code::Failed, "build the package from its source with `assize build` instead".into())
        }
        RebuildError::TrustState(_) => {
            (Code::Policy, "run `assize trust list` to check the roster".into())
        }
        RebuildError::TooLarge { .. } => {
            (Code::Failed, "to allow this, raise `watch.limits.disk` in the configuration".into())
        }
        RebuildError::Download(_)
        | RebuildError::Node(_)
        | RebuildError::Provenance(ProvenanceError::Node(_)) => {
            (Code::Unreachable, "run `assize doctor` to check the mirrors and the peers".into())
        }
        RebuildError::Build(BuildError::TimedOut { .. }) => (
            Code::TimedOut,
            "to allow more time, raise `watch.limits.seconds` in the configuration".into(),
        ),
        RebuildError::Build(_) => {
            (Code::BuildFailed, format!("run `assize log {action}` for the full log"))
        }
        RebuildError::NoTrace { .. } => (
            Code::Usage,
            "run the command without `--record` and `--trace`, which work only for builds".into(),
        ),
        RebuildError::Realise(_) | RebuildError::Unstable => {
            (Code::NotDeterministic, format!("run `assize show {action}` to see the action"))
        }
        RebuildError::Attest(error) => (Code::Failed, signing_hint(error).into()),
 RebuildError::Provenance(_)
        | RebuildError::Lookup(_) => {
            (Code::Failed, "run `assize doctor` to check the free disk space".into())
        }
    };
    CliError::from_error(code, error).hint(hint)
}

/// Describes the result of an execution in one line.
pub fn describe_result(
    action: &ActionId,
    rebuilt: &Rebuilt,
    others: &BTreeMap<Name, Support>,
) -> Line {
    let realisation = match rebuilt {
        Rebuilt::Failed { failure, statement } => {
            let status = if statement.is_some() { "signed" } else { "no new statement" };
            return Line::styled(Style::Error, "✘")
                .and(format!(" {action} fails: {failure} ({status})"));
        }
        Rebuilt::Built { realisation, attested: Attested::Private } => {
            let name = &realisation.name;
            return Line::new(format!("{name} {action}: not signed, because the build is private"));
        }
        Rebuilt::Built { realisation, attested: Attested::Contradicts { seq } } => {
            let name = &realisation.name;
            return Line::styled(Style::Error, "✘").and(format!(
                " {name} {action}: not signed, because entry {seq} of this machine's feed has a different result"
            ));
        }
        Rebuilt::Built { realisation, .. } => realisation,
    };
    let mut parts: Vec<String> = [
        ("agrees with ", "", &[Support::Proven, Support::Supported][..]),
        ("differs from ", "", &[Support::Refuted]),
        ("copied by ", " (wrong execution proof)", &[Support::Copied]),
    ]
    .into_iter()
    .filter_map(|(before, after, kinds)| {
        let names = others
            .iter()
            .filter(|(_, support)| kinds.contains(support))
            .map(|(name, _)| name.as_str());
        let names = names.collect::<Vec<_>>().join(", ");
        (!names.is_empty()).then(|| format!("{before}{names}{after}"))
    })
    .collect();
    if parts.is_empty() {
        parts.push("no vote yet from anyone else in the roster".into());
    }
    let mark = match others.values().any(|support| support.is_wrong()) {
        false => Line::styled(Style::Good, "✔"),
        true => Line::styled(Style::Error, "✘"),
    };
    mark.and(format!(" {} {action}: {}", realisation.name, parts.join("; ")))
}

/// Converts the result of an execution to JSON.
pub fn to_json(action: &ActionId, rebuilt: &Rebuilt, others: &BTreeMap<Name, Support>) -> Value {
    match rebuilt {
        Rebuilt::Built { realisation, attested } => json!({
            "action": action.to_string(),
            "name": realisation.name,
            "outputs": realisation.outputs,
            "signed": matches!(attested, Attested::New(_) | Attested::Known),
            "others": others,
        }),
        Rebuilt::Failed { failure, statement } => json!({
            "action": action.to_string(),
            "failed": failure.to_string(),
            "statement": statement.as_ref().map(|signed| statements::describe(signed)),
        }),
    }
}

/// Returns the log line for an event, or `None` if the event is not logged.
pub fn log_line(event: &Event<'_>, json: bool, quiet: bool) -> Option<String> {
    if json {
        return Some(output::envelope("watch", &event_json(event)?).to_string());
    }
    let matters = matches!(event, Event::Rebuilt { .. } | Event::Refused { .. });
    describe_event(event).filter(|_| matters || !quiet).map(|line| line.paint())
}

/// Returns a human-readable description of an event.
pub fn describe_event(event: &Event<'_>) -> Option<Line> {
    Some(match event {
        Event::Rebuilt { action, rebuilt, others } => describe_result(action, rebuilt, others),
        Event::Refused { action, error } => {
            Line::styled(Style::Busy, "!").and(format!(" {action} is refused: {error}"))
        }
        Event::Began { action, name } => Line::new(format!("executing {name} {action}")),
        Event::Skipped { action, name } => Line::new(format!("not watched: {name} {action}")),
        Event::Postponed { action, error, wait } => {
            Line::new(format!("{action} will be retried in {} s: {error}", wait.as_secs()))
        }
        Event::Paused { action } => Line::new(format!(
            "{action} is paused until `hours` and `secondsPerDay` allow more executions"
        )),
        Event::Waiting { actions } => Line::new(format!("{actions} waiting")),
        Event::Progress { .. } => return None,
    })
}

/// Converts an event to JSON.
fn event_json(event: &Event<'_>) -> Option<Value> {
    let (kind, mut data) = match event {
        Event::Began { action, name } => {
            ("began", json!({ "action": action.to_string(), "name": name }))
        }
        Event::Skipped { action, name } => {
            ("passedOver", json!({ "action": action.to_string(), "name": name }))
        }
        Event::Rebuilt { action, rebuilt, others } => ("rebuilt", to_json(action, rebuilt, others)),
        Event::Refused { action, error } => {
            ("refused", json!({ "action": action.to_string(), "message": error.to_string() }))
        }
        Event::Postponed { action, error, wait } => (
            "postponed",
            json!({ "action": action.to_string(), "message": error.to_string(), "seconds": wait.as_secs() }),
        ),
        Event::Paused { action } => ("paused", json!({ "action": action.to_string() })),
        Event::Waiting { actions } => ("waiting", json!({ "actions": actions })),
        Event::Progress { .. } => return None,
    };
    data["event"] = kind.into();
    Some(data)
}
