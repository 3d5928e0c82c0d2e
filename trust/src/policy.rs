//! Policies (SPEC §14): the rules that decide which voters, and how many, must agree.
//!
//! ```text
//! `policy` of the configuration (JSON), Roster, now ── compile ──▶ Policy
//! Policy ── for_package ──▶ PackagePolicy ──▶ verdict.rs
//! ```
//!
//! A rule is a name, or a threshold over several rules. It may contain the names of voters, groups
//! and other rules. The compiler expands groups and named rules, so [`crate::verdict::judge`]
//! receives a tree whose leaves are voters. In this tree, every threshold can be reached, and no
//! voter is accidentally counted twice.
//!
//! Three features are deliberately left out: weights, negation, and percentages of the voters that
//! have voted. Without negation, a satisfied rule stays satisfied when another voter agrees.

mod agreed;
mod compile;
mod rule;
#[doc(hidden)]
pub mod words;

use std::{collections::BTreeSet, fmt, ops::Index, time::Duration};

use protocol::{glob::Glob, name::Name};
use serde::Serialize;
use serde_json::Value;

pub use crate::preset::{Dissent, Preset, ProofRule};
use crate::{
    date::Day,
    ledger::Voters,
    roster::{self, Roster, did_you_mean},
    voter_index::VoterIndex,
};
pub(crate) use compile::MINE;
pub(crate) use rule::Agreement;
pub use rule::{AtLeast, Attribute, Rule, Voter, VoterPool};

/// The conditions under which outputs are accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Terms {
    rule: Rule,
    dissent: Dissent,
    execution_proof: ProofRule,
    /// The preset that the rule comes from, if any.
    preset: Option<Preset>,
}

/// Information about one voter. Rules can name any attester in the roster, and `self`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VoterInfo {
    /// The operator that controls the voter.
    pub(crate) operator: Name,
    /// `true` if the voter can no longer vote.
    pub(crate) expired: bool,
}

/// All voters that rules may name, indexed by position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VoterTable {
    pub(crate) voter_index: VoterIndex,
    infos: Vec<VoterInfo>,
    own_position: usize,
}

impl VoterTable {
    fn from_roster(roster: &Roster, now: u64) -> Self {
        let voter_index = VoterIndex::from_roster(roster);
        let info = |name: &Name| match roster.get(name) {
            Some(attester) => {
                let operator = attester.operator.clone().unwrap_or_else(|| name.clone());
                VoterInfo { operator, expired: attester.expired(now) }
            }
            None => {
                let own = roster
                    .own
                    .as_ref()
                    .map(|(name, attester)| attester.operator.as_ref().unwrap_or(name));
                VoterInfo {
                    operator: own.cloned().unwrap_or_else(roster::self_name),
                    expired: false,
                }
            }
        };
        let infos = voter_index.names().map(info).collect();
        let own_position =
            voter_index.position(&roster::self_name()).expect("the index contains `self`");
        Self { voter_index, infos, own_position }
    }

    /// Returns the position of `self`.
    pub(crate) fn own_position(&self) -> usize {
        self.own_position
    }

    pub(crate) fn voter(&self, name: &Name) -> Option<Voter> {
        self.voter_index.position(name).map(|position| Voter { name: name.clone(), position })
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&Name, &VoterInfo)> {
        self.voter_index.names().zip(&self.infos)
    }
}

impl Index<&Voter> for VoterTable {
    type Output = VoterInfo;

