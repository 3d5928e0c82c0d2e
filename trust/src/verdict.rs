//! Verdicts on actions (SPEC §15.3), with their reasons.
//!
//! ```text
//! ledger.rs ── Claims ───────▶ judge ──▶ Verdict ──▶ resolve.rs, `assize why`
//! policy.rs ── PackagePolicy ───┘
//! ```
//!
//! [`decide`] is the only function that decides whether outputs are accepted. [`judge`] returns the
//! same outcome, together with the reasons. Both receive verified claims with at most one vote per
//! voter, so they need no signatures, clock or network. Equal claims produce equal verdicts on
//! every machine.

mod agreed;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use protocol::{key::AttesterKey, name::Name, output::Outputs, statement::Platform};
use serde::Serialize;

use crate::{
    ledger::{Claims, ExcludedClaim, ExclusionReason, Ineligible, ProofStatus},
    policy::{
        Agreement, Attribute, Dissent, PackagePolicy, Preset, ProofRule, Rule, RuleSource, Voter,
        VoterInfo, list,
    },
};

/// The decision about one action, with its reasons.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    /// The decision.
    pub outcome: Outcome,
    /// The reasons for the decision.
    pub reasoning: Reasoning,
}

/// A decision about one action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Outcome {
    /// The outputs are accepted.
    Accepted {
        /// All outputs of the action.
        outputs: Outputs,
    },
    /// Too few voters agree, but additional votes may change that.
    Pending,
    /// Voters claim different outputs, and additional votes cannot settle the dispute.
    Disputed,
    /// No voter named in the rule has voted.
    Untrusted,
}

/// The reasons for a verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reasoning {
    /// The part of the policy that the rule comes from.
    pub source: RuleSource,
    /// The preset that the rule comes from, if any.
    pub preset: Option<Preset>,
    /// The effect of dissent.
    pub dissent: Dissent,
    /// The requirement for execution proofs.
    pub execution_proof: ProofRule,
    /// All sides. Sides that satisfy the rule come first, then sides with more votes.
    pub sides: Vec<Side>,
    /// Status of the rule for the first side.
    pub rule: RuleStatus,
    /// Voters that have not voted, but could help the leading side. Empty if the outputs are
    /// accepted.
    pub missing: Vec<Name>,
    /// `true` if the outputs are accepted despite dissent, and the policy asks for an alarm.
    pub alarm: bool,
    /// Claims that do not count as votes.
    pub excluded: Vec<ExcludedClaim>,
    /// Number of unknown keys with claims about the action.
    pub unknown_keys: usize,
}

/// Outputs, with the voters that claim them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Side {
    /// All outputs of the action.
    pub outputs: Outputs,
    /// `true` if the votes satisfy the rule.
    pub met: bool,
    /// Votes for these outputs, sorted by voter name.
    pub votes: Vec<Vote>,
}

/// The vote of one voter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Vote {
    /// Name of the voter.
    pub voter: Name,
    /// Execution platform, according to the voter.
    pub platform: Platform,
    /// Status of the execution proof.
    pub execution_proof: ProofStatus,
    /// `true` if the execution proof is sufficient and the feed is fresh, so that the vote counts
    /// for this side. Regardless of this flag, the vote counts as dissent from all other sides.
    pub counts: bool,
    /// `true` if the voter's feed is older than the policy allows.
    pub stale: bool,
    /// The key that signed the statement, or `None` for this machine's own execution.
    pub key: Option<AttesterKey>,
    /// Sequence number of the statement, or `None` for this machine's own execution.
    pub seq: Option<u64>,
}

/// The status of a rule for one side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RuleStatus {
    /// The rule, formatted as a single line.
    pub rule: String,
    /// `true` if the rule is satisfied.
    pub met: bool,
    /// The kind of rule, with details.
    pub is: RuleDetails,
}

/// The kind of rule, with details of its status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum RuleDetails {
    /// One voter.
    Voter {
        /// Status of the voter.
        status: VoterStatus,
        /// The time at which the voter's feed was last known to be complete, in seconds since the
        /// Unix epoch. `None` for this machine, or if no such time is known.
        as_of: Option<u64>,
    },
    /// A threshold over several rules.
    AtLeast {
        /// Number of rules that are satisfied.
        have: usize,
        /// Number of rules that must be satisfied.
        need: usize,
        /// For each attribute in which agreeing voters must differ, the number of different values
        /// so far.
        distinct: BTreeMap<Attribute, usize>,
        /// Status of each rule.
        of: Vec<RuleStatus>,
    },
}

