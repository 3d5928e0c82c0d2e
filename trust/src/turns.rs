//! The order in which a member builds its group's packages (SPEC §24.5).
//!
//! Turns decide only the order. A member builds its share whatever the others have signed, and in
//! the end everything else. Liars therefore gain nothing by voting first.

use std::{collections::BTreeSet, time::Duration};

use protocol::name::Name;

use crate::{group::Document, policy::Policy};

/// Time without news after which a member's turns pass to the next in line.
pub const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Maximum time for which a member leaves packages to others that keep sending news.
pub const WAIT_MAX: Duration = Duration::from_mins(10);

/// The members of a group, in the ring on which their turns rotate.
#[derive(Debug, Clone)]
pub struct Turns {
    members: Vec<Name>,
    votes_needed: usize,
}

/// The votes on one package.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// The members that have built the package.
    pub voters: BTreeSet<Name>,
    /// `true` if the policy accepts its outputs.
    pub is_accepted: bool,
}

/// The reason to build a package, from most to least urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// The package is in this member's share.
    Share,
    /// The members ahead in line are too few, because some are away.
    Cover,
    /// Members that are at work will probably supply the missing votes.
    Reserve,
    /// The package is accepted, but its voters may have lied.
    Check,
}

impl Turns {
    /// Creates the turns of members that are sorted by name.
    pub fn new(members: Vec<Name>, votes_needed: usize) -> Self {
        Self { members, votes_needed }
    }

    /// Returns the turns of the members that a group's policy names.
    pub fn from_document(document: &Document) -> Self {
        let policy = Policy::compile(&document.terms().policy, document.members(), 0)
            .expect("parsing a document checks this");
        let voters = policy.package_policies().flat_map(|part| part.rule().leaves());
        let members = BTreeSet::from_iter(voters.map(|voter| voter.name().clone()));
        let votes_needed = members.len().saturating_sub(policy.spare_votes());
        Self::new(Vec::from_iter(members), votes_needed)
    }

    /// Returns the members in line for the package at `position` in a set. A ring gives equal
    /// shares. With drawn lots, the whole group would wait for its unluckiest member.
    fn line(&self, position: usize) -> impl Iterator<Item = &Name> {
        let (last, first) = self.members.split_at(position % self.members.len().max(1));
        first.iter().chain(last)
    }

    /// Returns the number of members that are ahead of `member` in that line.
    pub fn place(&self, member: &Name, position: usize) -> usize {
        self.line(position).take_while(|other| *other != member).count()
    }

    /// Returns `true` if the package at `position` is in a member's share.
    pub fn is_share(&self, member: &Name, position: usize) -> bool {
        self.line(position).take(self.votes_needed).any(|other| other == member)
    }

    /// Returns a member's reason to build the package at `position`.
    pub fn duty(
        &self,
        member: &Name,
        position: usize,
        tally: &Tally,
        is_at_work: impl Fn(&Name) -> bool,
    ) -> Duty {
        let ahead = self.line(position).take(self.place(member, position));
        let expected = ahead.filter(|other| !tally.voters.contains(*other) && is_at_work(other));
        let missing = self.votes_needed.saturating_sub(tally.voters.len()).max(1);
        if self.is_share(member, position) {
            Duty::Share
        } else if tally.is_accepted {
            Duty::Check
        } else if expected.count() < missing {
            Duty::Cover
        } else {
            Duty::Reserve
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(letters: &str) -> Vec<Name> {
        letters.chars().map(|letter| Name::new(letter.to_string()).unwrap()).collect()
    }

    #[test]
    fn ring_gives_equal_shares() {
        let turns = Turns::new(names("abcde"), 3);
        for member in names("abcde") {
            assert_eq!((0..20).filter(|position| turns.is_share(&member, *position)).count(), 12);
        }
    }

    #[test]
    fn absent_members_pass_their_turns_on() {
        let turns = Turns::new(names("abcde"), 3);
        for (member, voters, is_accepted, away, expected) in [
            ("a", "cde", true, "", Duty::Share),
            ("d", "", false, "", Duty::Reserve),
            ("d", "a", false, "a", Duty::Reserve),
            ("d", "", false, "a", Duty::Cover),
            ("e", "", false, "a", Duty::Reserve),
            ("e", "c", false, "ab", Duty::Cover),
            ("d", "abc", false, "", Duty::Cover),
            ("e", "abc", true, "", Duty::Check),
        ] {
            let tally = Tally { voters: BTreeSet::from_iter(names(voters)), is_accepted };
            let duty =
                turns.duty(&names(member)[0], 0, &tally, |other| !away.contains(other.as_str()));
            assert_eq!(duty, expected, "{member} with the votes of `{voters}`, and `{away}` away");
        }
    }
}
