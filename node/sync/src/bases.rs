//! Chooses the archives from which downloads are patched (SPEC §18.6). A wrong choice costs only a
//! request, so the memory of earlier versions lives in the cache.

use protocol::{id::NarHash, output::Output};
use store::{Store, compression::may_be_patched};

use crate::{GroupClient, Result, sets::RECENT_SETS};

impl GroupClient {
    /// Lets any download of `archive` in this command try the patch from `base` first. Returns
    /// `false` if there can be no such patch.
    pub fn suggest_base(&self, store: &Store, archive: Output, base: NarHash) -> bool {
        let is_possible = base != archive.nar
            && store.open_base(&base).is_some_and(|base| may_be_patched(archive.size, base.size()));
        if is_possible {
            self.state.own.bases.set(archive.nar, base);
        }
        is_possible
    }

    /// Suggests the latest stored set before `archive` as its base, if that is a set of the group.
    pub fn suggest_earlier_set(&self, store: &Store, archive: Output) -> Result<()> {
        let listed = self.files.document()?.map(|group| group.terms().packages.clone());
        if listed.iter().flatten().any(|set| set.nar == archive.nar) {
            _ = self.known_sets()?.iter().any(|set| self.suggest_base(store, archive, set.nar));
        }
        Ok(())
    }

    /// Remembers a missing archive as a version of `subject`, and suggests the latest stored version
    /// as its base.
    pub(crate) fn note_version(&self, store: &Store, subject: &str, archive: Output) {
        if store.contains(&archive.nar) || self.state.own.bases.get(&archive.nar).is_some() {
            return;
        }

        let key = format!("versions of {subject} in {:?}", self.files.directory);
        // A damaged cache entry is a miss.
        let cached = self.cache.get(key.as_bytes()).unwrap_or_default();
        let mut versions: Vec<NarHash> = serde_json::from_slice(&cached).unwrap_or_default();
        _ = versions.iter().any(|base| self.suggest_base(store, archive, *base));

        if !versions.contains(&archive.nar) {
            versions.retain(|version| store.contains(version));
            versions.truncate(RECENT_SETS);
            versions.insert(0, archive.nar);
            self.cache.put(key.as_bytes(), serde_json::json!(versions).to_string().as_bytes());
        }
    }
}
