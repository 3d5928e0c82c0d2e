//! Runs a program that Assize has built. The program can access only what its user grants.
//!
//! Unlike a build, such a program need not be deterministic, so it uses wasmtime-wasi, the standard
//! implementation of WASI. The program always gets stdin, stdout, stderr and its arguments.
//! Directories, variables and listening sockets must be granted individually.

mod net;
mod view;

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use tokio::sync::oneshot;
use wasmtime::{Linker, Module, Store, WasmBacktrace};
use wasmtime_wasi::{FsPerms, I32Exit, WasiCtxBuilder};

pub use net::{ListenError, Listener};
pub use view::{Ambiguous, View};

use crate::build::{Abort, End, Limiter, load_compiled, stack_bytes, trap_message};

/// The exit code that shells report for a program that was killed by `SIGPIPE`.
pub const CLOSED_PIPE: i32 = 141;

/// A directory that a program may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// Path on this machine.
    pub host: PathBuf,
    /// Path that the program sees.
    pub guest: String,
    pub read_only: bool,
}

/// A program's arguments, and everything that it may access.
#[derive(Debug, Default)]
pub struct Grants {
    /// Arguments, beginning with the program's own name.
    pub args: Vec<String>,
    /// Environment variables. `LISTEN_FDS` and `LISTEN_FDNAMES` are added for listeners, unless
    /// they are set here.
    pub env: Vec<(String, String)>,
    pub directories: Vec<Grant>,
    /// The files that an installed program may access. If this is set, `directories` is ignored.
    pub view: Option<Arc<View>>,
    /// Listening sockets. The program sees them as descriptors 3, 4 and so on.
    pub listeners: Vec<Listener>,
    /// Maximum total size of linear memory and tables, in bytes.
    pub memory: u64,
}

impl Grants {
    /// Returns the directories to open. If there is a view, these are the program's `/` and the
    /// view's base directories.
    fn preopened(&self) -> Vec<Grant> {
        let Some(view) = &self.view else { return self.directories.clone() };
        let bases = view.bases().iter().take(1).chain(view.bases());
        bases
            .map(|base| Grant {
                host: base.path.clone(),
                guest: "/".into(),
                read_only: !base.writable,
            })
            .collect()
    }

    /// Also grants directories under their absolute paths, if an argument uses such a path.
    pub fn add_absolute_names(&mut self) {
        for grant in self.directories.clone() {
            let Ok(host) = grant.host.canonicalize() else { continue };
            let paths = paths_in(&self.args).map(Path::new).filter(|path| path.is_absolute());
            let mut names = paths.flat_map(Path::ancestors);
            let name = names.find(|name| name.canonicalize().is_ok_and(|found| found == host));
            if let Some(guest) = name.and_then(Path::to_str)
                && self.directories.iter().all(|grant| grant.guest != guest)
            {
                self.directories.push(Grant { guest: guest.into(), ..grant });
            }
        }
    }

    /// Returns an argument that names a file outside all granted directories, along with the
    /// directory that would have to be granted.
    pub fn missing_directory(&self) -> Option<(String, String)> {
        let granted: Vec<_> = self.directories.iter().flat_map(|d| d.host.canonicalize()).collect();
        let is_missing = |path: PathBuf| !granted.iter().any(|host| path.starts_with(host));
        let file =
            paths_in(&self.args).find(|path| fs::canonicalize(path).is_ok_and(is_missing))?;
        let path = Path::new(file);
        let directory = if path.is_dir() { file } else { path.parent()?.to_str()? };
        Some((file.into(), if directory.is_empty() { "." } else { directory }.into()))
    }
}

/// Returns the arguments that may be paths, including the values in `--name=value`. Skips the
/// program name and arguments such as `/` and `..`, which are often separators or filters.
fn paths_in(args: &[String]) -> impl Iterator<Item = &str> {
    let words = args.iter().skip(1).map(|arg| match arg.split_once('=') {
        // A program could create a file named `-a=SECRET` and wait for a glob to match it.
        Some((option, value)) if option.starts_with('-') && fs::symlink_metadata(arg).is_err() => {
            value
        }
        _ => arg,
    });
    words.filter(|word| word.contains(|c| c != '.' && c != '/'))
}

