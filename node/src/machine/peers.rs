//! Reaches peers through the running node, or through a temporary node in this process.

use std::{
    sync::{
        Arc, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use net::{
    control::NodeClient,
    driver::{Command, Driver, FAREWELL_TIMEOUT, NodeEvent, execute::Requester},
    handle::Handle,
    peers::PeersFile,
};
use store::Store;
use tokio::{runtime::Runtime, sync::mpsc, task::JoinHandle};

use crate::{
    machine::{Call, Event, Machine, Result},
    supplier::Supplier as _,
};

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
pub(crate) struct LocalAccess {
    commands: mpsc::WeakSender<Command>,
    requester: Requester,
    /// Set while the node skips long feeds.
    is_brief: Arc<AtomicBool>,
}

/// Keeps a machine's temporary node running until this is dropped, so that a command connects to each
/// peer only once.
pub struct NodeKeeper(Machine);

impl Drop for NodeKeeper {
    fn drop(&mut self) {
        let nodes = self.0.kept_nodes.lock().unwrap_or_else(PoisonError::into_inner).take();
        drop(nodes);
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

impl Call {
    /// Returns a client for the running node, or starts a temporary node if `reach` allows it. A
    /// temporary node runs until it is dropped. Waits some seconds for statements from
    /// mirrors and peers.
    pub fn node(
        &self,
        store: &Arc<Store>,
        reach: Reach,
    ) -> Result<(Option<NodeClient>, Option<LocalNode>)> {
        let (node, local) = self.connect(store, reach)?;
        if reach != Reach::Offline {
            self.ask_mirrors(store)?;
        }
        if node.as_ref().map_or(Ok(false), |node| self.reaches_survivor(node))? {
            return Ok((node, local));
        }
        if let Some(node) = node.as_ref().filter(|_| !self.has_found_no_peer())
            && !self.block_on(node.statements())??
        {
            self.machine.notify(Event::NotSynced);
        }
        if let Some(node) = &node {
            self.report_absent(node)?;
        }
        Ok((node, local))
    }

    /// Reports the peers that a node is not connected to. Their votes may be missing.
    pub fn report_absent(&self, node: &NodeClient) -> Result<()> {
        let absent = self.absent(node)?;
        if !absent.is_empty() {
            self.machine.notify(Event::PeersDown(&absent));
        }
        Ok(())
    }

    /// Returns the names of the peers that a node is not connected to.
    pub fn absent(&self, node: &NodeClient) -> Result<Vec<String>> {
        let absent = self.block_on(node.status())?.map(|status| status.absent).unwrap_or_default();
        if absent.is_empty() {
            return Ok(Vec::new());
        }
        let owners = net::tickets::owners(self.machine.home())?;
        let roster = self.attesters()?;
        let name = |id: &String| {
            let owner = roster
                .iter()
                .find(|(_, attester)| owners.get(id) == Some(&attester.key.to_string()));
            owner.map_or_else(|| id.clone(), |(name, _)| format!("{name} ({id})"))
        };
        Ok(absent.iter().map(name).collect())
    }

    /// Like [`Call::node`], but does not wait.
    pub fn connect(
        &self,
        store: &Arc<Store>,
        reach: Reach,
    ) -> Result<(Option<NodeClient>, Option<LocalNode>)> {
        let reach = match reach {
            _ if self.request.offline => Reach::Offline,
            // The group's mirrors and nodes make a search unnecessary.
            Reach::LocalNetwork if self.machine.group()?.is_some() => Reach::Peers,
            reach => reach,
        };
        Ok(match (reach, self.machine.client()) {
            (Reach::Offline, _) => (None, None),
            (_, Some(node)) => {
                if !self.is_brief()? {
                    self.machine.end_brevity();
                }
                (Some(node), None)
            }
            (Reach::Peers, None)
                if PeersFile::new(self.machine.home()).read()?.peers.is_empty()
                    && !self.machine.group_has_nodes()? =>
            {
                (None, None)
            }
            (Reach::Peers | Reach::LocalNetwork, None) => {
                let local = self.machine.start_node(store, self.is_brief()?)?;
                (Some(NodeClient::InProcess(local.commands.clone())), Some(local))
            }
        })
    }
}

impl Machine {
    #[doc(hidden)]
    #[must_use]
    pub fn keep_node(&self) -> NodeKeeper {
        self.kept_nodes.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_default();
        NodeKeeper(self.clone())
    }

    /// Lets the temporary node download the feeds that it has skipped.
    fn end_brevity(&self) {
        if let Some(local) = &*self.local_node.lock().unwrap_or_else(PoisonError::into_inner) {
            local.is_brief.store(false, Ordering::Relaxed);
        }
    }

    /// Starts a node that accepts no incoming connections. With `is_brief`, it skips long feeds until a
    /// call needs them.
    pub(crate) fn start_node(&self, store: &Arc<Store>, is_brief: bool) -> Result<LocalNode> {
        let is_brief = Arc::new(AtomicBool::new(is_brief));
        let config = net::Config { listen: Some(Vec::new()), ..self.config()?.network };
        let own = self.keys().attester()?;
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let (commands, heard) = mpsc::channel(COMMAND_CAPACITY);
        let frontend = self.frontend.clone();
        let note = move |event: NodeEvent| frontend.notify(Event::Node(&event));
        let running = {
            let _entered = runtime.enter();
            let driver =
                Driver::new(store.clone(), &config, &[], own, note)?.with_brevity(is_brief.clone());
            let access = LocalAccess {
                commands: commands.downgrade(),
                requester: driver.requester(),
                is_brief,
            };
            *self.local_node.lock().unwrap_or_else(PoisonError::into_inner) = Some(access);
            runtime.spawn(driver.run(heard))
        };

        let node =
            LocalNode { commands, running: Some(Arc::new(RunningNode { runtime, running })) };
        if let Some(kept) = &mut *self.kept_nodes.lock().unwrap_or_else(PoisonError::into_inner) {
            kept.push(node.clone());
        }
        Ok(node)
    }

    /// Returns a client for the temporary node or the running one, if there is either.
    pub(crate) fn client(&self) -> Option<NodeClient> {
        self.local_client().or_else(|| NodeClient::connect(self.home()).ok())
    }

    /// Returns a handle for the node of [`Machine::client`].
    pub(crate) fn handle(&self) -> Handle {
        let is_local = self.local_client().is_some();
        match &*self.local_node.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(local) if is_local => Handle::InProcess(local.requester.clone()),
            _ => Handle::Socket(self.home().into()),
        }
    }

    /// Returns a client for this machine's temporary node, if one is running.
    fn local_client(&self) -> Option<NodeClient> {
        let commands = self
            .local_node
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .as_ref()?
            .commands
            .upgrade()?;
        (!commands.is_closed()).then_some(NodeClient::InProcess(commands))
    }
}
