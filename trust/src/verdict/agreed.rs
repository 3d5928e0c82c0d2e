//! Applies the dissent that a group's agreed version recognises (SPEC §24.6).

use super::{Outcome, Side, Vote};
use crate::{
    ledger::{Claims, ExcludedClaim, ExclusionReason},
    policy::{Agreement, Dissent, PackagePolicy, Voter},
};

/// Returns the effect of the votes under the agreed roster on outputs that the current rule accepts.
pub(super) fn dissent(
    claims: &Claims,
    package_policy: &PackagePolicy<'_>,
    outcome: &Outcome,
) -> Dissent {
    let (Outcome::Accepted { outputs }, Some(claims), Some((_, agreed))) =
        (outcome, &claims.agreed, package_policy.agreed())
    else {
        return Dissent::Ignore;
    };

    let mut effect = Dissent::Ignore;
    for other in claims.sides.iter().filter(|side| *side != outputs) {
        let agrees = |voter: &Voter| {
            let vote = claims.vote(voter.name()).filter(|vote| vote.outputs == *other)?;
            Some(Agreement::OnPlatform(&vote.platform))
        };
        // Two winners are a dispute under every policy.
        if agreed.rule().met(agreed.voters(), &agrees) {
            return Dissent::Hold;
        }
        effect = agreed.dissent();
    }
    effect
}

/// Adds the dissents that count only under the agreed roster. They support no side.
pub(super) fn add_removed_dissents(claims: &Claims, sides: &mut Vec<Side>) {
    for (name, vote) in claims.agreed.iter().flat_map(|agreed| agreed.votes()) {
        let is_dissent = sides.first().is_some_and(|first| first.outputs != vote.outputs);
        if !is_dissent || claims.votes().any(|(_, current)| current.key == vote.key) {
            continue;
        }

        let known = sides.iter().position(|side| side.outputs == vote.outputs);
        let index = known.unwrap_or_else(|| {
            sides.push(Side { outputs: vote.outputs.clone(), met: false, votes: Vec::new() });
            sides.len() - 1
        });
        sides[index].votes.push(Vote {
            voter: name.clone(),
            platform: vote.platform.clone(),
            execution_proof: vote.execution_proof,
            counts: false,
            stale: false,
            key: vote.key,
            seq: vote.seq,
        });
        sides[index].votes.sort_by(|one, other| one.voter.cmp(&other.voter));
    }
}

/// Returns the excluded claims, with the failures that only the agreed roster knows.
pub(super) fn with_removed_failures(claims: &Claims) -> Vec<ExcludedClaim> {
    let mut excluded = claims.excluded.clone();
    for claim in claims.agreed.iter().flat_map(|agreed| &agreed.excluded) {
        let is_listed = claims.excluded.iter().any(|listed| listed.key == claim.key);
        if matches!(claim.reason, ExclusionReason::Failed { .. }) && !is_listed {
            excluded.push(claim.clone());
        }
    }
    excluded
}
