//! Refuses new connections while the process is using too much memory.

use std::{
    convert::Infallible,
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
use platform::usage::anonymous_memory;

/// Refuses connections while the process is using more memory than `limit`.
///
/// Memory-mapped files do not count, because the system can reclaim their pages at any time.
/// Archives are served from such files. Only Linux reports memory usage excluding mapped files. On
/// other systems, only the connection limit applies.
#[derive(Debug)]
pub(crate) struct Behaviour {
    limit: u64,
}

#[derive(Debug, thiserror::Error)]
#[error("the process uses {used} bytes of memory, but the limit is {limit}")]
struct MemoryLimitExceeded {
    used: u64,
    limit: u64,
}

impl Behaviour {
    /// Creates a behaviour that accepts connections as long as the process uses at most `limit`
    /// bytes.
    pub(crate) fn new(limit: u64) -> Self {
        Self { limit }
    }

    fn check(&self) -> Result<(), ConnectionDenied> {
        let used = anonymous_memory().unwrap_or(0);
        if used > self.limit {
            Err(ConnectionDenied::new(MemoryLimitExceeded { used, limit: self.limit }))
        } else {
            Ok(())
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        self.check()
    }

    fn handle_pending_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: Option<PeerId>,
        _: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        self.check().map(|()| Vec::new())
    }

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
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

    fn on_swarm_event(&mut self, _: FromSwarm<'_>) {}

    fn on_connection_handler_event(
        &mut self,
        _: PeerId,
        _: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        libp2p::core::util::unreachable(event)
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Infallible, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceeded_memory_limit_refuses_connections() {
        assert_eq!(anonymous_memory().is_some(), cfg!(target_os = "linux"));
        assert_eq!(Behaviour::new(0).check().is_err(), cfg!(target_os = "linux"));
        assert!(Behaviour::new(u64::MAX).check().is_ok());
    }
}
