//! Fetches `crate:` locations by running cargo, so that its configuration applies: registries,
//! source replacement, proxies, certificates and credentials.
//!
//! cargo has no command that downloads a single crate. `cargo info` (since cargo 1.82) does so as a
//! side effect: it downloads the crate into cargo's cache, without its dependencies. It checks the
//! crate against the registry's index, and builds nothing.
//!
//! `cargo info` does not find yanked versions, but a derivation with a pinned hash must keep
//! working. `cargo fetch` downloads a yanked version if a lock file lists it. It also downloads the
//! crate's dependencies.
//!
//! The cache is checked first, since any copy with the right hash will do.

use std::{
    env, fs,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use protocol::{derivation::Fetch, location::Location};

use super::{Config, Template, client::Client, error::FetchError, partial::disk_error, release};

/// Name of the program, also used in error messages.
pub(super) const NAME: &str = "cargo";

/// Without this, cargo refuses to use a mirror that replaces the default registry.
pub(super) const REGISTRY: &str = "--registry=crates-io";

/// Returns the copies of a crate in cargo's cache: at most one for each registry that has been
/// used.
pub(super) fn cached_copies(name: &str, version: &str) -> Vec<PathBuf> {
    let home = env::var_os("CARGO_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
    let Some(home) = home.or_else(|| Some(env::home_dir()?.join(".cargo"))) else {
        return Vec::new();
    };
    let registries = fs::read_dir(home.join("registry/cache")).into_iter().flatten();
    let copies =
        registries.filter_map(|entry| Some(entry.ok()?.path().join(archive_name(name, version))));
    let mut copies: Vec<_> = copies.filter(|copy| copy.is_file()).collect();
    copies.sort();
    copies
}

/// Returns the URL from which a released executable gets a crate if cargo is missing.
pub(super) fn released_url(name: &str, version: &str) -> Option<String> {
    Template::new(release::crates_template()?).ok()?.fill(
        name,
        version,
        Some(&archive_name(name, version)),
    )
}

/// Fails if a fetch has only a crate as its location, and this machine has no way to get that.
pub fn check_source(fetch: &Fetch, config: &Config) -> Result<(), FetchError> {
    let [location] = &fetch.locations[..] else { return Ok(()) };
    let Ok(Location::Crate { name, version }) = location.parse() else { return Ok(()) };

    let has_source = config.mirrors.crates.is_some()
        || release::crates_template().is_some()
        || !cached_copies(name.as_str(), version.as_str()).is_empty()
        || platform::shell::find_command(NAME).is_some();
    if has_source {
        return Ok(());
    }
    Err(FetchError::MissingClient { client: NAME, location: location.to_string() })
}

/// Makes cargo download a crate into its cache.
pub(super) fn download(
    name: &str,
    version: &str,
    scratch: &Path,
    config: &Config,
    cancel: &AtomicBool,
) -> Result<(), FetchError> {
    let package = format!("{name}@{version}");
    let location = format!("crate:{package}");
    let client = client(&location, scratch, config)?;
    match client.run(&["info", REGISTRY, "--", &package], cancel) {
        Err(error @ FetchError::ClientFailed { .. }) => {
            match download_yanked(&client, name, version, cancel) {
                Err(FetchError::ClientFailed { .. } | FetchError::MissingResult { .. }) => {
                    Err(error)
                }
                other => other,
            }
        }
        other => other.map(drop),
    }
}

/// Makes rustup use the default toolchain in a directory. It would otherwise obey a toolchain file
/// above, which can name any program, and which a confined program can write in the home directory.
pub fn keep_default_toolchain(directory: &Path) -> Result<(), FetchError> {
    write(directory, "rust-toolchain.toml", "[toolchain]\ncomponents = []\n")
}

pub(super) fn client<'a>(
    location: &'a str,
    scratch: &'a Path,
    config: &Config,
) -> Result<Client<'a>, FetchError> {
    // An empty `[workspace]` table stops cargo from searching parent directories for a workspace.
    write(scratch, "Cargo.toml", "[workspace]\n")?;
    keep_default_toolchain(scratch)?;
    Ok(Client {
        name: NAME,
        programs: &[&[NAME]],
        dir: scratch,
        env: &[
            ("CARGO_TERM_COLOR", "never"),
            ("CARGO_TERM_PROGRESS_WHEN", "never"),
            ("CARGO_TERM_QUIET", "false"),
        ],
        location,
        timeout: config.client_timeout,
    })
}

/// Downloads a possibly yanked crate by listing it as a dependency and in a lock file.
pub(super) fn download_yanked(
    client: &Client,
    name: &str,
    version: &str,
    cancel: &AtomicBool,
) -> Result<(), FetchError> {
    let manifest = format!(
        "[workspace]\n[package]\nname = \"assize-fetch\"\nversion = \"0.0.0\"\nedition = \"2021\"\n\
         [lib]\npath = \"lib.rs\"\n\
         [dependencies]\n{name} = {{ version = \"={version}\", default-features = false }}\n"
    );
    write(client.dir, "Cargo.toml", &manifest)?;
    write(client.dir, "lib.rs", "")?;
    let metadata = client.run(&["metadata", "--no-deps", "--format-version", "1"], cancel)?;
    let source = registry_source(&metadata)
        .ok_or(FetchError::MissingResult { client: NAME, missing: "registry" })?;
    let lock = format!(
        "version = 3\n\
         [[package]]\nname = \"assize-fetch\"\nversion = \"0.0.0\"\ndependencies = [\"{name}\"]\n\
         [[package]]\nname = \"{name}\"\nversion = \"{version}\"\nsource = \"{source}\"\n"
    );
    write(client.dir, "Cargo.lock", &lock)?;
    client.run(&["fetch"], cancel).map(drop)
}

/// Returns cargo's id for the default registry, from the output of `cargo metadata`.
fn registry_source(metadata: &str) -> Option<String> {
    let metadata: serde_json::Value = serde_json::from_str(metadata).ok()?;
    let source = metadata["packages"][0]["dependencies"][0]["source"].as_str()?;
    let plain = source
        .chars()
        .all(|character| character.is_ascii_graphic() && !['"', '\\'].contains(&character));
    plain.then(|| source.to_owned())
}

pub(super) fn write(dir: &Path, name: &str, text: &str) -> Result<(), FetchError> {
    let path = dir.join(name);
    fs::write(&path, text).map_err(disk_error(&path))
}

/// Returns the file name that cargo uses for a crate's archive.
pub(super) fn archive_name(name: &str, version: &str) -> String {
    format!("{name}-{version}.crate")
}