/// The reason why a program did not run to completion.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A granted directory cannot be opened.
    #[error("cannot open the granted directory `{path}`: {reason}")]
    Directory { path: PathBuf, reason: String },
    #[error("the program trapped: {trap}")]
    Trap {
        trap: String,
        /// The WebAssembly frames, innermost first.
        backtrace: Vec<String>,
    },
    /// The program reached its memory limit.
    #[error("the program {0}")]
    Abort(Abort),
    #[error("cannot start the program: {0}")]
    Start(String),
}

/// Runs compiled code to completion, and returns its exit code. Only one program can run at a time,
/// because it uses this process's stdin.
///
/// The program runs on its own thread, which stops only when the program or this process exits. A
/// caller that drops the future must therefore exit. `refused` is called on that thread, at most
/// once, if the program tries to accept a connection but has no listener.
pub async fn run(
    compiled: &Path,
    grants: Grants,
    refused: impl FnOnce() + Send + 'static,
) -> Result<i32, RunError> {
    let thread = std::thread::Builder::new().name("guest".into()).stack_size(stack_bytes());
    let compiled = compiled.to_owned();
    let (sender, receiver) = oneshot::channel();
    let guest = thread.spawn(move || {
        // If the receiver is gone, this process is about to exit.
        let _ = sender.send(run_on_thread(&compiled, grants, refused));
    });
    let guest = guest.map_err(|e| RunError::Start(e.to_string()))?;
    if let Ok(result) = receiver.await {
        return result;
    }
    match guest.join() {
        Ok(()) => Err(RunError::Start("its thread ended without a result".into())),
        Err(panic) => std::panic::resume_unwind(panic),
    }
}

fn run_on_thread(
    compiled: &Path,
    grants: Grants,
    refused: impl FnOnce() + Send + 'static,
) -> Result<i32, RunError> {
    let start = |e: wasmtime::Error| RunError::Start(format!("{e:#}"));
    let module: Module = load_compiled(compiled).map_err(start)?;
    let engine = module.engine();
    let mut builder = WasiCtxBuilder::new();
    builder.inherit_stdio().args(&grants.args).envs(&grants.env);
    for (name, value) in net::listen_variables(&grants.listeners) {
        if !grants.env.iter().any(|(given, _)| *given == name) {
            builder.env(name, value);
        }
    }
    // The guest has this thread to itself.
    builder.allow_blocking_current_thread(true);
    let preopened = grants.preopened();
    let visible = if grants.view.is_some() { 1 } else { preopened.len() };
    for Grant { host, guest, read_only } in &preopened {
        let perms = if *read_only { FsPerms::ReadOnly } else { FsPerms::ReadWrite };
        builder.preopened_dir(host, guest, perms).map_err(|e| RunError::Directory {
            path: host.clone(),
            reason: e.root_cause().to_string(),
        })?;
    }
    let mut linker = Linker::new(engine);
    net::define(&mut linker).map_err(start)?;
    if let Some(view) = &grants.view {
        net::paths::define(&mut linker, view).map_err(start)?;
    }
    let guest = net::Guest::new(
        Limiter::new(grants.memory),
        builder.build_p1(),
        grants.listeners,
        preopened.into_iter().take(visible).map(|grant| grant.host).collect(),
        refused,
    )
    .map_err(|e| start(e.into()))?;
    let mut store = Store::new(engine, guest);
    store.limiter(|guest| &mut guest.limiter);
    // The program may exit as early as the module's start function.
    let ended = match linker.instantiate_pre(&module).map_err(start)?.instantiate(&mut store) {
        Ok(instance) => {
            let main = instance.get_typed_func::<(), ()>(&mut store, "_start").map_err(start)?;
            main.call(&mut store, ())
        }
        Err(error) => Err(error),
    };
    let Err(error) = ended else { return Ok(0) };
    if let Some(I32Exit(code)) = error.downcast_ref() {
        return Ok(*code);
    }
    if let Some(End::Abort(abort)) = error.downcast_ref() {
        return Err(RunError::Abort(abort.clone()));
    }
    if let Some(abort) = store.data().limiter.failed_allocation(&error) {
        return Err(RunError::Abort(abort));
    }
    let backtrace =
        error.downcast_ref::<WasmBacktrace>().map(crate::build::frames_of).unwrap_or_default();
    Err(RunError::Trap { trap: trap_message(&error), backtrace })
}
