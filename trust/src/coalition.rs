//! Coalitions (SPEC §15.5): operators that together could make this machine accept wrong outputs.
//!
//! The smallest coalition depends only on the policy's rule. If the coalition's members all claimed
//! the same wrong outputs, and no other voter had voted, the outputs would be accepted. An operator
//! controls all keys that the roster assigns to it.
//!
//! Voters report their own architecture, engine and operating system, so a liar can report
//! anything. Rules that require different platforms therefore protect against bugs on one platform,
//! but not against liars. The search ignores these requirements.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    derivation::{Derivation, Fetch, Input, Kind},
    id::{DerivationId, NarHash},
    name::Name,
    output::{Output, Outputs},
};
use serde::Serialize;

use crate::{
    collections::inserted,
    ledger::{Claims, CountedVote, Ineligible},
    limits,
    policy::{Agreement, PackagePolicy, Policy, PolicySection, ProofRule, Rule, VoterTable},
    roster::SELF,
    verdict::{Outcome, decide},
};

/// The smallest coalition that could make this machine accept wrong outputs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Exposure {
    /// No coalition is large enough, because this machine accepts only the results of its own
    /// executions.
    Nobody,
    /// These operators could deceive this machine by colluding. There may be other coalitions of
    /// the same size.
    Coalition {
        /// The operators.
        operators: BTreeSet<Name>,
        /// All voters that these operators control.
        voters: BTreeSet<Name>,
        /// `true` if no smaller coalition exists. `false` if the search was stopped early, so there
        /// may be a smaller one.
        smallest: bool,
    },
}

impl Exposure {
    /// Returns the number of operators, or `None` if no coalition is large enough.
    pub fn size(&self) -> Option<usize> {
        match self {
            Self::Nobody => None,
            Self::Coalition { operators, .. } => Some(operators.len()),
        }
    }
}

/// Finds the smallest coalition that could make this machine accept wrong outputs for a package.
/// The search assumes that there are no votes for the action yet, not even from this machine.
///
/// `ineligible` contains the voters that cannot vote ([`Claims::ineligible`]). The result is exact,
/// unless the search needs more than [`limits::COALITION_STEPS_MAX`] steps.
pub fn who_can_fool(
    package_policy: &PackagePolicy<'_>,
    ineligible: &BTreeMap<Name, Ineligible>,
) -> Exposure {
    if package_policy.execution_proof() == ProofRule::Verified {
        // This machine can verify a proof only by executing the action, and then it knows the
        // correct outputs and cannot be deceived.
        return Exposure::Nobody;
    }
    let mut search = Search::new(package_policy.rule(), package_policy.voters(), ineligible);
    let all: Vec<usize> = search.classes.iter().map(Vec::len).collect();
    if !search.met(&all) {
        return Exposure::Nobody;
    }
    let (chosen, smallest) = search.smallest(all);
    let operators = search.chosen_operators(&chosen);
    let operators: BTreeSet<Name> = inserted(operators.into_iter().cloned());
    let voters = search.operator_of.iter().filter(|(_, operator)| operators.contains(**operator));
    let voters = voters.map(|(name, _)| (*name).clone()).collect();
    Exposure::Coalition { operators, voters, smallest }
}

/// Returns the package with the smallest coalition, or the first such package in case of a tie.
/// Returns `None` if there are no packages, or if no coalition is large enough for any of them.
///
/// `packages` should contain every package in a closure, because wrong outputs from one package can
/// affect everything that is built from it.
pub fn weakest_package<'n>(
    policy: &Policy,
    packages: impl IntoIterator<Item = &'n Name>,
    ineligible: &BTreeMap<Name, Ineligible>,
) -> Option<(&'n Name, Exposure)> {
    let mut exposures: BTreeMap<PolicySection, Exposure> = BTreeMap::new();
    let mut weakest: Option<(&Name, Exposure)> = None;
    for package in packages {
        let package_policy = policy.for_package(package);
        let exposure = exposures
            .entry(package_policy.section())
            .or_insert_with(|| who_can_fool(&package_policy, ineligible));
        let Some(size) = exposure.size() else { continue };
        if weakest
            .as_ref()
            .and_then(|(_, smallest)| smallest.size())
            .is_none_or(|min_size| size < min_size)
        {
            weakest = Some((package, exposure.clone()));
        }
    }
    weakest
}

