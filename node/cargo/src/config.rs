//! Cargo's configuration in a workspace. Files outside the workspace would differ between machines.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{
    Outline, Platform, Result,
    flags::Flags,
    outline::{CONFIG_FILES, ancestors, entries, join, strings},
    platform::Destination,
};

/// The paths and contents of the files that apply in a directory. Later ones take precedence.
#[derive(Default)]
pub(crate) struct Config(pub(crate) Vec<(String, Value)>);

/// Returns a setting that is either a list, or words in one string.
pub(crate) fn words(value: &Value) -> Vec<String> {
    value
        .as_str()
        .map_or_else(|| strings(value), |it| it.split_whitespace().map(Into::into).collect())
}

impl Config {
    pub(crate) fn read(workspace: &Outline, directory: &str) -> Result<Self> {
        let mut files = Vec::new();
        for directory in ancestors(directory) {
            let paths = CONFIG_FILES.map(|it| join(directory, it));
            if let Some(path) = paths.into_iter().find(|it| workspace.has(it)) {
                files.insert(0, (path.clone(), workspace.toml(&path)?));
            }
        }
        Ok(Self(files))
    }

    pub(crate) fn tables(&self) -> impl DoubleEndedIterator<Item = &Value> {
        self.0.iter().map(|(_, table)| table)
    }

    /// Returns the first of our platforms in `build.target`.
    pub(crate) fn target(&self) -> Option<Platform> {
        let named = self.tables().rev().find_map(|it| it["build"].get("target"))?;
        words(named).iter().find_map(|it| Platform::from_triple(it))
    }

    /// Returns a platform with the flags `first`, and with its `rustflags`.
    pub(crate) fn destination(&self, platform: Platform, first: &[String]) -> Destination {
        let with = |flags: Vec<String>| Destination::new(platform, Flags([first, &flags].concat()));
        // The flags can satisfy further conditions. Cargo also stops after the second round.
        with(self.rustflags(&with(self.rustflags(&with(Vec::new())))))
    }

    fn rustflags(&self, destination: &Destination) -> Vec<String> {
        let mut tables =
            Vec::from_iter(self.tables().flat_map(|it| target_tables(it, destination)));
        tables.sort_by_key(|(condition, _)| (condition.starts_with("cfg("), *condition));
        let own = tables.chunk_by(|one, other| one.0 == other.0);
        let own = Vec::from_iter(own.flat_map(|same| merged_flags(same.iter().map(|it| it.1))));
        if own.is_empty() { merged_flags(self.tables().map(|it| &it["build"])) } else { own }
    }

    /// Returns the table `[env]`.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::new();
        for (file, table) in &self.0 {
            for (name, entry) in entries(&table["env"]) {
                let value = entry.as_str().or(entry["value"].as_str()).unwrap_or_default();
                let value = match entry["relative"] == true {
                    true => format!("/{}", join(&format!("in/src/{file}/../.."), value)),
                    false => value.into(),
                };
                variables.insert(name.clone(), value);
            }
        }
        variables
    }
}

/// Returns the tables `[target.CONDITION]` of one file whose conditions hold.
pub(crate) fn target_tables<'c>(
    file: &'c Value,
    destination: &Destination,
) -> impl Iterator<Item = (&'c String, &'c Value)> {
    entries(&file["target"]).filter(|(condition, _)| {
        Platform::from_triple(condition) == Some(destination.platform)
            || condition.parse().is_ok_and(|it| destination.matches(&it))
    })
}

/// Lists from several files are joined, whereas a string replaces the earlier ones.
fn merged_flags<'c>(tables: impl Iterator<Item = &'c Value>) -> Vec<String> {
    tables.map(|it| &it["rustflags"]).fold(Vec::new(), |earlier, value| match value.is_string() {
        true => words(value),
        false => [earlier, words(value)].concat(),
    })
}
