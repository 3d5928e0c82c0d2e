//! Hostile peers: nodes that send whatever a test wants.

#![expect(unreachable_code, reason = "libp2p's macro also forwards events that cannot occur")]

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _};
pub use libp2p::identity::Keypair;
use libp2p::{
    Multiaddr, PeerId, Stream, StreamProtocol, Swarm, SwarmBuilder,
    gossipsub::{self, IdentTopic, MessageAuthenticity, MessageId, ValidationMode},
    multiaddr::Protocol,
    noise,
    swarm::{NetworkBehaviour, SwarmEvent, dial_opts::DialOpts},
    tcp, yamux,
};
use protocol::{
    limits,
    message::{self, Gossip, Request, Response},
};
use tokio::{
    net::{TcpListener, TcpSocket},
    sync::mpsc,
    task::JoinHandle,
    time::{sleep, timeout},
};

/// Time after which a connection without streams is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// Timeout for connecting, and for each request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Interval between attempts to publish.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Stream protocol for requests.
pub const QUERY: StreamProtocol = StreamProtocol::new(message::QUERY_PROTOCOL);

/// The protocols of a hostile node.
#[derive(NetworkBehaviour)]
pub struct HostileBehaviour {
    pub gossip: gossipsub::Behaviour,
    pub stream: libp2p_stream::Behaviour,
}

/// Creates a hostile node that listens on a loopback address.
pub fn hostile_swarm(ip: &str) -> Swarm<HostileBehaviour> {
    hostile_swarm_with_key(ip, Keypair::generate_ed25519())
}

fn hostile_swarm_with_key(ip: &str, key: Keypair) -> Swarm<HostileBehaviour> {
    let config = gossipsub::ConfigBuilder::default()
        .validation_mode(ValidationMode::Anonymous)
        .max_transmit_size(limits::GOSSIP_BYTES_MAX + 1024)
        // Tests measure the memory of the whole process. On a busy machine, the attacker's own
        // unsent messages would otherwise take up gigabytes.
        .connection_handler_queue_len(64)
        .history_length(1)
        .history_gossip(1)
        // By default, all anonymous messages have the same id, and only the first is sent.
        .message_id_fn(|message| {
            let mut hasher = DefaultHasher::new();
            message.data.hash(&mut hasher);
            MessageId::new(&hasher.finish().to_be_bytes())
        })
        .build()
        .expect("the configuration is valid");
    let gossip = gossipsub::Behaviour::new(MessageAuthenticity::Anonymous, config);
    let gossip = gossip.expect("the configuration is valid");
    let mut swarm = SwarmBuilder::with_existing_identity(key)
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .expect("the transport is available")
        .with_behaviour(|_| HostileBehaviour { gossip, stream: libp2p_stream::Behaviour::new() })
        .expect("the behaviour is valid")
        .with_swarm_config(|config| config.with_idle_connection_timeout(IDLE_TIMEOUT))
        .build();
    for topic in [message::FEED_TOPIC, message::REBUILD_REQUEST_TOPIC] {
        let topic = IdentTopic::new(topic);
        swarm.behaviour_mut().gossip.subscribe(&topic).expect("all topics are allowed");
    }
    let listen = format!("/ip4/{ip}/tcp/0").parse().expect("an address");
    swarm.listen_on(listen).expect("the address is available");
    swarm
}

/// Dials from a new port. By default, libp2p binds the listening port on all addresses. That bind
/// fails if a socket on another loopback address has the same port.
pub fn dial(swarm: &mut Swarm<HostileBehaviour>, address: Multiaddr) {
    let options = DialOpts::unknown_peer_id().address(address).allocate_new_port().build();
    swarm.dial(options).expect("the address is valid");
}

