//! The tables `[profile.NAME]`, which manifests and Cargo's configuration share.

use serde::Deserialize;
use serde_json::Value;

use super::lenient::{Field, WithJson};

/// A profile. Each of its entries that is no table is a setting, which is followed or reported.
pub(crate) type ProfileTable = WithJson<ProfileFields>;

/// The entries of a profile, or of an override in it.
pub(crate) type Settings = serde_json::Map<String, Value>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct ProfileFields {
    pub(crate) inherits: Field<String>,
    pub(crate) build_override: Field<Settings>,
    package: Value,
}

impl ProfileFields {
    /// Returns all tables `[profile.NAME.package.SPEC]`, each after its spec.
    pub(crate) fn package_overrides(&self) -> impl Iterator<Item = (&str, &Settings)> {
        let tables = self.package.as_object().into_iter().flatten();
        tables.filter_map(|(spec, table)| Some((spec.as_str(), table.as_object()?)))
    }

    /// Returns the table `[profile.NAME.package.SPEC]`.
    pub(crate) fn package_override(&self, spec: &str) -> Option<&Settings> {
        // The released rules read `/` and `~` in the name of a package as a JSON pointer does.
        self.package.pointer(&format!("/{spec}"))?.as_object()
    }
}

/// The settings that a plan follows.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct Profile {
    pub(crate) opt_level: Setting,
    pub(crate) debug: Setting,
    pub(crate) debug_assertions: Setting,
    pub(crate) overflow_checks: Setting,
    pub(crate) strip: Setting,
    pub(crate) lto: Setting,
    pub(crate) panic: Setting,
}

/// A value as rustc gets it. `1` and `"1"` are the same, and only rustc refuses an invalid one.
#[derive(Deserialize)]
#[serde(from = "Value")]
pub(crate) struct Setting(String);

impl Setting {
    /// The text of a setting that no table has.
    pub(crate) const UNSET: &str = "null";

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Setting {
    fn default() -> Self {
        Self(Self::UNSET.into())
    }
}

impl From<Value> for Setting {
    fn from(value: Value) -> Self {
        match value {
            Value::String(text) => Self(text),
            other => Self(other.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::lenient::from_toml;

    #[test]
    fn settings_of_any_type_become_text() {
        let profile: Profile = from_toml("opt-level = 's'\ndebug = 1\nstrip = true");
        let settings = [&profile.opt_level, &profile.debug, &profile.strip, &profile.lto];
        assert_eq!(settings.map(Setting::as_str), ["s", "1", "true", Setting::UNSET]);
    }

    #[test]
    fn override_is_found_by_its_spec() {
        let table: ProfileTable = from_toml("[package]\n'a@1.0.0'.debug = 1\nb = 2");
        assert_eq!(table.package_override("a@1.0.0").unwrap()["debug"], 1);
        assert!(table.package_override("a").is_none());
        assert!(table.package_override("b").is_none());
    }
}
