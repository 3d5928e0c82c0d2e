//! Loads procedural macros as plugins. `../../runtime/plugin.rs` is the other side.

use std::{
    cell::{Cell, RefCell},
    mem::transmute,
};

use rustc_proc_macro::bridge::client::ProcMacro;
use rustc_session::cstore::CrateSource;

use crate::{
    bridge::{self, Buffer, Client, Closure, Config},
    fail,
};

#[link(wasm_import_module = "assize")]
unsafe extern "C" {
    fn plugin_load(path: *const u8, len: usize) -> u32;
}

thread_local! {
    /// The plugin of each loaded macro, and the macro's position in that plugin.
    static LOADED: RefCell<Vec<(u32, u32)>> = const { RefCell::new(Vec::new()) };
    /// The plugin that is expanding a macro, and the handler for its requests.
    static RUNNING: Cell<Option<(u32, Closure)>> = const { Cell::new(None) };
}

#[inline(never)]
fn expand(number: usize, config: Config) -> Buffer {
    let (plugin, position) = LOADED.with_borrow(|loaded| loaded[number]);
    let mut request = Vec::from(config.input);
    request.extend(position.to_le_bytes());
    let outer = RUNNING.replace(Some((plugin, config.dispatch)));
    let response = bridge::call(plugin, request);
    RUNNING.set(outer);
    response.into()
}

#[unsafe(no_mangle)]
extern "C" fn _call(request: u64) -> u64 {
    let (plugin, handler) = RUNNING.get().expect("a macro is being expanded");
    bridge::respond(plugin, request, |request| (handler.call)(handler.env, request.into()).into())
}

extern "C" fn run<const NUMBER: usize>(config: Config) -> Buffer {
    expand(NUMBER, config)
}

/// Lists the instances of [`run`]. Each `*` doubles their number.
macro_rules! functions {
    ([$($number:expr),*]) => { [$(run::<{ $number }>),*] };
    ([$($number:expr),*] * $($rest:tt)*) => {
        functions!([$(2 * $number, 2 * $number + 1),*] $($rest)*)
    };
}

/// rustc represents a macro as a function pointer without data, so each needs its own function.
static FUNCTIONS: [extern "C" fn(Config) -> Buffer; 2048] = functions!([0] * * * * * * * * * * *);

#[unsafe(no_mangle)]
fn load_wasm_macros(source: &CrateSource) -> &'static [ProcMacro] {
    let path = source.paths().next().expect("a crate has a file").with_extension("wasm");
    let path = path.as_os_str().as_encoded_bytes();
    // SAFETY: the host only reads the path.
    let plugin = unsafe { plugin_load(path.as_ptr(), path.len()) };
    let list = String::from_utf8_lossy(&bridge::call(plugin, Vec::new())).into_owned().leak();
    Vec::leak(
        (0..).zip(list.lines()).map(|(position, line)| declare(plugin, position, line)).collect(),
    )
}

/// Creates a macro from a line with its kind, its name and its helper attributes.
fn declare(plugin: u32, position: u32, line: &'static str) -> ProcMacro {
    let Some(&run) = FUNCTIONS.get(LOADED.with_borrow(Vec::len)) else {
        fail(format!("a crate can use at most {} procedural macros", FUNCTIONS.len()))
    };
    LOADED.with_borrow_mut(|loaded| loaded.push((plugin, position)));
    let ProcMacro::Bang { client, .. } = ProcMacro::bang("", |input| input) else { unreachable!() };
    // SAFETY: `Client` has the layout of all clients.
    unsafe {
        let client = Client { run, ..transmute(client) };
        match &*Vec::leak(line.split(' ').collect()) {
            ["derive", trait_name, attributes @ ..] => {
                ProcMacro::CustomDerive { trait_name, attributes, client: transmute(client) }
            }
            ["attribute", name] => ProcMacro::Attr { name, client: transmute(client) },
            ["function", name] => ProcMacro::Bang { name, client: transmute(client) },
            _ => fail(format!("invalid description of a macro: {line:?}")),
        }
    }
}
