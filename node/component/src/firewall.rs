//! Decides which network operations an instance may perform. Everything is refused unless a rule
//! allows it.

use std::{
    collections::VecDeque,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use access::rule::Hosts;
use wasmtime_wasi::sockets::SocketAddrUse;

use crate::{Destination, Host, Rule};

/// Maximum number of resolved addresses, and of senders of datagrams, that are remembered.
const REMEMBERED_MAX: usize = 1024;

#[derive(Clone)]
pub(crate) struct Firewall {
    host: Arc<dyn Host>,
    seen: Arc<Mutex<Seen>>,
}

#[derive(Default)]
struct Seen {
    /// The results of DNS lookups.
    names: VecDeque<(Hosts, IpAddr)>,
    /// The senders of datagrams, which may be answered.
    senders: VecDeque<SocketAddr>,
}

/// Moves `new` to the front of a list, and forgets the oldest entry if the list is full.
fn remember<T: PartialEq>(latest: &mut VecDeque<T>, new: T) {
    if let Some(position) = latest.iter().position(|old| *old == new) {
        latest.remove(position);
    }
    latest.push_front(new);
    latest.truncate(REMEMBERED_MAX);
}

impl Firewall {
    pub(crate) fn new(host: Arc<dyn Host>) -> Self {
        Self { host, seen: Arc::default() }
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `true` if a rule allows connecting to a host. A `port` of `None` matches any port.
    fn grants(&self, host: &Hosts, port: Option<u16>) -> bool {
        self.host.rules().iter().any(|rule| {
            matches!(rule, Rule::Connect(to) if [&Hosts::All, host].contains(&&to.host)
                && to.port.zip(port).is_none_or(|(granted, port)| granted == port))
        })
    }

    /// Reports a missing rule. Always returns `false`, so that it can end a chain of conditions.
    fn refuse(&self, missing: Rule) -> bool {
        self.host.refused(missing);
        false
    }

    /// Returns `true` if a name may be looked up. Lookups are restricted because a query can carry
    /// data to the name server of its domain.
    pub(crate) fn allows_lookup(&self, name: &str, port: Option<u16>) -> bool {
        Hosts::one(name).is_some_and(|host| {
            matches!(host, Hosts::Address(_))
                || self.grants(&host, port)
                || self.refuse(Rule::Connect(Destination { host, port }))
        })
    }

    /// Extends the rules for `name` to one of its addresses.
    pub(crate) fn resolved(&self, name: &str, address: IpAddr) {
        let address = address.to_canonical();
        // The owner of a domain must not be able to direct a program into the local network.
        if let Some(host) = Hosts::one(name)
            && (!self.host.is_private(address) || name.eq_ignore_ascii_case("localhost"))
        {
            remember(&mut self.seen().names, (host, address));
        }
    }

    fn is_destination(&self, address: SocketAddr) -> bool {
        let ip = address.ip().to_canonical();
        let port = Some(address.port());
        self.grants(&Hosts::Address(ip), port)
            || self.seen().names.iter().any(|(name, found)| *found == ip && self.grants(name, port))
    }

    pub(crate) fn allows_socket(&self, address: SocketAddr, usage: SocketAddrUse) -> bool {
        let needs = |rule| self.host.rules().contains(&rule) || self.refuse(rule);
        match usage {
            // Clients need a local port, too. It receives nothing without one of the checks below.
            SocketAddrUse::TcpBind | SocketAddrUse::UdpBind if address.port() == 0 => true,
            SocketAddrUse::TcpBind => needs(Rule::Tcp(address)),
            SocketAddrUse::UdpBind => needs(Rule::Udp(address)),
            SocketAddrUse::TcpListen => {
                self.host.rules().contains(&Rule::Tcp((address.ip(), 0).into()))
                    || needs(Rule::Tcp(address))
            }
            SocketAddrUse::TcpAccept => true,
            SocketAddrUse::UdpSend if self.seen().senders.contains(&address) => true,
            SocketAddrUse::TcpConnect | SocketAddrUse::UdpSend => {
                let to =
                    Destination { host: Hosts::Address(address.ip()), port: Some(address.port()) };
                self.is_destination(address) || self.refuse(Rule::Connect(to))
            }
            SocketAddrUse::UdpReceive => self.is_destination(address) || self.receives(address),
        }
    }

    /// Returns `true` if a datagram from `sender` could have reached a granted address. The address
    /// that it did reach is not known here.
    fn receives(&self, sender: SocketAddr) -> bool {
        let is_granted = self.host.rules().iter().any(|rule| {
            matches!(rule, Rule::Udp(own) if sender.ip().is_loopback() || !own.ip().is_loopback())
        });
        if is_granted {
            remember(&mut self.seen().senders, sender);
        }
        is_granted
    }
}
