//! Finds `debian:` locations on the Debian mirror that apt uses.

use std::{path::Path, sync::atomic::AtomicBool};

use super::{Config, client::Client, error::FetchError};

/// Name of the program, also used in error messages.
pub(super) const NAME: &str = "apt-get";

/// Returns the path of a file on a mirror.
pub(super) fn path(source: &str, file: &str) -> String {
    let initials = source.get(..if source.starts_with("lib") { 4 } else { 1 }).unwrap_or(source);
    format!("pool/main/{initials}/{source}/{file}")
}

/// Returns the URL of the first Debian mirror in apt's sources. It ends with `/`.
pub(super) fn mirror(
    location: &str,
    scratch: &Path,
    config: &Config,
    cancel: &AtomicBool,
) -> Result<String, FetchError> {
    let timeout = config.client_timeout;
    let apt =
        Client { name: NAME, programs: &[&[NAME]], dir: scratch, env: &[], location, timeout };
    let args = ["indextargets", "--no-release-info", "--format", "$(REPO_URI)", "Component: main"];
    let sources = apt.run(&args, cancel)?;
    let is_mirror = |url: &&str| url.starts_with("http") && url.ends_with("/debian/");
    let found = sources.lines().find(is_mirror).map(Into::into);
    found.ok_or_else(|| FetchError::NoDebianMirror { location: location.into() })
}
