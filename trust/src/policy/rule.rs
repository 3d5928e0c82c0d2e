//! Compiled rules: trees whose leaves are voters.

use std::{collections::BTreeSet, fmt};

use protocol::{name::Name, statement::Platform};
use serde::Serialize;

use super::{VoterTable, list};
use crate::{collections::inserted, roster::EVERYONE};

/// A rule that decides which voters must agree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rule {
    /// One voter.
    Voter(Voter),
    /// A threshold over several rules.
    AtLeast(Box<AtLeast>),
}

/// An attester in the roster, or `self`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Voter {
    pub(super) name: Name,
    pub(super) position: usize,
}

impl Voter {
    /// Returns the voter's name.
    pub fn name(&self) -> &Name {
        &self.name
    }

    /// Returns the voter's position among all voters, in alphabetical order.
    pub(crate) fn position(&self) -> usize {
        self.position
    }
}

/// A threshold over several rules. It is reached if the agreeing voters satisfy enough of these
/// rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AtLeast {
    pub(super) need: usize,
    pub(super) elements: Vec<Rule>,
    pub(super) distinct: BTreeSet<Attribute>,
    pub(super) pool: VoterPool,
    pub(super) name: Option<Name>,
}

/// The elements of an [`AtLeast`], as written in the policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VoterPool {
    /// All attesters in the roster, and `self`.
    Everyone,
    /// The members of a group.
    Group(Name),
    /// A list of rules.
    List,
}

/// An attribute in which a rule may require agreeing voters to differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Attribute {
    /// The operator, according to the roster.
    Operator,
    /// The processor architecture, according to the voter.
    Arch,
    /// The operating system, according to the voter.
    Os,
    /// The WebAssembly engine and its version, according to the voter.
    Engine,
}

impl Attribute {
    /// All attributes.
    pub const ALL: [Self; 4] = [Self::Operator, Self::Arch, Self::Os, Self::Engine];

    /// Returns the name of the attribute, as used in policies.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::Arch => "arch",
            Self::Os => "os",
            Self::Engine => "engine",
        }
    }

    fn value(self, platform: &Platform) -> Option<&Name> {
        match self {
            Self::Operator => None,
            Self::Arch => Some(&platform.arch),
            Self::Os => Some(&platform.os),
            Self::Engine => Some(&platform.engine),
        }
    }
}

impl fmt::Display for Attribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A voter's agreement with one side.
#[derive(Clone, Copy)]
pub(crate) enum Agreement<'a> {
    /// The voter has executed the action on this platform.
    OnPlatform(&'a Platform),
    /// The voter might still agree. Its platform is assumed to differ from every other voter's
    /// platform.
    OnAnyPlatform,
}

/// The progress of an [`AtLeast`] towards its threshold.
pub(crate) struct Tally {
    /// Number of elements that are satisfied.
    pub(crate) have: usize,
    /// For each attribute in which agreeing voters must differ, the number of distinct values among
    /// those voters.
    pub(crate) distinct: Vec<(Attribute, usize)>,
}

impl Rule {
    /// Returns `true` if the rule is satisfied. `agrees` returns a voter's agreement, or
    /// `None` if the voter does not agree. A satisfied rule stays satisfied when another voter
    /// agrees.
    pub(crate) fn met<'a>(
        &self,
        members: &VoterTable,
        agrees: &impl Fn(&Voter) -> Option<Agreement<'a>>,
    ) -> bool {
        match self {
            Self::Voter(voter) => agrees(voter).is_some(),
            Self::AtLeast(rule) if rule.distinct.is_empty() => {
                rule.reaches_threshold(members, agrees)
            }
            Self::AtLeast(rule) => rule.reached(&rule.tally(members, agrees)),
        }
    }

    /// Returns all voters that the rule names.
    pub fn voters(&self) -> BTreeSet<&Voter> {
        inserted(self.leaves())
    }

    /// Returns the voters that the rule names. A voter is returned once per occurrence.
    pub(crate) fn leaves(&self) -> impl Iterator<Item = &Voter> {
        let mut stack = vec![std::slice::from_ref(self).iter()];
        std::iter::from_fn(move || {
            loop {
                match stack.last_mut()?.next() {
                    Some(Self::Voter(voter)) => return Some(voter),
                    Some(Self::AtLeast(rule)) => stack.push(rule.elements.iter()),
                    None => drop(stack.pop()),
                }
            }
        })
    }
}

