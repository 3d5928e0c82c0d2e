//! The one interface for evaluating, building, fetching, installing and publishing.
//!
//! ```text
//! program ── method ──▶ Machine ──▶ result, or Error
//!    ▲                     │
//!    └───── Frontend ◀─────┘   events, progress, the passphrase
//! ```
//!
//! A [`Machine`] never prints, prompts or exits. Fetching, installing and publishing each have one
//! method that makes a plan for the user to review, and another that applies it.
//!
//! A machine has only what lasts: the store, the key and the settings. A [`Call`] adds a purpose, and
//! says whose votes count. Most operations are its methods. They block, so asynchronous code must
//! call them on a thread of its own.
//!
//! `examples/build.rs` is a complete program.

// The subjects.
#[doc(hidden)]
pub mod build;
#[doc(hidden)]
pub mod group;
#[doc(hidden)]
pub mod inspect;
#[doc(hidden)]
pub mod install;
#[doc(hidden)]
pub mod project;
#[doc(hidden)]
pub mod release;
#[doc(hidden)]
pub mod results;
#[doc(hidden)]
pub mod votes;

// The parts that all subjects use.
#[doc(hidden)]
pub mod error;
mod frontend;
#[doc(hidden)]
pub mod notice;
#[doc(hidden)]
pub mod origin;
#[doc(hidden)]
pub mod own_vote;
#[doc(hidden)]
pub mod package_name;
#[doc(hidden)]
pub mod prebuilt;
#[doc(hidden)]
pub mod purpose;
pub(crate) mod request;
mod settings;
mod store_files;
mod worker;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, OnceLock},
};

use local::{builtin::Files, cache::Cache};
use protocol::id::NarHash;
use tokio::time::Instant;

#[doc(hidden)]
pub use self::origin::PackageOrigin;
pub use self::{
    build::{
        building::BuildOptions,
        downloading::{FetchPlan, FetchRequest},
        ignored_files::Allowed,
        outputs::{RequestedOutput, choose_output, requested_outputs},
        remote_builders::ClusterResult,
    },
    error::{
        Error, InstallError, MemberError, PackageError, ProjectError, PublishError, ReleaseError,
        Result, SetError,
    },
    frontend::{Cost, Event, Frontend, Unattended},
    inspect::{
        catalogue::{Entry, Match, Supply},
        outdated::Outdated,
    },
    install::{
        planning::{InstallPlan, InstallRequest},
        programs::{Compiled, Package},
    },
    package_name::{AuthorLink, is_release_file},
    project::{
        evaluation::{label, single_root},
        locating::Project,
        updating::{Change, Pinned},
    },
    release::{
        publishing::{Draft, PublishOptions},
        releases::Found,
    },
    settings::{generate_config, is_generated_config},
    votes::{
        judging::{ListedSource, Target, list_sources, ran_without_outputs},
        signing::{SignedBuilds, decrypt_key, passphrase_line},
    },
    worker::worker,
};
use self::{notice::Notice, request::Request};
pub use crate::compat::{
    call_request::CallRequest,
    group::{Archives, Changes, GroupBuild, Member, Pushed},
};
pub use local::ignored::Gap;
#[doc(inline)]
pub use sync::{COMMAND_CAPACITY, JoinPlan, LocalNode, Reach, Standing};

/// The files that a [`Machine`] uses. All paths are absolute.
#[derive(Debug, Clone)]
pub struct Paths {
    /// The directory of the store.
    pub home: PathBuf,
    /// The cache that all stores share. Without a usable one, the store has its own.
    pub cache: Option<PathBuf>,
    /// The user's configuration file, which need not exist.
    pub user_config: Option<PathBuf>,
    /// A program that begins by calling [`worker`]. Launchers of installed programs also start it,
    /// so installing needs `assize` itself.
    pub executable: PathBuf,
}

/// The packages that are embedded in a program. They contain the tool that unpacks archives, so
/// the empty default cannot download package sets.
#[derive(Debug, Clone, Copy, Default)]
pub struct Builtin {
    pub files: Files,
    /// The hash and the compressed archive of each release's set, oldest first. Lock files pin these
    /// hashes.
    pub released: &'static [(&'static str, &'static [u8])],
}

