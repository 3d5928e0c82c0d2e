//! Fetches `npm:` locations by running npm, so that the registries, proxies, certificates and
//! credentials in `.npmrc` apply. Without npm, this module asks the configured registry itself.
//!
//! With an exact version, `npm pack` saves the tarball exactly as the registry provides it, and
//! runs none of the package's scripts. npm runs scripts only for directories and git repositories,
//! and `--ignore-scripts` disables scripts entirely.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use serde::Deserialize;
use url::Url;

use super::{
    Config,
    client::Client,
    error::FetchError,
    http::{self, Job},
    partial::disk_error,
    settings,
};

/// Name of the program, also used in error messages.
pub(super) const NAME: &str = "npm";

/// Prefers the short description of a package.
const ACCEPT: &str = "application/vnd.npm.install-v1+json, application/json;q=0.8";

/// Maximum length of a package's description, in bytes.
const PACKAGE_BYTES_MAX: u64 = 128 << 20;

/// Runs `npm pack`, and returns the path of the tarball under `scratch`.
pub(super) fn pack(
    name: &str,
    version: &str,
    scratch: &Path,
    config: &Config,
    cancel: &AtomicBool,
) -> Result<PathBuf, FetchError> {
    let out = scratch.join("out");
    fs::create_dir(&out).map_err(disk_error(&out))?;
    let package = format!("{name}@{version}");
    client(&format!("npm:{package}"), scratch, config)?.run(
        &["pack", "--ignore-scripts", "--json", "--pack-destination", "out", "--", &package],
        cancel,
    )?;
    let tarball = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "tgz");
    let entries = fs::read_dir(&out).map_err(disk_error(&out))?;
    let mut tarballs = entries.filter_map(|entry| Some(entry.ok()?.path())).filter(tarball);
    tarballs.next().ok_or(FetchError::MissingResult { client: NAME, missing: "tarball" })
}

/// Returns npm's settings, or null if it cannot list them.
pub(super) fn settings(scratch: &Path, job: &Job) -> serde_json::Value {
    let listed = client("npm:", scratch, job.config)
        .and_then(|client| client.run(&["config", "list", "--json"], job.cancel));
    listed.ok().and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default()
}

/// Returns the version that has the tag `latest`.
pub(super) fn newest(
    name: &str,
    scratch: &Path,
    config: &Config,
    cancel: &AtomicBool,
) -> Result<String, FetchError> {
    let args = ["view", "--", &format!("{name}@latest"), "version"];
    match client(&format!("npm:{name}"), scratch, config)?.run(&args, cancel) {
        Err(FetchError::MissingClient { .. }) => {
            let (client, registry) = settings::npm::registry(name, config)?;
            let mut job = Job { config, progress: &mut |_| {}, cancel };
            let mut package = describe(name, &client, &registry, &mut job)?;
            package
                .dist_tags
                .remove("latest")
                .ok_or(FetchError::MissingResult { client: NAME, missing: "version" })
        }
        version => Ok(version?.trim().into()),
    }
}

/// Returns the URL of a tarball, and the client to download it with.
pub(super) fn find(
    name: &str,
    version: &str,
    job: &mut Job,
) -> Result<(http::Client, Url), FetchError> {
    let (client, registry) = settings::npm::registry(name, job.config)?;
    let package = match describe(name, &client, &registry, job) {
        // A registry of static files may have only the tarballs.
        Err(FetchError::Status { status: 403 | 404, .. } | FetchError::Index { .. }) => {
            Package::default()
        }
        described => described?,
    };
    let usual = format!("{name}/-/{}", tarball_name(name, version));
    let listed = package.versions.get(version).map(|release| release.dist.tarball.clone());
    // A mirror may list the addresses of the registry that it copies.
    let url = listed.filter(|url| !url.starts_with(settings::npm::PUBLIC_REGISTRY));
    Ok((client, http::parse(&url.unwrap_or_else(|| format!("{registry}{usual}")))?))
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "kebab-case")]
struct Package {
    dist_tags: BTreeMap<String, String>,
    versions: BTreeMap<String, Version>,
}

#[derive(Deserialize)]
struct Version {
    dist: Dist,
}

#[derive(Deserialize)]
struct Dist {
    tarball: String,
}

/// Downloads the description of a package.
fn describe(
    name: &str,
    client: &http::Client,
    registry: &Url,
    job: &mut Job,
) -> Result<Package, FetchError> {
    let url = http::parse(&format!("{registry}{}", name.replace('/', "%2f")))?;
    let document = http::document(client, &url, ACCEPT, PACKAGE_BYTES_MAX, job)?;
    let invalid = |error| FetchError::Index { url: http::redacted(&url), source: Some(error) };
    serde_json::from_slice(&document.bytes).map_err(invalid)
}

fn client<'a>(
    location: &'a str,
    scratch: &'a Path,
    config: &Config,
) -> Result<Client<'a>, FetchError> {
    // npm treats the nearest parent directory with a `package.json` as the project, and reads the
    // project's `.npmrc`. With an empty `package.json`, `scratch` itself is the project, and has no
    // `.npmrc`.
    let manifest = scratch.join("package.json");
    fs::write(&manifest, "{}").map_err(disk_error(&manifest))?;
    Ok(Client {
        name: NAME,
        programs: &[&[NAME]],
        dir: scratch,
        env: &[("NO_COLOR", "1"), ("npm_config_update_notifier", "false")],
        location,
        timeout: config.client_timeout,
    })
}

/// Returns the file name that npm and registries use for a package's tarball.
pub(super) fn tarball_name(name: &str, version: &str) -> String {
    let bare = name.rsplit_once('/').map_or(name, |(_, bare)| bare);
    format!("{bare}-{version}.tgz")
}
