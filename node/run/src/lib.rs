//! Runs a program that Assize has built. The program can access only what its user grants.
//!
//! Unlike a build, such a program need not be deterministic. It always gets stdin, stdout, stderr
//! and its arguments. Directories, variables and network access must be granted individually.
//!
//! Core modules get WASI preview 1 (`system.rs`). Components get WASI 0.2 (the `component` crate).
#![forbid(unsafe_code)]

mod budget;
mod files;
mod pins;
pub mod profile;
pub mod program;
mod resolve;
mod running;
mod screen;
mod script;
mod signals;
mod system;
#[doc(hidden)]
pub mod unit;
#[doc(hidden)]
pub mod view;

use std::{
    ffi::OsString,
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use exec::{Abort, stack_bytes};
use local::{
    cache::{self, Cache},
    tree::Tree,
};
use platform::paths::Real as _;
use protocol::{id::NarHash, wrapper::Wrapper};
use store::Archive;
use tokio::sync::oneshot;

pub use component::{Destination, Rule};
use profile::commands::Commands;
pub use resolve::real_path;
#[doc(hidden)]
pub use resolve::real_path_while;
use running::Running;
use signals::Signals;
use system::children::Family;
pub use system::socket::ListenError;
pub use view::{Ambiguous, Missed, Refusal, View};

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
    /// The directories of the program's own package.
    pub mounts: Vec<Grant>,
    /// The files that an installed program may access. If this is set, `directories` is ignored.
    pub view: Option<Arc<View>>,
    /// Network access. A core module sees its TCP listeners as descriptors 3, 4 and so on.
    pub network: Vec<Rule>,
    /// Maximum total size of linear memory and tables, in bytes.
    pub memory: u64,
}

/// Returns the directories that a wrapper in the archive `nar` mounts. Calls `open` and unpacks the
/// archive unless its files are in the cache. The files stay there until this process ends.
pub fn mounts(
    cache: &Cache,
    wrapper: &Wrapper,
    nar: &NarHash,
    open: impl FnOnce() -> io::Result<Archive>,
) -> io::Result<Vec<Grant>> {
    if wrapper.mounts.is_empty() {
        return Ok(Vec::new());
    }
    // The first lock covers the check of an existing tree, and the second covers a new tree.
    cache::hold(&cache.trees().join(nar.to_hex()));
    let tree =
        Tree::find_files(cache, nar).map_or_else(|| Tree::unpack_files(cache, &open()?), Ok)?;
    cache::hold(&tree.path);
    if tree.archive.nar != *nar {
        return Err(io::Error::other(format!("the archive {nar} is corrupted")));
    }
    let root = tree.path.real()?;
    let grant = |(guest, path): (&String, _)| Grant {
        host: root.join(path),
        guest: guest.clone(),
        read_only: true,
    };
    Ok(wrapper.mounts.iter().map(grant).collect())
}

impl Grants {
    /// Adds the arguments and the variables of a wrapper. This must be the last change, so that a
    /// package cannot use its own arguments to get access to files.
    pub fn apply(&mut self, wrapper: &Wrapper) {
        self.args = wrapper.arguments(&self.args);
        self.env = wrapper.variables(std::mem::take(&mut self.env));
    }

    /// Returns the directories that the program can see. With a view, the first one is its `/`.
    fn visible(&self) -> Vec<Grant> {
        let granted = match &self.view {
            Some(view) => {
                // A deleted directory has no path, but can still be opened.
                let host = if view.current().exists() { view.current() } else { Path::new(".") };
                vec![Grant { host: host.into(), guest: "/".into(), read_only: false }]
            }
            None => self.directories.clone(),
        };
        [granted, self.mounts.clone()].concat()
    }

    /// Also grants directories under their absolute paths, if an argument uses such a path.
    pub fn add_absolute_names(&mut self) {
        for grant in self.directories.clone() {
            let Ok(host) = grant.host.real() else { continue };
            let paths = paths_in(&self.args).map(Path::new).filter(|path| path.is_absolute());
            let mut names = paths.flat_map(Path::ancestors);
            let name = names.find(|name| name.real().is_ok_and(|found| found == host));
            if let Some(guest) = name.and_then(Path::to_str)
                && self.directories.iter().all(|grant| grant.guest != guest)
            {
                self.directories.push(Grant { guest: guest.into(), ..grant });
            }
        }
    }

