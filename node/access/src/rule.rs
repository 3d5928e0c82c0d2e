//! The values of `--net`.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    str::FromStr,
};

/// Maximum length of a host name in bytes.
const NAME_BYTES_MAX: usize = 253;

/// A permission to use the network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Accept TCP connections on an address.
    Tcp(SocketAddr),
    /// Receive UDP datagrams on an address, and answer them.
    Udp(SocketAddr),
    /// Use TCP, UDP and HTTP to reach a host, and look up its name.
    Connect(Destination),
}

/// A host with one port, or with all of them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destination {
    pub host: Hosts,
    pub port: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hosts {
    All,
    Address(IpAddr),
    /// A name in lower case.
    Name(String),
}

impl Hosts {
    /// Parses one name or address.
    pub fn one(text: &str) -> Option<Self> {
        let bare = text.strip_circumfix('[', ']').unwrap_or(text);
        if let Ok(address) = bare.parse::<IpAddr>() {
            return Some(Self::Address(address.to_canonical()));
        }
        let is_name = (1..=NAME_BYTES_MAX).contains(&text.len())
            && text
                .chars()
                .all(|character| character.is_ascii_alphanumeric() || "-._".contains(character));
        is_name.then(|| Self::Name(text.to_ascii_lowercase()))
    }
}

impl FromStr for Destination {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str =
            "expected HOST or HOST:PORT, where HOST is a name, an address or `*`";
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, _)) if host.contains(':') && !host.ends_with(']') => {
                return Err("an IPv6 address needs brackets, as in [::1]:80");
            }
            Some((host, port)) => (host, Some(port.parse().map_err(|_| EXPECTED)?)),
            None => (text, None),
        };
        Ok(Self {
            host: if host == "*" { Hosts::All } else { Hosts::one(host).ok_or(EXPECTED)? },
            port,
        })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Hosts::All => f.write_str("*"),
            Hosts::Address(IpAddr::V6(address)) => write!(f, "[{address}]"),
            Hosts::Address(address) => write!(f, "{address}"),
            Hosts::Name(name) => f.write_str(name),
        }?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl FromStr for Rule {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // Names are not accepted for listening, because other machines decide what they resolve to.
        let listening = match text.split_once(':') {
            Some(("connect", destination)) => return destination.parse().map(Self::Connect),
            Some(("udp", address)) => address.parse().map(Self::Udp),
            Some(("tcp", address)) => address.parse().map(Self::Tcp),
            _ => text.parse().map(Self::Tcp),
        };
        listening.map_err(|_| {
            "expected an IP address and a port to listen on, such as 127.0.0.1:8080, \
             or a host to connect to, such as connect:example.org:443"
        })
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => write!(f, "{address}"),
            Self::Udp(address) => write!(f, "udp:{address}"),
            Self::Connect(destination) => write!(f, "connect:{destination}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unambiguous_rules_are_accepted() {
        let right = "0.0.0.0:0 [::1]:80 udp:1.2.3.4:5 connect:* connect:*:443 connect:a.b connect:[::1] connect:[::1]:80";
        for text in right.split(' ') {
            assert_eq!(text.parse::<Rule>().unwrap().to_string(), text);
        }
        let wrong = " 8080 :8080 localhost:8080 127.0.0.1 ::1:80 1.2.3.4:65536 connect: connect:::1:80 connect:a:b connect:*.a";
        for text in wrong.split(' ') {
            assert!(text.parse::<Rule>().is_err(), "{text}");
        }
    }
}