    fn index(&self, voter: &Voter) -> &VoterInfo {
        &self.infos[voter.position]
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Override {
    package: Glob,
    terms: Terms,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Exemption {
    package: Glob,
    rule: Rule,
    until: String,
    last_day: Day,
    why: String,
}

/// A compiled policy. Every rule can be satisfied by the voters in the roster that was used for
/// compilation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    terms: Terms,
    overrides: Vec<Override>,
    /// Exemptions that have not expired yet.
    exemptions: Vec<Exemption>,
    voters: VoterTable,
    notes: Vec<Note>,
    /// Maximum age of a voter's feed.
    fresh: Option<Duration>,
    now: u64,
    agreed: Option<Box<agreed::Agreed>>,
    /// `true` if an execution on this machine is only a vote, and does not replace the rule.
    is_binding: bool,
}

/// A note for the policy's owner about something that may be unintended, but is not an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Note {
    /// The preset accepts only this machine's own builds because the roster has too few attesters.
    OnlySelf {
        /// Location in the policy, such as `policy.overrides[2]`.
        at: String,
        /// The preset.
        preset: Preset,
        /// Number of attesters in the roster.
        attesters: usize,
    },
    /// The rule cannot be satisfied without this machine's own build.
    NeedsSelf {
        /// Location in the policy.
        at: String,
    },
    /// The rule cannot be satisfied because too many of its voters have expired.
    Expired {
        /// Location in the policy.
        at: String,
        /// The expired voters that the rule names.
        expired: Vec<Name>,
    },
    /// An exemption has expired and no longer applies.
    ExemptionOver {
        /// Location in the policy.
        at: String,
        /// Pattern that matches the packages covered by the exemption.
        package: String,
        /// Last day of the exemption.
        until: String,
    },
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OnlySelf { at, preset, attesters } => {
                write!(f, "{at}: `{preset}` accepts only this machine's own builds, because ")?;
                match attesters {
                    1.. if *preset == Preset::Solo => f.write_str("the group `mine` is empty"),
                    0 => f.write_str("the roster is empty"),
                    1 => f.write_str("the roster has only one builder"),
                    n => write!(f, "the roster has only {n} builders"),
                }
            }
            Self::NeedsSelf { at } => {
                write!(f, "{at}: cannot be met without this machine's own build")
            }
            Self::Expired { at, expired } => {
                write!(
                    f,
                    "{at}: cannot be met, because these builders have expired: {}",
                    list(expired)
                )
            }
            Self::ExemptionOver { at, package, until } => {
                write!(f, "{at}: the exemption for `{package}` ended on {until}")
            }
        }
    }
}

/// Joins names for a message. After the eighth name, only the number of remaining names is given.
pub(crate) fn list<'n>(names: impl IntoIterator<Item = &'n Name>) -> String {
    let names: Vec<&str> = names.into_iter().map(Name::as_str).collect();
    match names.len() {
        0..=8 => names.join(", "),
        n => format!("{} and {} more", names[..8].join(", "), n - 8),
    }
}

/// An error in a policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{at}: {fault}")]
pub struct PolicyError {
    /// Location of the error, such as `policy.rules.core.of[2]`.
    pub at: String,
    /// The error at this location.
    pub fault: PolicyFault,
}

/// The kind of error in a policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PolicyFault {
    /// A value has the wrong type, or is not one of the allowed keywords.
    #[error("expected {expected}, found {found}")]
    Expected {
        /// The expected value.
        expected: &'static str,
        /// The value in the policy.
        found: String,
    },
    /// No preset has this name.
    #[error("unknown preset `{name}`{}", did_you_mean(.meant))]
    UnknownPreset {
        /// The unknown name.
        name: String,
        /// The most similar preset name, if any.
        meant: Option<String>,
    },
    /// A field is unknown.
    #[error("unknown field `{field}`{}", did_you_mean(.meant))]
    UnknownField {
        /// Name of the field.
        field: String,
        /// The most similar field name, if any.
        meant: Option<String>,
    },
    /// A required field is missing.
    #[error("the field `{0}` is missing")]
    MissingField(&'static str),
    /// Two mutually exclusive fields are used together.
    #[error("`{0}` and `{1}` cannot be used together")]
    ConflictingFields(&'static str, &'static str),
    /// No attester, group or rule has this name.
    #[error("unknown builder, group or rule `{name}`{}", did_you_mean(.meant))]
    UnknownName {
        /// The unknown name.
        name: String,
        /// The most similar name, if any.
        meant: Option<String>,
    },
    /// A rule's name already has another meaning.
    #[error("the rule `{name}` has the same name as {other}")]
    Ambiguous {
        /// Name of the rule.
        name: String,
        /// Description of the other meaning.
        other: &'static str,
    },
    /// A preset name is used inside a rule.
    #[error("`{0}` is a preset and cannot be part of a rule")]
    PresetInRule(Preset),
    /// `everyone` is used as a standalone rule, but needs a threshold.
    #[error("`everyone` must be used with `atLeast`, as in {{ atLeast: 1, of: 'everyone' }}")]
    EveryoneWithoutThreshold,
    /// The name in `of` is not the name of a group.
    #[error("expected a list, a group or `everyone`, found `{0}`")]
    NotAGroup(String),
    /// The threshold is zero, so the rule would always be satisfied.
    #[error("must be at least 1, because 0 would accept any outputs")]
    ZeroThreshold,
    /// The rule has no elements.
    #[error("`of` is empty")]
    NoElements,
    /// The threshold is higher than the number of elements.
    #[error("at least {need} of {of} can never be met")]
    TooHigh {
        /// The threshold.
        need: u64,
        /// Number of elements.
        of: usize,
    },
    /// The rule requires more distinct operators than there are among its voters.
    #[error("needs at least {need} operators, but its builders have only {of}")]
    TooFewOperators {
        /// Number of required operators.
        need: usize,
        /// Number of distinct operators among the voters.
        of: usize,
    },
    /// A voter appears in two elements and would be counted twice.
    #[error(
        "`{voter}` is in elements {first} and {second}, and would be counted twice; use \
         `atLeast: 'all'` to require each element separately"
    )]
    DuplicateVoter {
        /// Name of the voter.
        voter: Name,
        /// One-based position of the first element.
        first: usize,
        /// One-based position of the second element.
        second: usize,
    },
    /// A rule with `distinct` contains a nested rule.
    #[error("with `distinct`, `of` can contain only builders and groups")]
    DistinctNested,
    /// Named rules refer to each other in a cycle.
    #[error("rules refer to each other: {}", .0.join(" → "))]
    Cycle(Vec<String>),
    /// Rules are nested too deeply.
    #[error("rules are nested deeper than {limit}", limit = crate::limits::RULE_DEPTH_MAX)]
    TooDeep,
    /// The policy has too many rules.
    #[error("more than {limit} rules, after each name is replaced by its rule", limit = crate::limits::RULE_NODES_MAX)]
    TooManyRules,
    /// A list has too many elements.
    #[error("{found} elements, but at most {limit} are allowed", limit = crate::limits::RULES_MAX)]
    TooManyElements {
        /// Number of elements.
        found: usize,
    },
    /// The name of a rule is invalid.
    #[error(transparent)]
    InvalidName(protocol::name::NameError),
    /// A package pattern is invalid.
    #[error(transparent)]
    InvalidPattern(protocol::glob::GlobError),
    /// A date is invalid.
    #[error("expected a date such as `2027-01-31`, found `{0}`")]
    InvalidDate(String),
    /// The reason for an exemption is empty, too long, or contains characters that could control a
    /// terminal.
    #[error("expected a reason of 1 to {limit} bytes without control characters", limit = crate::limits::NOTE_BYTES_MAX)]
    InvalidReason,
}

