//! The dependencies of a package, and the features that they imply.

use std::collections::BTreeMap;

use cargo_platform::{ParseError, Platform as Condition};

use super::Enclosing;
use crate::{
    origin::Origin,
    paths::join,
    schema::manifest::{DependencyTable, ManifestFile},
};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Phase {
    Normal,
    Build,
    Development,
}

pub(crate) struct Dependency {
    /// The key in the manifest, which features refer to.
    pub(crate) name: String,
    pub(crate) package: String,
    pub(crate) phase: Phase,
    pub(crate) condition: Option<Condition>,
    pub(crate) requirement: Option<String>,
    /// The directory of a path dependency, relative to the workspace.
    pub(crate) path: Option<String>,
    pub(crate) origin: Origin,
    pub(crate) is_optional: bool,
    /// The requested features, including `default`.
    pub(crate) features: Vec<String>,
}

/// Returns the dependencies for all platforms, and then those with a condition.
pub(super) fn read(
    file: &ManifestFile,
    directory: &str,
    workspace: &Enclosing,
) -> Result<Vec<Dependency>, ParseError> {
    let mut platforms = vec![(None, &file.dependencies)];
    for (condition, tables) in file.conditional.iter() {
        platforms.push((Some(condition.parse::<Condition>()?), tables));
    }
    let mut dependencies = Vec::new();
    for (condition, tables) in platforms {
        for (phase, table) in [
            (Phase::Normal, tables.normal()),
            (Phase::Build, tables.build()),
            (Phase::Development, tables.development()),
        ] {
            let Some(table) = table else { continue };
            dependencies.extend(table.iter().map(|(name, own)| {
                Dependency::new(name, own, phase, condition.clone(), directory, workspace)
            }));
        }
    }
    Ok(dependencies)
}

impl Dependency {
    fn new(
        name: &str,
        own: &DependencyTable,
        phase: Phase,
        condition: Option<Condition>,
        directory: &str,
        workspace: &Enclosing,
    ) -> Self {
        let undeclared = DependencyTable::default();
        // The origin says where the package comes from. Its path begins in `base`.
        let (origin, base) = if own.workspace.is_true() {
            let shared = workspace.table.dependencies.get(name);
            (shared.map_or(&undeclared, |shared| &**shared), workspace.directory.as_str())
        } else {
            (own, directory)
        };
        let mut features = [&origin.features[..], &own.features[..]].concat();
        if !origin.default_features().is_false() || own.default_features().is_true() {
            features.push("default".into());
        }
        Self {
            name: name.into(),
            package: origin.package.as_str().unwrap_or(name).into(),
            phase,
            condition,
            requirement: origin.version.get().cloned(),
            path: origin.path.as_str().map(|path| join(base, path)),
            origin: Origin::from_table(origin),
            is_optional: own.optional.is_true(),
            features,
        }
    }
}

/// Returns the declared features, and one for each optional dependency that no `dep:NAME` mentions.
pub(super) fn features(
    file: &ManifestFile,
    dependencies: &[Dependency],
) -> BTreeMap<String, Vec<String>> {
    let declared = file.features.iter().map(|(name, implied)| (name.clone(), implied.to_vec()));
    let mut features = BTreeMap::from_iter(declared);
    for dependency in dependencies.iter().filter(|dependency| dependency.is_optional) {
        let explicit = format!("dep:{}", dependency.name);
        if !features.values().any(|implied| implied.contains(&explicit)) {
            features.entry(dependency.name.clone()).or_insert(vec![explicit]);
        }
    }
    features
}
