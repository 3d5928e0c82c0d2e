//! The client of relays, which survives giving up a reservation.
//!
//! libp2p-relay 0.22 forgets a reservation when its listener closes, and panics if the relay then
//! accepts or renews it. Here it never learns of closed listeners. It still drops such a reservation
//! when it cannot deliver the next message to the listener.

use std::task::{Context, Poll, ready};

use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    relay,
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm,
    },
};

pub(crate) struct Behaviour(pub(crate) relay::client::Behaviour);

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = THandler<relay::client::Behaviour>;
    type ToSwarm = relay::client::Event;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0.handle_established_inbound_connection(id, peer, local, remote)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0.handle_established_outbound_connection(id, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if !matches!(event, FromSwarm::ListenerClosed(_)) {
            self.0.on_swarm_event(event);
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.0.on_connection_handler_event(peer, id, event);
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        loop {
            match ready!(self.0.poll(cx)) {
                // The listener may be closed. The driver announces the addresses of open ones.
                ToSwarm::ExternalAddrConfirmed(_) => {}
                action => return Poll::Ready(action),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, StreamExt as _};
    use libp2p::{Swarm, multiaddr::Protocol, swarm::SwarmEvent};
    use protocol::key::SigningKey;

    use super::*;
    use crate::{BehaviourEvent, Config, relay_rate::RelayRate};

    fn node(seed: u8) -> Swarm<crate::Behaviour> {
        let listen = Some(vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()]);
        let config = Config { listen, mdns: Some(false), ..Config::default() };
        crate::swarm(&SigningKey::from_bytes(&[seed; 32]), &config, RelayRate::new(None)).unwrap()
    }

    /// Runs both nodes until the client has a matching event.
    async fn run_until(
        [relay, client]: [&mut Swarm<crate::Behaviour>; 2],
        is_awaited: impl Fn(&SwarmEvent<BehaviourEvent>) -> bool,
    ) {
        loop {
            tokio::select! {
                _ = relay.select_next_some() => {}
                event = client.select_next_some() => if is_awaited(&event) { return },
            }
        }
    }

    #[tokio::test]
    async fn reservation_that_is_given_up_can_still_be_accepted() {
        let [mut relay, mut client] = [1, 2].map(node);
        let address = loop {
            if let SwarmEvent::NewListenAddr { address, .. } = relay.select_next_some().await {
                break address;
            }
        };
        relay.add_external_address(address.clone());
        relay.behaviour_mut().relay.as_mut().unwrap().set_status(Some(relay::Status::Enable));
        let address = address.with(Protocol::P2p(*relay.local_peer_id()));
        client.behaviour().gate.allow(*relay.local_peer_id(), std::slice::from_ref(&address));
        client.dial(address.clone()).unwrap();
        run_until([&mut relay, &mut client], |event| {
            matches!(event, SwarmEvent::ConnectionEstablished { .. })
        })
        .await;

        // The request leaves the behaviour, but no task can answer it before the listener closes.
        let listener = client.listen_on(address.with(Protocol::P2pCircuit)).unwrap();
        for _ in 0..8 {
            client.next().now_or_never();
        }
        assert!(client.remove_listener(listener));
        let is_accepted = |event: &SwarmEvent<BehaviourEvent>| {
            matches!(
                event,
                SwarmEvent::Behaviour(BehaviourEvent::Relayed(
                    relay::client::Event::ReservationReqAccepted { .. }
                ))
            )
        };
        run_until([&mut relay, &mut client], is_accepted).await;
        assert_eq!(client.external_addresses().count(), 0);
    }
}
