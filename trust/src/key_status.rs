//! The status of each key (SPEC §15.1), which depends on revocations, equivocations, retractions
//! and successions.
//!
//! ```text
//! verified evidence ── apply ──▶ KeyStatuses ──▶ ledger.rs (decides which statements count)
//! ```
//!
//! The order of the evidence does not matter, and neither do duplicates.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    evidence::{Evidence, KeyProofs},
    feed::Head,
    id::StatementId,
    key::AttesterKey,
    statement::{Body, Signed},
};
use serde::Serialize;

use crate::limits::CLOCK_SKEW_MAX;

/// The status of one key. Memory usage is linear in the number of retractions that the key signed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyStatus {
    proofs: KeyProofs,
    /// `true` if the local copy of the feed contains the revocation's anchor.
    has_anchor: bool,
    /// The retractions. Each tuple contains the sequence number of the retraction, followed by the
    /// first and the last sequence number that it withdraws.
    retractions: BTreeSet<(u64, u64, u64)>,
    succession: Option<Succession>,
}

/// A succession, which ends a key's feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Succession {
    /// The sequence number of the succession, or the lowest one if there are several.
    seq: u64,
    /// The attester's next key, or `None` if the successions name different keys.
    successor: Option<AttesterKey>,
}

/// The reason why a key's statement does not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Invalidation {
    /// The key signed two contradictory statements. None of its statements count, including future
    /// ones.
    Equivocated,
    /// The key was revoked, and the revocation covers this statement.
    Revoked {
        /// Sequence number of the first statement that does not count.
        since: u64,
    },
    /// The key was revoked, and the local copy of the feed does not lead to the revocation's
    /// anchor. Either the copy is incomplete, or it was signed with a stolen key.
    AnchorMissing {
        /// Sequence number of the anchor.
        seq: u64,
    },
    /// The feed ended with a succession, at or before this statement.
    Ended {
        /// Sequence number of the succession.
        at: u64,
    },
    /// A retraction withdraws the statement.
    Retracted {
        /// Sequence number of the retraction.
        by: u64,
    },
}

impl KeyStatus {
    fn apply(&mut self, evidence: &Evidence) {
        match evidence {
            Evidence::Statement(statement) => self.apply_statement(statement),
            // The statements in an equivocation have no effect, because one of them may have been
            // signed with a stolen key.
            proof => _ = self.proofs.add(proof),
        }
    }

    fn apply_statement(&mut self, signed: &Signed) {
        let statement = signed.statement();
        match &statement.body {
            _ if signed.is_unknown() => {}
            Body::Built(_) | Body::Failed(_) | Body::Release(_) => {}
            Body::Retract { first, last } => {
                self.retractions.insert((statement.seq, *first, *last));
            }
            Body::Succeed { successor, .. } => {
                let received = Succession { seq: statement.seq, successor: Some(*successor) };
                self.succession = Some(self.succession.map_or(received, |known| Succession {
                    seq: known.seq.min(received.seq),
                    // If the successors differ, one of them belongs to a thief. There is no way to
                    // tell which one, so neither is used.
                    successor: known.successor.filter(|known| known == successor),
                }));
            }
        }
    }

    /// Returns the reason why the statement with sequence number `seq` does not count, or `None` if
    /// it counts.
    pub fn invalidation(&self, seq: u64) -> Option<Invalidation> {
        self.key_invalidation().or_else(|| self.entry_invalidation(seq)).or_else(|| {
            // A retraction has no effect if it has itself been invalidated.
            let by = self.retraction(seq).filter(|by| self.entry_invalidation(*by).is_none())?;
            Some(Invalidation::Retracted { by })
        })
    }

    /// Returns `true` if an entry counts, or would count without its retraction.
    #[doc(hidden)]
    pub fn is_authentic(&self, seq: u64) -> bool {
        self.key_invalidation().is_none() && self.entry_invalidation(seq).is_none()
    }

    /// Returns the sequence number of the first retraction of an entry, whether or not that
    /// retraction counts.
    pub fn retraction(&self, seq: u64) -> Option<u64> {
        let covers = |(_, first, last): &&(u64, u64, u64)| (*first..=*last).contains(&seq);
        self.retractions.iter().find(covers).map(|(by, ..)| *by)
    }

    /// Returns `true` if the key has signed a retraction after the entry `seq`.
    #[doc(hidden)]
    pub fn has_retracted_after(&self, seq: u64) -> bool {
        self.retractions.last().is_some_and(|(by, ..)| *by > seq)
    }

