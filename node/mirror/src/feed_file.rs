//! The file of one key on a mirror. The statements come first, so their offsets never change.

use std::error::Error;

use protocol::{
    evidence::{self, Equivocation, Evidence, KeyProofs, UnverifiedEvidence},
    feed::Head,
    id::StatementId,
    key::AttesterKey,
    statement::Signed,
};
use store::{LookupError, Store};

/// The end of a copy of a feed. A longer copy has a greater tip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tip {
    pub(crate) len: u64,
    /// The id of the last entry.
    pub(crate) last: StatementId,
}

impl From<Head> for Tip {
    fn from(head: Head) -> Self {
        Self { len: head.len(), last: head.last() }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct FeedFile {
    pub(crate) key: AttesterKey,
    pub(crate) statements: Vec<Signed>,
    /// Revocations, equivocations and signed heads.
    pub(crate) proofs: Vec<Evidence>,
}

impl FeedFile {
    pub(crate) fn empty(key: AttesterKey) -> Self {
        Self { key, statements: Vec::new(), proofs: Vec::new() }
    }

    pub(crate) fn from_store(store: &Store, key: AttesterKey) -> Result<Self, LookupError> {
        let mut proofs = store.key_evidence(&key)?;
        proofs.retain(|item| !matches!(item, Evidence::Statement(_)));
        Ok(Self { key, statements: store.statements(&key, 0).collect::<Result<_, _>>()?, proofs })
    }

    /// Parses another copy of this feed, and verifies what is new in it.
    pub(crate) fn parse_copy(&self, file: &[u8]) -> Result<Self, Box<dyn Error + Send + Sync>> {
        evidence::FORMAT.check_label(file)?;
        let mut copy = Self::empty(self.key);
        let mut verify = attest::verifier();
        for item in evidence::read_all(file)? {
            let unknown = || format!("an item {}", protocol::format::Newer::WORDS);
            let item = item?.ok_or_else(unknown)?;
            let item = match (item, self.statements.get(copy.statements.len())) {
                (UnverifiedEvidence::Statement(found), Some(known))
                    if found.bytes() == known.bytes() =>
                {
                    Evidence::Statement(known.clone())
                }
                (item, _) if item.attester() == self.key => verify(item)?,
                _ => return Err("it has an item of another key".into()),
            };
            match item {
                Evidence::Statement(signed) => {
                    copy.head().follow(&signed)?;
                    copy.statements.push(signed);
                }
                proof => copy.proofs.push(proof),
            }
        }
        Ok(copy)
    }

    pub(crate) fn head(&self) -> Head {
        self.statements.last().map_or(Head::empty(self.key), Head::after)
    }

    /// Returns `true` if this copy has every entry that `other` has or proves.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        other.ends().iter().all(|end| self.has_end_of(end))
    }

    fn has_end_of(&self, item: &Evidence) -> bool {
        tip(item).is_none_or(|Tip { len, last }| {
            len == 0
                || self.statements.get(len as usize - 1).is_some_and(|entry| entry.id() == last)
        })
    }

    /// Returns the first statements. Drops a head beyond them, for which clients would ask in vain.
    pub(crate) fn truncated(mut self, bytes_max: usize) -> Self {
        let mut bytes = 0;
        self.statements.retain(|entry| {
            bytes += entry.bytes().len();
            bytes <= bytes_max
        });
        let proofs = std::mem::take(&mut self.proofs)
            .into_iter()
            .filter(|proof| self.has_end_of(proof))
            .collect();
        Self { proofs, ..self }
    }

    /// Adds what another copy has, and removes no entry. A fork only adds its proof.
    pub(crate) fn merge(&mut self, other: &Self) {
        self.proofs.extend(other.proofs.iter().cloned());
        match self.statements.iter().zip(&other.statements).find(|(a, b)| a.id() != b.id()) {
            Some((a, b)) => self
                .proofs
                .extend(Equivocation::new(a.clone(), b.clone()).map(Evidence::Equivocation)),
            None => {
                self.statements.extend(other.statements.iter().skip(self.statements.len()).cloned())
            }
        }
    }

    /// Returns the items for the file `heads`.
    pub(crate) fn ends(&self) -> Vec<Evidence> {
        let last = self.statements.last().cloned().map(Evidence::Statement);
        essential(self.proofs.iter().cloned().chain(last))
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let statements = self.statements.iter().cloned().map(Evidence::Statement);
        encode(statements.chain(essential(self.proofs.clone())))
    }
}

/// Returns the end of the feed that an item proves.
pub(crate) fn tip(item: &Evidence) -> Option<Tip> {
    match item {
        Evidence::Statement(signed) => {
            Some(Tip { len: Head::after(signed).len(), last: signed.id() })
        }
        Evidence::Head(head) => Some(Tip { len: head.entries(), last: head.last() }),
        Evidence::Revocation(_) | Evidence::Equivocation(_) => None,
    }
}

/// Reduces the items of one key to the proofs that have an effect, and the end of the feed.
pub(crate) fn essential(items: impl IntoIterator<Item = Evidence>) -> Vec<Evidence> {
    let mut proofs = KeyProofs::default();
    let (statements, mut kept): (Vec<_>, Vec<_>) =
        items.into_iter().partition(|item| matches!(item, Evidence::Statement(_)));
    kept.retain(|item| proofs.add(item) && !matches!(item, Evidence::Head(_)));
    // Clients read only the last items, so superseded revocations must not displace other proofs.
    let lacks_anchor = |item: &Evidence| match item {
        Evidence::Revocation(revocation) => revocation.anchor().is_none(),
        _ => false,
    };
    let widest = kept.iter().rfind(|proof| lacks_anchor(proof)).cloned();
    kept.retain(|proof| !lacks_anchor(proof) || Some(proof) == widest.as_ref());
    let head = proofs.head.map(Evidence::Head);

    // A retired key can still sign a longer head, which must not hide its succession.
    let succession =
        statements.iter().filter(|item| is_succession(item)).min_by_key(|item| tip(item));
    let latest = statements.iter().max_by_key(|item| tip(item));
    let last =
        succession.or(latest.filter(|statement| tip(statement) > head.as_ref().and_then(tip)));
    kept.into_iter().chain(head).chain(last.cloned()).collect()
}

pub(crate) fn is_succession(item: &Evidence) -> bool {
    matches!(item, Evidence::Statement(signed) if Head::after(signed).has_ended())
}

pub(crate) fn encode(items: impl Iterator<Item = Evidence>) -> Vec<u8> {
    evidence::MAGIC.iter().copied().chain(items.flat_map(|item| item.to_bytes())).collect()
}
