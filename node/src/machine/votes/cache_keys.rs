//! The keys under which facts about packages are cached.
//!
//! Several stores can share one cache, so the key of a fact that depends on votes includes the
//! directory of the store.

use std::path::Path;

use trust::group::PackageSet;

/// Returns the key of the names of a set's packages.
pub(super) fn packages(set: &PackageSet) -> Vec<u8> {
    let mut parts = vec![set.nar.as_bytes().as_slice()];
    parts.extend(set.attributes.iter().map(String::as_bytes));
    encode("packages", &parts)
}

/// Returns the key of the actions of a package's steps.
pub(super) fn actions(home: &Path, set: &PackageSet, package: &str) -> Vec<u8> {
    let home = home.as_os_str().as_encoded_bytes();
    encode("actions", &[home, set.nar.as_bytes(), package.as_bytes()])
}

/// Returns the key of a package's summary under a policy, which is given as JSON.
pub(super) fn summary(home: &Path, set: &PackageSet, package: &str, policy: &str) -> Vec<u8> {
    let home = home.as_os_str().as_encoded_bytes();
    encode("summary", &[home, set.nar.as_bytes(), package.as_bytes(), policy.as_bytes()])
}

/// Prefixes each part with its length, because paths and attributes can contain any separator.
fn encode(kind: &str, parts: &[&[u8]]) -> Vec<u8> {
    let mut key = kind.as_bytes().to_vec();
    for part in parts {
        key.extend_from_slice(&(part.len() as u64).to_be_bytes());
        key.extend_from_slice(part);
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_bytes_in_other_parts_give_another_key() {
        assert_ne!(encode("packages", &[b"a", b"bc"]), encode("packages", &[b"ab", b"c"]));
        assert_ne!(encode("packages", &[b"a"]), encode("actions", &[b"a"]));
    }
}