/// Returns the fetched files that the executed programs come from, sorted by location. This covers
/// every program that a step in `derivations` runs, such as a compiler or an interpreter. A file
/// can be the program itself, or an archive or source code from which the program was built.
///
/// All builders execute the same programs, so their agreement does not protect against a malicious
/// program. No policy can remove this risk.
pub fn executed_files(derivations: &BTreeMap<DerivationId, Derivation>) -> Vec<&Fetch> {
    let mut left = Vec::new();
    for derivation in derivations.values() {
        let Kind::Build(build) = derivation.kind() else { continue };
        for step in &build.recipe.steps {
            let input = step.run.in_input().and_then(|(name, _)| build.inputs.get(name));
            match input {
                Some(Input::Output { derivation, .. }) => left.push(*derivation),
                Some(Input::Nar(_)) => {}
                // An earlier step wrote the program, and may have used any input to do so.
                None => left.extend(derivation.dependencies()),
            }
        }
    }
    let (mut seen, mut files) = (BTreeSet::new(), Vec::new());
    while let Some(id) = left.pop() {
        let Some(derivation) = derivations.get(&id).filter(|_| seen.insert(id)) else { continue };
        match derivation.kind() {
            Kind::Fetch(fetch) => files.push(fetch),
            Kind::Build(_) => left.extend(derivation.dependencies()),
        }
    }
    files.sort_by(|one, other| one.locations.cmp(&other.locations));
    files
}

/// The influence of one voter on the outcome of one action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct VoterImpact {
    /// Zero-based index of the action.
    pub index: usize,
    /// The current outcome.
    pub now: Outcome,
    /// The outcome without the voter's vote.
    pub absent: Outcome,
    /// The outcome if the voter's vote were for different outputs.
    pub wrong: Outcome,
}

/// Returns all actions whose accepted outputs depend on one voter. These are the actions for which
/// the accepted outputs would differ if the voter had not voted, or had voted for outputs that no
/// other voter claims. Actions without any votes are omitted, because [`who_can_fool`] covers them.
/// A voter that cannot vote has no influence beyond the vote of its earlier keys, if any.
pub fn voter_impacts<'a>(
    voter: &Name,
    actions: impl IntoIterator<Item = (&'a Claims, PackagePolicy<'a>)>,
) -> Vec<VoterImpact> {
    let accepted = |outcome: &Outcome| match outcome {
        Outcome::Accepted { outputs } => Some(outputs.clone()),
        Outcome::Pending | Outcome::Disputed | Outcome::Untrusted => None,
    };
    let mut impacts = Vec::new();
    for (index, (claims, package_policy)) in actions.into_iter().enumerate() {
        // If the voter can still vote, any other vote serves as the template for the wrong one.
        let any_vote = || {
            let (_, claim) = claims.votes().next()?;
            (!claims.ineligible.contains_key(voter)).then_some(claim)
        };
        let Some(vote) = claims.vote(voter).or_else(any_vote) else { continue };
        let wrong_vote =
            CountedVote { outputs: unclaimed_outputs(claims, &vote.outputs), ..vote.clone() };
        let (without, with) =
            (claims.with_vote(voter, None), claims.with_vote(voter, Some(wrong_vote)));
        let (now, absent, wrong) = (
            decide(claims, &package_policy),
            decide(&without, &package_policy),
            decide(&with, &package_policy),
        );
        if accepted(&absent) != accepted(&now) || accepted(&wrong) != accepted(&now) {
            impacts.push(VoterImpact { index, now, absent, wrong });
        }
    }
    impacts
}

/// Returns outputs that have the same names as `like`, but that no voter has voted for.
fn unclaimed_outputs(claims: &Claims, like: &Outputs) -> Outputs {
    let mut outputs = like.clone();
    // The loop tries more hashes than there are votes, so at least one hash has no vote.
    for n in 0..=claims.votes().len() as u64 {
        if claims.votes().all(|(_, claim)| claim.outputs != outputs) {
            break;
        }
        let mut hash = [0; 32];
        hash[..8].copy_from_slice(&n.to_le_bytes());
        for Output { nar, .. } in outputs.values_mut() {
            *nar = NarHash::from_bytes(hash);
        }
    }
    outputs
}

/// The search for the smallest coalition.
///
/// Operators whose voters appear in the same positions in the rule are interchangeable and form a
/// class. The search only decides how many operators from each class take part.
struct Search<'a> {
    rule: &'a Rule,
    voters: &'a VoterTable,
    /// Voters that can vote, with their operators.
    operator_of: BTreeMap<&'a Name, &'a Name>,
    classes: Vec<Vec<&'a Name>>,
    /// Number of rules in the tree.
    rule_size: usize,
    /// Number of rules visited so far.
    steps: usize,
}

