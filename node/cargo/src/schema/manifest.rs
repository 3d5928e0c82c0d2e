//! The tables of `Cargo.toml`.

use serde::{Deserialize, Deserializer, de::IgnoredAny};
use serde_json::Value;

use super::{
    lenient::{Field, Map, Shorthand, Strings, WithJson, from_value, or_default},
    profile::ProfileTable,
};

/// The version of a package that declares none.
pub(crate) const DEFAULT_VERSION: &str = "0.0.0";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct ManifestFile {
    pub(crate) package: Field<PackageTable>,
    pub(crate) workspace: Field<WorkspaceTable>,
    pub(crate) lib: Field<TargetTable>,
    #[serde(rename = "bin", deserialize_with = "target_tables")]
    pub(crate) programs: Vec<Option<TargetTable>>,
    #[serde(rename = "test", deserialize_with = "target_tables")]
    pub(crate) tests: Vec<Option<TargetTable>>,
    /// The dependencies for all platforms.
    #[serde(flatten)]
    pub(crate) dependencies: DependencyTables,
    /// The dependencies in `[target.CONDITION]`, by their condition.
    #[serde(rename = "target")]
    pub(crate) conditional: Map<DependencyTables>,
    pub(crate) features: Map<Strings>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) lints: Lints,
    #[serde(rename = "profile")]
    pub(crate) profiles: Map<ProfileTable>,
    /// The replacements for the packages of each source.
    #[serde(rename = "patch")]
    pub(crate) patches: Map<Dependencies>,
    pub(crate) cargo_features: Field<IgnoredAny>,
    pub(crate) replace: Field<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct WorkspaceTable {
    pub(crate) members: Strings,
    pub(crate) default_members: Field<Strings>,
    pub(crate) exclude: Strings,
    pub(crate) resolver: Field<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) package: PackageTable,
    pub(crate) dependencies: Dependencies,
    #[serde(deserialize_with = "or_default")]
    pub(crate) lints: Lints,
}

/// The table `[package]`. Build files get all of its keys.
pub(crate) type PackageTable = WithJson<PackageFields>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct PackageFields {
    pub(crate) name: Field<String>,
    pub(crate) version: Field<String>,
    pub(crate) edition: Field<String>,
    pub(crate) rust_version: Field<String>,
    pub(crate) resolver: Field<String>,
    pub(crate) authors: Strings,
    pub(crate) description: Field<String>,
    pub(crate) homepage: Field<String>,
    pub(crate) repository: Field<String>,
    pub(crate) license: Field<String>,
    pub(crate) license_file: Field<String>,
    pub(crate) readme: Field<FileChoice>,
    pub(crate) build: Field<FileChoice>,
    pub(crate) links: Field<String>,
    pub(crate) autolib: Field<bool>,
    pub(crate) autobins: Field<bool>,
    pub(crate) autotests: Field<bool>,
}

/// The value of a key that names a file, such as `readme`.
#[derive(PartialEq, Deserialize)]
#[serde(untagged)]
pub(crate) enum FileChoice {
    Path(String),
    /// `true` selects the file with the usual name, and `false` selects none.
    Usual(bool),
}

impl Field<FileChoice> {
    pub(crate) fn path(&self) -> Option<&str> {
        match self.get()? {
            FileChoice::Path(path) => Some(path),
            FileChoice::Usual(_) => None,
        }
    }
}

/// A value that may be `{ workspace = true }`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Inheritable {
    workspace: Field<bool>,
}

impl PackageTable {
    /// Replaces each `{ workspace = true }` with the value in `[workspace.package]`, or with null.
    pub(crate) fn with_inherited(&self, shared: &Self) -> Self {
        let entries = self.json().iter().map(|(key, own)| {
            let is_inherited = from_value::<Inheritable>(own).workspace.is_true();
            let value = if is_inherited { shared.json().get(key) } else { Some(own) };
            (key.clone(), value.cloned().unwrap_or(Value::Null))
        });
        Self::new(entries.collect())
    }
}

/// The table `[lib]`, or an element of `[[bin]]` or `[[test]]`.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct TargetTable {
    pub(crate) name: Field<String>,
    pub(crate) path: Field<String>,
    pub(crate) edition: Field<String>,
    pub(crate) test: Field<bool>,
    pub(crate) harness: Field<bool>,
    pub(crate) required_features: Strings,
    proc_macro: Field<bool>,
    #[serde(rename = "proc_macro")]
    proc_macro_alias: Field<bool>,
    crate_type: Field<Vec<Field<String>>>,
    #[serde(rename = "crate_type")]
    crate_type_alias: Field<Vec<Field<String>>>,
}

impl TargetTable {
    pub(crate) fn is_macro(&self) -> bool {
        self.proc_macro.or_alias(&self.proc_macro_alias).is_true()
            || self.crate_types().first().and_then(Field::as_str) == Some("proc-macro")
    }

    pub(crate) fn is_cdylib(&self) -> bool {
        self.crate_types().iter().any(|crate_type| crate_type.as_str() == Some("cdylib"))
    }

