//! Runs WASI 0.2 components for `assize run`. Builds never use this crate.
//!
//! ```text
//! --net ─▶  rules  ─▶ firewall.rs ◀─┬─ wasmtime-wasi   TCP and UDP
//!                                   ├─ names.rs        DNS
//!                                   └─ client.rs       outgoing HTTP
//!                  ─▶ server.rs                        incoming HTTP
//! ```
//!
//! This is a separate crate because the bindings of WASI 0.2 are slow to optimize.
#![forbid(unsafe_code)]

mod client;
mod connecting;
mod firewall;
mod names;
mod paths;
mod server;

use std::{
    collections::HashMap,
    future,
    net::{IpAddr, TcpListener},
    sync::Arc,
};

use wasmtime::{
    Engine, ResourceLimiter, Result, Store,
    component::{Component, Linker, ResourceTable},
};
use wasmtime_wasi::{
    WasiCtx, WasiCtxBuilder, WasiCtxView, WasiView,
    p2::bindings::{sockets::network::IpSocketAddress, sync::Command},
};
use wasmtime_wasi_http::{
    WasiHttpCtx, WasiHttpCtxView, WasiHttpView, p2::bindings::sync::ProxyPre,
};

pub use access::rule::{Destination, Rule};
pub use paths::{Entry, Files, Lookup, Place, Purpose};

use firewall::Firewall;

/// Maximum number of handles per instance. Each can hold buffers outside the memory limit.
const RESOURCES_MAX: usize = 8192;

/// Everything that a component gets from the program that runs it.
pub trait Host: Send + Sync {
    /// Returns the arguments, variables and directories for a new instance.
    fn wasi(&self) -> Result<WasiCtxBuilder>;
    /// Returns the memory limit for a new instance.
    fn limiter(&self) -> Box<dyn ResourceLimiter>;
    /// Returns the stack size of a thread that runs an instance, in bytes.
    fn stack_bytes(&self) -> usize;
    /// Returns the granted network access.
    fn rules(&self) -> &[Rule];
    /// Returns `true` for an address on this machine or in a private network.
    fn is_private(&self, address: IpAddr) -> bool;
    /// Reports an operation that was refused, with the rule that would allow it.
    fn refused(&self, missing: Rule);
    /// Reports an HTTP request that the component failed to handle.
    fn failed(&self, error: wasmtime::Error);
}

/// Returns `true` if a component handles HTTP requests, and has no `main` function.
pub fn is_http_handler(component: &Component) -> bool {
    let component_type = component.component_type();
    let exports = |prefix| {
        component_type.exports(component.engine()).any(|(name, _)| name.starts_with(prefix))
    };
    exports("wasi:http/incoming-handler@") && !exports("wasi:cli/run@")
}

/// A component whose imports have been resolved.
pub struct Program(wasmtime::component::InstancePre<Guest>);

impl Program {
    /// Resolves the imports of a component. Fails if it imports anything other than WASI 0.2.
    /// If `files` is given, it decides on each path.
    pub fn link(component: &Component, files: Option<Arc<dyn Files>>) -> Result<Self> {
        let mut linker = Linker::new(component.engine());
        wasmtime_wasi::p2::add_to_linker_sync(&mut linker)?;
        wasmtime_wasi_http::p2::add_only_http_to_linker_sync(&mut linker)?;
        names::restrict(&mut linker)?;
        connecting::keep_addresses(&mut linker)?;
        match files {
            Some(files) => paths::restrict(&mut linker, &files)?,
            None => paths::protect_pins(&mut linker)?,
        }
        linker.instantiate_pre(component).map(Self)
    }

    /// Runs the `main` function on this thread. Returns `true` if it reports success.
    pub fn run(self, host: Arc<dyn Host>) -> Result<bool> {
        let mut store = new_store(self.0.engine(), host)?;
        let instance = self.0.instantiate(&mut store)?;
        Ok(Command::new(&mut store, &instance)?.wasi_cli_run().call_run(&mut store)?.is_ok())
    }

    /// Handles HTTP requests, each in a new instance. Returns only if the server cannot start.
    pub fn serve(self, host: Arc<dyn Host>, listeners: Vec<TcpListener>) -> Result<()> {
        server::serve(ProxyPre::new(self.0)?, host, listeners)
    }
}

/// The state of one instance.
struct Guest {
    wasi: WasiCtx,
    http: WasiHttpCtx,
    table: ResourceTable,
    limiter: Box<dyn ResourceLimiter>,
    firewall: Firewall,
    /// The name that each DNS lookup asks for, by its index in `table`.
    lookups: HashMap<u32, String>,
    /// The local address with which each TCP socket began to connect, by its index in `table`.
    connecting: HashMap<u32, IpSocketAddress>,
    /// The descriptors that `paths.rs` has opened, by their indices in `table`.
    opened: HashMap<u32, paths::Opened>,
}

fn new_store(engine: &Engine, host: Arc<dyn Host>) -> Result<Store<Guest>> {
    let mut wasi = host.wasi()?;
    let limiter = host.limiter();
    let firewall = Firewall::new(host);
    let checking = firewall.clone();
    wasi.allow_tcp(true).allow_udp(true).allow_ip_name_lookup(true).socket_addr_check(
        move |address, usage| Box::pin(future::ready(checking.allows_socket(address, usage))),
    );
    let wasi = wasi.build();
    let http = WasiHttpCtx::new();
    let mut table = ResourceTable::new();
    table.set_max_capacity(RESOURCES_MAX);
    let guest = Guest {
        wasi,
        http,
        table,
        limiter,
        firewall,
        lookups: HashMap::new(),
        connecting: HashMap::new(),
        opened: HashMap::new(),
    };
    let mut store = Store::new(engine, guest);
    store.limiter(|guest| &mut *guest.limiter);
    Ok(store)
}

impl WasiView for Guest {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView { ctx: &mut self.wasi, table: &mut self.table }
    }
}

impl WasiHttpView for Guest {
    fn http(&mut self) -> WasiHttpCtxView<'_> {
        WasiHttpCtxView { hooks: &mut self.firewall, table: &mut self.table, ctx: &mut self.http }
    }
}
