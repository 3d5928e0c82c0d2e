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

use super::{FetchError, Fetching, http, record_attempt};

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

/// The address of each silent archive, with the time of its fault. A fetch holds the lock during
/// its turn.
static SILENT: Mutex<Vec<(url::Url, Instant)>> = Mutex::new(Vec::new());

type Attempts = Vec<(String, FetchError)>;

/// Returns `true` for the location of a [`crate::Progress`] that names a file only by its hash.
pub fn is_by_hash(location: &str) -> bool {
    BY_HASH
        .iter()
        .filter_map(|(_, it)| it.split_once('*'))
        .any(|(start, _)| location.starts_with(start))
}

impl Fetching<'_> {
    pub(super) fn fall_back(
        &mut self,
        locations: &[Location],
        attempts: &mut Attempts,
    ) -> Result<Option<PathBuf>, FetchError> {
        let client = http::Client::new(self.job.config);
        let is_public = |location: &Location| match location {
            Location::Url(url) => http::parse(url.as_str()).is_ok_and(|it| client.is_public(&it)),
            other => !matches!(other, Location::Archive(_)),
        };
        if self.partial.accepts_any
            || !self.falls_back
            || std::env::var_os(OFF).is_some_and(|it| !it.is_empty())
            || !locations.iter().any(is_public)
            || !attempts.iter().any(|(_, error)| may_be_gone(error))
        {
            return Ok(None);
        }
        let mut silent = SILENT.lock().unwrap_or_else(PoisonError::into_inner);
        silent.retain(|(_, since)| since.elapsed() < SILENCE);
        let mut ask =
            |this: &mut Self,
             archive: &str,
             fetch: &dyn Fn(&mut Self) -> Result<PathBuf, FetchError>| {
                let (_, url) = this.archive_client(archive)?;
                if silent.iter().any(|(it, _)| *it == url) {
                    return Err(FetchError::MissingResult {
                        client: "the archive",
                        missing: "answer",
                    });
                }
                fetch(this).inspect_err(|error| {
                    if let FetchError::Transport { .. } | FetchError::Stalled { .. } = error {
                        silent.push((url, Instant::now()));
                    }
                })
            };
        for location in locations {
            if let Location::Debian { source, file } = location {
                let found = ask(self, &format!("{SNAPSHOTS}/"), &|it| {
                    it.fetch_snapshot(source.as_str(), file.as_str())
                });
                if let Some(path) = record_attempt(Some((SNAPSHOTS.into(), found)), attempts)? {
                    return Ok(Some(path));
                }
            }
        }
        let sri = &self.fetch.sri;
        for (_, template) in BY_HASH.iter().filter(|(algorithm, _)| *algorithm == sri.algorithm()) {
            let url = template.replace('*', &HEXLOWER.encode(sri.digest()));
            match ask(self, template, &|it| it.fetch_archived(&url)) {
                // These lack most files, so their errors would only hide that of the origin.
                Err(error) if !error.is_final() => {}
                found => return found.map(Some),
            }
        }
        Ok(None)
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
        let (page, ..) =
            http::document(&client, &url, "application/json", PAGE_BYTES_MAX, &mut self.job)?;
        serde_json::from_slice(&page)
            .map_err(|e| FetchError::Index { url: http::redacted(&url), source: Some(e) })
    }

    /// The archive names files by SHA-1, so the way leads through the versions of their package.
    fn fetch_snapshot(&mut self, source: &str, file: &str) -> Result<PathBuf, FetchError> {
        let (name, rest) = file.split_once('_').unwrap_or_default();
        let (package, field, list) = match file.ends_with("deb") {
            true => (format!("binary/{name}/"), "binary_version", "binfiles"),
            false => (format!("package/{source}/"), "version", "srcfiles"),
        };
        let page = self.snapshot_page(&package)?;
        let versions = elements(&page["result"]).filter_map(|it| it[field].as_str());
        let mut failure = FetchError::MissingResult { client: "the archive", missing: "file" };
        let mut tried = Vec::new();
        for version in versions.filter(|it| fits(it, rest)).take(VERSIONS_MAX) {
            let page = match self.snapshot_page(&format!("{package}{version}/{list}?fileinfo=1")) {
                Err(FetchError::Status { status: 404, .. }) => continue,
                page => page?,
            };
            for (hash, names) in page["fileinfo"].as_object().into_iter().flatten() {
                if elements(names).any(|it| it["name"] == file)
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
    let version = version.split_once(':').map_or(version, |(_, it)| it);
    let upstream = version.rsplit_once('-').map_or(version, |(it, _)| it);
    rest.strip_prefix(version).is_some_and(|it| it.starts_with(['.', '_']))
        || rest.strip_prefix(upstream).is_some_and(|it| it.starts_with(".orig"))
}

/// A refusal can be a company's decision, and a fault on this machine is no reason to look elsewhere.
fn may_be_gone(error: &FetchError) -> bool {
    let is_refusal = |text: &str| {
        text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .any(|it| matches!(it, "401" | "403" | "407" | "E401" | "E403"))
    };
    match error {
        FetchError::Status { status, .. } => matches!(status, 404 | 410 | 500..),
        FetchError::ClientFailed { output, .. } => !is_refusal(output),
        FetchError::Transport { source, .. } => {
            !matches!(&**source, ureq::Error::ConnectProxyFailed(why) if is_refusal(why))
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
