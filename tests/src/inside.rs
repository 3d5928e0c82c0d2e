//! In-process nodes on the loopback interface. They are cheap, so a test can run many of
//! them.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use node::{
    control::NodeClient,
    driver::{Command, Driver, NodeEvent},
    net::{Config, Multiaddr},
};
use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body, Platform},
};
use store::Store;
use tokio::sync::{mpsc, oneshot, watch};

/// Timeout for a new node to start listening.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// An in-process node. It runs until this value is dropped.
pub struct LocalNode {
    pub store: Arc<Store>,
    /// The client that sends commands to the node.
    pub client: NodeClient,
    /// The listening address, ending in the node id.
    pub address: Multiaddr,
    /// The ids of all peers that the node has banned.
    pub banned: Arc<Mutex<BTreeSet<String>>>,
    commands: mpsc::Sender<Command>,
    _home: tempfile::TempDir,
}

impl LocalNode {
    /// Starts a node with an empty store. The node has `attesters` in its roster and connects to
    /// `peers`.
    pub async fn start(attesters: &[AttesterKey], peers: &[Multiaddr]) -> Self {
        let home = tempfile::tempdir().expect("a temporary directory");
        let entry = |(n, key): (usize, &AttesterKey)| format!(r#""a{n}": {{ "key": "{key}" }}"#);
        let entries: Vec<_> = attesters.iter().enumerate().map(entry).collect();
        let roster = format!(r#"{{ "version": 1, "attesters": {{ {} }} }}"#, entries.join(", "));
        std::fs::write(home.path().join("trust.json"), roster).expect("a roster");
        Self::start_in(home, peers, Config::default()).await
    }

    /// Starts a node with the store in `home`. The node always listens on the loopback interface
    /// and never uses mDNS, whatever `config` says.
    pub async fn start_in(home: tempfile::TempDir, peers: &[Multiaddr], config: Config) -> Self {
        let store = Arc::new(Store::open(home.path(), |_| false).expect("a store"));
        let listen = Some(vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")]);
        let config = Config { listen, mdns: Some(false), ..config };
        let (listening, mut listens) = watch::channel(None);
        let banned = Arc::<Mutex<BTreeSet<String>>>::default();
        let banned_peers = banned.clone();
        let note = move |note| match note {
            NodeEvent::Listening { address } => _ = listening.send_replace(Some(address)),
            NodeEvent::Banned { node, .. } => {
                _ = banned_peers.lock().expect("the list").insert(node)
            }
            _ => {}
        };
        let driver = Driver::new(store.clone(), &config, peers, None, note).expect("a node");
        let (commands, receiver) = mpsc::channel(16);
        tokio::spawn(driver.run(receiver));
        let address = tokio::time::timeout(START_TIMEOUT, listens.wait_for(Option::is_some)).await;
        let address = address
            .expect("the node listens in time")
            .expect("the node runs")
            .clone()
            .expect("an address");
        let client = NodeClient::InProcess(commands.clone());
        Self { store, client, address, banned, commands, _home: home }
    }

    /// Returns the current value of one of the node's metrics, summed over all labels.
    pub async fn metric(&self, name: &str) -> u64 {
        let (reply, text) = oneshot::channel();
        self.commands.send(Command::Metrics(reply)).await.expect("the node runs");
        let text = text.await.expect("the node runs");
        let value = |line: &str| line.strip_prefix(name)?.rsplit_once(' ')?.1.parse::<u64>().ok();
        text.lines().filter_map(value).sum()
    }

    /// Stops the node gracefully.
    pub async fn stop(&self) {
        // The node may already have stopped.
        let _ = self.commands.send(Command::Stop).await;
    }
}

/// Returns an attestation that action `n` produced output `n`.
pub fn attestation(n: u64) -> Body {
    let name = |text: &str| Name::new(text).expect("a name");
    let output = Output { nar: NarHash::from_archive(&n.to_le_bytes()), size: 96 };
    Body::Built(Attestation {
        action: ActionId::from_bytes(*blake3::hash(&n.to_le_bytes()).as_bytes()),
        outputs: Outputs::from([(Name::out(), output)]),
        execution_proof: None,
        platform: Platform { engine: name("none"), arch: name("none"), os: name("none") },
    })
}

/// Returns an archive that contains one file of `len` bytes. The content is incompressible.
pub fn archive(len: usize) -> Vec<u8> {
    let mut content = vec![0; len];
    blake3::Hasher::new().finalize_xof().fill(&mut content);
    protocol::nar::dump_file(Vec::new(), false, len as u64, &content[..]).expect("it fits")
}
