//! Downloads files from the network and checks their hashes. Fetches are the only impure actions.
//!
//! ```text
//! Fetch ── local copies ── mirrors ── locations, in order ──▶ bytes ── hash ──▶ file in `work`
//!          (cargo's cache)    │           │
//!                  http.rs ◀──┴── URL ────┤
//!            npm.rs, pypi.rs, cargo.rs ◀──┴── package: ask npm, pip or cargo
//! ```
//!
//! Only the hash (SPEC §5.3) is trusted. Servers, mirrors, registries and package managers may all
//! be dishonest. Receiving the wrong file only wastes one attempt: the fetch moves on to the next
//! location. This module never executes a fetched file. Only Go modules are unpacked (`go.rs`).
//!
//! The code is deliberately blocking, because a fetch is a single thread that mostly waits.
//! The package managers' configuration chooses the registries.
#![forbid(unsafe_code)]

use std::{
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use protocol::{
    action::FetchAction,
    derivation::Fetch,
    location::Location,
    nar::{Node, NodeId},
    sri::Algorithm,
};

use self::{
    http::Job,
    partial::{Partial, Verification, disk_error},
};

#[doc(hidden)]
pub mod cargo;
mod client;
mod config;
#[doc(hidden)]
pub mod crate_versions;
#[doc(hidden)]
pub mod debian;
#[doc(hidden)]
pub mod debian_version;
mod error;
mod fallback;
#[doc(hidden)]
pub mod git;
mod go;
mod http;
#[doc(hidden)]
pub mod logins;
pub mod newest;
mod npm;
mod npm_shortcut;
#[doc(hidden)]
pub mod origin;
mod partial;
#[doc(hidden)]
pub mod probe;
#[doc(hidden)]
pub mod project;
mod proxy;
#[doc(hidden)]
pub mod public_url;
mod pypi;
#[doc(hidden)]
pub mod release;
#[doc(hidden)]
pub mod service;
mod settings;
#[doc(hidden)]
pub mod stamp;

pub use self::{
    config::{Config, MirrorError, Mirrors, Prefix, Template},
    error::FetchError,
    http::{Reply, Web},
};

/// Minimum number of bytes that a server must send within each [`Config::stall_timeout`].
/// Otherwise, a malicious server could block a fetch by sending one byte at a time.
pub const STALL_BYTES_MIN: usize = 1024;

/// Progress of a fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// A location, or its mirror, is about to be tried.
    Trying {
        /// The location, formatted for display. URLs are shown without credentials or query
        /// strings.
        location: String,
    },
    /// Bytes have arrived. Reported at most ten times a second, and at the end.
    Bytes {
        /// Bytes received so far, including bytes from earlier attempts.
        done: u64,
        /// Length of the file, or `None` if the server did not declare it.
        total: Option<u64>,
    },
    /// The download is resuming where an earlier attempt left off.
    Resuming {
        /// Number of bytes that are already on disk.
        at: u64,
    },
    /// The file is complete, and its hash is being checked.
    Verifying,
    /// A package manager is running.
    Running { client: &'static str },
}

/// Fetches a file and checks it against its hash (SPEC §5.3).
///
/// Tries local copies first, then each location in order. The mirror of a location is
/// tried before the location itself. Public archives come last.
///
/// The caller provides the directory `work`, where incomplete files are kept between calls. Only
/// one fetch per hash runs at a time, even across processes. `progress` is only called on the
/// calling thread. `cancel` is checked several times a second.
///
/// Returns the path of the verified file, which is in `work` and is named after its hash. The
/// caller must store the file and then remove it from `work`. The file of a Go module is the
/// archive of its directory.
///
/// # Errors
///
/// Returns the location's own [`FetchError`] if there is only one location, and
/// [`FetchError::AllFailed`] otherwise. Hostile servers cannot exhaust this machine's resources:
/// [`Config::limit`] caps the file size, and timeouts bound the time spent waiting. Fixed limits
/// apply to redirects, headers, index pages and package manager output.
pub fn fetch(
    fetch: &Fetch,
    config: &Config,
    work: &Path,
    progress: &mut dyn FnMut(Progress),
    cancel: &AtomicBool,
) -> Result<PathBuf, FetchError> {
    fetch_with(
        fetch,
        Partial::open(work, &fetch.sri, cancel)?,
        work,
        Job { config, progress, cancel },
    )
}

fn fetch_with<'a>(
    fetch: &'a Fetch,
    partial: Partial,
    work: &'a Path,
    job: Job<'a>,
) -> Result<PathBuf, FetchError> {
    Fetching { fetch, work, partial, job, falls_back: true }.finish()
}

