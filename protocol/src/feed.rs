//! Feeds (SPEC §10.3): the append-only logs of attesters. Each entry refers to the one before it.

use crate::{
    id::StatementId,
    key::{AttesterKey, Context, Signature, SignatureError, Signer, SignerError, Verifier},
    statement::{Body, Signed},
};

/// The last known entry of a feed. The next statement must refer to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Head {
    attester: AttesterKey,
    next: u64,
    last: StatementId,
    time: Option<u64>,
    has_ended: bool,
}

/// An attester's declaration that its feed had a certain head at a certain time (SPEC §10.8).
///
/// A signed head is not a feed entry, so it can never be part of an equivocation. Heads are ordered
/// by number of entries, then by time, and a greater head supersedes a lesser one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SignedHead {
    pub(crate) attester: AttesterKey,
    pub(crate) len: u64,
    pub(crate) time: u64,
    pub(crate) last: StatementId,
    pub(crate) signature: Signature,
}

impl SignedHead {
    /// Signs the head of `key`'s feed. `time` is in seconds since the Unix epoch.
    pub fn sign(key: &dyn Signer, head: &Head, time: u64) -> Result<Self, SignerError> {
        let unsigned = Self {
            attester: key.attester(),
            len: head.len(),
            time: time.min(crate::limits::LATEST_TIME),
            last: head.last(),
            signature: Signature::from_bytes([0; 64]),
        };
        Ok(Self { signature: key.try_sign(Context::Head, &unsigned.message())?, ..unsigned })
    }

    /// Returns the feed's attester.
    pub fn attester(&self) -> AttesterKey {
        self.attester
    }

    /// Returns the number of entries that the feed had at the time of signing.
    pub fn entries(&self) -> u64 {
        self.len
    }

    /// Returns the id of the last of these entries, or zeros if there is none.
    pub fn last(&self) -> StatementId {
        self.last
    }

    /// Returns the time of signing, in seconds since the Unix epoch.
    pub fn time(&self) -> u64 {
        self.time
    }

    /// Returns `true` if `head` is the head that was signed.
    pub fn matches(&self, head: &Head) -> bool {
        (self.attester, self.len, self.last) == (head.attester, head.next, head.last)
    }

    pub(crate) fn message(&self) -> Vec<u8> {
        let Self { attester, len, time, last, .. } = self;
        [&attester.as_bytes()[..], &len.to_be_bytes(), &time.to_be_bytes(), last.as_bytes()]
            .concat()
    }

    pub(crate) fn verify(&self) -> Result<(), SignatureError> {
        Verifier::new(self.attester)?.verify(Context::Head, &self.message(), &self.signature)
    }
}

/// The reason why a statement cannot be appended to a feed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FeedError {
    /// The statement and the feed have different attesters.
    #[error("a statement from `{found}` cannot be in the feed of `{expected}`")]
    Attester {
        /// The feed's attester.
        expected: AttesterKey,
        /// The statement's attester.
        found: AttesterKey,
    },
    /// The feed already has an entry with this sequence number. If that entry is a different
    /// statement, the two statements constitute an equivocation.
    #[error("entry {seq} already exists: the feed has {len} entries")]
    Taken {
        /// The sequence number of the statement.
        seq: u64,
        /// The number of known entries.
        len: u64,
    },
    /// Entries before the statement are missing.
    #[error("entries before entry {seq} are missing: the feed has {len} entries")]
    Gap {
        /// The sequence number of the statement.
        seq: u64,
        /// The number of known entries.
        len: u64,
    },
    /// The statement names a predecessor other than the last known entry. Together with that entry,
    /// it proves an equivocation.
    #[error("entry {seq} names {prev} as its predecessor, but the feed has {known}")]
    Fork {
        /// The sequence number of the statement.
        seq: u64,
        /// The predecessor that the statement names.
        prev: StatementId,
        /// The last known entry.
        known: StatementId,
    },
    /// The feed ended with a succession to another key.
    #[error("the feed ended with entry {last}, a succession to another key")]
    Ended {
        /// The sequence number of the succession.
        last: u64,
    },
}

