//! The configuration of a node, `config.jsonnet`. All keys are optional, and unknown keys are
//! errors.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use eval::{EvalError, FileUse, Mode, Request};
use exec::Limits;
use local::cache::Cache;
use net::{Multiaddr, PeerId};
use platform::paths::Real as _;
use protocol::name::Name;
use serde::Deserialize;

use crate::typed;

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Config {
    /// Maximum number of concurrent executions. Defaults to the number of processors.
    pub jobs: Option<usize>,
    /// Limits for each build.
    pub limits: Limits,
    /// Lets large programs start before they are optimized. The default is `true`.
    pub baseline_compiler: Option<bool>,
    /// Settings for fetches.
    pub fetch: fetch::Config,
    /// Enables signing of builds. The default is `true`.
    pub attest: Option<bool>,
    /// Absolute paths of directories whose projects are shared with other nodes. All other
    /// projects are private.
    pub share: Vec<PathBuf>,
    /// Network settings, such as the addresses to listen on.
    pub network: net::Config,
    /// Settings for the rebuilder (`assize watch`).
    pub watch: crate::watch::Config,
    /// The policy, in the format that [`trust::policy::Policy::compile`] reads. If unset, the
    /// default policy applies.
    pub policy: Option<serde_json::Value>,
}

/// The top-level keys of a configuration file, with their values.
pub type Settings = serde_json::Map<String, serde_json::Value>;

/// The reason why the configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read `{path}`")]
    Io {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("cannot evaluate the configuration")]
    Eval(#[source] EvalError),
    /// The file evaluates to JSON that is not a valid configuration.
    #[error("invalid configuration")]
    Content(#[source] serde_json::Error),
    #[error("`jobs` must be at least 1")]
    NoJobs,
    #[error("`share` must contain absolute paths, not `{0}`")]
    RelativeShare(PathBuf),
}

/// Every setting of the file. [`Config`] has only a part of them, because programs construct that
/// type, so it cannot get further fields.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct WholeConfig {
    jobs: Option<usize>,
    limits: Limits,
    baseline_compiler: Option<bool>,
    fetch: fetch::Config,
    attest: Option<bool>,
    share: Vec<PathBuf>,
    network: Network,
    watch: crate::watch::Config,
    policy: Option<serde_json::Value>,
    pub(crate) executor: Option<cluster::Settings>,
    builders: BTreeMap<Name, PastedNode>,
    build_for: Vec<PastedNode>,
    pub(crate) build_unconfined: bool,
    pub(crate) full_graph: bool,
    pub(crate) node: crate::duties::Duties,
    seed: Seed,
    alert: Vec<String>,
}

/// Every setting below `network`, of which [`net::Config`] has a part.
#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Network {
    listen: Option<Vec<Multiaddr>>,
    mdns: Option<bool>,
    external: Vec<Multiaddr>,
    relay: Option<bool>,
    relay_rate: Option<u64>,
    peers_only: bool,
    upload: Option<u64>,
}

#[derive(Deserialize)]
#[serde(try_from = "String")]
struct PastedNode(PeerId);

impl TryFrom<String> for PastedNode {
    type Error = String;

    fn try_from(id: String) -> Result<Self, String> {
        protocol::text::pasted(&id)
            .parse()
            .map(Self)
            .map_err(|_| format!("`{id}` is not a node id, as `assize node status` prints it"))
    }
}

/// The settings that only a running node reads.
#[derive(Debug, Clone)]
pub struct NodeSettings {
    /// Maximum size of the store's archives, in bytes.
    pub seed_bytes: Option<u64>,
    /// Maximum rate of all relayed connections, in bytes per second.
    pub relay_rate: Option<u64>,
    /// The program that is notified of dissent, and its arguments.
    pub alert: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object such as `{ bytes: 1e10 }`")]
struct Seed {
    bytes: Option<u64>,
}

pub(crate) fn invalid(key: &str, why: impl std::fmt::Display) -> ConfigError {
    ConfigError::Content(serde::de::Error::custom(format!("`{key}`: {why}")))
}

impl WholeConfig {
    /// Checks settings, and adds the defaults.
    pub(crate) fn from_settings(settings: Settings) -> Result<Self, ConfigError> {
        let mut value = settings.into();
        crate::compat::rename_settings(&mut value).map_err(ConfigError::Content)?;
        if let Some(policy) = value.get_mut("policy") {
            typed::spell_out(policy);
        }
        let mut whole: Self = serde_path_to_error::deserialize(value)
            .map_err(|error| invalid(&error.path().to_string(), error.inner()))?;

        for path in whole.share.iter_mut().chain(&mut whole.node.site) {
            *path = platform::host::expand_home(&path);
        }

        if let Some(path) = whole.share.iter().find(|path| path.is_relative()) {
            return Err(ConfigError::RelativeShare(path.clone()));
        }
        if whole.node.site.as_ref().is_some_and(|site| site.is_relative()) {
            return Err(invalid("node.site", "expected an absolute path"));
        }
        if whole.jobs == Some(0) || whole.watch.jobs == 0 {
            return Err(ConfigError::NoJobs);
        }
        Ok(whole)
    }

