//! The content of an index, regardless of how it is divided into blocks. Tests compare it with the
//! content derived from the journal: see [`Index::check`](super::Index::check).

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
};

use super::{claims::Claim, entry::IndexEntry};
use crate::{
    index_update::IndexUpdate,
    journal::{JournalRecord, Location},
};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Content {
    actions: BTreeMap<ActionId, Location>,
    realisations: BTreeMap<ActionId, Location>,
    builds: BTreeMap<Location, ActionId>,
    producers: BTreeMap<(NarHash, ActionId), Location>,
    pins: BTreeMap<String, Location>,
    statements: BTreeMap<(AttesterKey, u64), Location>,
    /// Sorted by action and location.
    claims: Vec<Claim>,
    disputed: BTreeSet<ActionId>,
    key_evidence: BTreeSet<(AttesterKey, Location)>,
    revocations: BTreeMap<AttesterKey, Location>,
}

impl Content {
    /// Returns the content that an index should have after `records` have been applied.
    pub(super) fn from_records(records: &[JournalRecord]) -> Self {
        let mut content = Self::default();
        records.iter().for_each(|record| content.apply(record));
        content.claims.sort_by_key(|claim| (claim.action, claim.at));
        for two in content.claims.windows(2) {
            if two[0].action == two[1].action && two[0].outcome != two[1].outcome {
                content.disputed.insert(two[0].action);
            }
        }
        content
    }

    fn apply(&mut self, record: &JournalRecord) {
        let at = record.at;
        match &record.update {
            IndexUpdate::Action(id) => _ = self.actions.insert(*id, at),
            IndexUpdate::Built { action, nars } => {
                self.realisations.insert(*action, at);
                self.builds.insert(at, *action);
                self.producers.extend(nars.iter().map(|nar| ((*nar, *action), at)));
            }
            IndexUpdate::Pinned(name) => _ = self.pins.insert(name.clone(), at),
            IndexUpdate::Unpinned(name) => _ = self.pins.remove(name),
            IndexUpdate::Statement { attester, seq, claim, is_key_evidence } => {
                self.statements.insert((*attester, *seq), at);
                self.claims.extend(claim.map(|(action, outcome)| Claim { action, at, outcome }));
                self.key_evidence.extend(is_key_evidence.then_some((*attester, at)));
            }
            IndexUpdate::KeyEvidence(attester) => _ = self.key_evidence.insert((*attester, at)),
            IndexUpdate::Revocation(attester) => _ = self.revocations.insert(*attester, at),
        }
    }

    /// Collects the entries of an index. They must be in index order.
    pub(super) fn from_entries(entries: impl Iterator<Item = IndexEntry>) -> Self {
        let mut content = Self::default();
        for entry in entries {
            match entry {
                IndexEntry::Action(id, at) => _ = content.actions.insert(id, at),
                IndexEntry::Realisation(id, at) => _ = content.realisations.insert(id, at),
                IndexEntry::Order(at, id) => _ = content.builds.insert(at, id),
                IndexEntry::Producer(nar, id, at) => _ = content.producers.insert((nar, id), at),
                IndexEntry::Pin(name, at) => _ = content.pins.insert(name, at),
                IndexEntry::Statement(attester, seq, at) => {
                    content.statements.insert((attester, seq), at);
                }
                IndexEntry::Claim(claim) => content.claims.push(claim),
                IndexEntry::Disputed(id) => _ = content.disputed.insert(id),
                IndexEntry::KeyEvidence(attester, at) => {
                    content.key_evidence.insert((attester, at));
                }
                IndexEntry::Revocation(attester, at) => {
                    content.revocations.insert(attester, at);
                }
            }
        }
        content
    }
}
