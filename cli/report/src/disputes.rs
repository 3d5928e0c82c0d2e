//! Finds and describes disagreements between attesters, for commands and the dashboard.

use std::{collections::BTreeSet, fmt::Display};

use node::judgement::TrustState;
use protocol::{
    evidence::Evidence, key::AttesterKey, name::Name, output::Output, statement::FailureKind,
};
use serde::Serialize;
use store::Store;
use trust::{
    audit::{ActionResult, Claimant, Dispute, Severity},
    date::Day,
    ledger::ProofStatus,
};

use crate::{
    exit::CliError,
    output::{self, Line, Style},
    statements::describe_invalidation,
};

/// An action with conflicting results.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Disagreement {
    pub action: String,
    pub package: Name,
    #[serde(flatten)]
    pub dispute: Dispute,
}

/// A key that signed two contradictory statements.
#[derive(Serialize)]
pub struct Equivocator {
    pub key: AttesterKey,
    pub who: Option<Name>,
    entries: [u64; 2],
}

impl Disagreement {
    /// Returns the sort key, which puts the most serious disagreements first, and recent ones
    /// before older ones.
    pub fn order(&self) -> (Severity, std::cmp::Reverse<u64>) {
        (self.dispute.severity(), std::cmp::Reverse(self.dispute.last))
    }
}

/// Returns the keys that signed two contradictory statements.
pub fn equivocations(judgement: &TrustState, store: &Store) -> Result<Vec<Equivocator>, CliError> {
    let mut found = Vec::new();
    for key in store.attesters()? {
        for proof in store.key_evidence(&key)? {
            if let Evidence::Equivocation(proof) = proof {
                let who = judgement.voters().name_of(&key).cloned();
                let entries = proof.statements().each_ref().map(|signed| signed.statement().seq);
                found.push(Equivocator { key, who, entries });
            }
        }
    }
    Ok(found)
}

/// Returns the name of a severity level, as accepted by `--severity`.
pub fn severity_name(severity: Severity) -> &'static str {
    match severity {
        Severity::Dissent => "dissent",
        Severity::Contradiction => "contradiction",
        Severity::WrongProof => "wrong-proof",
        Severity::Failure => "failure",
        Severity::UnknownKeys => "unknown-keys",
    }
}

/// Lists the names of the attesters without duplicates, followed by the number of unknown keys.
pub fn list_attesters(claimants: &[Claimant]) -> String {
    let name = |claimant: &Claimant| {
        let name = claimant.voter.as_ref()?;
        let same_voter = || claimants.iter().filter(|other| other.voter == claimant.voter);
        let has_copied = same_voter().any(|other| other.execution_proof == ProofStatus::Wrong);
        let counts = same_voter().any(|other| other.invalidated_by.is_none());
        Some(match claimant.invalidated_by {
            _ if has_copied => format!("{name} (WRONG execution proof)"),
            Some(cause) if !counts => format!("{name} ({})", describe_invalidation(cause)),
            _ => name.to_string(),
        })
    };
    let names = BTreeSet::from_iter(claimants.iter().filter_map(name));
    let unknown: BTreeSet<_> = claimants
        .iter()
        .filter(|claimant| claimant.voter.is_none())
        .filter_map(|claimant| claimant.key)
        .collect();
    let mut parts: Vec<String> = names.into_iter().collect();
    match unknown.len() {
        0 => {}
        1 => parts.push("an unknown key".into()),
        n => parts.push(format!("{n} unknown keys")),
    }
    parts.join(", ")
}

/// Describes an equivocation in one line.
pub fn equivocation(Equivocator { key, who, entries: [first, second] }: &Equivocator) -> Line {
    let who = who.as_ref().map_or("unknown key", Name::as_str);
    let entries = if first == second {
        format!("entry {first}")
    } else {
        format!("entries {first} and {second}")
    };
    Line::styled(Style::Error, "equivocation")
        .and(format!("  {who}  {key}  contradicting statements in {entries}"))
}

