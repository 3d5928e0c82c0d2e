//! Connects to the peers, and downloads archives from them and from the mirrors.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use net::{control::NodeClient, peers::PeersFile};
use protocol::id::NarHash;
use store::Store;

use crate::{
    Depth, Event, GroupClient, LocalNode, Reach, Result,
    supplier::{Explained, SubstituteError, Supplier as _, Suppliers},
};

/// Interval at which a waiting command checks whether a node of the group has connected.
const PEERS_INTERVAL: Duration = Duration::from_millis(20);

/// The way to the peers.
#[derive(Default)]
pub struct Connection {
    /// `None` if there are no peers to ask.
    pub node: Option<NodeClient>,
    /// The node that was started for this connection. It runs until it is dropped.
    pub temporary_node: Option<LocalNode>,
}

impl GroupClient {
    /// Adds archives of the given sizes to the store, each checked against its hash. `progress`
    /// receives the number of bytes so far, and the total. The outer error is a local failure.
    pub fn download(
        &self,
        store: &Arc<Store>,
        wanted: &BTreeMap<NarHash, u64>,
        progress: impl Fn(u64, u64),
    ) -> Result<Result<(), SubstituteError>> {
        if wanted.is_empty() {
            return Ok(Ok(()));
        }

        let connection = self.connect_for_downloads(store)?;
        let suppliers = self.suppliers(store, connection.node.as_ref())?;
        self.block_on(suppliers.download(wanted, progress))
    }

    /// Returns a connection whose peers are ready, and requests no old votes for it.
    pub fn connect_for_downloads(&self, store: &Arc<Store>) -> Result<Connection> {
        let connection = self.connect(store, Reach::Peers, Depth::Reports)?;
        self.wait_for_peers(&connection)?;
        Ok(connection)
    }

    /// Returns the mirrors and the peers of `node`. The mirrors come first, unless one is failing.
    pub fn suppliers(&self, store: &Arc<Store>, node: Option<&NodeClient>) -> Result<Suppliers> {
        let mut suppliers = Suppliers(Vec::new());
        if let Some(node) = node {
            let peers = Explained {
                node: node.clone(),
                handle: self.peers.handle(),
                bases: self.state.own.bases.clone(),
            };
            suppliers.0.push(Arc::new(peers));
        }

        if !self.settings.offline
            && let Some(mirrors) = self.mirrors()?
        {
            let has_nodes = self.state.last().is_some_and(|last| last.nodes.has_answer);
            let place =
                if has_nodes && mirrors.unreached().is_some() { suppliers.0.len() } else { 0 };
            suppliers.0.insert(place, Arc::new(self.mirrored(store, mirrors, Depth::Votes)?));
        }
        Ok(suppliers)
    }

    /// Uses the running node, or starts a temporary one if `reach` allows it. Does not wait.
    pub fn connect(&self, store: &Arc<Store>, reach: Reach, depth: Depth) -> Result<Connection> {
        if self.settings.offline || reach == Reach::Offline {
            return Ok(Connection::default());
        }

        let is_brief = self.possible_depth(depth)? == Depth::Reports;
        if let Some(node) = self.peers.client() {
            if !is_brief {
                self.peers.stop_skipping_feeds();
            }
            return Ok(Connection { node: Some(node), temporary_node: None });
        }

        // The group's mirrors and nodes make a search of the local network unnecessary.
        let searches = reach == Reach::LocalNetwork && self.files.document()?.is_none();
        if !searches
            && PeersFile::new(&self.files.home).read()?.peers.is_empty()
            && !self.files.has_nodes()?
        {
            return Ok(Connection::default());
        }

        let local = self.start_node(store, is_brief)?;
        Ok(Connection { node: Some(local.client()), temporary_node: Some(local) })
    }

    /// Waits some seconds for the peers and their statements, unless the last refresh has already
    /// waited for them in vain.
    pub fn wait_for_peers(&self, connection: &Connection) -> Result<()> {
        let Some(node) = &connection.node else { return Ok(()) };
        let asked = self.state.last().map(|last| last.nodes).unwrap_or_default();
        if asked.has_answer && asked.has_absent && self.reaches_group(node)? {
            return Ok(());
        }

        if !asked.is_alone && !self.block_on(node.statements())?? {
            self.notify(Event::NotSynced);
        }
        self.report_absent(node)
    }

    /// Returns `true` as soon as a node of the group is connected, and `false` if all dials end
    /// first.
    fn reaches_group(&self, node: &NodeClient) -> Result<bool> {
        let handle = self.peers.handle();
        let connected = async {
            while handle.group_peers().await.nodes.is_empty() {
                tokio::time::sleep(PEERS_INTERVAL).await;
            }
        };
        self.block_on(async {
            tokio::select! {
                () = connected => true,
                _ = node.statements() => false,
            }
        })
    }

    /// Reports the peers that a node is not connected to. Their votes may be missing.
    pub fn report_absent(&self, node: &NodeClient) -> Result<()> {
        let absent = self.absent(node)?;
        if !absent.is_empty() {
            self.notify(Event::PeersDown(&absent));
        }
        Ok(())
    }

    /// Returns the names of the peers that a node is not connected to.
    pub fn absent(&self, node: &NodeClient) -> Result<Vec<String>> {
        let absent = self.block_on(node.status())?.map(|status| status.absent).unwrap_or_default();
        if absent.is_empty() {
            return Ok(Vec::new());
        }

        let owners = net::tickets::owners(&self.files.home)?;
        let roster = self.roster()?;
        let name = |id: &String| {
            let owner = roster
                .iter()
                .find(|(_, attester)| owners.get(id) == Some(&attester.key.to_string()));
            owner.map_or_else(|| id.clone(), |(name, _)| name.to_string())
        };
        Ok(absent.iter().map(name).collect())
    }
}
