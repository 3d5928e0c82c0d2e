//! Reads and describes policies, and compares their verdicts.

use std::path::Path;

use node::judgement::{TrustState, package_name};
use protocol::{id::ActionId, name::Name};
use serde::Serialize;
use serde_json::{Value, json};
use store::Store;
use trust::{
    coalition::Exposure,
    date::Day,
    policy::{PackagePolicy, Preset, RuleSource},
    roster::Attester,
};

use crate::{
    exit::{CliError, Code},
    file,
    output::{Line, Style, count, list, plain},
    verdict::mark,
};

/// Maximum size of a policy file, in bytes.
const POLICY_BYTES_MAX: u64 = 1 << 20;

/// Parses a rule such as `2 of alice,bob,carol` or `majority of everyone`, and returns the
/// corresponding policy.
pub fn parse_threshold(text: &str) -> Option<Value> {
    Some(json!({ "rule": node::typed::threshold(text)? }))
}

/// Reads a policy, which is given as a preset name, a threshold rule or a file path.
pub fn read_policy(text: &str) -> Result<Value, CliError> {
    if Preset::from_name(text).is_some() {
        return Ok(Value::from(text));
    }
    if let Some(policy) = parse_threshold(text) {
        return Ok(policy);
    }
    let bytes = file::read(Path::new(text), POLICY_BYTES_MAX).map_err(|error| {
        error.hint(format!("choose a file, or one of the presets {}", preset_names()))
    })?;
    let invalid = |cause: &dyn std::fmt::Display| {
        CliError::new(Code::Policy, format!("`{text}` is not a valid policy: {cause}"))
    };
    let json = protocol::text::decode(&bytes).map_err(|error| invalid(&error))?;
    let mut policy = protocol::json::from_str(&json).map_err(|error| {
        invalid(&error)
            .hint("write the value of the configuration's `policy` field to the file, as JSON")
    })?;

    node::typed::spell_out(&mut policy);
    Ok(policy)
}

/// Returns the names of all presets, for messages.
pub fn preset_names() -> String {
    let names: Vec<_> = Preset::ALL.iter().map(|preset| preset.name()).collect();
    names.join(", ")
}

/// Returns the packages to which a part of the policy applies, as text.
pub fn packages(view: &PackagePolicy<'_>) -> String {
    trust::policy::words::packages(view)
}

/// Describes a part of the policy in one line.
pub fn describe(view: &PackagePolicy<'_>) -> Line {
    let packages = packages(view);
    let subject = match view.source() {
        RuleSource::Exemption { until, why, .. } => {
            format!("{packages} (exempt until {until}: {why})")
        }
        RuleSource::Everything | RuleSource::Override { .. } => packages,
    };
    let preset = view.preset().map_or_else(String::new, |preset| format!("{preset}: "));
    let dissent = json!(view.dissent());
    let proof = json!(view.execution_proof());
    let fresh = match view.fresh().map(|age| age.as_secs() / 3600) {
        Some(hours) if hours % 24 == 0 => format!("; fresh: {}", count(hours / 24, "day")),
        Some(hours) => format!("; fresh: {}", count(hours, "hour")),
        None => String::new(),
    };
    Line::new(format!(
        "{subject}: {preset}{}; dissent: {}; execution proof: {}{fresh}",
        view.rule(),
        dissent.as_str().unwrap_or_default(),
        proof.as_str().unwrap_or_default()
    ))
}

/// A verdict that another policy would change.
#[derive(Serialize)]
pub struct Change {
    pub action: String,
    pub package: Name,
    pub now: &'static str,
    pub then: &'static str,
}

/// Returns the names under which an installation could judge a package. Only a build file tells the
/// name of a download, so an unknown name stands for each one that has a rule.
#[doc(hidden)]
pub fn possible_names(package: &Name, states: &[&TrustState]) -> Vec<Name> {
    let parts = states
        .iter()
        .filter(|_| *package == Name::unknown())
        .flat_map(|state| state.policy().package_policies());
    let examples = parts.filter_map(|part| match part.source() {
        RuleSource::Everything => None,
        RuleSource::Override { package, .. } | RuleSource::Exemption { package, .. } => {
            Name::new(package.replace(['*', '?'], "x")).ok()
        }
    });
    [package.clone()].into_iter().chain(examples).collect()
}

/// Returns the verdicts that differ between two policies.
pub fn changes(
    store: &Store,
    actions: impl IntoIterator<Item = ActionId>,
    now: &TrustState,
    then: &TrustState,
) -> Result<Vec<Change>, CliError> {
    let mut changes = Vec::new();
    for action in actions {
        let package = package_name(store, &action)?;
        for name in &possible_names(&package, &[now, then]) {
            let before = now.verdict(&action, name)?;
            let after = then.verdict(&action, name)?;
            if before.outcome != after.outcome {
                let (_, _, now) = mark(&before.outcome);
                let (_, _, then) = mark(&after.outcome);
                changes.push(Change {
                    action: action.to_string(),
                    package: package.clone(),
                    now,
                    then,
                });
                break;
            }
        }
    }
    Ok(changes)
}

/// Describes the fewest operators that could deceive this machine.
pub fn exposure(exposure: &Exposure) -> String {
    let Exposure::Coalition { operators, voters, smallest } = exposure else {
        return "no builder, because only local builds are accepted".into();
    };
    let least = if *smallest { "" } else { "at most " };
    let keys =
        if operators == voters { String::new() } else { format!(" (keys: {})", list(voters)) };
    format!(
        "{least}{} would have to lie, for example {}{keys}",
        count(operators.len(), "operator"),
        list(operators)
    )
}

/// Describes an entry of a roster in one line.
pub fn attester(name: &Name, attester: &Attester) -> String {
    let mut line = format!("{name}  {}", attester.key);
    for group in &attester.groups {
        line += &format!("  @{group}");
    }
    if let Some(operator) = &attester.operator {
        line += &format!("  run by {operator}");
    }
    if let Some(until) = attester.until {
        let until = Day::from_time(until.saturating_sub(1));
        line += &match attester.expired(node::attest::now()) {
            true => format!("  {}", Style::Busy.paint(&format!("expired after {until}"))),
            false => format!("  until {until}"),
        };
    }
    if let Some(note) = &attester.note {
        line += &format!("  # {}", plain(note));
    }
    line
}
