//! Network access for commands, through the running node or through a temporary node in this
//! process.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use node::{
    control::NodeClient,
    driver::{Command, Driver, NodeEvent, Reachable},
    net::{Config, Multiaddr, peers::PeersFile},
    substitute::Substituter,
};
use protocol::{id::ActionId, rebuild_request::RebuildRequest};
use store::Store;
use tokio::{runtime::Runtime, sync::mpsc, task::JoinHandle};

use crate::{
    context::Context,
    exit::{CliError, Code},
    log_file::LogFile,
    output,
};

/// Capacity of a node's command channel.
pub(crate) const COMMAND_CAPACITY: usize = 64;

/// Maximum time for a temporary node to shut down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum time to wait for statements from peers. After that, a command continues with the
/// statements in the store.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);

/// This process's temporary node. There is at most one, because a second node would have the same
/// peer id.
static LOCAL_NODE: Mutex<Option<mpsc::WeakSender<Command>>> = Mutex::new(None);

/// Signs a rebuild request for these actions. The current time serves as the request number, so
/// that later requests have higher numbers.
pub(crate) fn rebuild_request(
    context: &Context,
    actions: impl IntoIterator<Item = ActionId>,
) -> Result<RebuildRequest, CliError> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let number = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    Ok(RebuildRequest::try_sign(&context.unlocked_key()?, number, actions)?)
}

/// The nodes that a command may ask for statements and archives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// No nodes: only the store is used.
    Offline,
    /// The running node or, if no node is running, the peers that were added with `assize peer
    /// add`.
    Peers,
    /// Like [`Reach::Peers`], but if no peers were added, looks for nodes on the local network.
    LocalNetwork,
}

/// A temporary node in this process, for commands that need one while no node is running.
pub(crate) struct LocalNode {
    commands: mpsc::Sender<Command>,
    runtime: Option<Runtime>,
    running: Option<JoinHandle<()>>,
}

impl LocalNode {
    /// Starts a node that accepts no incoming connections.
    pub(crate) fn start(context: &Context, store: &Arc<Store>) -> Result<Self, CliError> {
        let config = Config { listen: Some(Vec::new()), ..context.config()?.network };
        let own = context.keys().attester()?;
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let (commands, heard) = mpsc::channel(COMMAND_CAPACITY);
        let mut log = Log { json: context.json, quiet: true, file: None };
        let note = move |note: NodeEvent| match note {
            NodeEvent::Equivocation { .. }
            | NodeEvent::Warning { .. }
            | NodeEvent::Banned { .. } => log.write_event(&note),
            _ => {}
        };
        let running = {
            let _entered = runtime.enter();
            let driver = Driver::new(store.clone(), &config, &[], own, note)?;
            runtime.spawn(driver.run(heard))
        };
        *LOCAL_NODE.lock().unwrap_or_else(PoisonError::into_inner) = Some(commands.downgrade());
        Ok(Self { commands, runtime: Some(runtime), running: Some(running) })
    }

    /// Returns a client for this process's temporary node, if one is running.
    fn running() -> Option<NodeClient> {
        let commands =
            LOCAL_NODE.lock().unwrap_or_else(PoisonError::into_inner).as_ref()?.upgrade()?;
        (!commands.is_closed()).then_some(NodeClient::InProcess(commands))
    }

    /// Returns a client for this node.
    pub(crate) fn node(&self) -> NodeClient {
        NodeClient::InProcess(self.commands.clone())
    }
}

impl Drop for LocalNode {
    fn drop(&mut self) {
        if let (Some(runtime), Some(running)) = (self.runtime.take(), self.running.take()) {
            // When the node shuts down, it records partial downloads. If this takes longer than the
            // timeout, these downloads start from the beginning next time.
            let end = async {
                let _ = self.commands.send(Command::Stop).await;
                let _ = running.await;
            };
            let _ = runtime.block_on(async { tokio::time::timeout(SHUTDOWN_TIMEOUT, end).await });
            runtime.shutdown_background();
        }
    }
}

impl Context {
    /// Returns the nodes that may be asked for releases and package sets.
    pub(crate) fn reach(&self) -> Reach {
        if self.offline { Reach::Offline } else { Reach::Peers }
    }

    /// Returns the substituter, and the temporary node that it uses, if any. That node runs until
    /// it is dropped.
    pub(crate) fn substitutes(
        &self,
        store: &Arc<Store>,
        reach: Reach,
    ) -> Result<(Substituter, Option<LocalNode>), CliError> {
        let (node, local) = self.node(store, reach)?;
        Ok((Substituter::new(self.judgement(store, None)?, node), local))
    }

    /// Returns a function that formats a peer id. If the key from the peer's ticket is in the
    /// roster, the attester's name is included.
    pub(crate) fn peer_labels(&self) -> impl Fn(&str) -> String + use<> {
        // If a file is invalid, just omit the names. The node reports the error.
        let owners = PeersFile::new(&self.home).read().unwrap_or_default().owners;
        let roster = self.roster().read().unwrap_or_default();
        move |id| match owners.get(id).and_then(|key| roster.name_of(&key.parse().ok()?)) {
            Some(name) => format!("{name} ({id})"),
            None => id.to_owned(),
        }
    }

