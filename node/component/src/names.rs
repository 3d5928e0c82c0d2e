//! Applies the firewall to DNS lookups. wasmtime-wasi can only allow or refuse all of them.

use std::net::IpAddr;

use wasmtime::{
    Result,
    component::{Linker, Resource},
};
use wasmtime_wasi::{
    p2::{
        SocketError,
        bindings::sockets::{
            ip_name_lookup::{Host as _, HostResolveAddressStream as _, ResolveAddressStream},
            network::{ErrorCode, IpAddress, Network},
        },
    },
    sockets::WasiSocketsView as _,
};

use crate::Guest;

/// The interface, in the version that wasmtime-wasi defines.
const INTERFACE: &str = "wasi:sockets/ip-name-lookup@0.2.12";

/// Wraps the functions that wasmtime-wasi has added to `linker`.
pub(crate) fn restrict(linker: &mut Linker<Guest>) -> Result<()> {
    let mut interface = linker.allow_shadowing(true).instance(INTERFACE)?;
    interface.func_wrap(
        "resolve-addresses",
        |mut store, (network, name): (Resource<Network>, String)| {
            let guest = store.data_mut();
            if !guest.firewall.allows_lookup(&name, None) {
                return Ok((Err(ErrorCode::AccessDenied),));
            }
            let lookup = guest.sockets().resolve_addresses(network, name.clone());
            for_guest(lookup.inspect(|lookup| _ = guest.lookups.insert(lookup.rep(), name)))
        },
    )?;
    interface.func_wrap(
        "[method]resolve-address-stream.resolve-next-address",
        |mut store, (lookup,): (Resource<ResolveAddressStream>,)| {
            let guest = store.data_mut();
            let index = lookup.rep();
            let next = guest.sockets().resolve_next_address(lookup);
            if let (Ok(Some(address)), Some(name)) = (&next, guest.lookups.get(&index)) {
                let address = match *address {
                    IpAddress::Ipv4(parts) => IpAddr::from(<[u8; 4]>::from(parts)),
                    IpAddress::Ipv6(parts) => IpAddr::from(<[u16; 8]>::from(parts)),
                };
                guest.firewall.resolved(name, address);
            }
            for_guest(next)
        },
    )
}

/// Separates the errors that the guest sees from those that make it trap.
pub(crate) fn for_guest<T>(result: Result<T, SocketError>) -> Result<(Result<T, ErrorCode>,)> {
    match result {
        Ok(value) => Ok((Ok(value),)),
        Err(error) => Ok((Err(error.downcast()?),)),
    }
}
