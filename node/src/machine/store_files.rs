//! Opens the store, the cache and the other files of a machine.

use std::sync::Arc;

use attest::{group::GroupFile, judgement::RosterFile, key::Keys};
use exec::Builder;
use local::cache::Cache;
use platform::paths::Real as _;
use run::profile::Profile;
use store::{OpenError, Store, StoreEvent};

use super::{Error, Event, Machine, Result};
use crate::compat::Migration;

impl Machine {
    /// Returns the user's cache. If its directory is not private or not writable, the store's
    /// directory is used instead. If neither is writable, the cache is only read.
    pub fn cache(&self) -> &Cache {
        self.cache.get_or_init(|| {
            let private = || {
                self.paths
                    .cache
                    .iter()
                    .chain([&self.paths.home])
                    .filter(|directory| store::create_home(directory).is_ok())
            };
            let found = private()
                .find(|directory| platform::files::is_writable(directory))
                .or_else(|| private().next());
            // Opening the store reports the cause.
            Cache::new(
                &found
                    .and_then(|directory| directory.real().ok())
                    .unwrap_or(platform::paths::NOWHERE.into()),
            )
        })
    }

    /// Opens the store, which other commands can use concurrently. While it is open, garbage
    /// collection removes nothing.
    pub fn store(&self) -> Result<Arc<Store>> {
        let frontend = self.frontend.clone();
        self.open_store(|| {
            Store::join(self.home(), move |event| frontend.notify(Event::Store(event)))
        })
    }

    /// Opens the store for a node, which serves it to all commands. Fails if a node is already
    /// running.
    pub fn serve_store(&self) -> Result<(Arc<Store>, store::Service)> {
        let store = self.open_store(|| {
            Store::take_over(self.home(), |event| self.notify(Event::Store(event)))
        })?;
        self.notify(Event::Store(StoreEvent::Repaired(store.notices())));
        let service = store.serve()?;
        Ok((store, service))
    }

    fn open_store(&self, open: impl FnOnce() -> Result<Store, OpenError>) -> Result<Arc<Store>> {
        self.create_home()?;
        let migration =
            Migration::begin(self.home()).map_err(|error| self.open_error(error.into()))?;
        let store = open().map_err(|error| self.open_error(error))?;
        if migration.was_public() {
            self.notify(Event::Migrating);
        }
        // The commands that free the disk or repair the store must still run.
        if let Err(error) = migration.finish(&store) {
            self.notify(Event::NotMigrated(&error));
        }
        Ok(Arc::new(store))
    }

    /// Creates the store directory and checks that no other user can modify it.
    pub fn create_home(&self) -> Result<()> {
        store::create_home(self.home()).map_err(|error| self.open_error(error))
    }

    fn open_error(&self, source: OpenError) -> Error {
        Error::Open { home: self.home().into(), source }
    }

    pub fn keys(&self) -> Keys {
        Keys::new(self.home())
    }

    pub fn group_file(&self) -> GroupFile {
        GroupFile::new(self.home())
    }

    /// Returns the user's own roster. [`Machine::attesters`] adds the members of the group.
    pub fn roster(&self) -> RosterFile {
        RosterFile::new(self.home())
    }

    pub fn builder(&self, store: &Arc<Store>) -> Builder {
        Builder::new(store.clone(), self.cache(), &self.workers)
    }

    /// Returns the installed programs, after checking that no other user can change them.
    pub fn profile(&self) -> Result<Profile> {
        self.create_home()?;
        let mut profile = Profile::new(self.owner_home(), &self.paths.executable);
        profile.usual_commands = self.builtin.file("commands.json").unwrap_or_default();
        Ok(profile)
    }
}