/// Receives a message of at most 1 MiB.
pub async fn receive(stream: &mut Stream) -> std::io::Result<Vec<u8>> {
    let mut len = [0; 4];
    stream.read_exact(&mut len).await?;
    let mut bytes = vec![0; u32::from_be_bytes(len).min(1 << 20) as usize];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

/// Sends a message.
pub async fn send(stream: &mut Stream, bytes: &[u8]) -> std::io::Result<()> {
    stream.write_all(&(bytes.len() as u32).to_be_bytes()).await?;
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// The responses of a [`HostilePeer`]. `None` means that the peer does not respond.
pub type Responses = Arc<dyn Fn(Request) -> Option<Response> + Send + Sync>;

/// A connected peer that runs until this value is dropped.
pub struct HostilePeer {
    node: PeerId,
    control: libp2p_stream::Control,
    gossip: mpsc::Sender<Vec<u8>>,
    /// Number of bytes that the peer has sent, excluding libp2p framing.
    sent: Arc<AtomicU64>,
    running: JoinHandle<()>,
}

impl HostilePeer {
    /// Connects to a node from the loopback address `ip`. Returns `None` if the node refuses.
    pub async fn connect(to: &Multiaddr, ip: &str, responses: Responses) -> Option<Self> {
        Self::connect_with_key(to, ip, Keypair::generate_ed25519(), responses).await
    }

    /// Like `connect`, but uses the given node key.
    pub async fn connect_with_key(
        to: &Multiaddr,
        ip: &str,
        key: Keypair,
        responses: Responses,
    ) -> Option<Self> {
        let Some(Protocol::P2p(node)) = to.iter().last() else { panic!("{to} names no node") };
        let mut swarm = hostile_swarm_with_key(ip, key);
        let mut control = swarm.behaviour().stream.new_control();
        let requests = control.accept(QUERY).expect("nobody else accepts them");
        let via = forward(to, ip).await.expect("the address is available");
        dial(&mut swarm, via.with(Protocol::P2p(node)));
        loop {
            match swarm.select_next_some().await {
                SwarmEvent::ConnectionEstablished { .. } => break,
                SwarmEvent::OutgoingConnectionError { .. } => return None,
                _ => {}
            }
        }
        let sent = Arc::<AtomicU64>::default();
        let (gossip, messages) = mpsc::channel(1);
        let running = tokio::spawn(run(swarm, requests, messages, responses, sent.clone()));
        let peer = Self { node, control, gossip, sent, running };
        peer.request(&Request::Heads { after: None }).await.map(|_| peer)
    }

    /// Sends a request and returns the response, if any.
    pub async fn request(&self, request: &Request) -> Option<Response> {
        let mut control = self.control.clone();
        let bytes = request.to_bytes();
        let exchange = async {
            let mut stream = control.open_stream(self.node, QUERY).await.ok()?;
            self.sent.fetch_add(bytes.len() as u64, Relaxed);
            send(&mut stream, &bytes).await.ok()?;
            Response::from_bytes(&receive(&mut stream).await.ok()?).ok()
        };
        timeout(REQUEST_TIMEOUT, exchange).await.ok().flatten()
    }

    /// Publishes a gossip message.
    pub async fn publish(&self, gossip: &Gossip) {
        self.gossip.send(gossip.to_bytes()).await.expect("the peer runs");
    }

    /// Returns the number of bytes that the peer has sent.
    pub fn sent(&self) -> u64 {
        self.sent.load(Relaxed)
    }
}

impl Drop for HostilePeer {
    fn drop(&mut self) {
        self.running.abort();
    }
}

/// Forwards one connection to a node, so that the connection appears to come from the loopback
/// address `ip`. libp2p cannot choose the source address. Returns the address to dial.
async fn forward(to: &Multiaddr, ip: &str) -> std::io::Result<Multiaddr> {
    let mut parts = to.iter();
    let (Some(Protocol::Ip4(host)), Some(Protocol::Tcp(port))) = (parts.next(), parts.next())
    else {
        panic!("{to} is no TCP address");
    };
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::new(ip.parse().expect("an address"), 0))?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let local = listener.local_addr()?;
    tokio::spawn(async move {
        let (mut inner, _) = listener.accept().await?;
        let mut outer = socket.connect(SocketAddr::new(IpAddr::V4(host), port)).await?;
        tokio::io::copy_bidirectional(&mut inner, &mut outer).await
    });
    Ok(Multiaddr::from(local.ip()).with(Protocol::Tcp(local.port())))
}

async fn run(
    mut swarm: Swarm<HostileBehaviour>,
    mut requests: libp2p_stream::IncomingStreams,
    mut messages: mpsc::Receiver<Vec<u8>>,
    responses: Responses,
    sent: Arc<AtomicU64>,
) {
    let mut waiting: Option<Vec<u8>> = None;
    let mut retry = tokio::time::interval(RETRY_INTERVAL);
    loop {
        tokio::select! {
            _ = swarm.select_next_some() => {}
            Some((_, stream)) = requests.next() => {
                tokio::spawn(respond(stream, responses.clone(), sent.clone()));
            }
            Some(message) = messages.recv(), if waiting.is_none() => waiting = Some(message),
            // Publishing fails until the node has subscribed to the topic.
            _ = retry.tick(), if waiting.is_some() => {
                let Some(message) = waiting.take() else { continue };
                let len = message.len() as u64;
                let topic = IdentTopic::new(message::FEED_TOPIC);
                match swarm.behaviour_mut().gossip.publish(topic, message.clone()) {
                    Ok(_) => _ = sent.fetch_add(len, Relaxed),
                    Err(_) => waiting = Some(message),
                }
            }
        }
    }
}

async fn respond(mut stream: Stream, responses: Responses, sent: Arc<AtomicU64>) -> Option<()> {
    let request = Request::from_bytes(&receive(&mut stream).await.ok()?).ok()?;
    let Some(response) = responses(request) else {
        // Keep the stream open.
        sleep(IDLE_TIMEOUT).await;
        return None;
    };
    let bytes = response.to_bytes();
    sent.fetch_add(bytes.len() as u64, Relaxed);
    send(&mut stream, &bytes).await.ok()
}
