//! The few statements of a stored feed that are no claims. They are cached, so that finding a release
//! or the last report reads only the feed's new entries.

use local::cache::Cache;
use protocol::{
    evidence::{self, Evidence, UnverifiedEvidence},
    key::AttesterKey,
    statement::{Body, Signed},
};
use store::{LookupError, Store};
pub use trust::group::statements::CHECKPOINT;
use trust::results;

#[derive(Default)]
pub struct Outline {
    /// The releases, the retractions and the succession, except for checkpoints and reports.
    pub others: Vec<Signed>,
    pub last_checkpoint: Option<Signed>,
    /// The last statement that signs a report (SPEC §26.3).
    pub last_report: Option<Signed>,
    last_entry: Option<Signed>,
}

impl Outline {
    pub fn read(store: &Store, cache: &Cache, key: &AttesterKey) -> Result<Self, LookupError> {
        let name = format!("outline {:?} {key}", store.home());
        let mut outline = Self::from_file(&cache.get(name.as_bytes()).unwrap_or_default());

        // A store that was restored from a backup may have another feed.
        let mut entries = store
            .statements(key, outline.last_entry.as_ref().map_or(0, |last| last.statement().seq));
        if outline.last_entry.is_none() || outline.last_entry != entries.next().transpose()? {
            outline = Self::default();
            entries = store.statements(key, 0);
        }

        let mut has_grown = false;
        for signed in entries {
            outline.add(signed?);
            has_grown = true;
        }
        if has_grown {
            cache.put(name.as_bytes(), &outline.to_file());
        }
        Ok(outline)
    }

    /// Adds the next entry of the feed.
    pub fn add(&mut self, signed: Signed) {
        match &signed.statement().body {
            _ if signed.is_unknown() => {}
            Body::Built(_) | Body::Failed(_) => {}
            Body::Release(release) if release.name.as_str() == CHECKPOINT => {
                self.last_checkpoint = Some(signed.clone())
            }
            body if results::signed_report(body).is_some() => {
                self.last_report = Some(signed.clone())
            }
            _ => self.others.push(signed.clone()),
        }
        self.last_entry = Some(signed);
    }

    fn from_file(file: &[u8]) -> Self {
        let mut outline = Self::default();
        for item in evidence::read(file).into_iter().flatten().flatten() {
            if let UnverifiedEvidence::Statement(entry) = item {
                outline.add(entry.assume_verified());
            }
        }
        outline
    }

    fn to_file(&self) -> Vec<u8> {
        let lasts = [&self.last_checkpoint, &self.last_report, &self.last_entry];
        let mut all = Vec::from_iter(self.others.iter().chain(lasts.into_iter().flatten()));
        all.sort_by_key(|signed| signed.statement().seq);
        all.dedup();

        let items =
            all.into_iter().flat_map(|signed| Evidence::Statement(signed.clone()).to_bytes());
        evidence::MAGIC.iter().copied().chain(items).collect()
    }
}