/// Describes a disagreement in one line.
pub fn disagreement(disagreement: &Disagreement) -> Line {
    summary(disagreement.package.as_str(), disagreement)
}

pub(crate) fn summary(package: &str, Disagreement { action, dispute, .. }: &Disagreement) -> Line {
    let sides: Vec<_> = dispute.sides.iter().map(|side| list_attesters(&side.claimants)).collect();
    let severity = dispute.severity();
    let style = if severity == Severity::UnknownKeys { Style::Dim } else { Style::Error };
    let day = Day::from_time(dispute.last);
    Line::styled(style, severity_name(severity))
        .and(format!("  {package}  {action}  {}  {day}", sides.join(" ≠ ")))
}

/// Describes a result, one line for each output.
pub fn describe_result(found: &ActionResult) -> Vec<String> {
    match found {
        ActionResult::Built(outputs) => {
            let line = |(name, output): (&Name, &Output)| {
                format!("{name} {}  {}", output.nar, output::bytes(output.size))
            };
            outputs.iter().map(line).collect()
        }
        ActionResult::Failed { step, kind } => vec![match kind {
            FailureKind::Exit(code) => format!("fails in step {step}, with exit code {code}"),
            FailureKind::Signal(signal) => format!("fails in step {step}, with signal {signal}"),
            FailureKind::Trap => format!("fails in step {step}, with a trap"),
            FailureKind::Unstable => "gives different results in different executions".into(),
        }],
    }
}

fn describe_proof(state: ProofStatus) -> &'static str {
    match state {
        ProofStatus::Absent => "no execution proof",
        ProofStatus::Unchecked | ProofStatus::Known => "execution proof not checked",
        ProofStatus::Verified => "execution proof verified",
        ProofStatus::Wrong => "WRONG execution proof: copied the result",
    }
}

/// Describes a statement: its attester, platform, execution proof, date and entry.
fn describe_statement(claimant: &Claimant) -> String {
    let who = claimant.voter.as_ref().map_or("unknown key", Name::as_str);
    let platform = claimant.platform.as_ref();
    let platform = platform.map_or_else(String::new, |platform| {
        format!("  {} {} {}", platform.engine, platform.arch, platform.os)
    });
    let since =
        claimant.time.map_or_else(String::new, |time| format!("  {}", Day::from_time(time)));
    let place = match (claimant.seq, claimant.key) {
        (Some(seq), Some(key)) if claimant.voter.is_none() => format!("  {key} entry {seq}"),
        (Some(seq), _) => format!("  entry {seq}"),
        (None, _) => "  executed here".into(),
    };
    let invalidation = claimant.invalidated_by.map_or_else(String::new, |cause| {
        format!("  (does not count: {})", describe_invalidation(cause))
    });
    format!(
        "{who}{invalidation}{platform}  {}{since}{place}",
        describe_proof(claimant.execution_proof)
    )
}

/// Describes all statements about an action, grouped by result.
pub fn describe(action: &impl Display, package: &Name, dispute: &Dispute) -> Vec<Line> {
    describe_sides(action, package.as_str(), dispute)
}

pub(crate) fn describe_sides(action: &impl Display, package: &str, dispute: &Dispute) -> Vec<Line> {
    let words: Vec<_> =
        dispute.severities.iter().map(|severity| severity_name(*severity)).collect();
    let words = match words.is_empty() {
        true if dispute.sides.len() > 1 => {
            Line::styled(Style::Busy, "differs only in statements that do not count")
        }
        true => Line::styled(Style::Good, "no disagreement"),
        false => Line::styled(Style::Error, words.join(", ")),
    };
    let mut all = vec![words.and(format!("  {package}  {action}"))];
    for side in &dispute.sides {
        all.extend(describe_result(&side.result).into_iter().map(Line::new));
        all.extend(
            side.claimants
                .iter()
                .map(|claimant| Line::new(describe_statement(claimant)).indented(2)),
        );
    }
    all
}