impl Builtin {
    /// Returns the content of a file in the packages.
    fn file(&self, path: &str) -> Option<&'static [u8]> {
        let Files(files) = self.files;
        files.iter().find(|(name, _)| *name == path).map(|(_, content)| *content)
    }

    /// Returns the compressed archive of the release whose set has this hash.
    fn released_set(&self, nar: &NarHash) -> Option<&'static [u8]> {
        let wanted = nar.to_string();
        self.released.iter().find(|(hash, _)| *hash == wanted).map(|(_, archive)| *archive)
    }
}

/// A store with its key, settings and peers. Each part is opened when a method needs it. Create
/// one machine for each store, and clone it.
///
/// The public fields are those of [`Machine::default_request`].
#[derive(Clone)]
pub struct Machine {
    pub offline: bool,
    pub may_build: bool,
    pub will_build: bool,
    pub reading: BuildOptions,
    pub policy: Option<serde_json::Value>,
    /// The other fields of the default request.
    pub(crate) defaults: Request,
    paths: Paths,
    /// The program that evaluates, compiles and builds.
    workers: PathBuf,
    builtin: Builtin,
    pub(crate) frontend: Arc<dyn Frontend>,
    config_file: PathBuf,
    cache: Arc<OnceLock<Cache>>,
    pub(crate) peers: sync::Peers,
    /// The sets of the group whose files in the cache were checked recently, with that time.
    checked_sets: Arc<Mutex<BTreeMap<NarHash, Instant>>>,
}

/// A machine, with the terms on which it evaluates, judges and builds.
#[derive(Clone)]
#[non_exhaustive]
pub struct Call {
    pub machine: Machine,
    pub(crate) request: Request,
}

impl Machine {
    pub fn new(paths: Paths, builtin: Builtin, frontend: Arc<dyn Frontend>) -> Self {
        let own = paths.home.join("config.jsonnet");
        let config_file = paths.user_config.clone().filter(|_| !own.exists()).unwrap_or(own);
        let CallRequest { offline, may_build, will_build, reading, policy, .. } =
            CallRequest::default();
        Self {
            offline,
            may_build,
            will_build,
            reading,
            policy,
            defaults: Request::default(),
            workers: paths.executable.clone(),
            peers: sync::Peers::new(&paths.home),
            paths,
            builtin,
            frontend,
            config_file,
            cache: Arc::default(),
            checked_sets: Arc::default(),
        }
    }

    /// Returns a machine with the same settings and cache, for the store of another group.
    fn with_home(&self, home: &Path) -> Self {
        if home == self.home() {
            return self.clone();
        }

        let paths = Paths { home: home.into(), ..self.paths.clone() };
        // Without a shared cache, the first use would decide in which store the cache lies.
        self.cache();
        Self { paths, peers: self.peers.for_store(home), ..self.clone() }
    }

    /// Returns a clone for background work, which shows nothing and cannot be interrupted.
    #[must_use]
    pub fn unattended(&self) -> Self {
        Self { frontend: Arc::new(Unattended), ..self.clone() }
    }

    pub fn paths(&self) -> &Paths {
        &self.paths
    }

    /// Returns the directory of the store.
    pub fn home(&self) -> &Path {
        &self.paths.home
    }

    fn notify(&self, event: Event<'_>) {
        self.frontend.notify(event);
    }

    pub(crate) fn tell(&self, notice: Notice<'_>) {
        self.frontend.notice(notice);
    }
}

impl Call {
    /// Runs a future until it completes or the user interrupts it.
    pub fn block_on<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        self.block_on_then(work, async {})
    }

    /// Runs `cleanup` before the front end learns of an interruption, because it may exit then.
    fn block_on_then<T>(
        &self,
        work: impl Future<Output = T>,
        cleanup: impl Future<Output = ()>,
    ) -> Result<T> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let result = runtime.block_on(async {
            tokio::select! {
                // The front end must listen before the work begins, or it could miss Ctrl-C.
                biased;
                () = self.machine.frontend.interruption() => Err(Error::Interrupted),
                result = work => Ok(result),
                () = self.request.limit.reached() => Err(Error::TimeUp),
            }
        });
        runtime.block_on(cleanup);
        if let Err(Error::Interrupted) = result {
            self.machine.notify(Event::Interrupted);
        }
        runtime.shutdown_background();
        result
    }

    /// Runs a blocking function until it returns or the user interrupts it.
    pub(crate) fn block_on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        self.block_on(crate::supplier::on_thread(work))
    }
}
