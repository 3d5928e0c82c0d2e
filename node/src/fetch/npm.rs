//! Fetches `npm:` locations by running npm, so that the registries, proxies, certificates and
//! credentials in `.npmrc` apply.
//!
//! With an exact version, `npm pack` saves the tarball exactly as the registry provides it, and
//! runs none of the package's scripts. npm runs scripts only for directories and git repositories,
//! and `--ignore-scripts` disables scripts entirely.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use super::{Config, client::Client, error::FetchError, partial::disk_error};

/// Name of the program, also used in error messages.
pub(super) const NAME: &str = "npm";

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
    let tarball = |path: &PathBuf| path.extension().is_some_and(|e| e == "tgz");
    let entries = fs::read_dir(&out).map_err(disk_error(&out))?;
    let mut tarballs = entries.filter_map(|entry| Some(entry.ok()?.path())).filter(tarball);
    tarballs.next().ok_or(FetchError::MissingResult { client: NAME, missing: "tarball" })
}

/// Returns the version that has the tag `latest`.
pub(super) fn newest(
    name: &str,
    scratch: &Path,
    config: &Config,
    cancel: &AtomicBool,
) -> Result<String, FetchError> {
    let args = ["view", "--", &format!("{name}@latest"), "version"];
    Ok(client(&format!("npm:{name}"), scratch, config)?.run(&args, cancel)?.trim().into())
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
