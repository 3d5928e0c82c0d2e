//! The places that packages come from, as manifests and lock files name them.

use percent_encoding::percent_decode_str;

use crate::{Locked, schema::manifest::DependencyTable};

/// The name of the default registry in `[patch]`, and the end of its index's address.
const DEFAULT_REGISTRY: &str = "crates-io";
const DEFAULT_INDEX: &str = "/rust-lang/crates.io-index";

/// The keys with which a dependency selects a commit.
const REFERENCES: [&str; 3] = ["branch", "tag", "rev"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Origin {
    Path,
    DefaultRegistry,
    /// A registry by the address of its index.
    Index(String),
    /// A registry by a name, which the configuration of the user's machine may define.
    Registry(String),
    /// `reference` has a form such as `tag=v1`, or is empty for the default branch.
    Git {
        repository: String,
        reference: String,
    },
}

/// Returns an address in the form in which Cargo compares it.
fn canonical(address: &str) -> String {
    let address = address.trim_end_matches('/');
    let address = address.trim_suffix(".git");
    match address.to_lowercase().split_once("://github.com/") {
        Some((_, path)) => format!("https://github.com/{path}"),
        None => address.into(),
    }
}

impl Origin {
    pub(crate) fn from_table(table: &DependencyTable) -> Self {
        if let Some(repository) = table.git.as_str() {
            let values = [&table.branch, &table.tag, &table.rev];
            let mut given = REFERENCES.iter().zip(values);
            let reference = given.find_map(|(key, value)| Some(format!("{key}={}", value.get()?)));
            Self::Git {
                repository: canonical(repository),
                reference: reference.unwrap_or_default(),
            }
        } else if table.path.is_present() {
            Self::Path
        } else if let Some(index) = table.registry_index.as_str() {
            Self::from_index(index)
        } else {
            Self::from_name(table.registry.as_str().unwrap_or(DEFAULT_REGISTRY))
        }
    }

    fn from_name(name: &str) -> Self {
        if name == DEFAULT_REGISTRY { Self::DefaultRegistry } else { Self::Registry(name.into()) }
    }

    pub(crate) fn from_index(address: &str) -> Self {
        let address = canonical(address.trim_start_matches("registry+"));
        if address.ends_with(DEFAULT_INDEX) { Self::DefaultRegistry } else { Self::Index(address) }
    }

    pub(crate) fn from_locked(package: &Locked) -> Self {
        package.source.as_deref().map_or(Self::Path, Self::from_source)
    }

    /// Parses a text such as `git+URL?tag=v1#COMMIT`.
    pub(crate) fn from_source(source: &str) -> Self {
        let Some(address) = source.strip_prefix("git+") else { return Self::from_index(source) };
        let address = address.rsplit_once('#').map_or(address, |(before, _commit)| before);
        let (repository, reference) = address.split_once('?').unwrap_or((address, ""));
        let reference = percent_decode_str(reference).decode_utf8_lossy().into();
        Self::Git { repository: canonical(repository), reference }
    }

    /// Returns `true` if a dependency with this origin can get a package with another.
    pub(crate) fn accepts(&self, locked: &Self) -> bool {
        self == locked || matches!((self, locked), (Self::Registry(_), Self::Index(_)))
    }

    /// Returns `true` if the table `[patch.KEY]` applies to a dependency with this origin.
    pub(crate) fn is_patched_by(&self, key: &str) -> bool {
        match self {
            Self::Git { repository, .. } => *repository == canonical(key),
            _ if key.contains("://") => self.accepts(&Self::from_index(key)),
            _ => Self::from_name(key).accepts(self),
        }
    }
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Path => f.write_str("a path"),
            Self::DefaultRegistry => f.write_str("the default registry"),
            Self::Index(name) | Self::Registry(name) => f.write_str(name),
            Self::Git { repository, reference } if reference.is_empty() => f.write_str(repository),
            Self::Git { repository, reference } => write!(f, "{repository}?{reference}"),
        }
    }
}
