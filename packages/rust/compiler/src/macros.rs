//! Loads procedural macros as plugins. `../../runtime/plugin.rs` is the other side.

use std::{
    cell::{Cell, RefCell},
    mem::transmute,
};

use rustc_crate_store::CrateSource;
use rustc_proc_macro::bridge::client::Client as ProcMacro;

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
    let count = bridge::call(plugin, Vec::new()).try_into().expect("the plugin counts its macros");
    Vec::leak((0..u32::from_le_bytes(count)).map(|position| declare(plugin, position)).collect())
}

fn declare(plugin: u32, position: u32) -> ProcMacro {
    let Some(&run) = FUNCTIONS.get(LOADED.with_borrow(Vec::len)) else {
        fail(format!("a crate can use at most {} procedural macros", FUNCTIONS.len()))
    };
    LOADED.with_borrow_mut(|loaded| loaded.push((plugin, position)));
    // SAFETY: both types have the same layout.
    unsafe { transmute(Client { run }) }
}