/// Identifies the part of a policy that applies to a package.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PolicySection {
    current: Part,
    /// The part of the agreed rule, if there is one.
    agreed: Part,
}

/// The indexes of an override and of an exemption.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Part {
    overriding: Option<usize>,
    exemption: Option<usize>,
}

/// The part of a policy that applies to one package.
#[derive(Debug, Clone, Copy)]
pub struct PackagePolicy<'p> {
    policy: &'p Policy,
    section: PolicySection,
}

/// The part of a policy that a rule comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum RuleSource {
    /// The general rule of the policy.
    Everything,
    /// An override for the package.
    Override {
        /// Zero-based index in the list of overrides.
        index: usize,
        /// The pattern that matches the package.
        package: String,
    },
    /// An exemption for the package.
    Exemption {
        /// The pattern that matches the package.
        package: String,
        /// Last day of the exemption.
        until: String,
        /// The reason for the exemption.
        why: String,
    },
}

impl Policy {
    /// Compiles a policy.
    ///
    /// `policy` is the value of the field `policy` in the configuration, which is either the name
    /// of a preset or an object. `now` is in seconds since the Unix epoch.
    ///
    /// # Errors
    ///
    /// Returns the first violation of SPEC §14. Except for [`Preset::Strict`], a preset does not
    /// fail if the roster has too few attesters. Instead, it accepts only this machine's own
    /// builds, and adds a [`Note`].
    pub fn compile(policy: &Value, roster: &Roster, now: u64) -> Result<Self, PolicyError> {
        compile::Compiler::new(roster, now).policy(policy)
    }

    /// Returns the default policy, which is [`Preset::Majority`].
    pub fn default_for(roster: &Roster, now: u64) -> Self {
        let value = Value::from(Preset::Majority.name());
        Self::compile(&value, roster, now).expect("`majority` compiles with every roster")
    }

    /// Describes everything that outcomes depend on, apart from the claims. The passing of time
    /// changes the description only when a voter, a feed or an exemption expires.
    pub fn conditions(&self, voters: &Voters) -> String {
        let since = self.fresh.map_or(u64::MAX, |age| self.now.saturating_sub(age.as_secs()));
        let mut timeless = Self { now: 0, ..self.clone() };
        let agreed = timeless.agreed.as_mut().map(|agreed| {
            let conditions = agreed.policy.conditions(voters);
            agreed.policy.now = 0;
            conditions
        });
        format!("{timeless:?} {:?} {agreed:?}", voters.without_times(since))
    }

