//! Facts about a whole feed. They are cached, so that a command reads only the new entries.

use local::cache::Cache;
use protocol::{
    evidence::{Evidence, MAGIC},
    id::StatementId,
    key::AttesterKey,
};
use serde::{Deserialize, Serialize};
use store::{LookupError, Store};
use trust::group::{Acknowledgement, Document};

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    /// The sequence number and the id of the last entry.
    last: Option<(u64, StatementId)>,
    /// The position of the last entry in the feed's file on a mirror.
    pub offset: u64,
    /// The latest version of the group that the feed acknowledges.
    pub acknowledged: Option<Acknowledgement>,
}

impl Summary {
    pub fn read(
        store: &Store,
        cache: &Cache,
        key: &AttesterKey,
        group: Option<&Document>,
    ) -> Result<Self, LookupError> {
        let name = format!("feed {:?} {key} {:?}", store.home(), group.map(Document::first));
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
            let version = group.and_then(|group| group.acknowledged_by(&signed.statement().body));
            summary.acknowledged = summary.acknowledged.max(version);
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
}