impl<'a> Search<'a> {
    fn new(
        rule: &'a Rule,
        voters: &'a VoterTable,
        ineligible: &BTreeMap<Name, Ineligible>,
    ) -> Self {
        let operator_of: BTreeMap<&Name, &Name> = voters
            .iter()
            .filter(|(name, member)| {
                name.as_str() != SELF && !member.expired && !ineligible.contains_key(*name)
            })
            .map(|(name, member)| (name, &member.operator))
            .collect();
        // For each operator, the rules that directly contain its voters, with the number of voters
        // in each rule.
        let mut places: BTreeMap<&Name, BTreeMap<usize, usize>> = BTreeMap::new();
        let (mut stack, mut rule_size) = (vec![(rule, 0)], 0);
        while let Some((rule, above)) = stack.pop() {
            rule_size += 1;
            match rule {
                Rule::Voter(voter) => {
                    if let Some(operator) = operator_of.get(voter.name()) {
                        *places.entry(operator).or_default().entry(above).or_default() += 1;
                    }
                }
                Rule::AtLeast(rule) => {
                    stack.extend(rule.elements().iter().map(|rule| (rule, rule_size)))
                }
            }
        }
        let mut classes: BTreeMap<BTreeMap<usize, usize>, Vec<&Name>> = BTreeMap::new();
        for (operator, places) in places {
            classes.entry(places).or_default().push(operator);
        }
        Self {
            rule,
            voters,
            operator_of,
            classes: classes.into_values().collect(),
            rule_size,
            steps: 0,
        }
    }

    fn chosen_operators(&self, chosen: &[usize]) -> BTreeSet<&'a Name> {
        self.classes.iter().zip(chosen).flat_map(|(class, n)| class[..*n].iter().copied()).collect()
    }

    /// Returns `true` if a coalition with the given number of operators from each class is large
    /// enough. Its members report whatever platform the rule requires.
    fn met(&mut self, chosen: &[usize]) -> bool {
        self.steps += self.rule_size;
        let operators = self.chosen_operators(chosen);
        self.rule.met(self.voters, &|voter| {
            let operator = self.operator_of.get(voter.name())?;
            operators.contains(*operator).then_some(Agreement::OnAnyPlatform)
        })
    }

    /// Returns the smallest sufficient number of operators from each class. Also returns `true` if
    /// no smaller coalition exists. `all` must be sufficient.
    fn smallest(&mut self, all: Vec<usize>) -> (Vec<usize>, bool) {
        let mut counts = all;
        // First, remove operators until every remaining one is needed.
        for class in 0..counts.len() {
            while counts[class] > 0 {
                counts[class] -= 1;
                if !self.met(&counts) {
                    counts[class] += 1;
                    break;
                }
            }
        }
        // Then, try all smaller sizes in ascending order.
        for size in 1..counts.iter().sum() {
            match self.find_coalition(&mut Vec::new(), size) {
                SearchResult::Enough(chosen) => return (chosen, true),
                SearchResult::Nothing => {}
                SearchResult::TooLong => return (counts, false),
            }
        }
        (counts, true)
    }

    /// Searches for a coalition that extends `chosen` by `remaining` additional operators. These
    /// operators come from the classes that `chosen` does not cover yet.
    fn find_coalition(&mut self, chosen: &mut Vec<usize>, remaining: usize) -> SearchResult {
        if self.steps >= limits::COALITION_STEPS_MAX {
            return SearchResult::TooLong;
        }
        let class = chosen.len();
        // Stop if the rule is not satisfied even by the maximum number of operators from every
        // remaining class.
        let rest: Vec<usize> =
            self.classes[class..].iter().map(|class| class.len().min(remaining)).collect();
        let maximum = [chosen.as_slice(), &rest].concat();
        if !self.met(&maximum) {
            return SearchResult::Nothing;
        }
        if rest.iter().sum::<usize>() == remaining {
            return SearchResult::Enough(maximum);
        }
        let Some(next) = self.classes.get(class) else { return SearchResult::Nothing };
        for n in (0..=next.len().min(remaining)).rev() {
            chosen.push(n);
            let found = self.find_coalition(chosen, remaining - n);
            chosen.pop();
            match found {
                SearchResult::Nothing => {}
                SearchResult::Enough(_) | SearchResult::TooLong => return found,
            }
        }
        SearchResult::Nothing
    }
}

/// The result of a search.
enum SearchResult {
    Enough(Vec<usize>),
    Nothing,
    TooLong,
}
