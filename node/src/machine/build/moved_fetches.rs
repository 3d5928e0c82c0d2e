//! Notices a fetch that has a new address and an old hash.
//!
//! The hash alone identifies a fetch. The old file would therefore be used for the new version.

use std::{collections::BTreeSet, sync::atomic::AtomicBool};

use eval::Evaluation;
use fetch::FetchError;
use protocol::{
    action::{Action, FetchAction},
    derivation::{Fetch, Kind},
    id::DerivationId,
};
use store::Store;

use crate::{
    machine::{Call, Error, Result, notice::Notice},
    realise::Failed,
    schedule::peer_archive,
    supplier::on_thread,
};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Checked {
    /// No location of some file has answered, and the user has been warned.
    Partly,
    All,
}

impl Call {
    /// Downloads each file again that this store knows from other locations. Fails if it differs.
    /// Call this before a build, and again with `is_built`, which records the new files.
    pub(crate) fn check_addresses(
        &self,
        store: &Store,
        evaluation: &Evaluation,
        roots: &BTreeSet<DerivationId>,
        is_built: bool,
    ) -> Result<Checked> {
        // This spares a finished build from decoding its derivations.
        let memo = format!("addresses {:?} {roots:?}", self.machine.home());
        if self.machine.cache().get(memo.as_bytes()).is_some() {
            return Ok(Checked::All);
        }
        let mut checked = Checked::All;
        for (id, derivation) in evaluation.derivations.iter() {
            if let Kind::Fetch(fetch) = derivation.kind()
                && peer_archive(derivation).is_none()
            {
                checked = checked.min(self.check_address(store, id, fetch, is_built)?);
            }
        }
        if is_built && checked == Checked::All {
            self.machine.cache().put(memo.as_bytes(), &[]);
        }
        Ok(checked)
    }

    fn check_address(
        &self,
        store: &Store,
        id: &DerivationId,
        fetch: &Fetch,
        is_built: bool,
    ) -> Result<Checked> {
        let action =
            Action::Fetch(FetchAction { sri: fetch.sri.clone(), executable: fetch.executable })
                .id();
        let key = format!("addresses {:?} {action}", self.machine.home());
        let record = self
            .machine
            .cache()
            .get(key.as_bytes())
            .and_then(|it| serde_json::from_slice(&it).ok());
        let mut known: BTreeSet<String> = record.unwrap_or_default();
        let new = Vec::from_iter(fetch.locations.iter().filter(|it| !known.contains(*it)).cloned());
        // The journal outlasts the cache, but has only the id of the derivation.
        let is_first = known.is_empty()
            && store.realisation(&action)?.and_then(|it| it.derivation).is_none_or(|it| it == *id);
        if new.is_empty() || is_first && !is_built {
            return Ok(Checked::All);
        }
        let mut failures = Vec::new();
        for location in new {
            let single = Fetch { locations: vec![location.clone()], ..fetch.clone() };
            match if is_first { Ok(()) } else { self.fetch_again(store, single)? } {
                Ok(()) => _ = known.insert(location),
                Err(error @ FetchError::Hash { .. }) => {
                    let failed = Failed {
                        derivation: *id,
                        name: fetch.name.clone(),
                        action,
                        error: error.into(),
                    };
                    return Err(Error::Failed(failed.into()));
                }
                Err(error) => failures.push(error),
            }
        }
        self.machine.cache().put(key.as_bytes(), serde_json::json!(known).to_string().as_bytes());
        let Some(error) = failures.first().filter(|_| failures.len() == fetch.locations.len())
        else {
            return Ok(Checked::All);
        };
        self.machine.tell(Notice::UnconfirmedFetch {
            action: &action,
            name: &fetch.name,
            cause: error,
        });
        Ok(Checked::Partly)
    }

    fn fetch_again(&self, store: &Store, fetch: Fetch) -> Result<Result<(), FetchError>> {
        let mut config = self.machine.config()?.fetch;
        config.offline |= self.request.offline;
        let parent = store.home().join("fetch");
        std::fs::create_dir_all(&parent)?;
        let work = tempfile::Builder::new().prefix("client-").tempdir_in(parent)?;
        self.block_on(on_thread(move || {
            fetch::origin::confirm(&fetch, &config, work.path(), &AtomicBool::new(false))
        }))
    }
}