impl Head {
    /// Returns the head of an empty feed.
    pub const fn empty(attester: AttesterKey) -> Self {
        Self {
            attester,
            next: 0,
            last: StatementId::from_bytes([0; 32]),
            time: None,
            has_ended: false,
        }
    }

    /// Returns the head of a feed whose last entry is `last`.
    pub fn after(last: &Signed) -> Self {
        let statement = last.statement();
        Self {
            attester: statement.attester,
            next: statement.seq.saturating_add(1),
            last: last.id(),
            time: Some(statement.time),
            has_ended: matches!(statement.body, Body::Succeed { .. }),
        }
    }

    /// Returns the feed's attester.
    pub fn attester(&self) -> AttesterKey {
        self.attester
    }

    /// Returns the number of entries, which is also the next sequence number.
    pub fn len(&self) -> u64 {
        self.next
    }

    /// Returns `true` if the feed has no known entries.
    pub fn is_empty(&self) -> bool {
        self.next == 0
    }

    /// Returns the id of the last entry, or zeros if there is none.
    pub fn last(&self) -> StatementId {
        self.last
    }

    /// Returns the last entry's timestamp, or `None` if the feed is empty.
    pub fn time(&self) -> Option<u64> {
        self.time
    }

    /// Returns `true` if the feed ended with a succession, so that no entry can follow.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns the head of the feed after `next` has been appended, or an error if `next` is not
    /// the next entry.
    pub fn follow(&self, next: &Signed) -> Result<Self, FeedError> {
        let statement = next.statement();
        let (seq, len) = (statement.seq, self.next);
        if statement.attester != self.attester {
            return Err(FeedError::Attester { expected: self.attester, found: statement.attester });
        }
        if seq < len {
            return Err(FeedError::Taken { seq, len });
        }
        if self.has_ended {
            return Err(FeedError::Ended { last: len - 1 });
        }
        if seq > len {
            return Err(FeedError::Gap { seq, len });
        }
        if statement.prev != self.last {
            return Err(FeedError::Fork { seq, prev: statement.prev, known: self.last });
        }
        Ok(Self::after(next))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::{
        key::SigningKey,
        statement::{Statement, succession},
    };

    fn key(n: u8) -> SigningKey {
        SigningKey::from_bytes(&[n; 32])
    }

    fn next(head: &Head, signer: u8, body: Body) -> Signed {
        let (seq, prev) = (head.len(), head.last());
        Statement {
            attester: AttesterKey::from_signing_key(&key(signer)),
            seq,
            prev,
            time: 0,
            body,
        }
        .sign(&key(signer))
        .unwrap()
    }

    fn retract(n: u64) -> Body {
        Body::Retract { first: n, last: n }
    }

    fn succeed(old: u8, new: u8) -> Body {
        let (old, successor) =
            (AttesterKey::from_signing_key(&key(old)), AttesterKey::from_signing_key(&key(new)));
        let consent =
            Signature::sign(&key(new), Context::Succession, &succession(&old, &successor));
        Body::Succeed { successor, consent }
    }

    #[test]
    fn out_of_order_statements_are_refused() {
        let empty = Head::empty(AttesterKey::from_signing_key(&key(1)));
        assert!(empty.is_empty() && !empty.has_ended());
        let first = next(&empty, 1, succeed(1, 9));
        let other = next(&Head::empty(AttesterKey::from_signing_key(&key(2))), 2, succeed(2, 9));
        assert_matches!(empty.follow(&other), Err(FeedError::Attester { .. }));
        let ended = empty.follow(&first).unwrap();
        assert_eq!((ended.len(), ended.last(), ended.has_ended()), (1, first.id(), true));
        assert!(!ended.is_empty());
        assert_eq!(ended.follow(&first), Err(FeedError::Taken { seq: 0, len: 1 }));
        let after = next(&ended, 1, retract(0));
        assert_eq!(ended.follow(&after), Err(FeedError::Ended { last: 0 }));
        assert_eq!(empty.follow(&after), Err(FeedError::Gap { seq: 1, len: 0 }));
        let forked = Head { last: StatementId::from_bytes([7; 32]), has_ended: false, ..ended };
        assert_matches!(forked.follow(&after), Err(FeedError::Fork { seq: 1, .. }));
    }
}