/// The status of a voter in relation to one side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum VoterStatus {
    /// The voter claims the same outputs.
    Agrees,
    /// The voter claims the same outputs, but without the required execution proof.
    Unproven,
    /// The voter claims the same outputs, but its feed is older than the policy allows.
    Stale,
    /// The voter claims different outputs.
    Differs,
    /// The voter has not voted yet.
    Nothing,
    /// The voter cannot vote.
    Ineligible(Ineligible),
}

#[doc(hidden)]
impl Verdict {
    /// Returns the voters that have signed a failure, and have no vote.
    pub fn failed_voters(&self) -> BTreeSet<&Name> {
        let Reasoning { sides, excluded, .. } = &self.reasoning;
        let has_vote =
            |name: &Name| sides.iter().flat_map(|side| &side.votes).any(|vote| vote.voter == *name);
        let failures =
            excluded.iter().filter(|claim| matches!(claim.reason, ExclusionReason::Failed { .. }));
        failures.map(|claim| &claim.voter).filter(|voter| !has_vote(voter)).collect()
    }
}

/// Decides whether the outputs of an action are accepted. `package_policy` is the part of the
/// policy that applies to the package.
///
/// This function never fails. The order in which claims arrived does not matter. Votes by voters
/// outside the policy's roster are ignored.
pub fn decide(claims: &Claims, package_policy: &PackagePolicy<'_>) -> Outcome {
    let evaluation = Evaluation::new(claims, package_policy);
    let sides = evaluation.sides();
    let outcome = evaluation.outcome(&sides);
    if agreed::dissent(claims, package_policy, &outcome) == Dissent::Hold {
        return Outcome::Disputed;
    }
    if evaluation.objection(&sides, &outcome).is_some() { Outcome::Pending } else { outcome }
}

/// Like [`decide`], but also returns the reasons.
pub fn judge(claims: &Claims, package_policy: &PackagePolicy<'_>) -> Verdict {
    let evaluation = Evaluation::new(claims, package_policy);
    let sides = evaluation.sides();
    let outcome = evaluation.outcome(&sides);
    let agreed_dissent = agreed::dissent(claims, package_policy, &outcome);
    let is_held = agreed_dissent == Dissent::Hold;
    let outcome = if is_held { Outcome::Disputed } else { outcome };
    let objection = evaluation.objection(&sides, &outcome);
    let outcome = if objection.is_some() { Outcome::Pending } else { outcome };
    let accepted = matches!(outcome, Outcome::Accepted { .. });

    // The reasons are those of the rule that has the last word.
    let deciding = objection.as_ref().unwrap_or(&evaluation);
    let deciding_rule = deciding.package_policy.rule();
    let mut rule = deciding.rule_status(deciding_rule, sides.first().map(|tally| tally.side));
    let mut missing = BTreeSet::new();
    if !accepted {
        collect_missing(deciding_rule, &rule, &mut missing);
    }
    if objection.is_some() {
        rule.rule.push_str(" (the last agreed rule)");
        missing.retain(|voter| deciding.votes[voter.position()] != VoteState::Expired);
    }

    let has_alarm = agreed_dissent == Dissent::Alarm
        || (sides.len() > 1 && package_policy.dissent() == Dissent::Alarm);
    let mut described = evaluation.describe_sides(&sides);
    agreed::add_removed_dissents(claims, &mut described);

    let reasoning = Reasoning {
        source: package_policy.source(),
        preset: package_policy.preset(),
        dissent: if is_held { Dissent::Hold } else { package_policy.dissent() },
        execution_proof: package_policy.execution_proof(),
        alarm: accepted && has_alarm,
        sides: described,
        rule,
        missing: missing.into_iter().map(|voter| voter.name().clone()).collect(),
        excluded: agreed::with_removed_failures(claims),
        unknown_keys: claims.unknown_keys,
    };
    Verdict { outcome, reasoning }
}

/// The votes on an action, and the policy that applies to that action.
struct Evaluation<'a> {
    claims: &'a Claims,
    package_policy: PackagePolicy<'a>,
    /// The vote of each voter that rules may name, indexed by voter position.
    votes: Vec<VoteState>,
}

/// The state of one voter's vote.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VoteState {
    /// The voter has expired.
    Expired,
    /// The voter has not voted yet.
    NoVote,
    /// The voter has voted for one of [`Claims::sides`].
    For {
        side: usize,
        /// Index of the vote in [`Claims::compact_votes`].
        vote: usize,
        /// `true` if the execution proof is sufficient.
        proven: bool,
        /// `true` if the voter's feed is older than the policy allows.
        stale: bool,
    },
}

