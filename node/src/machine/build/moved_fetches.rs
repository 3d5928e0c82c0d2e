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
};

/// The extent to which the locations of fetches are confirmed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Checked {
    /// No location of some file has answered, and the user has been warned.
    Partly,
    All,
}

/// The time of a check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    BeforeBuild,
    /// The files are in the store, so the locations of new ones are recorded.
    AfterBuild,
}

/// The answer of a single location.
enum Answer {
    SameFile,
    OtherFile(FetchError),
    Unavailable(FetchError),
}

impl Call {
    /// Downloads each file again that this store knows from other locations. Fails if it differs.
    /// Call this before a build, and again after it.
    pub(super) fn check_addresses(
        &self,
        store: &Store,
        evaluation: &Evaluation,
        roots: &BTreeSet<DerivationId>,
        stage: Stage,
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
                && bom::graph::foreign_registry(&evaluation.derivations, id).is_none()
            {
                checked = checked.min(self.check_address(store, id, fetch, stage)?);
            }
        }
        if stage == Stage::AfterBuild && checked == Checked::All {
            self.machine.cache().put(memo.as_bytes(), &[]);
        }
        Ok(checked)
    }

    fn check_address(
        &self,
        store: &Store,
        id: &DerivationId,
        fetch: &Fetch,
        stage: Stage,
    ) -> Result<Checked> {
        let action =
            Action::Fetch(FetchAction { sri: fetch.sri.clone(), executable: fetch.executable })
                .id();
        let key = format!("addresses {:?} {action}", self.machine.home());
        let record = self
            .machine
            .cache()
            .get(key.as_bytes())
            .and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let mut known: BTreeSet<String> = record.unwrap_or_default();
        let new = Vec::from_iter(
            fetch.locations.iter().filter(|location| !known.contains(*location)).cloned(),
        );
        // The journal outlasts the cache, but has only the id of the derivation.
        let is_first = known.is_empty()
            && store
                .realisation(&action)?
                .and_then(|built| built.derivation)
                .is_none_or(|derivation| derivation == *id);
        if new.is_empty() || is_first && stage == Stage::BeforeBuild {
            return Ok(Checked::All);
        }
        let mut failures = Vec::new();
        for location in new {
            let single = Fetch { locations: vec![location.clone()], ..fetch.clone() };
            // A file's first locations need no confirmation, because it has no earlier version.
            let answer = if is_first { Answer::SameFile } else { self.fetch_again(store, single)? };
            match answer {
                Answer::SameFile => _ = known.insert(location),
                Answer::OtherFile(error) => {
                    let failed = Failed {
                        derivation: *id,
                        name: fetch.name.clone(),
                        action,
                        error: error.into(),
                    };
                    return Err(Error::Failed(failed.into()));
                }
                Answer::Unavailable(error) => failures.push(error),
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

    fn fetch_again(&self, store: &Store, fetch: Fetch) -> Result<Answer> {
        let mut config = self.machine.config()?.fetch;
        config.offline |= self.request.offline;
        let parent = store.home().join("fetch");
        std::fs::create_dir_all(&parent)?;
        let work = tempfile::Builder::new().prefix("client-").tempdir_in(parent)?;
        let confirmed = self.block_on_thread(move || {
            fetch::origin::confirm(&fetch, &config, work.path(), &AtomicBool::new(false))
        })?;
        Ok(match confirmed {
            Ok(()) => Answer::SameFile,
            Err(error @ FetchError::Hash { .. }) => Answer::OtherFile(error),
            Err(error) => Answer::Unavailable(error),
        })
    }
}
