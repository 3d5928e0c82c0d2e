//! Limits the handshakes from each address, so that one machine cannot occupy every slot.

use std::{
    collections::HashMap,
    convert::Infallible,
    net::IpAddr,
    task::{Context, Poll},
};

use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm, dummy,
    },
};

use crate::addresses;

/// Maximum number of incoming connections from one address whose peer is not known yet.
const PENDING_PER_ADDRESS_MAX: usize = 16;

/// Relayed connections do not reveal the peer's address, so they are limited by the relays instead.
#[derive(Default)]
pub(crate) struct Behaviour {
    pending: HashMap<ConnectionId, IpAddr>,
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        let Some(address) = addresses::group(remote) else { return Ok(()) };
        if self.pending.values().filter(|other| **other == address).count()
            >= PENDING_PER_ADDRESS_MAX
        {
            return Err(ConnectionDenied::new(format!("{address} has too many handshakes")));
        }
        self.pending.insert(id, address);
        Ok(())
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.pending.remove(&id);
        Ok(dummy::ConnectionHandler)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ListenFailure(failed) = event {
            self.pending.remove(&failed.connection_id);
        }
    }

    fn on_connection_handler_event(
        &mut self,
        _: PeerId,
        _: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Infallible, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_network_blocks_only_its_own_addresses() {
        let mut limits = Behaviour::default();
        let mut admits = |id, remote: &str| {
            let remote: Multiaddr = remote.parse().unwrap();
            limits
                .handle_pending_inbound_connection(
                    ConnectionId::new_unchecked(id),
                    &remote,
                    &remote,
                )
                .is_ok()
        };
        assert!((0..16).all(|id| admits(id, &format!("/ip6/2001:db8::{id}/tcp/1"))));
        assert!(!admits(16, "/ip6/2001:db8::ffff/tcp/2"));
        assert!(admits(17, "/ip6/2001:db8:0:1::1/tcp/1"));
        assert!(admits(18, "/ip6/2001:db8::1/tcp/1/p2p-circuit"));
    }
}
