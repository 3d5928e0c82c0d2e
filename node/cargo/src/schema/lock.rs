//! The tables of `Cargo.lock`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::lenient::{Field, from_value};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct LockFile {
    /// The array `[[package]]`. A plan needs all elements to be valid, but a search does not.
    package: Value,
    pub(crate) version: Field<u64>,
    patch: Value,
}

/// A package in the lock file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Locked {
    pub name: String,
    pub version: String,
    /// The registry or the Git repository. `None` for a package in the workspace.
    pub source: Option<String>,
    /// The hash of the `.crate` file, as `assize.fetch` expects it.
    #[serde(rename(deserialize = "checksum"))]
    pub hash: Option<String>,
    /// Each has the form `NAME`, `NAME VERSION` or `NAME VERSION (SOURCE)`.
    #[serde(default, skip_serializing)]
    pub(crate) dependencies: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NameAndVersion {
    name: Field<String>,
    version: Field<String>,
}

impl LockFile {
    /// Returns all packages, with their checksums as they are written.
    pub(crate) fn packages(&self) -> serde_json::Result<Vec<Locked>> {
        Vec::deserialize(&self.package)
    }

    /// Returns the patches that no package depends on.
    pub(crate) fn unused_patches(&self) -> Vec<Locked> {
        Vec::deserialize(&self.patch["unused"]).unwrap_or_default()
    }

    /// Returns the version of the first package with this name.
    pub(crate) fn version(&self, name: &str) -> Option<String> {
        let elements: Vec<Field<NameAndVersion>> = from_value(&self.package);
        let mut packages = elements.into_iter().filter_map(Field::into_valid);
        packages.find(|package| package.name.as_str() == Some(name))?.version.into_valid()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::lenient::from_toml;

    #[test]
    fn invalid_package_does_not_hide_other_versions() {
        let file: LockFile = from_toml("package = [{ name = 'a' }, { name = 'b', version = '1' }]");
        assert_eq!(file.packages().unwrap_err().to_string(), "missing field `version`");
        assert_eq!(file.version("a"), None);
        assert_eq!(file.version("b").as_deref(), Some("1"));
    }
}
