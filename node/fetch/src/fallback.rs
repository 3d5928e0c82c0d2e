//! Public archives that keep files after their origins have dropped them. They are asked last, and
//! one file at a time, because they limit the rate of requests.

use std::{
    path::PathBuf,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use data_encoding::HEXLOWER;
use protocol::{location::Location, sri::Algorithm};
use serde_json::Value;

use super::{Attempts, FetchError, Fetching, http};

/// The variable that turns the fallbacks off.
const OFF: &str = "ASSIZE_NO_FALLBACK";

const SNAPSHOTS: &str = "https://snapshot.debian.org";

/// The archives that find a file by its hash, which replaces `*`.
const BY_HASH: [(Algorithm, &str); 3] = [
    (Algorithm::Sha256, "https://tarballs.nixos.org/sha256/*"),
    (Algorithm::Sha512, "https://tarballs.nixos.org/sha512/*"),
    (Algorithm::Sha256, "https://archive.softwareheritage.org/api/1/content/sha256:*/raw/"),
];

/// Maximum length of a list of snapshots, in bytes.
const PAGE_BYTES_MAX: u64 = 8 << 20;

/// Maximum number of versions of a package that are searched for a file.
const VERSIONS_MAX: usize = 16;

/// Maximum number of different files with the wanted name that are tried.
const FILES_MAX: usize = 4;

/// Time for which a silent archive is not asked again.
const SILENCE: Duration = Duration::from_mins(30);

/// The archives that have not answered lately. A fetch holds the lock during its turn.
static SILENT: Mutex<Vec<Silent>> = Mutex::new(Vec::new());

struct Silent {
    archive: url::Url,
    since: Instant,
}

/// Returns `true` for the location of a [`crate::Progress`] that names a file only by its hash.
pub fn is_by_hash(location: &str) -> bool {
    BY_HASH
        .iter()
        .filter_map(|(_, template)| template.split_once('*'))
        .any(|(start, _)| location.starts_with(start))
}

impl Fetching<'_> {
    /// Asks the public archives. Returns `None` if they lack the file, or must not be asked.
    pub(super) fn fall_back(
        &mut self,
        locations: &[Location],
        attempts: &mut Attempts,
    ) -> Result<Option<PathBuf>, FetchError> {
        if !self.may_fall_back(locations, attempts) {
            return Ok(None);
        }
        let mut silent = SILENT.lock().unwrap_or_else(PoisonError::into_inner);
        silent.retain(|known| known.since.elapsed() < SILENCE);
        for location in locations {
            if let Location::Debian { source, file } = location {
                let result =
                    self.unless_silent(&format!("{SNAPSHOTS}/"), &mut silent, |fetching| {
                        fetching.fetch_snapshot(source.as_str(), file.as_str())
                    });
                if let Some(path) = attempts.record(SNAPSHOTS.into(), result)? {
                    return Ok(Some(path));
                }
            }
        }
        let sri = &self.fetch.sri;
        for (_, template) in BY_HASH.iter().filter(|(algorithm, _)| *algorithm == sri.algorithm()) {
            let url = template.replace('*', &HEXLOWER.encode(sri.digest()));
            match self
                .unless_silent(template, &mut silent, |fetching| fetching.fetch_archived(&url))
            {
                // These lack most files, so their errors would only hide that of the origin.
                Err(error) if !error.is_final() => {}
                found => return found.map(Some),
            }
        }
        Ok(None)
    }

    /// Returns `true` for a public file with a known hash that its origin may have dropped.
    fn may_fall_back(&self, locations: &[Location], attempts: &Attempts) -> bool {
        let client = http::Client::new(self.job.config);
        let is_public = |location: &Location| match location {
            Location::Url(url) => http::parse(url.as_str()).is_ok_and(|url| client.is_public(&url)),
            other => !matches!(other, Location::Archive(_)),
        };
        !self.partial.accepts_any
            && self.falls_back
            && std::env::var_os(OFF).is_none_or(|value| value.is_empty())
            && locations.iter().any(is_public)
            && attempts.errors().any(may_be_gone)
    }

    /// Calls `fetch` unless the archive is in `silent`. Adds the archive there if it does not
    /// answer.
    fn unless_silent(
        &mut self,
        archive: &str,
        silent: &mut Vec<Silent>,
        fetch: impl FnOnce(&mut Self) -> Result<PathBuf, FetchError>,
    ) -> Result<PathBuf, FetchError> {
        let (_, archive) = self.archive_client(archive)?;
        if silent.iter().any(|known| known.archive == archive) {
            return Err(FetchError::MissingResult { client: "the archive", missing: "answer" });
        }
        let result = fetch(self);
        if let Err(FetchError::Transport { .. } | FetchError::Stalled { .. }) = result {
            silent.push(Silent { archive, since: Instant::now() });
        }
        result
    }

    /// Applies the setting `mirrors.url`.
    fn archive_client(&self, url: &str) -> Result<(http::Client, url::Url), FetchError> {
        let mut client = http::Client::new(self.job.config);
        let Some(own) = self.job.config.mirrors.rewrite(url) else {
            return Ok((client, http::parse(url)?));
        };
        let own = http::parse(&own)?;
        client.allow_private_host(&own);
        Ok((client, own))
    }

    pub(super) fn fetch_archived(&mut self, url: &str) -> Result<PathBuf, FetchError> {
        let (client, url) = self.archive_client(url)?;
        self.fetch_url(&client, &url)
    }

    fn snapshot_page(&mut self, path: &str) -> Result<Value, FetchError> {
        let (client, url) = self.archive_client(&format!("{SNAPSHOTS}/mr/{path}"))?;
        let page =
            http::document(&client, &url, "application/json", PAGE_BYTES_MAX, &mut self.job)?;
        serde_json::from_slice(&page.bytes)
            .map_err(|error| FetchError::Index { url: http::redacted(&url), source: Some(error) })
    }

    /// The archive names files by SHA-1, so the way leads through the versions of their package.
    fn fetch_snapshot(&mut self, source: &str, file: &str) -> Result<PathBuf, FetchError> {
        let (name, rest) = file.split_once('_').unwrap_or_default();
        let is_binary = file.ends_with("deb");
        let package =
            if is_binary { format!("binary/{name}/") } else { format!("package/{source}/") };
        let field = if is_binary { "binary_version" } else { "version" };
        let list = if is_binary { "binfiles" } else { "srcfiles" };
        let page = self.snapshot_page(&package)?;
        let versions = elements(&page["result"]).filter_map(|entry| entry[field].as_str());
        let mut failure = FetchError::MissingResult { client: "the archive", missing: "file" };
        let mut tried = Vec::new();
        for version in versions.filter(|version| fits(version, rest)).take(VERSIONS_MAX) {
            let page = match self.snapshot_page(&format!("{package}{version}/{list}?fileinfo=1")) {
                Err(FetchError::Status { status: 404, .. }) => continue,
                page => page?,
            };
            for (hash, names) in page["fileinfo"].as_object().into_iter().flatten() {
                if elements(names).any(|entry| entry["name"] == file)
                    && tried.len() < FILES_MAX
                    && !tried.contains(hash)
                {
                    tried.push(hash.clone());
                    match self.fetch_archived(&format!("{SNAPSHOTS}/file/{hash}")) {
                        Err(error) if !error.is_final() => failure = error,
                        found => return found,
                    }
                }
            }
        }
        Err(failure)
    }
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Returns `true` if a version can have a file whose name continues with `rest` after the first `_`.
/// Names lack the epoch, and those of upstream's archives lack the revision too.
fn fits(version: &str, rest: &str) -> bool {
    let version = version.split_once(':').map_or(version, |(_, rest)| rest);
    let upstream = version.rsplit_once('-').map_or(version, |(upstream, _)| upstream);
    rest.strip_prefix(version).is_some_and(|end| end.starts_with(['.', '_']))
        || rest.strip_prefix(upstream).is_some_and(|end| end.starts_with(".orig"))
}

/// A refusal can be a company's decision, and a fault on this machine is no reason to look elsewhere.
fn may_be_gone(error: &FetchError) -> bool {
    let is_refusal = |text: &str| {
        text.split(|character: char| !character.is_ascii_alphanumeric() && character != '_')
            .any(|word| matches!(word, "401" | "403" | "407" | "E401" | "E403"))
    };
    match error {
        FetchError::Status { status, .. } => matches!(status, 404 | 410 | 500..),
        FetchError::ClientFailed { output, .. } => !is_refusal(output),
        FetchError::Transport { source, .. } => {
            !matches!(&**source, ureq::Error::ConnectProxyFailed(reason) if is_refusal(reason))
        }
        FetchError::Hash { .. }
        | FetchError::Stalled { .. }
        | FetchError::Truncated { .. }
        | FetchError::MissingResult { .. }
        | FetchError::NoFile { .. }
        | FetchError::NoFileWithHash { .. } => true,
        _ => false,
    }
}