    /// Describes the values that can match nothing.
    pub(crate) fn doubts(&self) -> Vec<String> {
        let within = |key: &'static str| move |doubt| format!("in the setting `{key}`, {doubt}");
        let patterns = self.watch.packages.iter().filter_map(typed::pattern_doubt);
        let hosts = self.fetch.private_hosts.iter().filter_map(|host| typed::host_doubt(host));
        patterns
            .map(within("watch.packages"))
            .chain(hosts.map(within("fetch.privateHosts")))
            .chain(self.policy.iter().flat_map(typed::policy_doubts))
            .collect()
    }

    pub(crate) fn config(&self) -> Config {
        let Network { listen, mdns, external, relay, peers_only, upload, relay_rate: _ } =
            self.network.clone();
        Config {
            jobs: self.jobs,
            limits: self.limits,
            baseline_compiler: self.baseline_compiler,
            fetch: self.fetch.clone(),
            attest: self.attest,
            share: self.share.clone(),
            network: net::Config { listen, mdns, external, relay, peers_only, upload },
            watch: self.watch.clone(),
            policy: self.policy.clone(),
        }
    }

    pub(crate) fn node(&self) -> NodeSettings {
        NodeSettings {
            seed_bytes: self.seed.bytes,
            relay_rate: self.network.relay_rate,
            alert: self.alert.clone(),
        }
    }

    /// Returns the nodes that build for this machine.
    pub(crate) fn builders(&self) -> BTreeMap<Name, PeerId> {
        self.builders.iter().map(|(name, node)| (name.clone(), node.0)).collect()
    }

    /// Returns the nodes for which this machine builds.
    pub(crate) fn build_for(&self) -> Vec<PeerId> {
        self.build_for.iter().map(|node| node.0).collect()
    }
}

fn has_only_comments(request: &Request) -> bool {
    let bytes = request.read(&request.file);
    bytes.is_ok_and(|bytes| typed::is_blank(&protocol::text::decode_lossy(&bytes)))
}

impl Config {
    /// Reads the configuration at `path`, or returns the default if there is no such file.
    /// `executable` is the path of this program, which evaluates the file in a separate process.
    pub fn read(executable: &Path, cache: &Cache, path: &Path) -> Result<Self, ConfigError> {
        Self::from_settings(Self::settings(executable, cache, path)?)
    }

    /// Like [`Config::read`], but returns only the keys that the file sets, and does not check
    /// them.
    pub fn settings(
        executable: &Path,
        cache: &Cache,
        path: &Path,
    ) -> Result<Settings, ConfigError> {
        let canonical = match path.real() {
            Ok(path) => path,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Ok(Settings::new());
            }
            Err(source) => return Err(ConfigError::Io { path: path.into(), source }),
        };
        let (Some(root), Some(file)) = (canonical.parent(), canonical.file_name()) else {
            return Ok(Settings::new());
        };
        let request = Request {
            root: root.into(),
            sets: [].into(),
            outlines: None,
            file: file.into(),
            attribute: None,
            mode: Mode::Json,
        };
        let evaluation = eval::evaluate_cached(executable, cache, &request, |_| {});
        let evaluation = match evaluation {
            // People turn settings off by making them comments.
            Err(_) if has_only_comments(&request) => return Ok(Settings::new()),
            evaluation => evaluation.map_err(ConfigError::Eval)?,
        };
        // `std.parseJson` lets the last of two equal keys win, which a reader of a policy may overlook.
        for used in &evaluation.uses {
            if let FileUse::Import { path, .. } = used
                && request.contains(path)
                && let Ok(bytes) = request.read(path)
                && let Err(error) = protocol::json::from_str::<serde_json::Value>(
                    &protocol::text::decode_lossy(&bytes),
                )
                && error.is_data()
            {
                return Err(invalid(&path.to_string_lossy(), error));
            }
        }
        let json = evaluation.json.unwrap_or_default();
        // Parse the text into a `Value` first. Otherwise, errors would refer to line numbers in the
        // evaluated JSON, which the file's author never sees.
        let value: serde_json::Value = serde_json::from_str(&json).map_err(ConfigError::Content)?;
        serde_json::from_value(value).map_err(ConfigError::Content)
    }

    /// Checks settings, and adds the defaults.
    pub fn from_settings(settings: Settings) -> Result<Self, ConfigError> {
        Ok(WholeConfig::from_settings(settings)?.config())
    }

    /// Returns `true` if builds are signed by default.
    pub fn attests(&self) -> bool {
        self.attest.unwrap_or(true)
    }

    /// Returns `true` if large programs may start before they are optimized.
    pub fn uses_baseline(&self) -> bool {
        self.baseline_compiler.unwrap_or(true)
    }

    /// Returns `true` if the project in `root` is shared by default. The path must not contain
    /// symlinks.
    pub fn shares(&self, root: &Path) -> bool {
        let contains = |shared: &PathBuf| shared.real().is_ok_and(|at| root.starts_with(at));
        self.share.iter().any(contains)
    }

    /// Returns the maximum number of concurrent executions.
    pub fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(platform::priority::processors)
    }
}