    /// Returns `true` if the key signed a retraction.
    pub fn has_retracted(&self) -> bool {
        !self.retractions.is_empty()
    }

    /// Returns the reason why none of the key's statements count, or `None` if some may count.
    pub fn key_invalidation(&self) -> Option<Invalidation> {
        match self.proofs {
            KeyProofs { anchor: Some(_), .. } if self.has_anchor => None,
            KeyProofs { anchor: Some((seq, _)), .. } => Some(Invalidation::AnchorMissing { seq }),
            KeyProofs { has_equivocated: true, .. } => Some(Invalidation::Equivocated),
            KeyProofs { revoked_since: Some(0), .. } => Some(Invalidation::Revoked { since: 0 }),
            _ => None,
        }
    }

    /// Returns the latest time at which the local copy of the feed is known to have been complete
    /// (SPEC §15.7). `head` is the head of that copy.
    pub fn as_of(&self, head: &Head, now: u64) -> Option<u64> {
        // The key may have been stolen, so its timestamps cannot be trusted.
        if self.proofs.revoked_since.is_some() || self.proofs.has_equivocated {
            return None;
        }
        let has_ended = head.has_ended() || self.succession.is_some();
        let signed = self.proofs.head.filter(|signed| signed.matches(head) && !has_ended);
        let times = head.time().into_iter().chain(signed.map(|signed| signed.time()));
        // A timestamp in the future would make a stale copy look fresh.
        times.filter(|time| time.saturating_sub(now) <= CLOCK_SKEW_MAX.as_secs()).max()
    }

    fn entry_invalidation(&self, seq: u64) -> Option<Invalidation> {
        if let Some(since) = self.proofs.revoked_since.filter(|since| *since <= seq) {
            return Some(Invalidation::Revoked { since });
        }
        // The comparison includes the succession's own entry. Any other statement with the same
        // sequence number would be a fork.
        let succession = self.succession.filter(|ended| ended.seq <= seq)?;
        Some(Invalidation::Ended { at: succession.seq })
    }

    /// Returns the attester's next key. Returns `None` if there is none, if successions name
    /// different keys, or if the succession is not valid.
    pub fn successor(&self) -> Option<AttesterKey> {
        let succession = self.succession?;
        // An anchor preserves earlier votes, but must not let an equivocator continue to vote.
        if self.proofs.has_equivocated
            || self.key_invalidation().is_some()
            || self.proofs.revoked_since.is_some_and(|since| since <= succession.seq)
        {
            return None;
        }
        succession.successor
    }
}

/// The statuses of all keys for which there is evidence.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyStatuses(BTreeMap<AttesterKey, KeyStatus>);

impl KeyStatuses {
    /// Applies one item of evidence. Attestations and failures are ignored because they do not
    /// affect the status of their key.
    pub fn apply(&mut self, evidence: &Evidence) {
        if let Evidence::Statement(statement) = evidence
            && let Body::Built(_) | Body::Failed(_) = statement.statement().body
        {
            return;
        }
        self.0.entry(evidence.attester()).or_default().apply(evidence);
    }

    /// Compares revocation anchors with the local copies of the feeds. `entry` returns the
    /// id of an entry, or `None` if it is missing. Call this after all evidence has been applied.
    /// Until then, statements by a key with an anchor do not count.
    pub fn check_anchors<E>(
        &mut self,
        mut entry: impl FnMut(&AttesterKey, u64) -> Result<Option<StatementId>, E>,
    ) -> Result<(), E> {
        for (key, status) in &mut self.0 {
            if let Some((seq, id)) = status.proofs.anchor {
                status.has_anchor = entry(key, seq)? == Some(id);
            }
        }
        Ok(())
    }

    /// Returns the status of a key, or `None` if there is no evidence about the key.
    pub fn get(&self, key: &AttesterKey) -> Option<&KeyStatus> {
        self.0.get(key)
    }

    /// Returns all keys that have a status.
    pub fn iter(&self) -> impl Iterator<Item = (&AttesterKey, &KeyStatus)> {
        self.0.iter()
    }
}

impl<'e> FromIterator<&'e Evidence> for KeyStatuses {
    fn from_iter<I: IntoIterator<Item = &'e Evidence>>(evidence: I) -> Self {
        let mut statuses = Self::default();
        evidence.into_iter().for_each(|item| statuses.apply(item));
        statuses
    }
}