    /// Returns an argument that leads out of the program's `/` through `..`, unless `PWD` is set. A
    /// program that resolves `..` itself would take `../a` for `/a`.
    pub fn upward_argument(&self) -> Option<&str> {
        let step = |depth: usize, name: &str| match name {
            ".." => depth.checked_sub(1),
            "" | "." => Some(depth),
            _ => Some(depth + 1),
        };
        let has_root = self.directories.iter().any(|grant| grant.guest == "/");
        let has_pwd = self.env.iter().any(|(name, _)| name == "PWD");
        let found = paths_in(&self.args).find(|path| path.split('/').try_fold(0, step).is_none());
        found.filter(|_| has_root && !has_pwd)
    }

    /// Returns an argument that names a file outside all granted directories, along with the
    /// directory that would have to be granted.
    pub fn missing_directory(&self) -> Option<(String, String)> {
        let granted: Vec<_> = self.directories.iter().flat_map(|grant| grant.host.real()).collect();
        let is_missing = |path: PathBuf| !granted.iter().any(|host| path.starts_with(host));
        let file =
            paths_in(&self.args).find(|path| Path::new(path).real().is_ok_and(is_missing))?;
        let path = Path::new(file);
        let directory = if path.is_dir() { file } else { path.parent()?.to_str()? };
        Some((file.into(), if directory.is_empty() { "." } else { directory }.into()))
    }
}

fn paths_in(args: &[String]) -> impl Iterator<Item = &str> {
    view::paths_in(args).filter_map(Path::to_str)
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
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(
        "`{0}` needs a component, because WASI preview 1 has no UDP and no outgoing connections"
    )]
    NeedsComponent(Rule),
    #[error("the program handles HTTP requests, but has no address to listen on")]
    NeedsAddress,
}

/// An event while a program runs.
#[derive(Debug)]
pub enum Event {
    /// Assize is listening on behalf of the program. A core module gets the socket as `descriptor`.
    Listening { address: SocketAddr, descriptor: u32 },
    /// Network access was refused for the first time. Contains the missing rule, if it is known.
    Refused(Option<Rule>),
    /// The program failed to handle an HTTP request.
    RequestFailed(RunError),
}

/// Runs compiled code to completion, and returns its exit code. Only one program can run at a time,
/// because it uses this process's stdin.
///
/// The program runs on its own thread, which stops only when the program or this process exits. A
/// caller that drops the future must therefore exit.
pub async fn run(
    compiled: &Path,
    grants: Grants,
    on_event: impl Fn(Event) + Send + Sync + 'static,
) -> Result<i32, RunError> {
    let args = grants.args.iter().map(Into::into).collect();
    run_with(compiled, grants, args, Arc::default(), None, Box::new(on_event)).await
}

/// Like [`run`], with arguments of any bytes. The program can start others if it has `commands`.
async fn run_with(
    compiled: &Path,
    grants: Grants,
    args: Vec<OsString>,
    signals: Arc<Signals>,
    commands: Option<Arc<Commands>>,
    on_event: Box<dyn Fn(Event) + Send + Sync>,
) -> Result<i32, RunError> {
    platform::process::raise_descriptors();
    let thread = std::thread::Builder::new().name("guest".into()).stack_size(stack_bytes());
    let compiled = compiled.to_owned();
    let running = Running::new(grants, args, signals, on_event.into());
    let (sender, receiver) = oneshot::channel();
    let guest = thread.spawn(move || {
        // If the receiver is gone, this process is about to exit.
        let _ = sender.send(Arc::new(running).run_all(compiled, Family::new(commands)));
    });
    let guest = guest.map_err(|error| RunError::Start(error.to_string()))?;
    if let Ok(result) = receiver.await {
        return result;
    }
    match guest.join() {
        Ok(()) => Err(RunError::Start("its thread ended without a result".into())),
        Err(panic) => std::panic::resume_unwind(panic),
    }
}
