//! Decides how a split of a group ends (SPEC §24.2).

use super::{Chain, Document, GroupError};

#[doc(hidden)]
impl Chain {
    /// Returns the chain of `first` and its successors, if each of them may be adopted.
    pub fn from_versions(
        first: Document,
        later: impl IntoIterator<Item = Document>,
        now: u64,
    ) -> Result<Self, GroupError> {
        let mut chain = Self::new(first, now)?;
        for version in later {
            chain.adopt(version, now)?;
        }
        Ok(chain)
    }

    /// Returns `true` if this chain has ended the branch whose last known version is `tip`: the admins
    /// of `tip` have signed a version of this chain with a greater number.
    pub fn outranks(&self, tip: &Document) -> bool {
        if self.current().first() != tip.first() {
            return false;
        }

        self.versions()
            .iter()
            .filter(|own| own.terms().number > tip.terms().number)
            .any(|own| is_signed_by_admins_of(own, tip))
    }

    /// Returns `true` if a current admin has signed a version of `rival` that this chain lacks.
    pub fn has_admin_on(&self, rival: &Self) -> bool {
        let admins = &self.current().terms().admins;
        let mut foreign =
            rival.versions().iter().filter(|other| self.lacks(&other.acknowledgement()));
        foreign.any(|version| admins.iter().any(|key| version.signatures.contains_key(key)))
    }

    /// Returns the version that is agreed after a machine has left `old` for this branch. Returns `None`
    /// if that needs the user's consent.
    ///
    /// An admin can branch off any earlier version, such as one in which they were the only member.
    /// A branch must therefore not take the agreed rule back.
    pub fn agreed_after_switch(&self, old: &Self, agreed: &Document) -> Option<&Document> {
        if !self.outranks(old.current()) {
            return None;
        }
        if let Some(common) = self.find(&agreed.acknowledgement()) {
            return Some(common);
        }

        let fork =
            self.versions().iter().rfind(|own| old.find(&own.acknowledgement()).is_some())?;
        self.since(fork).iter().rfind(|version| version.has_same_rule(agreed))
    }
}

/// Returns `true` if enough admins of `authority` have signed `version`.
fn is_signed_by_admins_of(version: &Document, authority: &Document) -> bool {
    let terms = authority.terms();
    let signers = terms.admins.iter().filter(|key| version.signatures.contains_key(key));
    signers.count() >= terms.threshold
}
