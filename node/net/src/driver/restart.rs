//! Replaces the swarm after a panic in libp2p. The store, the feeds and the downloads go on.

use libp2p::{Multiaddr, Swarm};
use protocol::key::SigningKey;
use replication::peering::Origin;

use super::{Driver, reach::Reach};
use crate::{
    Behaviour, Config, NetError,
    panics::{self, Panics},
    ports,
    relay_rate::RelayRate,
    vitals::Fault,
};

/// The beginning of the warning that reports a restart.
pub const RESTARTED: &str = "the network was restarted after a fault in libp2p";

/// Everything from which a node's swarm is made.
pub(super) struct Blueprint {
    pub(super) key: SigningKey,
    pub(super) config: Config,
    pub(super) relay_rate: RelayRate,
    /// The addresses on which the new swarm does not listen yet, because the old one's sockets close
    /// in the background.
    pub(super) unbound: Vec<Multiaddr>,
}

impl Blueprint {
    pub(super) fn new(config: Config, key: SigningKey) -> Self {
        Self { relay_rate: RelayRate::new(config.upload), key, config, unbound: Vec::new() }
    }

    pub(super) fn idle_swarm(&self) -> Result<(Swarm<Behaviour>, Panics), NetError> {
        let (tasks, panics) = panics::channel();
        Ok((crate::idle_swarm(&self.key, &self.config, self.relay_rate.clone(), tasks)?, panics))
    }
}

impl Driver {
    pub(super) fn restart_network(&mut self, cause: &str) {
        self.warn(&format!("{RESTARTED}: {}", protocol::plain::escape_line(cause)));
        self.vitals.raise(Fault::Panic, cause);
        // Peers know the ports that the system has chosen.
        let bound = Vec::from_iter(self.swarm.listeners().cloned());
        let configured = self.blueprint.config.listen().into_iter();
        let addresses = Vec::from_iter(configured.map(|address| ports::as_listed(address, &bound)));
        self.blueprint.config.listen = Some(addresses.clone());
        self.blueprint.unbound = addresses;
        (self.swarm, self.panics) =
            self.blueprint.idle_swarm().expect("the same settings have worked before");

        for peer in Vec::from_iter(self.connected.keys().copied()) {
            self.on_disconnected(peer);
        }
        // The old swarm will never report the end of its dials.
        let now = self.now();
        for node in Vec::from_iter(self.dials.peering.nodes(Origin::Heard)) {
            self.dials.peering.dial_failed(&node, now);
        }
        self.pending_gossip.clear();
        self.neighbours.clear();
        self.reach = Reach::new(&self.blueprint.config.external);
        self.abandon_searches();

        self.announce_addresses();
        if let Err(error) = self.read_peers() {
            self.warn(&error);
        }
        self.redial_all();
    }

    /// Listens on the addresses that have become free since a restart.
    pub(super) fn listen_again(&mut self) {
        let swarm = &mut self.swarm;
        self.blueprint
            .unbound
            .retain(|address| crate::listen(swarm, std::slice::from_ref(address)).is_err());
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use libp2p::swarm::{ConnectionClosed, FromSwarm, NetworkBehaviour as _};
    use store::Store;
    use tokio::sync::mpsc;

    use super::*;
    use crate::driver::NodeEvent;

    fn node(
        home: &std::path::Path,
        peers: &[Multiaddr],
    ) -> (Driver, mpsc::UnboundedReceiver<NodeEvent>) {
        let store = Arc::new(Store::open(home, |_| false).unwrap());
        let listen = Some(vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()]);
        let config = Config { listen, mdns: Some(false), ..Config::default() };
        let (sender, events) = mpsc::unbounded_channel();
        let driver = Driver::new(store, &config, peers, None, move |event| _ = sender.send(event));
        (driver.unwrap(), events)
    }

    async fn turn(driver: &mut Driver) {
        let event = driver.panics.next_event(&mut driver.swarm).await;
        driver.on_swarm_event(event.unwrap());
    }

    #[tokio::test]
    async fn panic_in_libp2p_is_reported_and_peers_return_to_the_same_port() {
        let directory = tempfile::tempdir().unwrap();
        let (mut server, mut events) = node(&directory.path().join("server"), &[]);
        while server.swarm.listeners().next().is_none() {
            turn(&mut server).await;
        }
        let address = server.status().addresses[0].clone();
        let (client, _) = node(&directory.path().join("client"), &[address]);
        let peer_id = client.id();
        let (_stop_client, commands) = mpsc::channel(1);
        tokio::spawn(client.run(commands));
        while server.connected.is_empty() {
            turn(&mut server).await;
        }

        // The client of relays panics when it hears for the second time that a connection has closed.
        let (connection_id, connection) =
            server.connected[&peer_id].connections.first_key_value().unwrap();
        let endpoint = connection.endpoint.clone();
        let connection_id = *connection_id;
        server.swarm.behaviour_mut().relayed.on_swarm_event(FromSwarm::ConnectionClosed(
            ConnectionClosed {
                peer_id,
                connection_id,
                endpoint: &endpoint,
                cause: None,
                remaining_established: 0,
            },
        ));
        server.swarm.disconnect_peer_id(peer_id).unwrap();
        let (_stop_server, commands) = mpsc::channel(1);
        tokio::spawn(server.run(commands));

        let recovery = async {
            let is_report = |event| matches!(event, NodeEvent::Warning { message } if message.starts_with(RESTARTED));
            while !is_report(events.recv().await.unwrap()) {}
            while !matches!(events.recv().await.unwrap(), NodeEvent::Connected { .. }) {}
        };
        tokio::time::timeout(Duration::from_mins(3), recovery).await.unwrap();
    }

    #[tokio::test]
    async fn panic_in_a_connection_task_is_noticed() {
        let blueprint = Blueprint {
            key: SigningKey::from_bytes(&[1; 32]),
            config: Config { mdns: Some(false), ..Config::default() },
            relay_rate: RelayRate::new(None),
            unbound: Vec::new(),
        };
        let (mut swarm, _) = blueprint.idle_swarm().unwrap();
        let (tasks, mut panics) = panics::channel();

        libp2p::swarm::Executor::exec(&tasks, Box::pin(async { panic!("in a handler") }));

        let message = loop {
            if let Err(message) = panics.next_event(&mut swarm).await {
                break message;
            }
        };
        assert_eq!(message, "in a handler");
    }
}
