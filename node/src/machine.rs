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
//! A machine has only what lasts: the store, the key and the settings. Whose votes count, and what
//! may be built or downloaded, is in a [`CallRequest`]. The operations that depend on it are methods
//! of [`Call`]. The machine's methods of the same names make the default request.
//!
//! Each file in `machine/` adds the methods for one task. They block, so asynchronous code must
//! call them on a thread of its own.
//!
//! `examples/build.rs` is a complete program.

mod addresses;
#[doc(hidden)]
pub mod adopting;
#[doc(hidden)]
pub mod advisories;
mod agenda;
mod authors;
#[doc(hidden)]
pub mod bills;
mod building;
mod cargo_settings;
mod commits;
#[doc(hidden)]
pub mod delivery;
mod dissent;
#[doc(hidden)]
pub mod drafting;
pub(crate) mod duties;
mod error;
mod evaluation;
#[doc(hidden)]
pub mod failures;
mod fetching;
#[doc(hidden)]
pub mod finding;
mod frontend;
#[doc(hidden)]
pub mod further;
pub(crate) mod group_building;
mod group_nodes;
mod helpers;
mod installing;
mod joining;
mod judging;
pub(crate) mod links;
#[doc(hidden)]
pub mod logins;
#[doc(hidden)]
pub mod long_builds;
mod mirrors;
mod network;
mod opening;
#[doc(hidden)]
pub mod origins;
mod outdated;
mod outputs;
#[doc(hidden)]
pub mod pinning;
mod programs;
mod project;
mod publishing;
#[doc(hidden)]
pub mod pushing;
mod reads;
#[doc(hidden)]
pub mod recipes;
mod releases;
mod roster;
mod saved_bills;
mod sets;
mod settings;
mod sharing;
mod signing;
mod space;
#[doc(hidden)]
pub mod splits;
mod updating;
#[doc(hidden)]
pub mod verifying;
mod worker;
mod wrappers;

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, OnceLock},
};

use local::{builtin::Files, cache::Cache};
use protocol::name::Name;
use tokio::time::Instant;

pub use self::{
    authors::AuthorLink,
    building::BuildOptions,
    drafting::{Changes, Member},
    error::{
        Error, InstallError, MemberError, PackageError, ProjectError, PublishError, ReleaseError,
        Result, SetError,
    },
    evaluation::{label, single_root},
    fetching::{FetchPlan, FetchRequest},
    finding::{Entry, Match, Supply},
    frontend::{Cost, Event, Frontend, Standing, Unattended},
    group_building::GroupBuild,
    helpers::ClusterResult,
    installing::{InstallPlan, InstallRequest},
    joining::JoinPlan,
    judging::{ListedSource, Target, list_sources, ran_without_outputs},
    network::{COMMAND_CAPACITY, LocalNode, Reach},
    outdated::Outdated,
    outputs::{RequestedOutput, choose_output, requested_outputs},
    programs::{Compiled, Package},
    project::Project,
    publishing::{Draft, PublishOptions},
    pushing::{Archives, Pushed},
    releases::{Found, is_release_file},
    settings::{generate_config, is_generated_config},
    sharing::Allowed,
    signing::{SignedBuilds, decrypt_key, passphrase_line},
    updating::{Change, Pinned},
    worker::worker,
};
pub use local::ignored::Gap;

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
    /// The hash and the compressed archive of each release's set. Lock files pin these hashes.
    pub released: &'static [(&'static str, &'static [u8])],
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
    defaults: CallRequest,
    paths: Paths,
    builtin: Builtin,
    frontend: Arc<dyn Frontend>,
    config_file: PathBuf,
    cache: Arc<OnceLock<Cache>>,
    /// The temporary node. All clones share it, because a second node would have the same peer id.
    local_node: Arc<Mutex<Option<network::LocalAccess>>>,
}

