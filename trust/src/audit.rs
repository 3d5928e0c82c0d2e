//! Disagreements (SPEC §21): contradictory claims about one action, and wrong execution proofs.
//!
//! ```text
//! statements about an action, own execution ── examine ──▶ Dispute (sides, claimants, severity)
//! ```
//!
//! This module makes no decisions. It shows all claims, including those from unknown keys and those
//! that are no longer valid. [`crate::verdict`] decides whether outputs are accepted.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    key::AttesterKey,
    name::Name,
    output::Outputs,
    statement::{FailureKind, Platform, Signed},
};
use serde::Serialize;

use crate::{
    agreement::{self, sides},
    key_status::{Invalidation, KeyStatuses},
    ledger::{ActionClaim, ClaimedResult, Execution, ProofStatus, Voters},
    roster::{self, SELF},
};

/// The severity of a disagreement, from most to least severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// Voters claim different outputs. This machine's own execution also counts as a claim.
    Dissent,
    /// Several valid statements by one voter claim different outputs.
    Contradiction,
    /// A voter's execution proof is wrong, so the voter has not executed the action.
    WrongProof,
    /// One voter claims that the action failed, but another claims that it produced outputs.
    Failure,
    /// An unknown key claims different outputs, or has a wrong execution proof.
    UnknownKeys,
}

/// A disagreement about one action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Dispute {
    /// All kinds of disagreement, the most severe first.
    pub severities: BTreeSet<Severity>,
    /// All sides, starting with the one that has the most claimants.
    pub sides: Vec<Side>,
    /// Time of the latest statement in seconds since the Unix epoch, according to its attester's
    /// clock.
    pub last: u64,
}

/// A claimed result and its claimants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Side {
    /// The claimed result.
    pub result: ActionResult,
    /// The claimants.
    pub claimants: Vec<Claimant>,
}

/// The result of an action.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ActionResult {
    /// The action succeeded with these outputs.
    Built(Outputs),
    /// The action failed.
    Failed {
        /// One-based number of the step that failed, or 0 if no single step is responsible.
        step: u32,
        /// The kind of failure.
        kind: FailureKind,
    },
}

/// An attester that claims a result.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Claimant {
    /// Name of the voter, or `None` for an unknown key.
    pub voter: Option<Name>,
    /// The key that signed the statement, or `None` for this machine's own execution.
    pub key: Option<AttesterKey>,
    /// Sequence number of the statement, or `None` for this machine's own execution.
    pub seq: Option<u64>,
    /// Time of the statement in seconds since the Unix epoch, according to the attester's clock.
    /// `None` for this machine's own execution.
    pub time: Option<u64>,
    /// Execution platform, according to the attester. `None` for a failure.
    pub platform: Option<Platform>,
    /// Status of the execution proof.
    pub execution_proof: ProofStatus,
    /// The reason why the statement does not count, or `None` if it counts.
    pub invalidated_by: Option<Invalidation>,
}

impl Dispute {
    /// Returns the highest severity. Panics if there is no disagreement.
    pub fn severity(&self) -> Severity {
        *self.severities.first().expect("callers keep only disputes with a severity")
    }

    /// Returns all claimants, with the results that they claim.
    pub fn claimants(&self) -> impl Iterator<Item = (&Claimant, &ActionResult)> {
        self.sides
            .iter()
            .flat_map(|side| side.claimants.iter().map(move |claimant| (claimant, &side.result)))
    }

    /// Returns the first output in which two results differ. Returns `None` if they agree, or if
    /// one of them is a failure.
    pub fn output(&self, first: &ActionResult, second: &ActionResult) -> Option<Name> {
        let hashes = |found: &ActionResult| -> Option<agreement::OutputHashes> {
            let ActionResult::Built(outputs) = found else { return None };
            Some(outputs.iter().map(|(name, output)| (name.clone(), output.nar)).collect())
        };
        agreement::compare(&hashes(first)?, &hashes(second)?).map(|difference| difference.output)
    }
}

/// The result of comparing an attester's claim with an execution on this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Support {
    /// The results are the same, and the execution proof is correct.
    Proven,
    /// The results are the same, but the execution proof is missing or could not be checked.
    Supported,
    /// The results are the same, but the execution proof is wrong, which shows that the attester
    /// copied the result.
    Copied,
    /// The results differ.
    Refuted,
    /// Repeated executions on this machine had different results, so the comparison is
    /// inconclusive.
    Undecided,
}

