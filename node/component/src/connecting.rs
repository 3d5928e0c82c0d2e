//! Gives a TCP socket a local address while it connects, and after that has failed.
//!
//! WASI lets `local-address` fail with `invalid-state` only before a socket is bound. wasmtime-wasi
//! also fails until a connection is complete, and wasi-libc then aborts in `getsockname`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use wasmtime::{
    Result,
    component::{Linker, Resource},
};
use wasmtime_wasi::{
    p2::{
        TcpSocket,
        bindings::sockets::{
            network::{IpAddressFamily, IpSocketAddress, Network},
            tcp::HostTcpSocket as _,
            tcp_create_socket::Host as _,
        },
    },
    sockets::WasiSocketsView as _,
};

use crate::{Guest, names::for_guest};

/// The interfaces, in the version that wasmtime-wasi defines.
const CREATE: &str = "wasi:sockets/tcp-create-socket@0.2.12";
const TCP: &str = "wasi:sockets/tcp@0.2.12";

type Socket = Resource<TcpSocket>;

/// Wraps the functions that wasmtime-wasi has added to `linker`.
pub(crate) fn keep_addresses(linker: &mut Linker<Guest>) -> Result<()> {
    linker.allow_shadowing(true).instance(CREATE)?.func_wrap(
        "create-tcp-socket",
        |mut store, (family,): (IpAddressFamily,)| {
            let guest = store.data_mut();
            let socket = guest.sockets().create_tcp_socket(family);
            // The index may have belonged to an earlier socket.
            for_guest(socket.inspect(|socket| _ = guest.connecting.remove(&socket.rep())))
        },
    )?;
    let mut interface = linker.instance(TCP)?;
    interface.func_wrap(
        "[method]tcp-socket.start-connect",
        |mut store, (socket, network, to): (Socket, Resource<Network>, IpSocketAddress)| {
            let guest = store.data_mut();
            let index = socket.rep();
            let bound = guest.sockets().local_address(Socket::new_borrow(index));
            let address = bound.unwrap_or_else(|_| unspecified(to));
            let started = guest.sockets().start_connect(socket, network, to);
            for_guest(started.inspect(|()| _ = guest.connecting.insert(index, address)))
        },
    )?;
    interface.func_wrap("[method]tcp-socket.local-address", |mut store, (socket,): (Socket,)| {
        let guest = store.data_mut();
        let earlier = guest.connecting.get(&socket.rep()).copied();
        let (current,) = for_guest(guest.sockets().local_address(socket))?;
        Ok((current.or_else(|error| earlier.ok_or(error)),))
    })
}

/// Returns the wildcard address, with port 0, of the same family as `remote`.
fn unspecified(remote: IpSocketAddress) -> IpSocketAddress {
    let address: IpAddr = match remote {
        IpSocketAddress::Ipv4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpSocketAddress::Ipv6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    SocketAddr::new(address, 0).into()
}
