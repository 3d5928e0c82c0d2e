//! Reaches peers through the running node, or through a temporary node in this process.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use net::{
    control::NodeClient,
    driver::{Command, Driver, FAREWELL_TIMEOUT, NodeEvent, execute::Requester},
    handle::Handle,
};
use protocol::key::AttesterKey;
use store::Store;
use tokio::{runtime::Runtime, sync::mpsc, task::JoinHandle};

use crate::{Event, Observer, Result, state::lock};

/// Capacity of a node's command channel.
pub const COMMAND_CAPACITY: usize = 64;

/// Maximum time for a temporary node to shut down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The nodes to ask for statements and archives, unless the machine is offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// No nodes: only the store is used.
    Offline,
    /// The running node or, if no node is running, the peers that were added with `assize peer
    /// add` and the nodes of the group.
    Peers,
    /// Like [`Reach::Peers`], but if no peers were added, looks for nodes on the local network.
    LocalNetwork,
}

/// The node of one identity. All clones share the temporary node, because a second one would have
/// the same peer id.
#[derive(Clone)]
pub struct Peers {
    /// The directory with the socket of a running node.
    home: PathBuf,
    temporary: Arc<Mutex<Temporary>>,
    /// The temporary nodes of all groups, by their stores.
    all: Arc<Mutex<BTreeMap<PathBuf, Arc<Mutex<Temporary>>>>>,
}

#[derive(Default)]
struct Temporary {
    access: Option<LocalAccess>,
    /// The nodes that a [`NodeGuard`] keeps running.
    kept: Option<Vec<LocalNode>>,
}

/// A temporary node in this process, which runs until it is dropped.
#[derive(Clone)]
pub struct LocalNode {
    commands: mpsc::Sender<Command>,
    /// The last clone stops the node.
    running: Option<Arc<RunningNode>>,
}

struct RunningNode {
    runtime: Runtime,
    running: JoinHandle<()>,
}

/// The way to a temporary node, for as long as that runs.
#[derive(Clone)]
struct LocalAccess {
    commands: mpsc::WeakSender<Command>,
    requester: Requester,
    /// Set while the node skips long feeds.
    is_brief: Arc<AtomicBool>,
}

/// Keeps a temporary node running until this is dropped, so that a command connects to each peer
/// only once.
pub struct NodeGuard(Peers);

impl Drop for NodeGuard {
    fn drop(&mut self) {
        let all = Vec::from_iter(lock(&self.0.all).values().cloned());
        for temporary in all {
            let nodes = lock(&temporary).kept.take();
            drop(nodes);
        }
    }
}

impl LocalNode {
    pub(crate) fn client(&self) -> NodeClient {
        NodeClient::InProcess(self.commands.clone())
    }
}

impl Drop for LocalNode {
    fn drop(&mut self) {
        if let Some(RunningNode { runtime, running }) =
            self.running.take().and_then(Arc::into_inner)
        {
            // When the node shuts down, it records partial downloads. If this takes longer than the
            // timeout, these downloads start from the beginning next time.
            let end = async {
                let _ = self.commands.send(Command::Stop).await;
                let _ = running.await;
            };
            let _ = runtime.block_on(async {
                tokio::time::timeout(FAREWELL_TIMEOUT + SHUTDOWN_TIMEOUT, end).await
            });
            runtime.shutdown_background();
        }
    }
}

impl Peers {
    pub fn new(home: &Path) -> Self {
        let temporary = Arc::<Mutex<Temporary>>::default();
        let all = BTreeMap::from([(home.into(), temporary.clone())]);
        Self { home: home.into(), temporary, all: Arc::new(all.into()) }
    }

    /// Returns the node of another group's store. A [`NodeGuard`] of this one keeps that too.
    #[must_use]
    pub fn for_store(&self, home: &Path) -> Self {
        let temporary = lock(&self.all).entry(home.into()).or_default().clone();
        let is_kept = self.temporary().kept.is_some();
        if is_kept {
            lock(&temporary).kept.get_or_insert_default();
        }
        Self { home: home.into(), temporary, all: self.all.clone() }
    }

    fn temporary(&self) -> MutexGuard<'_, Temporary> {
        lock(&self.temporary)
    }

    #[must_use]
    pub fn keep_node(&self) -> NodeGuard {
        self.temporary().kept.get_or_insert_default();
        NodeGuard(self.clone())
    }

    pub(crate) fn stop_skipping_feeds(&self) {
        if let Some(access) = &self.temporary().access {
            access.is_brief.store(false, Ordering::Relaxed);
        }
    }

    /// Returns a client for the temporary node or the running one, if there is either.
    pub fn client(&self) -> Option<NodeClient> {
        self.temporary_client().or_else(|| NodeClient::connect(&self.home).ok())
    }

    /// Returns a handle for the node of [`Peers::client`].
    pub fn handle(&self) -> Handle {
        let access = self.temporary().access.clone();
        match access.filter(|_| self.temporary_client().is_some()) {
            Some(access) => Handle::InProcess(access.requester),
            None => Handle::Socket(self.home.clone()),
        }
    }

    fn temporary_client(&self) -> Option<NodeClient> {
        let commands = self.temporary().access.as_ref()?.commands.upgrade()?;
        (!commands.is_closed()).then_some(NodeClient::InProcess(commands))
    }

    /// Starts a node that accepts no incoming connections. With `is_brief`, it skips long feeds
    /// until a client needs them.
    pub(crate) fn start_node(
        &self,
        store: &Arc<Store>,
        network: &net::Config,
        own: Option<AttesterKey>,
        observer: Arc<dyn Observer>,
        is_brief: bool,
    ) -> Result<LocalNode> {
        let is_brief = Arc::new(AtomicBool::new(is_brief));
        let config = net::Config { listen: Some(Vec::new()), ..network.clone() };
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let (commands, heard) = mpsc::channel(COMMAND_CAPACITY);
        let note = move |event: NodeEvent| observer.notify(Event::Node(&event));

        let running = {
            let _entered = runtime.enter();
            let driver =
                Driver::new(store.clone(), &config, &[], own, note)?.with_brevity(is_brief.clone());
            self.temporary().access = Some(LocalAccess {
                commands: commands.downgrade(),
                requester: driver.requester(),
                is_brief,
            });
            runtime.spawn(driver.run(heard))
        };

        let node =
            LocalNode { commands, running: Some(Arc::new(RunningNode { runtime, running })) };
        if let Some(kept) = &mut self.temporary().kept {
            kept.push(node.clone());
        }
        Ok(node)
    }
}