impl Support {
    /// Returns `true` if the attester is wrong about the result, or has not executed the action.
    pub fn is_wrong(self) -> bool {
        matches!(self, Self::Copied | Self::Refuted)
    }
}

impl Dispute {
    /// Compares the claims of all voters except `self` with an execution on this machine.
    /// `own_result` is the result of that execution, or `None` if repeated executions had different
    /// results. Invalid statements are ignored. If a voter has several claims, the worst outcome is
    /// returned.
    pub fn compare_claims(&self, own_result: Option<&ActionResult>) -> BTreeMap<Name, Support> {
        let mut outcomes = BTreeMap::new();
        for (claimant, result) in
            self.claimants().filter(|(claimant, _)| claimant.invalidated_by.is_none())
        {
            let Some(voter) = claimant.voter.as_ref().filter(|name| name.as_str() != SELF) else {
                continue;
            };
            let support = match (own_result, claimant.execution_proof) {
                (None, _) => Support::Undecided,
                (Some(found), _) if found != result => Support::Refuted,
                (Some(_), ProofStatus::Wrong) => Support::Copied,
                (Some(_), ProofStatus::Verified) => Support::Proven,
                (Some(_), ProofStatus::Absent | ProofStatus::Unchecked | ProofStatus::Known) => {
                    Support::Supported
                }
            };
            let worst = outcomes.entry(voter.clone()).or_insert(support);
            *worst = support.max(*worst);
        }
        outcomes
    }
}

/// The status of a claim, compared with other attesters' claims and with an execution on this
/// machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ClaimStatus {
    /// All other voters claim the same result, or an execution on this machine had the same result.
    Agreed,
    /// No other voter has a claim, and this machine has not executed the action.
    Alone,
    /// Another voter claims a different result, and this machine has not executed the action.
    Disputed,
    /// An execution on this machine had the same result, but the execution proof is wrong, so the
    /// attester copied the result.
    Copied,
    /// An execution on this machine had a different result.
    Refuted,
    /// The statement no longer counts.
    Void,
}

impl ClaimStatus {
    /// All statuses, from best to worst.
    pub const ALL: [Self; 6] =
        [Self::Agreed, Self::Alone, Self::Disputed, Self::Copied, Self::Refuted, Self::Void];
}

impl Dispute {
    /// Returns the claims of all voters except `self`, with the status of each claim.
    pub fn claim_statuses(&self) -> impl Iterator<Item = (&Name, &Claimant, ClaimStatus)> {
        let valid = || self.claimants().filter(|(claimant, _)| claimant.invalidated_by.is_none());
        let is_own =
            |claimant: &Claimant| claimant.voter.as_ref().is_some_and(|name| name.as_str() == SELF);
        let own = valid().find(|(claimant, _)| is_own(claimant)).map(|(_, found)| found);
        self.claimants().filter(move |(claimant, _)| !is_own(claimant)).filter_map(
            move |(claimant, result)| {
                let voter = claimant.voter.as_ref()?;
                let others = || {
                    valid()
                        .filter(|(other, _)| other.voter.as_ref().is_some_and(|name| name != voter))
                };
                let status = match own {
                    _ if claimant.invalidated_by.is_some() => ClaimStatus::Void,
                    Some(own) if own != result => ClaimStatus::Refuted,
                    Some(_) if claimant.execution_proof == ProofStatus::Wrong => {
                        ClaimStatus::Copied
                    }
                    Some(_) => ClaimStatus::Agreed,
                    None if others().any(|(_, found)| found != result) => ClaimStatus::Disputed,
                    None if others().next().is_none() => ClaimStatus::Alone,
                    None => ClaimStatus::Agreed,
                };
                Some((voter, claimant, status))
            },
        )
    }
}

