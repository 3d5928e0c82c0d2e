//! Says whether a builder's votes count, what speaks against the builder, and what a user can do.

use std::collections::{BTreeMap, BTreeSet};

use node::{judgement::TrustState, machine::Call};
use protocol::name::Name;
use serde::Serialize;
use trust::{
    audit::{ActionResult, ClaimStatus, Dispute},
    ledger::Ineligible,
};

use crate::{
    exit::CliError,
    findings::{self, Finding},
    output::{Line, Style, count},
    verdict::describe_ineligibility,
};

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BuilderStanding {
    pub ineligible: Option<Ineligible>,
    /// `true` if the builder has not signed as recently as the policy requires.
    pub stale: bool,
    /// Number of results that this machine has proved wrong or copied.
    pub wrong: usize,
    /// Number of results against which more builders agree.
    pub outvoted: usize,
}

pub type Standings = BTreeMap<Name, BuilderStanding>;

impl BuilderStanding {
    pub fn counts(&self) -> bool {
        self.ineligible.is_none() && !self.stale
    }

    /// Returns the worst fact about the builder, unless there is none but staleness.
    pub fn fault(&self) -> Option<Line> {
        Some(match self {
            Self { ineligible: Some(reason), .. } => Line::styled(Style::Error, "✘ cannot vote")
                .and(format!(": {}", describe_ineligibility(reason))),
            Self { wrong: wrong @ 1.., .. } => Line::styled(Style::Error, "✘ wrong")
                .and(format!(": this machine has proved {wrong} of their builds wrong")),
            Self { outvoted: outvoted @ 1.., .. } => Line::styled(Style::Busy, "! outvoted")
                .and(format!(": more builders contradict {}", count(*outvoted, "result"))),
            Self { .. } => return None,
        })
    }

    /// Returns the worst fact about the builder, unless there is none.
    pub fn doubt(&self) -> Option<Line> {
        let fault = self.fault();
        if fault.is_none() && self.stale {
            return Some(Line::styled(Style::Busy, "! stale").and(": no recent signature"));
        }
        fault
    }

    pub fn line(&self) -> Line {
        self.doubt().unwrap_or_else(|| Line::styled(Style::Good, "✔ counts"))
    }
}

/// Puts a builder's name between the sign and the word of a standing: `✘ carol: wrong: …`.
pub fn named(name: &Name, mut standing: Line) -> Line {
    if let Some((_, first)) = standing.parts.first_mut() {
        *first = first.replacen(' ', &format!(" {name}: "), 1);
    }
    standing
}

/// Returns the standing of each builder in the roster.
pub fn all(trust: &TrustState, findings: &[Finding]) -> Standings {
    let voters = trust.voters();
    let stale = trust.policy().stale(voters);
    let mut standings = Standings::new();
    for (name, _) in trust.roster().iter() {
        let ineligible = voters.ineligible().get(name).cloned();
        let standing =
            BuilderStanding { ineligible, stale: stale.contains(&name), ..Default::default() };
        standings.insert(name.clone(), standing);
    }

    for dispute in findings.iter().map(Finding::dispute) {
        let statuses = dispute.claim_statuses().map(|(name, _, status)| (name, status));
        let minority = minority(dispute);
        for (name, status) in BTreeSet::from_iter(statuses) {
            let Some(standing) = standings.get_mut(name) else { continue };
            if matches!(status, ClaimStatus::Refuted | ClaimStatus::Copied) {
                standing.wrong += 1;
            } else if status == ClaimStatus::Disputed && minority.contains(name) {
                standing.outvoted += 1;
            }
        }
    }
    standings
}

/// Returns the time of a builder's last signature, even if that signature no longer counts.
pub fn last_signature(
    trust: &TrustState,
    store: &store::Store,
    name: &Name,
) -> Result<Option<u64>, CliError> {
    if let Some(time) = trust.voters().as_of(name) {
        return Ok(Some(time));
    }

    for key in trust.voters().keys_of(name).into_iter().rev() {
        if let Some(last) = store.head(&key)?.len().checked_sub(1)
            && let Some(signed) = store.statements(&key, last).next()
        {
            return Ok(Some(signed?.statement().time));
        }
    }
    Ok(None)
}

/// Like [`all`], with the disagreements in the store.
pub fn read(call: &Call) -> Result<Standings, CliError> {
    let store = call.machine.store()?;
    let trust = call.judgement(&store, None)?;
    Ok(all(&trust, &findings::all(&store, &trust)?))
}

/// Returns the builders who are outvoted, because more builders agree on another result.
fn minority(dispute: &Dispute) -> BTreeSet<&Name> {
    let mut sides = BTreeMap::<&ActionResult, BTreeSet<&Name>>::new();
    for (claimant, result) in dispute.claimants() {
        if claimant.invalidated_by.is_none() {
            sides.entry(result).or_default().extend(&claimant.voter);
        }
    }

    let most = sides.values().map(BTreeSet::len).max().unwrap_or(0);
    sides.into_values().filter(|side| side.len() < most).flatten().collect()
}

/// Tells this user how to stop counting a builder.
pub fn distrust(call: &Call, trust: &TrustState, builder: &Name) -> Result<String, CliError> {
    let group = call.machine.group()?;
    let Some(group) = group.filter(|group| group.members().get(builder).is_some()) else {
        return Ok(format!("to stop trusting {builder}, run `assize trust remove {builder}`"));
    };

    let own = call.machine.keys().attesters()?;
    let terms = group.terms();
    if terms.threshold == 1
        && terms.admins.iter().any(|admin| own.contains(admin))
        && can_spare(trust, builder)
    {
        return Ok(format!(
            "to remove {builder} from the group, run `assize group change --remove {builder}`"
        ));
    }

    let request = format!("ask the group's admins to replace {builder}");
    if !can_spare(trust, builder) {
        return Ok(request);
    }
    Ok(format!(
        "{request}; to stop counting {builder} on this machine, run `assize trust remove {builder}`"
    ))
}

/// Returns `true` if the other builders can satisfy the policy.
fn can_spare(trust: &TrustState, builder: &Name) -> bool {
    let mut voters = trust.voters().clone();
    voters.set_stale(builder);
    trust.policy().has_quorum(&voters)
}
