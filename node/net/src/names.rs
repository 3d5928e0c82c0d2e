//! Resolves host names with the name servers that the system has at the time of each dial.
//!
//! libp2p reads those settings once. A laptop gets others in each network, and may start with none.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};

use futures::{FutureExt as _, TryFutureExt as _};
use hickory_resolver::{config::NameServerConfig, system_conf::read_system_conf};
use libp2p::{
    Multiaddr,
    core::transport::{DialOpts, ListenerId, Transport, TransportError, TransportEvent},
    dns::{self, ResolverConfig, ResolverOpts},
    multiaddr::Protocol,
};

use crate::gate::Gated;

#[derive(Clone)]
pub(super) struct Resolving(Arc<Mutex<Gated>>);

impl Resolving {
    pub(super) fn new(inner: Gated) -> Self {
        Self(Arc::new(Mutex::new(inner)))
    }

    fn inner(&self) -> MutexGuard<'_, Gated> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_name(part: Protocol<'_>) -> bool {
    matches!(part, Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_) | Protocol::Dnsaddr(_))
}

impl Transport for Resolving {
    type Output = <Gated as Transport>::Output;
    type Error = io::Error;
    type ListenerUpgrade = <Gated as Transport>::ListenerUpgrade;
    type Dial = <Gated as Transport>::Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.inner().listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner().remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        if !address.iter().any(is_name) {
            return self.inner().dial(address, options);
        }

        // A machine without a network may list no name server. resolv.conf(5) then means the local one.
        let (servers, settings) = read_system_conf().unwrap_or_else(|_| {
            let local = NameServerConfig::udp_and_tcp([127, 0, 0, 1].into());
            (ResolverConfig::from_name_servers(vec![local]), ResolverOpts::default())
        });
        // The resolver calls this method again, with each address that the name stands for.
        let mut resolver = dns::tokio::Transport::custom(self.clone(), servers, settings);
        let dial = resolver.dial(address, options).map_err(|error| error.map(io::Error::other))?;
        Ok(dial.map_err(io::Error::other).boxed())
    }

    fn poll(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut *self.inner()).poll(context)
    }
}
