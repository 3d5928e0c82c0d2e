//! The tables of `.cargo/config.toml` and `rust-toolchain.toml`.

use serde::Deserialize;

use super::{
    lenient::{Field, Map, Shorthand, Strings, WithJson, or_default},
    manifest::Dependencies,
    profile::ProfileTable,
};

/// A file of Cargo's configuration. Its unknown keys cause warnings.
pub(crate) type ConfigFile = WithJson<ConfigFields>;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ConfigFields {
    #[serde(deserialize_with = "or_default")]
    pub(crate) build: WithJson<BuildFields>,
    /// The tables `[target.CONDITION]`, by their condition.
    #[serde(rename = "target")]
    pub(crate) conditional: Map<PlatformTable>,
    pub(crate) env: Map<Shorthand<Variable>>,
    #[serde(rename = "profile")]
    pub(crate) profiles: Map<ProfileTable>,
    #[serde(rename = "patch")]
    pub(crate) patches: Map<Dependencies>,
    #[serde(rename = "source")]
    sources: Map<Source>,
}

impl ConfigFields {
    /// Returns the directories that replace a registry or a Git repository.
    pub(crate) fn vendor_directories(&self) -> impl Iterator<Item = &str> {
        self.sources.values().filter_map(|source| {
            let replacement = self.sources.get(source.replace_with.as_str()?)?;
            replacement.directory.as_str()
        })
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct BuildFields {
    pub(crate) target: Field<Words>,
    pub(crate) rustflags: Field<Words>,
}

/// A table `[target.CONDITION]`.
pub(crate) type PlatformTable = WithJson<PlatformFields>;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct PlatformFields {
    pub(crate) rustflags: Field<Words>,
}

/// A setting that is either words in one string, or a list.
#[derive(Deserialize)]
#[serde(untagged)]
pub(crate) enum Words {
    Text(String),
    List(Strings),
}

impl Words {
    pub(crate) fn to_vec(&self) -> Vec<String> {
        match self {
            Self::Text(text) => text.split_whitespace().map(Into::into).collect(),
            Self::List(list) => list.to_vec(),
        }
    }
}

/// An entry of `[env]`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Variable {
    pub(crate) value: Field<String>,
    /// `true` if the value is a path that begins in the directory that contains `.cargo`.
    pub(crate) relative: Field<bool>,
}

impl From<String> for Variable {
    fn from(value: String) -> Self {
        Self { value: Field::Valid(value), ..Self::default() }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Source {
    replace_with: Field<String>,
    directory: Field<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ToolchainFile {
    #[serde(deserialize_with = "or_default")]
    pub(crate) toolchain: Toolchain,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Toolchain {
    pub(crate) channel: Field<String>,
    pub(crate) path: Field<String>,
    pub(crate) targets: Strings,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::lenient::from_toml;

    #[test]
    fn only_a_string_is_split_into_words() {
        let flags = |text| from_toml::<BuildFields>(text).rustflags.get().map(Words::to_vec);
        assert_eq!(flags("rustflags = '-C  lto'").unwrap(), ["-C", "lto"]);
        assert_eq!(flags("rustflags = ['-C lto']").unwrap(), ["-C lto"]);
        assert_eq!(flags("rustflags = 1"), Some(Vec::new()));
        assert_eq!(flags(""), None);
    }

    #[test]
    fn unused_source_is_no_vendor_directory() {
        let file: ConfigFile = from_toml(
            "[source]\ncrates-io.replace-with = 'a'\na.directory = 'vendor'\nb.directory = 'other'",
        );
        assert_eq!(Vec::from_iter(file.vendor_directories()), ["vendor"]);
    }
}