/// The votes for one of [`Claims::sides`].
struct SideTally {
    side: usize,
    /// `true` if the votes satisfy the rule.
    met: bool,
    /// Number of votes that count.
    votes: usize,
}

impl<'a> Evaluation<'a> {
    fn new(claims: &'a Claims, package_policy: &PackagePolicy<'a>) -> Self {
        let index = &package_policy.voters().voter_index;
        let same_index = claims.voter_index == *index;
        Self::with_seats(claims, *package_policy, &|vote| {
            let position = claims.compact_votes[vote].position;
            if same_index {
                Some(position)
            } else {
                index.position(claims.voter_index.name(position))
            }
        })
    }

    /// `seat` returns the position in the policy of the voter that has cast a vote.
    fn with_seats(
        claims: &'a Claims,
        package_policy: PackagePolicy<'a>,
        seat: &dyn Fn(usize) -> Option<usize>,
    ) -> Self {
        let voters = package_policy.voters();
        let state = |(_, member): (_, &VoterInfo)| {
            if member.expired { VoteState::Expired } else { VoteState::NoVote }
        };
        let mut votes: Vec<_> = voters.iter().map(state).collect();
        for (n, vote) in claims.compact_votes.iter().enumerate() {
            let Some(position) = seat(n).filter(|seat| votes[*seat] == VoteState::NoVote) else {
                continue;
            };
            // This machine does not need proofs of its own executions.
            let proven = match (package_policy.execution_proof(), vote.execution_proof) {
                (_, ProofStatus::Wrong) => false,
                (ProofRule::Any, _) | (_, ProofStatus::Verified) => true,
                (ProofRule::Present, ProofStatus::Unchecked)
                | (ProofRule::Present | ProofRule::Known, ProofStatus::Known) => true,
                (ProofRule::Present, ProofStatus::Absent)
                | (ProofRule::Known, ProofStatus::Absent | ProofStatus::Unchecked)
                | (ProofRule::Verified, _) => position == voters.own_position(),
            };
            let name = claims.voter_index.name(vote.position);
            let stale = package_policy.fresh().is_some()
                && package_policy.is_stale(name, claims.as_of.get(name).copied());
            votes[position] = VoteState::For { side: vote.side, vote: n, proven, stale };
        }
        Self { claims, package_policy, votes }
    }

    /// Returns all sides that have votes. Sides that satisfy the rule come first, then sides with
    /// more votes. Ties are broken by comparing the outputs.
    fn sides(&self) -> Vec<SideTally> {
        let mut votes: Vec<Option<usize>> = vec![None; self.claims.sides.len()];
        for state in &self.votes {
            if let VoteState::For { side, proven, stale, .. } = *state {
                *votes[side].get_or_insert(0) += usize::from(proven && !stale);
            }
        }
        let with_votes = votes
            .into_iter()
            .enumerate()
            .filter_map(|(side, votes)| votes.map(|votes| (side, votes)));
        let tally = |(side, votes)| {
            let met = self
                .package_policy
                .rule()
                .met(self.package_policy.voters(), &|voter| self.agrees(voter, side));
            SideTally { side, met, votes }
        };
        let mut sides: Vec<_> = with_votes.map(tally).collect();
        sides.sort_by_key(|side| std::cmp::Reverse((side.met, side.votes)));
        sides
    }

    fn outcome(&self, sides: &[SideTally]) -> Outcome {
        let winners = sides.iter().filter(|tally| tally.met).count();
        // Otherwise, an attacker could settle a dispute by withholding one side's news.
        let would_win = |tally: &&SideTally| {
            let agrees = |voter: &Voter| self.agrees_if_fresh(voter, tally.side);
            self.package_policy.rule().met(self.package_policy.voters(), &agrees)
        };
        if self.package_policy.fresh().is_some() && sides.iter().filter(would_win).count() > 1 {
            return Outcome::Disputed;
        }
        match (winners, sides.first()) {
            (1, Some(first))
                if sides.len() == 1 || self.package_policy.dissent() != Dissent::Hold =>
            {
                Outcome::Accepted { outputs: self.claims.sides[first.side].clone() }
            }
            (1.., _) => Outcome::Disputed,
            (0, _) if !self.has_named_vote() => Outcome::Untrusted,
            (0, _)
                if sides.len() > 1
                    && !sides.iter().any(|tally| self.could_be_accepted(tally.side)) =>
            {
                Outcome::Disputed
            }
            (0, _) => Outcome::Pending,
        }
    }

