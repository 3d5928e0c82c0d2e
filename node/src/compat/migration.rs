//! Migrates a store of release 0.1.0, in which all builds were public and a key needed no
//! confirmation. Each step can be interrupted, repeated and run concurrently.

use std::path::Path;

use attest::{
    key::{KeyFileError, Keys},
    sharing,
};
use protocol::{action::Action, output::Outputs, statement::Body};
use store::{DiskError, Layout, LookupError, Store};

/// The reason why a migration is incomplete. The store is usable nevertheless.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MigrationError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error(transparent)]
    Key(#[from] KeyFileError),
}

/// The layout of a store before it was opened.
#[derive(Debug)]
pub struct Migration(Layout);

impl Migration {
    /// Looks at the store in `home`. Call this before opening it.
    pub fn begin(home: &Path) -> Result<Self, DiskError> {
        Layout::read(home).map(Self)
    }

    /// Returns `true` if release 0.1.0 was the last to open the store.
    pub fn was_public(&self) -> bool {
        self.0 == Layout::Public
    }

    /// Shares what the earlier release has signed, and lets its key sign again.
    pub fn finish(self, store: &Store) -> Result<(), MigrationError> {
        match self.0 {
            Layout::Current => return Ok(()),
            Layout::Colons => return Ok(Layout::set_current(store.home())?),
            _ => {}
        }
        let keys = Keys::new(store.home());
        let was_public = self.was_public();
        // Once release 0.2.0 has doubted the key, the doubt stays.
        if was_public {
            keys.confirm_unrecorded()?;
        }
        // If release 0.2.0 has opened the store since, only the actions show their age.
        let mut has_old_builds = false;
        let mut fetches = Vec::new();
        for key in keys.attesters()? {
            for signed in store.statements(&key, 0) {
                let (id, outputs) = match &signed?.statement().body {
                    Body::Built(built) => (built.action, built.outputs.clone()),
                    Body::Failed(failed) => (failed.action, Outputs::new()),
                    _ => continue,
                };
                let Some(action) = store.action(&id)? else { continue };
                match &action {
                    Action::Build(build) if !build.has_two_part_inputs() => {}
                    Action::Build(_) => {
                        has_old_builds = true;
                        sharing::share(store, &action, &outputs)?;
                    }
                    Action::Fetch(_) => fetches.push((action, outputs)),
                }
            }
        }
        for (action, outputs) in fetches {
            if was_public
                || has_old_builds && outputs.values().any(|output| store.is_shared_nar(&output.nar))
            {
                sharing::share(store, &action, &outputs)?;
            }
        }
        guard_key(store)?;
        Ok(Layout::set_current(store.home())?)
    }
}

/// Keeps release 0.1.0 from using the store's key, if the key has published a release.
pub fn guard_key(store: &Store) -> Result<(), MigrationError> {
    let keys = Keys::new(store.home());
    for signed in keys.attester()?.iter().flat_map(|key| store.statements(key, 0)) {
        if matches!(signed?.statement().body, Body::Release(_)) {
            return Ok(keys.use_openssh_form()?);
        }
    }
    Ok(())
}