/// The terms of one [`Call`]: its voters, and the ways in which it may get its result.
#[derive(Clone)]
#[non_exhaustive]
pub struct CallRequest {
    /// Replaces the configured policy and that of the group.
    pub policy: Option<serde_json::Value>,
    /// A further voter and mirror, for one package.
    author: Option<AuthorLink>,
    /// `true` if nothing may be requested from servers or peers.
    pub offline: bool,
    /// `false` if an evaluation must fail instead of fetching and unpacking crates.
    pub may_build: bool,
    /// `true` if evaluations are followed by builds, so that a missing compiler can end them early.
    pub will_build: bool,
    /// The options for the outputs that evaluations read.
    pub reading: BuildOptions,
    /// The absolute path of a directory that serves as a further mirror.
    #[doc(hidden)]
    pub mirror_copy: Option<PathBuf>,
    /// `true` if a build must not replace the download of a requested package.
    keeps_to_downloads: bool,
    /// `true` if missing votes are no reason to wait for a mirror.
    only_describes: bool,
    /// The publisher of the release that is being evaluated.
    publisher: Option<Name>,
    /// `true` if a foreign source may name repositories that only this user can read.
    reads_private_git: bool,
    /// `false` if the builds are for a key that is not in the store.
    signs: bool,
    needs_whole_feeds: bool,
    /// The time at which operations fail with [`Error::TimeUp`].
    deadline: Option<Instant>,
    /// The mirrors' last answers. Requests that ask for the same feeds share them.
    contact: Arc<Mutex<Option<mirrors::Contact>>>,
}

impl Default for CallRequest {
    fn default() -> Self {
        Self {
            policy: None,
            author: None,
            offline: false,
            may_build: true,
            will_build: false,
            reading: BuildOptions::default(),
            mirror_copy: None,
            keeps_to_downloads: false,
            only_describes: false,
            publisher: None,
            reads_private_git: false,
            signs: true,
            needs_whole_feeds: false,
            deadline: None,
            contact: Arc::default(),
        }
    }
}

/// The operations of a machine that depend on a [`CallRequest`].
#[derive(Clone)]
#[non_exhaustive]
pub struct Call {
    pub machine: Machine,
    request: CallRequest,
}

impl Machine {
    pub fn new(paths: Paths, builtin: Builtin, frontend: Arc<dyn Frontend>) -> Self {
        let own = paths.home.join("config.jsonnet");
        let config_file = paths.user_config.clone().filter(|_| !own.exists()).unwrap_or(own);
        let defaults = CallRequest::default();
        let CallRequest { offline, may_build, will_build, reading, policy, .. } = defaults.clone();
        Self {
            offline,
            may_build,
            will_build,
            reading,
            policy,
            defaults,
            paths,
            builtin,
            frontend,
            config_file,
            cache: Arc::default(),
            local_node: Arc::default(),
        }
    }

    /// Returns the request that the machine's own methods make.
    pub fn default_request(&self) -> CallRequest {
        let Self { offline, may_build, will_build, reading, policy, defaults, .. } = self.clone();
        CallRequest { offline, may_build, will_build, reading, policy, ..defaults }
    }

    /// Returns the operations for a request, which affects no other call.
    pub fn call(&self, request: CallRequest) -> Call {
        Call { machine: self.clone(), request }
    }

    pub fn default_call(&self) -> Call {
        self.call(self.default_request())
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
}

impl Call {
    fn unattended(&self) -> Self {
        self.machine.unattended().call(self.request.clone())
    }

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
            let time_up =
                tokio::time::sleep_until(self.request.deadline.unwrap_or_else(Instant::now));
            tokio::select! {
                result = work => Ok(result),
                () = self.machine.frontend.interruption() => Err(Error::Interrupted),
                () = time_up, if self.request.deadline.is_some() => Err(Error::TimeUp),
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
    fn block_on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        self.block_on(crate::supplier::on_thread(work))
    }
}