    /// Returns the votes under the group's agreed rule, if they do not satisfy it for outputs that the
    /// current rule accepts (SPEC §24.6).
    fn objection(&self, sides: &[SideTally], outcome: &Outcome) -> Option<Self> {
        let (Outcome::Accepted { .. }, Some(winner)) = (outcome, sides.first()) else {
            return None;
        };
        let (agreed, part) = self.package_policy.agreed()?;
        let seat = |vote: usize| agreed.position(self.claims.vote_at(vote).key.as_ref());
        let votes = Self::with_seats(self.claims, part, &seat);

        let is_met = part.rule().met(part.voters(), &|voter| votes.agrees(voter, winner.side));
        (!is_met).then_some(votes)
    }

    fn agrees(&self, voter: &Voter, side: usize) -> Option<Agreement<'a>> {
        let is_stale = matches!(self.votes[voter.position()], VoteState::For { stale: true, .. });
        self.agrees_if_fresh(voter, side).filter(|_| !is_stale)
    }

    fn agrees_if_fresh(&self, voter: &Voter, wanted_side: usize) -> Option<Agreement<'a>> {
        match self.votes[voter.position()] {
            VoteState::For { side, vote, proven: true, .. } if side == wanted_side => {
                Some(Agreement::OnPlatform(&self.claims.vote_at(vote).platform))
            }
            VoteState::For { .. } | VoteState::NoVote | VoteState::Expired => None,
        }
    }

    /// Returns `true` if `side` would win against the other sides, assuming that every voter still
    /// able to vote agrees with `side` and that all feeds become fresh.
    fn could_be_accepted(&self, side: usize) -> bool {
        let can_still_vote = |voter: &Voter| {
            self.votes[voter.position()] == VoteState::NoVote
                && !self.claims.ineligible.contains_key(voter.name())
        };
        let met = || {
            self.package_policy.rule().met(self.package_policy.voters(), &|voter| {
                self.agrees_if_fresh(voter, side)
                    .or(can_still_vote(voter).then_some(Agreement::OnAnyPlatform))
            })
        };
        self.package_policy.dissent() != Dissent::Hold && met()
    }

    fn has_named_vote(&self) -> bool {
        self.package_policy
            .rule()
            .leaves()
            .any(|voter| matches!(self.votes[voter.position()], VoteState::For { .. }))
    }

    /// Returns each side along with all of its votes, for [`Reasoning::sides`].
    fn describe_sides(&self, sides: &[SideTally]) -> Vec<Side> {
        let mut votes: Vec<Vec<Vote>> = vec![Vec::new(); self.claims.sides.len()];
        for ((name, _), state) in self.package_policy.voters().iter().zip(&self.votes) {
            if let VoteState::For { side, vote: index, proven, stale } = *state {
                let vote = self.claims.vote_at(index);
                votes[side].push(Vote {
                    voter: name.clone(),
                    platform: vote.platform.clone(),
                    execution_proof: vote.execution_proof,
                    counts: proven && !stale,
                    stale,
                    key: vote.key,
                    seq: vote.seq,
                });
            }
        }
        let describe = |tally: &SideTally| Side {
            outputs: self.claims.sides[tally.side].clone(),
            met: tally.met,
            votes: std::mem::take(&mut votes[tally.side]),
        };
        sides.iter().map(describe).collect()
    }

    /// Returns the status of a rule for one side. The recursion depth is bounded because
    /// `policy.rs` limits the depth of rules.
    fn rule_status(&self, rule: &Rule, side: Option<usize>) -> RuleStatus {
        let agrees = |voter: &Voter| side.and_then(|side| self.agrees(voter, side));
        let (met, details) = match rule {
            Rule::Voter(voter) => {
                let status = self.voter_status(voter, side);
                let as_of = self.claims.as_of.get(voter.name()).copied();
                (status == VoterStatus::Agrees, RuleDetails::Voter { status, as_of })
            }
            Rule::AtLeast(rule) => {
                let tally = rule.tally(self.package_policy.voters(), &agrees);
                let met = rule.reached(&tally);
                let of = rule.elements().iter().map(|rule| self.rule_status(rule, side)).collect();
                let distinct = tally.distinct.into_iter().collect();
                (met, RuleDetails::AtLeast { have: tally.have, need: rule.need(), distinct, of })
            }
        };
        RuleStatus { rule: rule.to_string(), met, is: details }
    }

    fn voter_status(&self, voter: &Voter, wanted_side: Option<usize>) -> VoterStatus {
        match self.votes[voter.position()] {
            VoteState::For { side, .. } if Some(side) != wanted_side => VoterStatus::Differs,
            VoteState::For { proven: true, stale: true, .. } => VoterStatus::Stale,
            VoteState::For { proven: true, .. } => VoterStatus::Agrees,
            VoteState::For { proven: false, .. } => VoterStatus::Unproven,
            VoteState::NoVote | VoteState::Expired => {
                let reason = self.claims.ineligible.get(voter.name());
                reason.map_or(VoterStatus::Nothing, |ineligible| {
                    VoterStatus::Ineligible(ineligible.clone())
                })
            }
        }
    }
}

