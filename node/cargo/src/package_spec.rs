//! The names with which a profile selects a package, such as `a`, `a@1.2` and `URL#a:1.2.3`.

use crate::{Locked, origin::Origin, rules::Rules};

/// Returns `true` if a spec selects a package of the lock file.
pub(crate) fn selects(spec: &str, package: &Locked, rules: Rules) -> bool {
    let (address, rest) = match spec.split_once('#') {
        Some((address, rest)) => (Some(address), rest),
        None if spec.contains("://") => (Some(spec), ""),
        None => (None, spec),
    };
    let (name, version) = match rest.split_once(['@', ':']) {
        Some(both) => both,
        None if address.is_some() && !rest.starts_with(char::is_alphabetic) => ("", rest),
        None => (rest, ""),
    };
    let repository = address.and_then(|address| address.split('?').next());
    // Without a name, the address ends in it.
    let last_name = repository.and_then(|repository| repository.rsplit('/').next());
    let name = Some(name).filter(|name| !name.is_empty()).or(last_name);
    name == Some(&package.name)
        && has_version(&package.version, version)
        && address.is_none_or(|address| is_from(package, address))
        && repository
            .is_none_or(|address| !rules.follow_addresses() || is_spelt_as(package, address))
}

/// Unlike a patch, a spec does not take `a` for `a/` or `a.git`.
fn is_spelt_as(package: &Locked, address: &str) -> bool {
    let source = package.source.as_deref().and_then(|source| source.strip_prefix("git+"));
    source.is_none_or(|source| {
        source.split(['?', '#']).next() == Some(address.trim_start_matches("git+"))
    })
}

/// A version without all three numbers stands for each release that begins with it.
fn has_version(version: &str, wanted: &str) -> bool {
    let release = version.split('+').next().unwrap_or_default();
    let is_prefix = release.strip_prefix(wanted).is_some_and(|rest| rest.starts_with('.'));
    wanted.is_empty()
        || [version, release].contains(&wanted)
        || (is_prefix && !release.contains('-'))
}

fn is_from(package: &Locked, address: &str) -> bool {
    let origin = Origin::from_locked(package);
    match address.strip_prefix("git+").filter(|rest| rest.contains('?')) {
        Some(_) => origin == Origin::from_source(address),
        None => origin.is_patched_by(address.trim_start_matches("git+")),
    }
}
