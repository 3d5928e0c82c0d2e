//! rustc as a WASI program, without threads, dynamic libraries or LLVM. `upstream.patch` makes the
//! compiler's own crates call `load_wasm_macros` and `exit_after_fatal_error`.
#![feature(proc_macro_internals)]
#![allow(internal_features)]

mod allocator;
mod backend;
mod bridge;
mod link;
mod macros;
mod process;
mod script;

use std::{env, fmt::Display, panic, process::exit};

use rustc_interface::Config;
use rustc_middle::ty::tls;

struct Callbacks;

impl rustc_driver_impl::Callbacks for Callbacks {
    fn config(&mut self, config: &mut Config) {
        config.make_codegen_backend = Some(Box::new(|_| Box::new(backend::Backend)));
        config.opts.cli_forced_codegen_units = Some(1);
        config.opts.trimmed_def_paths = true;
        config.opts.unstable_opts.fewer_names.get_or_insert(true);
        config.opts.unstable_opts.wasm_proc_macros = true;
    }
}

fn main() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        report(info);
        eprintln!("error: the compiler has panicked; this is a bug");
        exit(101)
    }));
    let args: Vec<String> = env::args().collect();
    if args.get(1).is_some_and(|first| first == "--build-script") {
        exit(script::run_and_compile(&args[2..]).unwrap_or_else(|error| fail(error)));
    }
    // WASI does not pass a working directory to a child.
    if let Some(Err(error)) = env::var_os("PWD").map(env::set_current_dir) {
        fail(format!("cannot enter the working directory: {error}"));
    }
    // SAFETY: there is only one thread. The name of a crash report would need a process id.
    unsafe { env::set_var("RUSTC_ICE", "0") };
    rustc_driver_impl::run_compiler(&args, &mut Callbacks);
}

fn fail(message: impl Display) -> ! {
    eprintln!("error: {message}");
    exit(1)
}

/// Does the work that the native compiler does after unwinding from a fatal error.
#[unsafe(no_mangle)]
fn exit_after_fatal_error() -> ! {
    tls::with_opt(|tcx| tcx.map(|tcx| tcx.sess.finish_diagnostics()));
    exit(1)
}