    /// Returns the part of the policy that applies to a package. The first exemption whose pattern
    /// matches sets the rule. Everything else comes from the first override whose pattern matches
    /// or, if there is none, from the general part.
    pub fn for_package(&self, package: &Name) -> PackagePolicy<'_> {
        let agreed = self.agreed.as_ref().map(|agreed| agreed.policy.part(package));
        let section =
            PolicySection { current: self.part(package), agreed: agreed.unwrap_or_default() };
        PackagePolicy { policy: self, section }
    }

    fn part(&self, package: &Name) -> Part {
        let package = package.as_str().as_bytes();
        let exemption = self.exemptions.iter().position(|e| e.package.matches(package));
        let overriding = self.overrides.iter().position(|o| o.package.matches(package));
        Part { overriding, exemption }
    }

    /// Returns `true` if any part of the policy requires [`ProofRule::Known`]. The verdict then
    /// depends on earlier execution proof checks ([`crate::ledger::CheckedProofs`]).
    pub fn needs_checked_proofs(&self) -> bool {
        let terms = std::iter::once(&self.terms).chain(self.overrides.iter().map(|o| &o.terms));
        terms.map(|terms| terms.execution_proof).any(|proof| proof == ProofRule::Known)
            || self.agreed.as_ref().is_some_and(|agreed| agreed.policy.needs_checked_proofs())
    }

    /// Returns the voters that could vote, but whose feeds are older than the policy allows.
    pub fn stale(&self, voters: &Voters) -> Vec<&Name> {
        let is_stale = |name: &&Name| {
            !voters.ineligible().contains_key(*name) && self.is_stale(name, voters.as_of(name))
        };
        self.voters.voter_index.names().filter(is_stale).collect()
    }

    fn is_stale(&self, voter: &Name, as_of: Option<u64>) -> bool {
        let is_older = |age: Duration| as_of < Some(self.now.saturating_sub(age.as_secs()));
        self.fresh.is_some_and(is_older) && voter.as_str() != roster::SELF
    }

    /// Returns `true` if the voters that are eligible and fresh can satisfy the general rule.
    pub fn has_quorum(&self, voters: &Voters) -> bool {
        self.terms.rule.met(&self.voters, &|Voter { name, .. }| {
            let counts =
                !voters.ineligible().contains_key(name) && !self.is_stale(name, voters.as_of(name));
            counts.then_some(Agreement::OnAnyPlatform)
        })
    }

    /// Returns a number of votes that satisfies every rule, whichever voters cast them.
    pub fn sufficient_votes(&self) -> usize {
        self.voters.infos.len().saturating_sub(self.spare_votes())
    }

    /// Returns the number of voters that every rule can do without.
    pub(crate) fn spare_votes(&self) -> usize {
        let spare = |part: PackagePolicy<'_>| match part.rule() {
            Rule::AtLeast(rule) if rule.distinct.is_empty() => rule.elements.len() - rule.need,
            _ => 0,
        };
        self.package_policies().map(spare).min().unwrap_or(0)
    }

    /// Returns the notes for the policy's owner.
    pub fn notes(&self) -> &[Note] {
        &self.notes
    }

    /// Returns all parts of the policy: the general part, the overrides and the exemptions. An
    /// exemption is returned once for each override that can apply to the same package. The result
    /// of [`Policy::for_package`] is always one of these parts.
    pub fn package_policies(&self) -> impl Iterator<Item = PackagePolicy<'_>> {
        let overrides = (0..self.overrides.len()).map(|n| (Some(n), None));
        let exemptions = (0..self.exemptions.len()).flat_map(|exemption| {
            let overrides = self.overrides_with(&self.exemptions[exemption].package);
            overrides.into_iter().map(move |overriding| (overriding, Some(exemption)))
        });
        std::iter::once((None, None)).chain(overrides).chain(exemptions).map(
            |(overriding, exemption)| PackagePolicy {
                policy: self,
                section: PolicySection {
                    current: Part { overriding, exemption },
                    agreed: Part::default(),
                },
            },
        )
    }

    /// Returns the overrides that can apply to packages that match `pattern`. `None` means that no
    /// override applies.
    fn overrides_with(&self, pattern: &Glob) -> Vec<Option<usize>> {
        let mut found = Vec::new();
        for (n, overriding) in self.overrides.iter().enumerate() {
            if overriding.package.overlaps(pattern) {
                found.push(Some(n));
            }
            if overriding.package.covers(pattern) {
                return found;
            }
        }
        found.push(None);
        found
    }
}

