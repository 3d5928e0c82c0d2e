//! Asks cargo which versions of a crate its registry has. No question but the last resolves the
//! crate's dependencies, which would fail once one of them is yanked.

use std::{fs, path::Path, sync::atomic::AtomicBool};

use protocol::sri::{Algorithm, Sri};

use crate::cargo::{NAME, REGISTRY, cached_copies, client, download_yanked, write};
use crate::{
    Config, FetchError,
    client::Client,
    partial::{disk_error, hash_path},
};

static NEVER: AtomicBool = AtomicBool::new(false);

/// The words with which cargo reports an unknown crate, and an unknown version.
const SIGNS_OF_ABSENCE: [&str; 2] = ["could not be found", "could not find"];

/// The registry, as a project for one version of Rust sees it.
pub struct Registry<'r> {
    pub rust: &'r str,
    pub config: &'r Config,
    /// An empty directory.
    pub scratch: &'r Path,
}

#[non_exhaustive]
pub struct Newest {
    /// The registry's spelling of the crate's name.
    pub name: String,
    pub version: String,
    /// The newest version that the index does not rule out for this Rust, or else `version`.
    pub suitable: String,
}

#[non_exhaustive]
pub enum Listing {
    /// `version` includes the part after `+`, which users may omit.
    Available {
        version: String,
        hash: Sri,
    },
    Yanked,
    Absent,
    /// Several of the user's registries have different crates with this name and version.
    Ambiguous,
}

impl Registry<'_> {
    /// Returns `None` for an unknown crate.
    pub fn newest(&self, name: &str) -> Result<Option<Newest>, FetchError> {
        let latest = match latest(name, self.config, self.scratch) {
            Err(error) if reports_absence(&error) => return Ok(None),
            latest => latest?,
        };

        let suitable = match add(&self.project(&format!("crate:{name}"), "")?, name, &[]) {
            Err(FetchError::ClientFailed { output, .. }) if output.contains("rust-version") => {
                latest.version.clone()
            }
            added => added?.version,
        };
        Ok(Some(Newest { name: latest.name, version: latest.version, suitable }))
    }

    /// Downloads a version. Cargo compares it with the checksum in the index.
    pub fn look_up(&self, name: &str, version: &str) -> Result<Listing, FetchError> {
        let location = format!("crate:{name}@{version}");
        let client = self.project(&location, "")?;
        let info = match client.run(&["info", REGISTRY, "--", &format!("{name}@{version}")], &NEVER)
        {
            Ok(info) => info,
            Err(error) if reports_absence(&error) => {
                let is_yanked = download_yanked(&client, name, version, &NEVER).is_ok();
                return Ok(if is_yanked { Listing::Yanked } else { Listing::Absent });
            }
            Err(error) => return Err(error),
        };

        let line = info.lines().rev().find_map(|line| line.strip_prefix("version: "));
        let version = line.and_then(|line| line.split(' ').next()).unwrap_or(version);
        let copies = cached_copies(name, version).into_iter();
        let hashes =
            copies.map(|copy| hash_path(Algorithm::Sha256, &copy, &AtomicBool::new(false)));
        let mut hashes = hashes.collect::<Result<Vec<_>, _>>()?;
        hashes.dedup();
        Ok(match hashes.pop() {
            None => Listing::Absent,
            Some(hash) if hashes.is_empty() => Listing::Available { version: version.into(), hash },
            Some(_) => Listing::Ambiguous,
        })
    }

    /// Returns the best version before `version`. Some mirrors omit `rust-version` from their index,
    /// so that only the crate itself reveals that it is too new.
    pub fn before(&self, name: &str, version: &str) -> Result<Option<String>, FetchError> {
        let location = format!("crate:{name}");
        let dependency =
            format!("{name} = {{ version = \"<{version}\", default-features = false }}");
        match self.project(&location, &dependency)?.run(&["generate-lockfile"], &NEVER) {
            Err(FetchError::ClientFailed { .. }) => return Ok(None),
            other => other?,
        };

        let path = self.scratch.join("Cargo.lock");
        let lock = fs::read_to_string(&path).map_err(disk_error(&path))?;
        let (_, rest) =
            lock.rsplit_once(&format!("name = \"{name}\"\nversion = \"")).unwrap_or_default();
        Ok(rest.split_once('"').map(|(version, _)| version.into()))
    }

    fn project<'c>(
        &'c self,
        location: &'c str,
        dependency: &str,
    ) -> Result<Client<'c>, FetchError> {
        let rest = format!(
            "resolver = \"3\"\nrust-version = \"{}\"\n[dependencies]\n{dependency}",
            self.rust
        );
        project(location, &rest, self.config, self.scratch)
    }
}

/// A version, with the registry's spelling of its crate's name.
pub(crate) struct Added {
    name: String,
    pub(crate) version: String,
}

/// Returns the newest version for any Rust. Yanked versions never count, and pre-releases only if
/// there is nothing else.
pub(crate) fn latest(name: &str, config: &Config, scratch: &Path) -> Result<Added, FetchError> {
    add(&project(&format!("crate:{name}"), "", config, scratch)?, name, &["--ignore-rust-version"])
}

/// Writes a project whose manifest continues with `rest` after the table `package`.
fn project<'c>(
    location: &'c str,
    rest: &str,
    config: &Config,
    scratch: &'c Path,
) -> Result<Client<'c>, FetchError> {
    config.check_online(location)?;
    let client = client(location, scratch, config)?;
    let manifest = format!(
        "[workspace]\n[lib]\npath = \"lib.rs\"\n\
         [package]\nname = \"assize-fetch\"\nversion = \"0.0.0\"\nedition = \"2021\"\n{rest}\n"
    );
    write(scratch, "Cargo.toml", &manifest)?;
    write(scratch, "lib.rs", "")?;
    Ok(client)
}

fn reports_absence(error: &FetchError) -> bool {
    let FetchError::ClientFailed { output, .. } = error else { return false };
    SIGNS_OF_ABSENCE.iter().any(|sign| output.contains(sign))
}

/// Returns the version that `cargo add` would choose.
fn add(client: &Client<'_>, name: &str, options: &[&str]) -> Result<Added, FetchError> {
    let arguments = [&["add", "--dry-run", REGISTRY], options, &["--", name]].concat();
    let messages = client.messages(&arguments, &NEVER)?;

    // The line is `Adding NAME vVERSION to dependencies`.
    let line = messages.lines().find_map(|line| line.trim_start().strip_prefix("Adding "));
    let parts = line.and_then(|line| line.strip_suffix(" to dependencies")?.split_once(" v"));
    let (name, version) =
        parts.ok_or(FetchError::MissingResult { client: NAME, missing: "version" })?;
    Ok(Added { name: name.into(), version: version.into() })
}
