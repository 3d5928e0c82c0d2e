//! Finds new versions, and downloads files whose hashes are not known yet. Unlike a fetch, these
//! functions have to trust the server.

use std::{
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use protocol::{
    derivation::Fetch,
    location::Location,
    name::Name,
    sri::{Algorithm, Sri},
};
use trust::release::Version;

use super::{
    Config, FetchError, crate_versions, debian, fetch_with,
    http::{self, Job},
    npm,
    partial::{self, Partial},
    pypi,
};

/// Maximum length of the list of references in a Git repository, in bytes.
const REFERENCES_BYTES_MAX: u64 = 64 << 20;

static NEVER: AtomicBool = AtomicBool::new(false);

/// Returns the name and the version of a package whose registry can name newer versions.
pub fn package(location: &Location) -> Option<(&str, &str)> {
    match location {
        Location::Url(_) | Location::Archive(_) | Location::Go { .. } => None,
        Location::Debian { source, file } => {
            let (version, _) = debian::split(source.as_str(), file.as_str())?;
            Some((source.as_str(), version))
        }
        Location::Npm { name, version }
        | Location::Crate { name, version }
        | Location::Pypi { name, version, .. } => Some((name.as_str(), version.as_str())),
    }
}

/// Returns `true` if `version` comes before `other` in the registry of `package`.
pub fn is_older(package: &Location, version: &str, other: &str) -> bool {
    match (package, pypi::parse_version(version), pypi::parse_version(other)) {
        (Location::Pypi { .. }, Some(version), Some(other)) => version < other,
        _ => Version::new(version) < Version::new(other),
    }
}

/// Returns the location of the newest version of a package, or `old` if there is no newer one.
/// `hash` identifies the old file among those of its version.
pub fn location(
    old: &Location,
    hash: Option<&Sri>,
    config: &Config,
    scratch: &Path,
) -> Result<Location, FetchError> {
    let Some((name, version)) = package(old) else { return Ok(old.clone()) };
    config.check_online(name)?;
    let (newest, file) = match old {
        Location::Pypi { file, .. } => {
            let unknown = partial::hash(Algorithm::Sha256, b"");
            let file = file.as_ref().map(|file| file.as_str());
            let sri = hash.unwrap_or(&unknown);
            let wanted =
                pypi::Wanted { name, version, file, sri, location: &format!("pypi:{name}") };
            let mut job = Job { config, progress: &mut |_| {}, cancel: &NEVER };
            let (version, file) = pypi::newest(&wanted, scratch, &mut job)?;
            (version, format!("#{file}"))
        }
        Location::Npm { .. } => (npm::newest(name, scratch, config, &NEVER)?, String::new()),
        Location::Crate { .. } => {
            (crate_versions::latest(name, config, scratch)?.version, String::new())
        }
        _ => return Ok(old.clone()),
    };
    let new =
        format!("{}:{name}@{newest}{file}", old.kind()).parse().map_err(FetchError::Location)?;
    Ok(if is_older(old, version, &newest) { new } else { old.clone() })
}

/// Returns the newest version of a fetch with its hash, or `None` if nothing has changed. A URL is
/// downloaded again. The hash of an unchanged version of a package is never replaced.
pub fn fetch(
    old: &Location,
    hash: &Sri,
    name: &Name,
    config: &Config,
    scratch: &Path,
) -> Result<Option<(Location, Sri)>, FetchError> {
    if let Location::Debian { source, file } = old {
        config.check_online(source.as_str())?;
        let mut job = Job { config, progress: &mut |_| {}, cancel: &NEVER };
        return debian::newest(source.as_str(), file.as_str(), scratch, &mut job);
    }
    let location = location(old, Some(hash), config, scratch)?;
    if location == *old && !matches!(location, Location::Url(_)) {
        return Ok(None);
    }
    let file = download(vec![location.to_string()], name, config, scratch)?;
    let new = self::hash(&file, hash.algorithm())?;
    Ok((new != *hash).then_some((location, new)))
}

pub(super) fn is_commit(text: &str) -> bool {
    text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the commit of a branch or tag, or `None` if the repository does not have it.
pub fn commit(
    repository: &str,
    reference: &str,
    config: &Config,
) -> Result<Option<String>, FetchError> {
    if is_commit(reference) {
        return Ok(Some(reference.into()));
    }
    config.check_online(repository)?;
    let list = references(&format!("{repository}.git"), config)?.list;
    let list = String::from_utf8_lossy(&list);
    // Each line is a length, a commit, a space and a name (gitprotocol-http(5)).
    let find = |wanted: &String| {
        let mut lines = list.lines().filter_map(|line| line.split('\0').next()?.split_once(' '));
        let (start, _) = lines.find(|(_, name)| name == wanted)?;
        start.get(start.len().checked_sub(40)?..).filter(|hash| is_commit(hash))
    };
    let tag = format!("refs/tags/{reference}");
    let names = [reference.into(), format!("{tag}^{{}}"), tag, format!("refs/heads/{reference}")];
    Ok(names.iter().find_map(find).map(Into::into))
}

/// The branches and tags of a repository.
pub(super) struct References {
    list: Vec<u8>,
    /// The address of the repository after redirects.
    pub(super) repository: String,
}

/// Returns the references of a public repository.
pub(super) fn references(repository: &str, config: &Config) -> Result<References, FetchError> {
    const PATH: &str = "/info/refs?service=git-upload-pack";
    let url =
        http::parse(&format!("{}{PATH}", http::parse(repository)?.as_str().trim_end_matches('/')))?;
    let mut job = Job { config, progress: &mut |_| {}, cancel: &NEVER };
    let document =
        http::document(&http::Client::new(config), &url, "*/*", REFERENCES_BYTES_MAX, &mut job)?;
    let repository = document.url.as_str().trim_end_matches(PATH).into();
    Ok(References { list: document.bytes, repository })
}

/// Downloads a file from the first location that has it, into the empty directory `scratch`.
pub fn download(
    locations: Vec<String>,
    name: &Name,
    config: &Config,
    scratch: &Path,
) -> Result<PathBuf, FetchError> {
    let sri = partial::hash(Algorithm::Sha256, b"");
    let mut partial = Partial::open(scratch, &sri, &NEVER)?;
    partial.accepts_any = true;
    let fetch = Fetch { name: name.clone(), locations, sri, executable: false };
    fetch_with(&fetch, partial, scratch, Job { config, progress: &mut |_| {}, cancel: &NEVER })
}

/// Returns the hash of a downloaded file.
pub fn hash(path: &Path, algorithm: Algorithm) -> Result<Sri, FetchError> {
    partial::hash_path(algorithm, path, &NEVER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_follow_the_order_of_their_registry() {
        for (package, versions) in [
            (
                "pypi:a@1",
                &["1.0.dev1", "1.0a1", "1.0", "1.0.post2", "1.0.post10", "9", "1!0.1"][..],
            ),
            ("npm:a@1.0.0", &["1.0.0-1", "1.0.0", "1.10.0"]),
        ] {
            let package = package.parse().unwrap();
            for pair in versions.windows(2) {
                assert!(is_older(&package, pair[0], pair[1]), "{pair:?}");
                assert!(!is_older(&package, pair[1], pair[0]), "{pair:?}");
            }
        }
    }
}
