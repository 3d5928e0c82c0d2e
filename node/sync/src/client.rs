//! The parts of a client. Its operations are in the modules that they are about:
//!
//! * `refresh.rs` asks the sources, and adopts new versions.
//! * `view.rs` returns the verified state, and `voters.rs` says whose votes count in it.
//! * `downloads.rs` gets archives.
//! * `joining.rs` and `links.rs` join and leave.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use local::cache::Cache;
use mirror::Address;
use protocol::key::AttesterKey;
use serde_json::Value;
use store::Store;

use crate::{
    Cancellation, Error, Event, GroupFiles, LocalNode, Observer, Peers, Result, SyncState,
    events::Muted, supplier::on_thread,
};

/// The client of one group. It is cheap to create and to clone. All methods block.
#[derive(Clone)]
pub struct GroupClient {
    pub files: GroupFiles,
    pub cache: Cache,
    pub settings: Settings,
    pub terms: Terms,
    pub peers: Peers,
    /// The last refresh. Clients that share it also share their connections to the mirrors.
    pub state: SyncState,
    pub observer: Arc<dyn Observer>,
}

/// The user's settings that concern a group.
#[derive(Clone, Default)]
pub struct Settings {
    /// `true` if nothing may be requested from mirrors or peers.
    pub offline: bool,
    pub fetch: fetch::Config,
    pub network: net::Config,
    /// The absolute path of a directory that serves as a further mirror.
    pub mirror_copy: Option<PathBuf>,
    /// `true` if the members' signed results must not replace their votes.
    pub full_graph: bool,
}

/// The terms on which votes count.
#[derive(Clone, Default)]
pub struct Terms {
    /// Replaces the policy of the group.
    pub policy: Option<Value>,
    /// `true` if an execution on this machine is only one of the policy's votes.
    pub is_binding: bool,
    /// `true` if the client judges for the group. Each user then applies the rule that they have
    /// agreed to, so this machine's does not matter.
    pub is_for_others: bool,
    /// `true` if a set needs no acknowledgements, because the machine builds it from its source or
    /// for others.
    pub takes_due_set: bool,
    /// `true` if the caller will download each package that it looks up.
    pub is_installing: bool,
    pub author: Option<Author>,
    /// The keys from files that have signed this store's builds.
    pub own_signers: BTreeSet<AttesterKey>,
    /// The stores of the user's other groups in which this machine has executed something.
    pub other_stores: Vec<PathBuf>,
}

/// A further voter, with the mirror that has its feed.
#[derive(Clone)]
pub struct Author {
    pub key: AttesterKey,
    pub address: Address,
}

impl GroupClient {
    /// Returns a client that requests nothing from mirrors or peers.
    #[must_use]
    pub fn offline(&self) -> Self {
        let mut client = self.clone();
        client.settings.offline = true;
        client
    }

    /// Returns a client that sends no events.
    pub(crate) fn muted(&self) -> Self {
        Self { observer: Arc::new(Muted(self.observer.clone())), ..self.clone() }
    }

    /// Starts a temporary node with the user's settings.
    pub(crate) fn start_node(&self, store: &Arc<Store>, is_brief: bool) -> Result<LocalNode> {
        let own = self.files.keys().attester()?;
        self.peers.start_node(store, &self.settings.network, own, self.observer.clone(), is_brief)
    }

    pub(crate) fn notify(&self, event: Event<'_>) {
        self.observer.notify(event);
    }

    /// Runs a future until it completes or the observer cancels it.
    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let result = runtime.block_on(async {
            tokio::select! {
                result = work => Ok(result),
                cause = self.observer.cancellation() => Err(cause),
            }
        });

        if let Err(Cancellation::Interrupted) = result {
            self.notify(Event::Interrupted);
        }
        runtime.shutdown_background();
        result.map_err(Error::Cancelled)
    }

    /// Like [`GroupClient::block_on`], for a blocking function.
    pub(crate) fn block_on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        self.block_on(on_thread(work))
    }
}