/// Returns `true` if `archive` is a valid output of `action`: a single file with the right hash and
/// executable bit (SPEC §5.3). Outputs from other builders are untrusted, just like files from a
/// server.
pub fn output_matches(action: &FetchAction, archive: &store::Archive) -> bool {
    if action.sri.algorithm() == Algorithm::GoModule {
        return go::hash(archive).as_ref() == Some(&action.sri);
    }
    let Node::File { executable, .. } = archive.index().node_of(NodeId::ROOT) else { return false };
    let content = archive.index().content(NodeId::ROOT, archive.bytes());
    executable == action.executable
        && content.is_some_and(|bytes| partial::hash(action.sri.algorithm(), bytes) == action.sri)
}

/// Fails if a variable has an invalid address of a proxy.
pub fn check_proxies() -> Result<(), FetchError> {
    ["http://a.example", "https://a.example"]
        .iter()
        .try_for_each(|url| proxy::Proxies::from_env().choose(&http::parse(url)?).map(drop))
}

/// State of a running fetch.
struct Fetching<'a> {
    fetch: &'a Fetch,
    work: &'a Path,
    partial: Partial,
    job: Job<'a>,
    /// `true` if public archives may be asked after the locations.
    falls_back: bool,
}

impl Fetching<'_> {
    fn finish(mut self) -> Result<PathBuf, FetchError> {
        let locations = self
            .fetch
            .locations
            .iter()
            .map(|text| text.parse())
            .collect::<Result<Vec<Location>, _>>();
        let result =
            locations.map_err(FetchError::Location).and_then(|locations| self.run(&locations));
        self.partial.close();
        result
    }

    fn run(&mut self, locations: &[Location]) -> Result<PathBuf, FetchError> {
        if let Some(path) = self.partial.verified(self.job.cancel)? {
            return Ok(path);
        }
        for location in locations {
            if let Location::Crate { name, version } = location
                && let Ok(path) = self.copy_cached_crate(name.as_str(), version.as_str(), location)
            {
                return Ok(path);
            }
        }
        if self.job.config.offline {
            if let [Location::Archive(archive)] = locations
                && self.job.config.mirrors.archive.is_none()
                && release::address().is_none()
            {
                return Err(FetchError::NoArchive {
                    name: self.fetch.name.to_string(),
                    nar: archive.nar,
                });
            }
            return Err(FetchError::Offline { name: self.fetch.name.to_string() });
        }
        let mut attempts = Attempts::default();
        for location in locations {
            if let Some(url) = self.mirror(location)
                && let Some(path) = attempts.record(redacted(&url), self.fetch_mirror(&url))?
            {
                return Ok(path);
            }
            let shown = match location {
                Location::Url(url) => redacted(url.as_str()),
                package => package.to_string(),
            };
            let result = self.fetch_location(location, &mut attempts);
            if let Some(path) = attempts.record(shown, result)? {
                return Ok(path);
            }
        }
        if let Some(path) = self.fall_back(locations, &mut attempts)? {
            return Ok(path);
        }
        Err(attempts.into_error(self.fetch.name.to_string()))
    }

    /// Returns the URL of the mirror to try before `location`, if one is configured.
    fn mirror(&self, location: &Location) -> Option<String> {
        let mirrors = &self.job.config.mirrors;
        let (template, name, version, file) = match location {
            Location::Url(url) => return mirrors.rewrite(url.as_str()),
            Location::Archive(_) => return Some(mirrors.archive.as_ref()?.join(&self.fetch.name)),
            Location::Debian { source, file } => {
                return Some(mirrors.debian.as_ref()?.join(&debian::path(
                    &debian::MAIN,
                    source.as_str(),
                    file.as_str(),
                )));
            }
            Location::Go { .. } => return None,
            Location::Npm { name, version } => (
                &mirrors.npm,
                name,
                version,
                Some(npm::tarball_name(name.as_str(), version.as_str())),
            ),
            Location::Pypi { name, version, file } => {
                (&mirrors.pypi, name, version, file.as_ref().map(ToString::to_string))
            }
            Location::Crate { name, version } => (
                &mirrors.crates,
                name,
                version,
                Some(cargo::archive_name(name.as_str(), version.as_str())),
            ),
        };
        template.as_ref()?.fill(name.as_str(), version.as_str(), file.as_deref())
    }

    fn fetch_location(
        &mut self,
        location: &Location,
        attempts: &mut Attempts,
    ) -> Result<PathBuf, FetchError> {
        match location {
            // The caller has already asked the peers.
            Location::Archive(archive) => {
                if let Some(address) = release::address()
                    && let Some(result) = self.fetch_released(&address, *archive).transpose()
                    && let Some(path) = attempts.record(redacted(&address), result)?
                {
                    return Ok(path);
                }
                Err(FetchError::NoArchive { name: self.fetch.name.to_string(), nar: archive.nar })
            }
            Location::Url(url) => {
                let url = http::parse(url.as_str())?;
                self.fetch_url(&http::Client::new(self.job.config), &url)
            }
            Location::Npm { name, version } => {
                self.fetch_npm(name.as_str(), version.as_str(), location)
            }
            Location::Pypi { name, version, file } => {
                let file = file.as_ref().map(|file| file.as_str());
                self.fetch_pypi(name.as_str(), version.as_str(), file, location)
            }
            Location::Crate { name, version } => {
                self.fetch_crate(name.as_str(), version.as_str(), location)
            }
            Location::Debian { source, file } => {
                self.fetch_debian(location, source.as_str(), file.as_str(), attempts)
            }
            Location::Go { name, version } => {
                self.fetch_module(&format!("{name}@{version}"), location)
            }
        }
    }

    fn fetch_mirror(&mut self, url: &str) -> Result<PathBuf, FetchError> {
        let url = http::parse(url)?;
        let mut client = http::Client::new(self.job.config);
        client.allow_private_host(&url);
        self.fetch_url(&client, &url)
    }

    fn fetch_url(&mut self, client: &http::Client, url: &url::Url) -> Result<PathBuf, FetchError> {
        (self.job.progress)(Progress::Trying { location: http::redacted(url) });
        self.download(client, url, http::redacted(url))
    }

    fn fetch_npm(
        &mut self,
        name: &str,
        version: &str,
        location: &Location,
    ) -> Result<PathBuf, FetchError> {
        let scratch = self.prepare_client(npm::NAME, location)?;
        if let Some((client, url)) = npm_shortcut::find(name, version, scratch.path(), &self.job) {
            match self.download(&client, &url, location.to_string()) {
                Ok(path) => return Ok(path),
                Err(_) => npm_shortcut::close(),
            }
        }
        match npm::pack(name, version, scratch.path(), self.job.config, self.job.cancel) {
            Err(FetchError::MissingClient { .. }) => {
                let (client, url) = npm::find(name, version, &mut self.job)?;
                (self.job.progress)(Progress::Trying { location: http::redacted(&url) });
                self.download(&client, &url, location.to_string())
            }
            tarball => self.copy(&tarball?, location),
        }
    }

    fn fetch_pypi(
        &mut self,
        name: &str,
        version: &str,
        file: Option<&str>,
        location: &Location,
    ) -> Result<PathBuf, FetchError> {
        let scratch = self.prepare_client(pypi::NAME, location)?;
        let sri = &self.fetch.sri;
        let shown = location.to_string();
        let wanted = pypi::Wanted { name, version, file, sri, location: &shown };
        let (client, url) = pypi::find(&wanted, scratch.path(), &mut self.job)?;
        (self.job.progress)(Progress::Trying { location: http::redacted(&url) });
        self.download(&client, &url, shown)
    }

    fn fetch_crate(
        &mut self,
        name: &str,
        version: &str,
        location: &Location,
    ) -> Result<PathBuf, FetchError> {
        let scratch = self.prepare_client(cargo::NAME, location)?;
        match cargo::download(name, version, scratch.path(), self.job.config, self.job.cancel) {
            Err(FetchError::MissingClient { .. })
                if let Some(url) = cargo::released_url(name, version) =>
            {
                self.fetch_mirror(&url)
            }
            downloaded => downloaded.and_then(|()| self.copy_cached_crate(name, version, location)),
        }
    }

    fn fetch_module(&mut self, module: &str, location: &Location) -> Result<PathBuf, FetchError> {
        let scratch = self.prepare_client(error::GO, location)?;
        let (archive, found) =
            go::download(module, scratch.path(), self.job.config, self.job.cancel)?;
        if found != self.fetch.sri {
            let expected = self.fetch.sri.clone();
            return Err(FetchError::Hash { expected, found, location: location.to_string() });
        }
        let path = scratch.path().with_extension("nar");
        platform::files::rename(archive, &path).map_err(disk_error(&path))?;
        Ok(path)
    }

    /// Copies the crate from cargo's cache if a copy there has the expected hash.
    fn copy_cached_crate(
        &mut self,
        name: &str,
        version: &str,
        location: &Location,
    ) -> Result<PathBuf, FetchError> {
        let mut result = Err(FetchError::MissingResult { client: cargo::NAME, missing: "crate" });
        for copy in cargo::cached_copies(name, version) {
            result = self.copy(&copy, location);
            if result.as_ref().map_or_else(FetchError::is_final, |_| true) {
                break;
            }
        }
        result
    }

    /// Reports that a package manager is about to run, and creates its working directory. The
    /// directory is removed on drop.
    fn prepare_client(
        &mut self,
        client: &'static str,
        location: &Location,
    ) -> Result<tempfile::TempDir, FetchError> {
        (self.job.progress)(Progress::Trying { location: location.to_string() });
        (self.job.progress)(Progress::Running { client });
        tempfile::Builder::new()
            .prefix("client-")
            .tempdir_in(self.work)
            .map_err(disk_error(self.work))
    }

    fn download(
        &mut self,
        client: &http::Client,
        url: &url::Url,
        location: String,
    ) -> Result<PathBuf, FetchError> {
        loop {
            let resumed = http::download(client, url, &mut self.partial, &mut self.job)?;
            match self.verify(&location) {
                // The old and the new bytes belong to different files, although the server claimed
                // otherwise. Download the whole file again.
                Err(FetchError::Hash { .. }) if resumed => {}
                result => return result,
            }
        }
    }

    fn copy(&mut self, path: &Path, location: &Location) -> Result<PathBuf, FetchError> {
        self.partial.copy(path, self.job.config.limit, self.job.cancel)?;
        self.verify(&location.to_string())
    }

    fn verify(&mut self, location: &str) -> Result<PathBuf, FetchError> {
        (self.job.progress)(Progress::Verifying);
        match self.partial.verify()? {
            Verification::Correct(path) => Ok(path),
            Verification::Mismatch(found) => Err(FetchError::Hash {
                expected: self.fetch.sri.clone(),
                found,
                location: location.to_owned(),
            }),
        }
    }
}

/// The locations that have failed so far, each with its error.
#[derive(Default)]
struct Attempts(Vec<(String, FetchError)>);

impl Attempts {
    /// Returns the path of the file, or an error that is fatal to the fetch. Records any other
    /// error.
    fn record(
        &mut self,
        location: String,
        result: Result<PathBuf, FetchError>,
    ) -> Result<Option<PathBuf>, FetchError> {
        match result {
            Ok(path) => Ok(Some(path)),
            Err(error) if error.is_final() => Err(error),
            Err(error) => {
                self.0.push((location, error));
                Ok(None)
            }
        }
    }

    fn errors(&self) -> impl Iterator<Item = &FetchError> {
        self.0.iter().map(|(_, error)| error)
    }

    /// Returns the error of the whole fetch, which is called `name`.
    fn into_error(self, name: String) -> FetchError {
        match <[_; 1]>::try_from(self.0) {
            Ok([(_, only)]) => only,
            Err(attempts) => FetchError::AllFailed { name, attempts },
        }
    }
}

/// Returns a URL for display, with any secrets removed.
pub fn redacted(url: &str) -> String {
    http::parse(url).map_or_else(|error| error.to_string(), |url| http::redacted(&url))
}
