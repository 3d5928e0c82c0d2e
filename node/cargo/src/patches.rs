//! The tables `[patch]`, with which a workspace replaces packages for all its dependencies.

use crate::{
    Locked,
    config::Config,
    manifest::Manifest,
    origin::Origin,
    paths::join,
    schema::{lenient::Map, manifest::Dependencies},
    workspace::Workspace,
};

pub(crate) struct Patch {
    /// The registry or the repository whose package is replaced.
    key: String,
    pub(crate) package: String,
    pub(crate) origin: Origin,
    pub(crate) directory: Option<String>,
    /// The version in that directory.
    version: Option<String>,
}

impl Patch {
    /// Returns `true` if a package of the lock file is this replacement.
    pub(crate) fn is(&self, locked: &Locked) -> bool {
        locked.name == self.package
            && self.origin.accepts(&Origin::from_locked(locked))
            && self.version.as_ref().is_none_or(|version| *version == locked.version)
    }

    pub(crate) fn applies_to(&self, origin: &Origin) -> bool {
        origin.is_patched_by(&self.key)
    }
}

/// Returns the patches of a workspace. Those of its configuration replace those of its manifest.
pub(crate) fn read(workspace: &Workspace<'_>, config: &Config) -> Vec<Patch> {
    let mut files: Vec<(String, &Map<Dependencies>)> =
        vec![(workspace.directory.clone(), &workspace.root.patches)];
    files.extend(
        config.layers.iter().map(|layer| (join(&layer.path, "../.."), &layer.file.patches)),
    );
    let mut patches = std::collections::BTreeMap::new();
    for (base, tables) in files {
        for (key, entries) in tables.iter() {
            for (name, table) in entries.iter() {
                let directory = table.path.as_str().map(|path| join(&base, path));
                let manifest = directory
                    .as_ref()
                    .and_then(|path| Manifest::read(workspace.outline, path).ok());
                let patch = Patch {
                    key: key.clone(),
                    package: table.package.as_str().unwrap_or(name).into(),
                    origin: Origin::from_table(table),
                    directory,
                    version: manifest.map(|manifest| manifest.version().into()),
                };
                patches.insert((key, name), patch);
            }
        }
    }
    patches.into_values().collect()
}
