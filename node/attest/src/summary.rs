//! Facts about a whole feed. They are cached, so that a command reads only the new entries.

use std::collections::BTreeMap;

use local::cache::Cache;
use protocol::{
    evidence::{Evidence, MAGIC},
    id::StatementId,
    key::AttesterKey,
    statement::Statement,
};
use serde::{Deserialize, Serialize};
use store::{LookupError, Store};
use trust::group::{Acknowledgement, Document};

/// Maximum number of approvals, and of acknowledgements, that are kept. A member can sign any number.
const APPROVALS_MAX: usize = 256;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    /// The sequence number and the id of the last entry.
    last: Option<(u64, StatementId)>,
    /// The position of the last entry in the feed's file on a mirror.
    pub offset: u64,
    /// The latest version of the group that the feed acknowledges.
    pub acknowledged: Option<Acknowledgement>,
    /// The last versions of the group that the feed approves, by the number of their entry.
    #[doc(hidden)]
    pub approved: BTreeMap<u64, Acknowledgement>,
    /// The last acknowledgements, by the number of their entry.
    #[doc(hidden)]
    pub acknowledgements: BTreeMap<u64, Acknowledged>,
    #[doc(hidden)]
    pub node: Option<NamedNode>,
}

/// An entry of a feed that acknowledges a version.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Acknowledged {
    pub version: Acknowledgement,
    pub time: u64,
}

/// The last entry of a feed that names a member's node.
#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
pub struct NamedNode {
    pub seq: u64,
    pub tag: String,
}

impl Summary {
    pub fn read(
        store: &Store,
        cache: &Cache,
        key: &AttesterKey,
        group: Option<&Document>,
    ) -> Result<Self, LookupError> {
        let name = format!("feed 3 {:?} {key} {:?}", store.home(), group.map(Document::first));
        let cached = cache.get(name.as_bytes()).and_then(|json| serde_json::from_slice(&json).ok());
        let mut summary: Self = cached.unwrap_or_default();
        let before = summary.last;
        let mut from = before.map_or(0, |(seq, _)| seq);
        let mut end = summary.offset;
        let stored = store.statements(key, from).next().transpose()?;
        if before.is_none() || before != stored.map(|entry| (from, entry.id())) {
            summary = Self::default();
            from = 0;
            end = MAGIC.len() as u64;
        }
        for signed in store.statements(key, from) {
            let signed = signed?;
            if let Some(group) = group {
                summary.add(group, signed.statement());
            }
            summary.last = Some((signed.statement().seq, signed.id()));
            summary.offset = end;
            end += Evidence::Statement(signed).to_bytes().len() as u64;
        }
        if summary.last != before
            && let Ok(json) = serde_json::to_vec(&summary)
        {
            cache.put(name.as_bytes(), &json);
        }
        Ok(summary)
    }

    /// Notes what an entry says about a group.
    pub(crate) fn add(&mut self, group: &Document, Statement { seq, time, body, .. }: &Statement) {
        if let Some(version) = group.acknowledged_by(body) {
            self.acknowledged = self.acknowledged.max(Some(version));
            self.acknowledgements.insert(*seq, Acknowledged { version, time: *time });
        }
        if self.acknowledgements.len() > APPROVALS_MAX {
            self.acknowledgements.pop_first();
        }

        self.approved.extend(group.approved_by(body).map(|version| (*seq, version)));
        if self.approved.len() > APPROVALS_MAX {
            self.approved.pop_first();
        }
        if let Some(tag) = group.node_named_by(body) {
            self.node = Some(NamedNode { seq: *seq, tag: tag.into() });
        }
    }
}