    /// Returns a human-readable summary of what this store exposes to other nodes.
    pub(crate) fn shared(&self) -> Result<String, CliError> {
        let count = store::count_shared_actions(&self.home).map_err(store::LookupError::from)?;
        let directories = self.config()?.share;
        let names: Vec<_> = directories.iter().map(|dir| dir.display().to_string()).collect();
        let later = match names.is_empty() {
            true => String::new(),
            false => format!(", new builds in {}", names.join(", ")),
        };
        let count = output::count(count, "shared build");
        Ok(format!("{count}{later}, and downloads from other nodes; all else is private"))
    }

    /// Returns a client for the running node, or starts a temporary node if `reach` allows it. A
    /// temporary node runs until it is dropped. Waits up to [`SYNC_TIMEOUT`] for statements from
    /// peers.
    pub(crate) fn node(
        &self,
        store: &Arc<Store>,
        reach: Reach,
    ) -> Result<(Option<NodeClient>, Option<LocalNode>), CliError> {
        let (node, local) = self.connect(store, reach)?;
        if let Some(node) = node.clone()
            && !self.block_on(async move { node.wait_for_sync(SYNC_TIMEOUT).await })??
        {
            self.tell("the node has not received all statements yet, so some may be missing");
        }
        Ok((node, local))
    }

    /// Like [`Context::node`], but does not wait.
    pub(crate) fn connect(
        &self,
        store: &Arc<Store>,
        reach: Reach,
    ) -> Result<(Option<NodeClient>, Option<LocalNode>), CliError> {
        Ok(match (reach, LocalNode::running().or_else(|| NodeClient::connect(&self.home).ok())) {
            (Reach::Offline, _) => (None, None),
            (_, Some(node)) => (Some(node), None),
            (Reach::Peers, None) if PeersFile::new(&self.home).read()?.peers.is_empty() => {
                (None, None)
            }
            (Reach::Peers | Reach::LocalNetwork, None) => {
                let local = LocalNode::start(self, store)?;
                (Some(local.node()), Some(local))
            }
        })
    }
}

/// Parses the address of a node.
pub(crate) fn parse_address(text: &str) -> Result<Multiaddr, CliError> {
    text.parse().map_err(|error| {
        CliError::new(Code::Usage, format!("`{text}` is not a valid address: {error}"))
            .hint("use an address such as /ip4/192.0.2.1/tcp/4720/p2p/12D3KooW…")
    })
}

/// The log of a node.
pub(crate) struct Log {
    pub(crate) json: bool,
    /// Log only warnings and equivocations.
    pub(crate) quiet: bool,
    /// The log file. Without one, the log goes to stderr.
    pub(crate) file: Option<LogFile>,
}

impl Log {
    /// Writes an event to the log.
    pub(crate) fn write_event(&mut self, note: &NodeEvent) {
        if self.json {
            return self.write_line(&output::envelope("node", note).to_string());
        }
        let line = match note {
            NodeEvent::Listening { address } => format!("listening on {address}"),
            NodeEvent::Reachable { reachable } => {
                format!("reachable: {}", self::reachable(reachable))
            }
            NodeEvent::Fetched { nar } => format!("downloaded {nar}"),
            NodeEvent::NotFetched { nar, reason: why } => format!("cannot download {nar}: {why:?}"),
            NodeEvent::Connected { node, address } => format!("connected to {node} at {address}"),
            NodeEvent::Disconnected { node } => format!("disconnected from {node}"),
            NodeEvent::Banned { node, reason: why } => {
                format!("temporarily banned {node}: {why:?}")
            }
            NodeEvent::Equivocation { attester } => {
                format!("{attester} signed two contradicting statements")
            }
            NodeEvent::Warning { message: what } => format!("warning: {what}"),
        };
        if !self.quiet || matches!(note, NodeEvent::Warning { .. } | NodeEvent::Equivocation { .. })
        {
            self.write_line(&output::plain(&line));
        }
    }

    pub(crate) fn write_line(&mut self, line: &str) {
        match &mut self.file {
            Some(file) => {
                let time = output::time(node::attest::now());
                file.write(&match line.strip_prefix('{').filter(|_| self.json) {
                    Some(fields) => format!("{{\"time\":\"{time}\",{fields}"),
                    None => format!("{time} {line}"),
                });
            }
            None => output::print_error(line),
        }
    }
}

/// Returns a human-readable description of how other nodes can reach this one.
pub(crate) fn reachable(reachable: &Reachable) -> String {
    let list = |addresses: &BTreeSet<_>| {
        let texts: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        output::plain(&texts.join(", "))
    };
    match reachable {
        Reachable::Unknown => "not tested yet".into(),
        Reachable::Yes { at } => format!("at {}", list(at)),
        Reachable::Relayed { at } => format!("through a relay, at {}", list(at)),
        Reachable::No { tried } => format!("no; peers tried {}", list(tried)),
    }
}