/// Collects the voters that can vote but have not voted yet, from the parts of a rule that are not
/// satisfied.
fn collect_missing<'r>(rule: &'r Rule, status: &RuleStatus, missing: &mut BTreeSet<&'r Voter>) {
    match (rule, &status.is) {
        _ if status.met => {}
        (Rule::Voter(voter), RuleDetails::Voter { status: VoterStatus::Nothing, .. }) => {
            missing.insert(voter);
        }
        (Rule::Voter(_), _) => {}
        (Rule::AtLeast(rule), RuleDetails::AtLeast { of, .. }) => {
            for (rule, node) in rule.elements().iter().zip(of) {
                collect_missing(rule, node, missing);
            }
        }
        (Rule::AtLeast(_), RuleDetails::Voter { .. }) => {}
    }
}

impl Verdict {
    /// Returns the outputs, or `None` if none are accepted.
    pub fn accepted(&self) -> Option<&Outputs> {
        match &self.outcome {
            Outcome::Accepted { outputs } => Some(outputs),
            Outcome::Pending | Outcome::Disputed | Outcome::Untrusted => None,
        }
    }

    /// Returns the voters on the leading side whose feeds are older than the policy allows.
    pub fn stale_voters(&self) -> impl Iterator<Item = &Name> {
        let votes = self.reasoning.sides.iter().take(1).flat_map(|side| &side.votes);
        votes.filter(|vote| vote.stale).map(|vote| &vote.voter)
    }

    /// Returns the votes for outputs other than the accepted ones. If no outputs are accepted,
    /// returns the votes for all sides except the first.
    pub fn dissenters(&self) -> impl Iterator<Item = &Vote> {
        self.reasoning.sides.iter().skip(1).flat_map(|side| &side.votes)
    }
}

impl fmt::Display for Verdict {
    /// Formats the verdict as one line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Reasoning { sides, missing, rule, .. } = &self.reasoning;
        let voters = |side: &Side| list(side.votes.iter().map(|vote| &vote.voter));
        match &self.outcome {
            Outcome::Accepted { .. } => {
                let votes = sides.first().into_iter().flat_map(|side| &side.votes);
                let voters: Vec<_> =
                    votes.filter(|vote| vote.counts).map(|vote| &vote.voter).collect();
                let verb = if voters.len() > 1 { "agree" } else { "agrees" };
                write!(f, "accepted: {} {verb} ({})", list(voters), rule.rule)?;
            }
            Outcome::Pending => {
                write!(f, "pending: needs {}", rule.rule)?;
                if let RuleDetails::AtLeast { have, need, .. } = &rule.is
                    && have < need
                {
                    write!(f, "; has {have}")?;
                }
                if self.stale_voters().next().is_some() {
                    write!(f, "; no recent signature from {}", list(self.stale_voters()))?;
                }
            }
            Outcome::Disputed => {
                f.write_str("disputed: ")?;
                for (n, side) in sides.iter().enumerate() {
                    let separator = if n == 0 { "" } else { " against " };
                    write!(f, "{separator}{}", voters(side))?;
                }
            }
            Outcome::Untrusted => write!(f, "untrusted: none of the rule's builders has voted")?,
        }
        if self.accepted().is_some() && sides.len() > 1 {
            let word = if self.reasoning.alarm { "ALARM: " } else { "" };
            let dissenters: Vec<_> = self.dissenters().map(|vote| &vote.voter).collect();
            write!(f, "; {word}{} got different outputs", list(dissenters))?;
        }
        if !missing.is_empty() {
            write!(f, "; no vote yet from {}", list(missing))?;
        }
        Ok(())
    }
}
