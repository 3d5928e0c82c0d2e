//! The invariants of the ledger. Tests, fuzzing and simulations check them.

use std::collections::{BTreeMap, BTreeSet};

use protocol::name::Name;

use super::{Claims, ExcludedClaim, ExclusionReason, Ineligible, Owner, ProofStatus, Voters};
use crate::{limits, roster::SELF};

impl Voters {
    /// Panics if an invariant does not hold.
    pub fn check(&self) {
        for (key, owner) in &self.keys {
            let Owner { name, position, predecessors, ineligible, .. } = owner;
            assert_eq!(
                self.voter_index.name(*position),
                name,
                "{key} has another voter's position"
            );
            assert!(*predecessors <= limits::SUCCESSIONS_MAX, "`{name}` has too many keys");
            let listed = self.ineligible.get(name);
            // An expired voter is always listed as expired, regardless of the status of its keys.
            if !matches!(listed, Some(Ineligible::Expired { .. })) {
                assert_eq!(
                    listed.filter(|reason| reason.excludes_all()),
                    ineligible.as_ref(),
                    "{key}"
                );
            }
        }
        for (name, reason) in &self.ineligible {
            assert!(self.voter_index.position(name).is_some(), "`{name}` is not a voter");
            match reason {
                Ineligible::SameAs { other } => {
                    assert_ne!(name.as_str(), SELF, "`self` has no vote under its own name");
                    let reason = self.ineligible.get(other);
                    let votes_elsewhere = matches!(reason, Some(Ineligible::SameAs { .. }));
                    assert!(
                        !votes_elsewhere,
                        "`{name}` votes as `{other}`, which votes as another"
                    );
                }
                Ineligible::Expired { .. } => assert_ne!(name.as_str(), SELF, "`self` has expired"),
                Ineligible::TooManySuccessors | Ineligible::Invalidated(_) => {}
            }
        }
    }
}

impl Claims {
    /// Panics if an invariant does not hold. The invariants hold for the result of
    /// [`Voters::claims`], but not always for the result of [`Claims::with_vote`].
    pub fn check(&self) {
        self.check_votes();
        self.check_excluded();
    }

    fn check_votes(&self) {
        let (compact_votes, votes) = (&self.compact_votes, &self.votes);
        assert_eq!(compact_votes.len(), votes.len());
        assert!(
            compact_votes.is_sorted_by(|a, b| a.position < b.position),
            "a voter has two votes"
        );
        assert!(self.sides.is_sorted_by(|a, b| a < b), "two sides have the same outputs");
        let sides: BTreeSet<usize> = compact_votes.iter().map(|vote| vote.side).collect();
        assert_eq!(sides.len(), self.sides.len(), "a side has no votes");
        for (compact, vote) in compact_votes.iter().zip(votes) {
            let name = self.voter_index.name(compact.position);
            assert_eq!(self.sides[compact.side], vote.outputs, "`{name}` is on the wrong side");
            assert_eq!(compact.execution_proof, vote.execution_proof, "`{name}`");
            assert_ne!(vote.execution_proof, ProofStatus::Wrong, "`{name}` has copied its vote");
            assert_eq!(vote.key.is_some(), vote.seq.is_some(), "`{name}`");
            if vote.key.is_some() {
                assert!(!self.excludes_all(name), "`{name}` cannot vote, but has a vote");
            } else {
                assert_eq!(name.as_str(), SELF, "only `self` can vote without a statement");
            }
        }
    }

    fn check_excluded(&self) {
        assert!(self.excluded.is_sorted_by(|a, b| a < b), "a claim is excluded twice");
        let mut by_reason: BTreeMap<(&Name, u8), Vec<&ExcludedClaim>> = BTreeMap::new();
        for claim in &self.excluded {
            by_reason.entry((&claim.voter, claim.reason.kind())).or_default().push(claim);
            let cannot_vote = matches!(claim.reason, ExclusionReason::Ineligible(_));
            assert_eq!(cannot_vote, self.excludes_all(&claim.voter), "{claim:?}");
            let failed = matches!(claim.reason, ExclusionReason::Failed { .. });
            assert!(!failed || claim.outputs.is_none(), "a failure has outputs: {claim:?}");
        }
        for ((voter, _), claims) in by_reason {
            assert!(claims.len() <= 2, "more than two claims are kept: {claims:?}");
            match claims[0].reason {
                ExclusionReason::Contradiction => {
                    let contradict = claims.len() == 2 && claims[0].outputs != claims[1].outputs;
                    assert!(contradict, "these claims do not contradict each other: {claims:?}");
                    assert!(self.vote(voter).is_none(), "`{voter}` votes and contradicts itself");
                }
                ExclusionReason::WrongProof => {
                    assert!(self.vote(voter).is_none(), "`{voter}` votes with a wrong proof");
                }
                _ => {}
            }
        }
    }

    fn excludes_all(&self, voter: &Name) -> bool {
        self.ineligible.get(voter).is_some_and(Ineligible::excludes_all)
    }
}

impl Ineligible {
    /// Returns `true` if none of the voter's statements count. If only its current key is
    /// invalidated, statements by its earlier keys still count.
    fn excludes_all(&self) -> bool {
        !matches!(self, Self::Invalidated(_))
    }
}
