//! Cargo's configuration in a workspace. Files outside the workspace would differ between machines.

use std::collections::BTreeMap;

use crate::{
    Outline, Platform, Result,
    flags::Flags,
    paths::{CONFIG_FILES, ancestors, join},
    platform::Destination,
    rules::Rules,
    schema::config::{ConfigFile, PlatformTable, Words},
};

/// The configuration that applies in a directory.
#[derive(Default)]
pub(crate) struct Config {
    /// Later layers take precedence.
    pub(crate) layers: Vec<Layer>,
}

/// One file of the configuration.
pub(crate) struct Layer {
    pub(crate) path: String,
    pub(crate) file: ConfigFile,
}

impl Config {
    pub(crate) fn read(outline: &Outline, directory: &str) -> Result<Self> {
        let mut layers = Vec::new();
        for ancestor in ancestors(directory) {
            let paths = CONFIG_FILES.map(|name| join(ancestor, name));
            if let Some(path) = paths.into_iter().find(|path| outline.has(path)) {
                layers.push(Layer { file: outline.read(&path)?, path });
            }
        }
        layers.reverse();
        Ok(Self { layers })
    }

    /// Returns the first of our platforms in `build.target`.
    pub(crate) fn target(&self) -> Option<Platform> {
        let triples = self.layers.iter().rev().find_map(|layer| layer.file.build.target.get())?;
        triples.to_vec().iter().find_map(|triple| Platform::from_configured(triple))
    }

    /// Returns the first of our platforms that has a table `[target.TRIPLE]`.
    pub(crate) fn mentioned_target(&self) -> Option<Platform> {
        let mut tables = self.layers.iter().rev().flat_map(|layer| layer.file.conditional.iter());
        tables.find_map(|(condition, _)| Platform::from_configured(condition))
    }

    /// Returns a platform with the flags `first`, and with its `rustflags`.
    pub(crate) fn destination(
        &self,
        platform: Platform,
        first: &[String],
        rules: Rules,
    ) -> Destination {
        let with_flags = |configured: &[String]| {
            Destination::new(platform, Flags { words: [first, configured].concat() }, rules)
        };
        let mut destination = with_flags(&[]);
        // The flags can satisfy further conditions. Cargo also stops after the second round.
        for _ in 0..2 {
            destination = with_flags(&self.rustflags(&destination));
        }
        destination
    }

    /// Returns the flags of the conditions that hold. Only if there are none, `[build]` applies.
    fn rustflags(&self, destination: &Destination) -> Vec<String> {
        let mut tables =
            Vec::from_iter(self.layers.iter().flat_map(|layer| layer.tables_for(destination)));
        // Cargo takes the table of the triple first, and then the others in alphabetical order.
        tables.sort_by_key(|(condition, _)| (condition.starts_with("cfg("), *condition));
        let mut flags = Vec::new();
        for same_condition in tables.chunk_by(|(a, _), (b, _)| a == b) {
            let settings = same_condition.iter().filter_map(|(_, table)| table.rustflags.get());
            flags.extend(merged(settings));
        }
        if flags.is_empty() {
            merged(self.layers.iter().filter_map(|layer| layer.file.build.rustflags.get()))
        } else {
            flags
        }
    }

    /// Returns the table `[env]`.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::new();
        for Layer { path, file } in &self.layers {
            for (name, variable) in file.env.iter() {
                let written = variable.value.as_str().unwrap_or_default();
                let value = if variable.relative.is_true() {
                    format!("/{}", join(&format!("in/src/{path}/../.."), written))
                } else {
                    written.into()
                };
                variables.insert(name.clone(), value);
            }
        }
        variables
    }
}

impl Layer {
    /// Returns the tables `[target.CONDITION]` whose conditions hold, each after its condition.
    pub(crate) fn tables_for(
        &self,
        destination: &Destination,
    ) -> impl Iterator<Item = (&String, &PlatformTable)> {
        self.file.conditional.iter().filter(|(condition, _)| {
            Platform::from_triple(condition) == Some(destination.platform)
                || condition.parse().is_ok_and(|parsed| destination.matches(&parsed))
        })
    }
}

/// Merges one setting of several files. Lists are joined, whereas a string replaces earlier words.
fn merged<'c>(settings: impl Iterator<Item = &'c Words>) -> Vec<String> {
    let mut words = Vec::new();
    for setting in settings {
        if let Words::Text(_) = setting {
            words.clear();
        }
        words.extend(setting.to_vec());
    }
    words
}