/// Groups all claims about one action by result, and determines the severity of each disagreement.
/// This machine's own execution counts as a claim. All `statements` must be about the same action.
///
/// Invalid statements are listed. They count as disagreement only if a voter has voided them by an
/// equivocation or a revocation, because a liar could otherwise erase a lie.
pub fn examine<'s>(
    statements: impl IntoIterator<Item = &'s Signed>,
    voters: &Voters,
    statuses: &KeyStatuses,
    own: Option<&Execution>,
) -> Dispute {
    let mut claims = Vec::new();
    for signed in statements {
        let statement = signed.statement();
        let Some(claim) = ActionClaim::from_statement(signed) else { continue };
        let against =
            statuses.get(&claim.attester).and_then(|status| status.invalidation(claim.seq));
        let (result, platform) = match &claim.result {
            ClaimedResult::Built { outputs, platform, .. } => {
                (ActionResult::Built(outputs.clone()), Some(platform.clone()))
            }
            ClaimedResult::Failed { step, kind } => {
                (ActionResult::Failed { step: *step, kind: *kind }, None)
            }
        };
        let claimant = Claimant {
            voter: voters.dissenter(&claim.attester).cloned(),
            key: Some(claim.attester),
            seq: Some(claim.seq),
            time: Some(statement.time),
            platform,
            execution_proof: ProofStatus::check(&claim, own),
            invalidated_by: against,
        };
        claims.push((claimant, result));
    }
    if let Some(own) = own {
        let claimant = Claimant {
            voter: Some(roster::self_name()),
            key: None,
            seq: None,
            time: None,
            platform: Some(own.platform.clone()),
            execution_proof: if own.transcript.is_some() {
                ProofStatus::Verified
            } else {
                ProofStatus::Absent
            },
            invalidated_by: None,
        };
        claims.push((claimant, ActionResult::Built(own.outputs.clone())));
    }
    let severities = severities(&claims, statuses);
    let last = claims.iter().filter_map(|(claimant, _)| claimant.time).max().unwrap_or_default();
    let side = |(result, claimants)| Side { result, claimants };
    Dispute { severities, sides: sides(claims).into_iter().map(side).collect(), last }
}

fn can_disagree(claimant: &Claimant, statuses: &KeyStatuses) -> bool {
    match claimant.invalidated_by {
        None => true,
        Some(Invalidation::Retracted { .. } | Invalidation::Ended { .. }) => false,
        Some(_) => {
            let status = claimant.key.and_then(|key| statuses.get(&key));
            let retraction = status.zip(claimant.seq).and_then(|(key, seq)| key.retraction(seq));
            claimant.voter.is_some() && retraction.is_none()
        }
    }
}

fn severities(claims: &[(Claimant, ActionResult)], statuses: &KeyStatuses) -> BTreeSet<Severity> {
    let counts = |(claimant, _): &&(Claimant, ActionResult)| can_disagree(claimant, statuses);
    let (known, unknown): (Vec<_>, Vec<_>) =
        claims.iter().filter(counts).partition(|(claimant, _)| claimant.voter.is_some());
    let outputs_of = |group: &[&(Claimant, ActionResult)]| -> BTreeSet<ActionResult> {
        group
            .iter()
            .map(|(_, found)| found.clone())
            .filter(|found| matches!(found, ActionResult::Built(_)))
            .collect()
    };
    let wrong = |group: &[&(Claimant, ActionResult)]| {
        group.iter().any(|(s, _)| s.execution_proof == ProofStatus::Wrong)
    };
    let mut by_name: BTreeMap<_, Vec<&(Claimant, ActionResult)>> = BTreeMap::new();
    for claim in &known {
        by_name.entry(&claim.0.voter).or_default().push(claim);
    }
    let outputs = outputs_of(&known);
    let contradiction = by_name.values().any(|group| outputs_of(group).len() > 1);
    // Count only voters that claim a single result. A voter that contradicts itself is not treated
    // as dissenting from the others.
    let sides: BTreeSet<_> =
        by_name.values().map(|group| outputs_of(group)).filter(|said| said.len() == 1).collect();
    let fails = known.iter().any(|(_, found)| matches!(found, ActionResult::Failed { .. }));
    let others = outputs_of(&unknown);
    let unknown_differ = others.len() > 1 || !outputs.is_empty() && !others.is_subset(&outputs);
    let severities = [
        (Severity::Dissent, sides.len() > 1),
        (Severity::Contradiction, contradiction),
        (Severity::WrongProof, wrong(&known)),
        (Severity::Failure, fails && !outputs.is_empty()),
        (Severity::UnknownKeys, unknown_differ || wrong(&unknown)),
    ];
    severities.into_iter().filter(|(_, is)| *is).map(|(severity, _)| severity).collect()
}