impl AtLeast {
    /// Returns the number of elements that must be satisfied. The agreeing voters must also have at
    /// least this many different values of each attribute in [`AtLeast::distinct`].
    pub fn need(&self) -> usize {
        self.need
    }

    /// Returns the elements.
    pub fn elements(&self) -> &[Rule] {
        &self.elements
    }

    /// Returns the attributes in which agreeing voters must differ.
    pub fn distinct(&self) -> &BTreeSet<Attribute> {
        &self.distinct
    }

    /// Returns the elements as written in the policy.
    pub fn pool(&self) -> &VoterPool {
        &self.pool
    }

    /// Returns the name of the rule, if the policy gives it one.
    pub fn name(&self) -> Option<&Name> {
        self.name.as_ref()
    }

    pub(crate) fn tally<'a>(
        &self,
        members: &VoterTable,
        agrees: &impl Fn(&Voter) -> Option<Agreement<'a>>,
    ) -> Tally {
        let have = self.elements.iter().filter(|rule| rule.met(members, agrees)).count();
        let distinct = self.distinct.iter().map(|attribute| {
            let mut values: BTreeSet<&Name> = BTreeSet::new();
            let mut on_any_platform = 0;
            for voter in inserted::<_, BTreeSet<_>>(self.elements.iter().flat_map(Rule::leaves)) {
                match (attribute, agrees(voter)) {
                    (_, None) => {}
                    (Attribute::Operator, Some(_)) => {
                        values.insert(&members[voter].operator);
                    }
                    (attribute, Some(Agreement::OnPlatform(platform))) => {
                        values.extend(attribute.value(platform))
                    }
                    (_, Some(Agreement::OnAnyPlatform)) => on_any_platform += 1,
                }
            }
            (*attribute, values.len() + on_any_platform)
        });
        Tally { have, distinct: distinct.collect() }
    }

    /// Returns `true` if enough elements are satisfied. Stops as soon as the result is certain.
    fn reaches_threshold<'a>(
        &self,
        members: &VoterTable,
        agrees: &impl Fn(&Voter) -> Option<Agreement<'a>>,
    ) -> bool {
        let (mut wanted, mut remaining) = (self.need, self.elements.len());
        for rule in &self.elements {
            if wanted == 0 || wanted > remaining {
                break;
            }
            remaining -= 1;
            wanted -= usize::from(rule.met(members, agrees));
        }
        wanted == 0
    }

    pub(crate) fn reached(&self, tally: &Tally) -> bool {
        tally.have >= self.need && tally.distinct.iter().all(|(_, have)| *have >= self.need)
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Voter(voter) => voter.name.fmt(f),
            Self::AtLeast(rule) => rule.fmt(f),
        }
    }
}

impl fmt::Display for AtLeast {
    /// Formats the rule as one line, without nested rules: `2 of 3: alice, bob, friends`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(named) = &self.name {
            write!(f, "{named}: ")?;
        }
        match &self.pool {
            VoterPool::Group(group) => {
                write!(f, "{} of {} in {group}", self.need, self.elements.len())?
            }
            VoterPool::Everyone => {
                write!(f, "{} of {} in {EVERYONE}", self.need, self.elements.len())?
            }
            VoterPool::List => {
                write!(f, "{} of {}", self.need, self.elements.len())?;
                let names: Option<Vec<&Name>> = self.elements.iter().map(Rule::name).collect();
                if let Some(names) = names {
                    write!(f, ": {}", list(names))?;
                }
            }
        }
        for attribute in &self.distinct {
            write!(f, ", with {} different values of `{attribute}`", self.need)?;
        }
        Ok(())
    }
}

impl Rule {
    /// Returns the name, if any, that refers to the whole rule in a policy.
    fn name(&self) -> Option<&Name> {
        match self {
            Self::Voter(voter) => Some(&voter.name),
            Self::AtLeast(rule) => match &**rule {
                AtLeast { name: Some(name), .. } => Some(name),
                AtLeast { pool: VoterPool::Group(group), need: 1, distinct, .. }
                    if distinct.is_empty() =>
                {
                    Some(group)
                }
                _ => None,
            },
        }
    }
}
