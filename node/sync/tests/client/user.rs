//! A user with a store and a client, and without a machine.

use std::sync::Arc;

use local::cache::Cache;
use protocol::output::Output;
use store::Store;
use sync::{
    Depth, Event, GroupClient, GroupFiles, News, Observer, Patience, Peers, Settings, SyncState,
    Terms, View,
};
use tempfile::TempDir;
use trust::results::verdict::Doubt;

use crate::group::Group;

struct Quiet;

impl Observer for Quiet {
    fn notify(&self, _: Event<'_>) {}
}

pub(crate) struct User {
    pub(crate) store: Arc<Store>,
    pub(crate) client: GroupClient,
    top: Arc<TempDir>,
}

impl User {
    pub(crate) fn join(group: &Group) -> Self {
        let directory = Arc::new(tempfile::tempdir().unwrap());
        let store = Arc::new(Store::open(&directory.path().join("store"), |_| true).unwrap());
        Self::join_with(store, directory, group)
    }

    /// Returns a second client with the same store.
    pub(crate) fn also_join(&self, group: &Group) -> Self {
        Self::join_with(self.store.clone(), self.top.clone(), group)
    }

    fn join_with(store: Arc<Store>, top: Arc<TempDir>, group: &Group) -> Self {
        let directory = tempfile::tempdir_in(top.path()).unwrap().keep();
        let mut settings = Settings::default();
        settings.fetch.private_hosts.push("127.0.0.1".into());

        let client = GroupClient {
            files: GroupFiles { directory, home: store.home().into() },
            cache: Cache::new(store.home()),
            settings,
            terms: Terms::default(),
            peers: Peers::new(store.home()),
            state: SyncState::default(),
            observer: Arc::new(Quiet),
        };
        client.join(client.plan_join(group.chain.versions()[0].clone(), None).unwrap()).unwrap();
        Self { store, client, top }
    }

    pub(crate) fn refresh(&self) -> sync::Result<News> {
        self.client.refresh(&self.store, Depth::Reports, Patience::Normal)
    }

    pub(crate) fn view(&self) -> View {
        self.client.view(&self.store).unwrap().unwrap()
    }

    pub(crate) fn group_name(&self) -> String {
        self.view().document.terms().name.to_string()
    }

    /// Refreshes, and returns the program that the signed results accept.
    pub(crate) fn program(&self) -> Result<Output, Doubt> {
        let _ = self.refresh().unwrap();
        program_in(&self.view())
    }
}

pub(crate) fn program_in(view: &View) -> Result<Output, Doubt> {
    let accepted = view.signed_result(view.document.packages(0), "app").unwrap()?;
    Ok(*accepted.details.steps[0].outputs.values().next().unwrap())
}