    pub(crate) fn is_linked_library(&self) -> bool {
        let mut types = self.crate_types().iter().filter_map(Field::as_str);
        types.any(|crate_type| ["cdylib", "dylib", "staticlib"].contains(&crate_type))
    }

    fn crate_types(&self) -> &[Field<String>] {
        self.crate_type.or_alias(&self.crate_type_alias).get().map_or(&[], Vec::as_slice)
    }
}

/// Deserializes an array of targets. An element of the wrong type counts as an empty table, except
/// that `nan` and `inf` count as a target without a table.
fn target_tables<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Option<TargetTable>>, D::Error> {
    let elements: Vec<Value> = or_default(deserializer)?;
    Ok(elements.iter().map(|element| (!element.is_null()).then(|| from_value(element))).collect())
}

/// The dependencies of one table, by the names that the package uses for them.
pub(crate) type Dependencies = Map<Shorthand<DependencyTable>>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct DependencyTables {
    dependencies: Field<Dependencies>,
    build_dependencies: Field<Dependencies>,
    #[serde(rename = "build_dependencies")]
    build_dependencies_alias: Field<Dependencies>,
    dev_dependencies: Field<Dependencies>,
    #[serde(rename = "dev_dependencies")]
    dev_dependencies_alias: Field<Dependencies>,
}

impl DependencyTables {
    pub(crate) fn normal(&self) -> Option<&Dependencies> {
        self.dependencies.get()
    }

    pub(crate) fn build(&self) -> Option<&Dependencies> {
        self.build_dependencies.or_alias(&self.build_dependencies_alias).get()
    }

    pub(crate) fn development(&self) -> Option<&Dependencies> {
        self.dev_dependencies.or_alias(&self.dev_dependencies_alias).get()
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct DependencyTable {
    pub(crate) workspace: Field<bool>,
    pub(crate) package: Field<String>,
    pub(crate) version: Field<String>,
    pub(crate) path: Field<String>,
    pub(crate) git: Field<String>,
    pub(crate) branch: Field<String>,
    pub(crate) tag: Field<String>,
    pub(crate) rev: Field<String>,
    pub(crate) registry: Field<String>,
    pub(crate) registry_index: Field<String>,
    pub(crate) optional: Field<bool>,
    pub(crate) features: Strings,
    default_features: Field<bool>,
    #[serde(rename = "default_features")]
    default_features_alias: Field<bool>,
}

impl DependencyTable {
    pub(crate) fn default_features(&self) -> &Field<bool> {
        self.default_features.or_alias(&self.default_features_alias)
    }
}

impl From<String> for DependencyTable {
    fn from(version: String) -> Self {
        Self { version: Field::Valid(version), ..Self::default() }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Lints {
    pub(crate) workspace: Field<bool>,
    pub(crate) rust: Map<Shorthand<Lint>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Lint {
    pub(crate) level: Field<String>,
    pub(crate) priority: Field<i64>,
}

impl From<String> for Lint {
    fn from(level: String) -> Self {
        Self { level: Field::Valid(level), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::schema::lenient::from_toml;

    #[test]
    fn string_abbreviates_a_dependency() {
        let file: ManifestFile = from_toml("[dependencies]\na = '1'\nb.version = '2'\nc = 3");
        let dependencies = file.dependencies.normal().unwrap();
        let versions = dependencies.values().map(|dependency| dependency.version.as_str());
        assert_eq!(Vec::from_iter(versions), [Some("1"), Some("2"), None]);
    }

    #[test]
    fn hyphen_takes_precedence_over_underscore() {
        for (text, is_macro) in [
            ("proc_macro = true", true),
            ("proc_macro = true\nproc-macro = false", false),
            ("proc_macro = true\nproc-macro = 'yes'", false),
            ("crate_type = ['proc-macro']", true),
            ("crate_type = ['proc-macro']\ncrate-type = ['lib']", false),
        ] {
            assert_eq!(from_toml::<TargetTable>(text).is_macro(), is_macro, "{text}");
        }
        let tables: DependencyTables =
            from_toml("dev_dependencies.a = '1'\ndev-dependencies.b = '1'");
        assert_eq!(Vec::from_iter(tables.development().unwrap().keys()), ["b"]);
    }

    #[test]
    fn inheritance_covers_unknown_keys() {
        let own: PackageTable = from_toml(
            "name = 'a'\nversion.workspace = true\nx.workspace = true\ny.workspace = true",
        );
        let package = own.with_inherited(&from_toml("name = 'b'\nversion = '1.2.3'\nx = [1]"));
        assert_eq!(package.version.as_str(), Some("1.2.3"));
        assert_eq!(
            json!(package.json()),
            json!({ "name": "a", "version": "1.2.3", "x": [1], "y": null })
        );
    }

    #[test]
    fn wrong_types_keep_the_other_keys() {
        let file: ManifestFile = from_toml(
            "lints = 1\nworkspace = []\nbin = [1]\n[package]\nname = 'a'\nedition = 2021",
        );
        let package = file.package.get().unwrap();
        assert_eq!(package.name.as_str(), Some("a"));
        assert_eq!(package.edition, Field::Invalid);
        assert!(file.workspace.get().is_none());
        assert!(matches!(file.programs[..], [Some(_)]));
    }
}