#[doc(hidden)]
impl Policy {
    /// Returns a policy that this machine's own executions must satisfy too.
    #[must_use]
    pub fn binding(self) -> Self {
        Self { is_binding: true, ..self }
    }

    /// Returns a policy under which votes count however old their feeds are.
    #[must_use]
    pub fn ageless(mut self) -> Self {
        self.fresh = None;
        self.agreed.iter_mut().for_each(|agreed| agreed.policy.fresh = None);
        self
    }

    /// Returns `true` if voters who satisfy the policy for the last step of a package also satisfy it
    /// for all earlier steps that they have executed.
    pub fn is_uniform(&self) -> bool {
        fn ignores_platforms(rule: &Rule) -> bool {
            let Rule::AtLeast(rule) = rule else { return true };
            rule.distinct.iter().all(|attribute| *attribute == Attribute::Operator)
                && rule.elements.iter().all(ignores_platforms)
        }

        self.overrides.is_empty()
            && self.exemptions.is_empty()
            && matches!(self.terms.execution_proof, ProofRule::Any | ProofRule::Present)
            && ignores_platforms(&self.terms.rule)
            && self.agreed.as_ref().is_none_or(|agreed| agreed.policy.is_uniform())
    }

    /// Returns `true` if the general rule, or the agreed one, counts only votes with an execution proof.
    pub(crate) fn needs_proofs(&self) -> bool {
        self.terms.execution_proof != ProofRule::Any
            || self.agreed.as_ref().is_some_and(|agreed| agreed.policy.needs_proofs())
    }

    /// Returns the number of independent parties among some voters.
    pub fn count_operators<'n>(&self, voters: impl IntoIterator<Item = &'n Name>) -> usize {
        let known = voters.into_iter().filter_map(|name| self.voters.voter(name));
        BTreeSet::from_iter(known.map(|voter| &self.voters[&voter].operator)).len()
    }
}

impl<'p> PackagePolicy<'p> {
    pub(crate) fn is_binding(&self) -> bool {
        self.policy.is_binding
    }

    fn terms(&self) -> &'p Terms {
        self.section
            .current
            .overriding
            .map_or(&self.policy.terms, |n| &self.policy.overrides[n].terms)
    }

    /// Returns the rule for the package.
    pub fn rule(&self) -> &'p Rule {
        match self.section.current.exemption {
            Some(n) => &self.policy.exemptions[n].rule,
            None => &self.terms().rule,
        }
    }

    /// Returns the effect of dissent.
    pub fn dissent(&self) -> Dissent {
        self.terms().dissent
    }

    /// Returns the requirement for execution proofs.
    pub fn execution_proof(&self) -> ProofRule {
        self.terms().execution_proof
    }

    /// Returns the maximum age of a voter's feed, if the policy sets such a limit.
    pub fn fresh(&self) -> Option<Duration> {
        self.policy.fresh
    }

    /// Returns `true` if a feed that was last known to be complete at `as_of` is too old.
    pub(crate) fn is_stale(&self, voter: &Name, as_of: Option<u64>) -> bool {
        self.policy.is_stale(voter, as_of)
    }

    /// Returns the preset that the rule comes from, if any.
    pub fn preset(&self) -> Option<Preset> {
        if self.section.current.exemption.is_some() { None } else { self.terms().preset }
    }

    /// Returns the part of the policy that the rule comes from.
    pub fn source(&self) -> RuleSource {
        if let Some(exemption) = self.section.current.exemption.map(|n| &self.policy.exemptions[n])
        {
            let (package, until) = (exemption.package.as_str().into(), exemption.until.clone());
            return RuleSource::Exemption { package, until, why: exemption.why.clone() };
        }
        match self.section.current.overriding {
            Some(index) => RuleSource::Override {
                index,
                package: self.policy.overrides[index].package.as_str().into(),
            },
            None => RuleSource::Everything,
        }
    }

    /// Returns the pattern of the override that applies, if any. If an exemption also applies, the
    /// override sets only the effect of dissent and the requirement for execution proofs.
    pub fn overriding(&self) -> Option<&'p str> {
        self.section.current.overriding.map(|n| self.policy.overrides[n].package.as_str())
    }

    pub(crate) fn voters(&self) -> &'p VoterTable {
        &self.policy.voters
    }

    /// Returns an identifier for this part of the policy. Packages with the same identifier have
    /// the same rules.
    pub(crate) fn section(&self) -> PolicySection {
        self.section
    }
}
