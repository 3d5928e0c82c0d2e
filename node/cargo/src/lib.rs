//! Computes the compilations of a Cargo workspace, as Cargo would for WebAssembly.
//!
//! ```text
//! outline.rs ─▶ schema/: the files as written ─▶ manifest.rs, lock.rs, config.rs
//!            ─▶ graph.rs: features ─▶ units.rs: arguments of rustc
//! ```
//!
//! `Cargo.lock` has already chosen all versions. This crate does no I/O.
#![forbid(unsafe_code)]

mod checks;
mod config;
mod flags;
mod graph;
mod ignored;
mod lock;
mod manifest;
#[doc(hidden)]
pub mod modules;
mod origin;
mod outline;
mod package_spec;
mod patches;
mod paths;
mod platform;
mod profile;
#[doc(hidden)]
pub mod project;
#[doc(hidden)]
pub mod published;
mod rules;
mod schema;
mod units;
mod workspace;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use outline::{Outline, parse_toml};
pub use platform::Platform;
pub use schema::lock::Locked;

/// The equivalent of Cargo's command line.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Options {
    /// The packages to build. If empty, the default members of the workspace are built.
    pub packages: Vec<String>,
    pub features: Vec<String>,
    pub no_default_features: bool,
    /// The default is `release`.
    pub profile: Option<String>,
    /// Build the tests instead of the libraries and programs.
    pub tests: bool,
}

#[derive(Debug, Default, Serialize)]
pub struct Plan {
    pub packages: Vec<Package>,
    /// All compilations, each after its dependencies.
    pub units: Vec<Unit>,
    /// The units that were asked for.
    pub roots: Vec<usize>,
}

#[derive(Debug, Serialize)]
pub struct Package {
    #[serde(flatten)]
    pub locked: Locked,
    /// For a package in the workspace, the patterns that select its files.
    pub files: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Kind {
    Library,
    Macro,
    Script,
    Program,
    Test,
}

/// One compilation. Its source is in `/in/src`, and each dependency is in `/in/<id>`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Unit {
    /// The name of the crate, and a hash of its settings and dependencies.
    pub id: String,
    /// The name of the Cargo target.
    pub name: String,
    pub package: usize,
    pub kind: Kind,
    /// `true` if the code runs during the build.
    pub is_host: bool,
    pub flags: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub opt_level: String,
    pub ldflags: Vec<&'static str>,
    /// The units whose outputs rustc may load.
    pub needs: Vec<usize>,
    /// The build script of the package.
    pub script: Option<usize>,
    /// The variables of the build script, and the dependencies that set further ones.
    pub script_settings: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The caller has not provided the outline of a package.
    #[error("the sources of some crates have not been fetched yet")]
    Incomplete,
    #[error("the paths and manifests of the source exceed the limit of {limit} bytes")]
    TooLarge { limit: usize },
    #[error("`{0}` does not exist in the workspace")]
    NoFile(String),
    #[error("`{file}` is invalid: {why}")]
    Invalid { file: String, why: String },
    #[error("Cargo.lock does not match Cargo.toml: `{0}` is missing")]
    Outdated(String),
    #[error("cannot find the package `{0}`")]
    NoPackage(String),
    #[error("`{package}` has no feature `{feature}`")]
    NoFeature { package: String, feature: String },
    #[error("the profile `{0}` is not defined, or does not inherit from `dev` or `release`")]
    NoProfile(String),
    #[error("`{0}` depends on itself")]
    Cycle(String),
}

impl Error {
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Self::NoFile(file) if file.ends_with(paths::LOCK_FILE) => {
                Some("run `cargo generate-lockfile`")
            }
            Self::NoFile(_) => Some(
                "`src` must contain all path dependencies; create the project in a directory that does, and set `directory` to the workspace",
            ),
            Self::Outdated(_) => Some("run `cargo update --workspace`"),
            _ => None,
        }
    }
}

type Result<T> = std::result::Result<T, Error>;

/// Plans the build of a workspace. `fetch` returns the outline of a package from a registry or from
/// Git. If it returns `None`, it is asked for as many other packages as possible before this
/// function fails with [`Error::Incomplete`].
pub fn plan(
    workspace: &Outline,
    options: &Options,
    fetch: &mut dyn FnMut(&Locked) -> Option<Outline>,
) -> Result<Plan> {
    plan_for(Platform::default(), workspace, options, fetch)
}

/// Like [`plan`], for any target. Code that runs during the build is always for `wasm32-wasip1`.
pub fn plan_for(
    target: Platform,
    workspace: &Outline,
    options: &Options,
    fetch: &mut dyn FnMut(&Locked) -> Option<Outline>,
) -> Result<Plan> {
    let request =
        project::Request { target: Some(target), options: options.clone(), ..Default::default() };
    Ok(project::plan(workspace, &request, fetch)?.plan)
}
