//! Classifies the addresses of nodes.

use std::net::{IpAddr, Ipv6Addr};

use access::address::private_network;
use libp2p::{Multiaddr, multiaddr::Protocol};

/// Returns the last IP address in `address`. The TCP transport connects to that IP address and
/// ignores everything before it.
pub(crate) fn ip(address: &Multiaddr) -> Option<IpAddr> {
    let ips = address.iter().filter_map(|part| match part {
        Protocol::Ip4(ip) => Some(IpAddr::from(ip)),
        Protocol::Ip6(ip) => Some(IpAddr::from(ip)),
        _ => None,
    });
    ips.last()
}

/// Returns the address that a connection is counted against: an IPv4 address, or the first address
/// of an IPv6 /64 network.
pub(crate) fn group(remote: &Multiaddr) -> Option<IpAddr> {
    Some(match ip(remote).filter(|_| !is_relayed(remote))?.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() >> 64 << 64)),
        address => address,
    })
}

pub(crate) fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Returns `true` for a host name, and for an IP address outside the private networks.
pub fn is_public(address: &Multiaddr) -> bool {
    ip(address).and_then(private_network).is_none()
}

/// Returns `true` if a node may remember an address that the peer at `source` has named. The node
/// will dial it without the protection of the gate, so a host name does not qualify.
pub(crate) fn is_credible(address: &Multiaddr, source: &Multiaddr) -> bool {
    let is_plain = matches!(
        Vec::from_iter(address.iter().take(4))[..],
        [Protocol::Ip4(_) | Protocol::Ip6(_), Protocol::Tcp(_)]
            | [Protocol::Ip4(_) | Protocol::Ip6(_), Protocol::Udp(_), Protocol::QuicV1]
    );
    let network = |address| ip(address).and_then(private_network);
    is_plain && (is_public(address) || !is_relayed(source) && network(address) == network(source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_neighbour_can_name_a_private_address() {
        for (address, source, expected) in [
            ("/ip4/192.0.2.1/udp/1/quic-v1", "/ip4/10.0.0.2/tcp/1", true),
            ("/ip4/10.0.0.1/tcp/1", "/ip4/10.0.0.2/tcp/1", true),
            ("/ip4/10.0.0.1/tcp/1", "/ip4/10.0.0.2/tcp/1/p2p-circuit", false),
            ("/ip4/10.0.0.1/tcp/1", "/ip4/192.0.2.1/tcp/1", false),
            ("/ip4/127.0.0.1/tcp/1", "/ip4/10.0.0.2/tcp/1", false),
            ("/dns4/localhost/tcp/1", "/ip4/192.0.2.1/tcp/1", false),
            ("/ip4/192.0.2.1/tcp/1/ip4/10.0.0.1/tcp/1", "/ip4/192.0.2.1/tcp/1", false),
        ] {
            let found = is_credible(&address.parse().unwrap(), &source.parse().unwrap());
            assert_eq!(found, expected, "{address} from {source}");
        }
    }
}
