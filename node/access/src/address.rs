//! Recognizes addresses in private networks. Build files and peers must not be able to make this
//! machine connect to them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

/// Networks that are not part of the public internet.
const PRIVATE_NETWORKS: [IpNet; 10] = [
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(0, 0, 0, 0)), 8),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 0)), 8),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(100, 64, 0, 0)), 10),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), 8),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0)), 16),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(172, 16, 0, 0)), 12),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(192, 168, 0, 0)), 16),
    // The unspecified address and the loopback address.
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 127),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0)), 7),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0)), 10),
];

/// Returns the first address of the private network that contains `address`, or `None` if `address`
/// is public.
pub fn private_network(address: IpAddr) -> Option<IpAddr> {
    let address = address.to_canonical();
    PRIVATE_NETWORKS.iter().find(|network| network.contains(&address)).map(IpNet::addr)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_addresses_are_recognized() {
        let network =
            |text: &str| private_network(text.parse().unwrap()).map(|network| network.to_string());
        for (address, expected) in [
            ("127.0.0.2", "127.0.0.0"),
            ("10.1.2.3", "10.0.0.0"),
            ("172.31.0.1", "172.16.0.0"),
            ("192.168.1.1", "192.168.0.0"),
            ("169.254.169.254", "169.254.0.0"),
            ("100.100.0.1", "100.64.0.0"),
            ("0.0.0.0", "0.0.0.0"),
            ("::", "::"),
            ("::1", "::"),
            ("::ffff:127.0.0.1", "127.0.0.0"),
            ("fd12::1", "fc00::"),
            ("fe80::1", "fe80::"),
        ] {
            assert_eq!(network(address).as_deref(), Some(expected), "{address}");
        }
        for address in ["1.1.1.1", "172.32.0.1", "::2", "2606:4700::1111", "::ffff:1.1.1.1"] {
            assert_eq!(network(address), None, "{address}");
        }
    }
}
