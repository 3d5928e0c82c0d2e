//! Chooses and checks the ports on which a node listens.

use std::{
    io,
    net::{Ipv6Addr, TcpListener, UdpSocket},
};

use libp2p::{Multiaddr, TransportError, multiaddr::Protocol};

use crate::{NetError, addresses::ip};

/// Returns `false` if the kernel refuses such sockets, as it does after `ipv6.disable=1`.
pub(crate) fn has_ipv6() -> bool {
    UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok()
}

/// Fails if another process listens on a TCP port. libp2p lets processes share their ports, and the
/// kernel would then deal the callers out between two nodes.
pub(crate) fn check_free(address: &Multiaddr) -> Result<(), NetError> {
    let (Some(ip), Some(Protocol::Tcp(port))) = (ip(address), address.iter().nth(1)) else {
        return Ok(());
    };
    match TcpListener::bind((ip, port)) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            Err(NetError::Listen { address: address.clone(), source: TransportError::Other(error) })
        }
        _ => Ok(()),
    }
}

/// Replaces the port 0 with the port at which the group's document says that this node listens.
pub(crate) fn as_listed(address: Multiaddr, listed: &[Multiaddr]) -> Multiaddr {
    let fits = |other: &&Multiaddr| {
        other.protocol_stack().eq(address.protocol_stack())
            && (ip(other) == ip(&address) || ip(&address).is_some_and(|ip| ip.is_unspecified()))
    };
    let port = listed.iter().find(fits).and_then(|other| other.iter().nth(1));
    let is_open = |port: &Protocol<'_>| matches!(port, Protocol::Tcp(0) | Protocol::Udp(0));
    address.replace(1, |old| port.filter(|_| is_open(old))).unwrap_or(address)
}
