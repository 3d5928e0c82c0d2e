//! Gives the features on the command line to the selected packages.

use std::collections::BTreeSet;

use super::Resolution;
use crate::{Error, Options, Result, manifest::Manifest};

const DEFAULT: &str = "default";

pub(super) struct Root {
    pub(super) manifest: Manifest,
    pub(super) features: Vec<String>,
    /// `false` for a package that only asks for features.
    pub(super) is_built: bool,
}

pub(super) fn requested(terms: Resolution<'_>) -> Result<Vec<Root>> {
    let Resolution { workspace, options, .. } = terms;
    let selected = workspace.selected(&options.packages)?;
    if terms.unifies_features() && workspace.has_root_package() {
        let top = Manifest::read(workspace.outline, &workspace.directory)?;
        return around_top_package(top, selected, options);
    }
    share_features(selected, options)
}

/// Gives each feature to all packages that have it.
fn share_features(selected: Vec<Manifest>, options: &Options) -> Result<Vec<Root>> {
    let mut unused = BTreeSet::from_iter(&options.features);
    let mut roots = Vec::new();
    for manifest in selected {
        let mut features = Vec::from_iter((!options.no_default_features).then(|| DEFAULT.into()));
        let has_dependency =
            |name: &str| manifest.dependencies.iter().any(|dependency| dependency.name == name);
        for feature in &options.features {
            let request = match feature.split_once('/') {
                Some((name, own)) if name == manifest.name() => own,
                Some((name, _)) if has_dependency(name) => feature,
                None if manifest.features.contains_key(feature) => feature,
                _ => continue,
            };
            features.push(request.into());
            unused.remove(feature);
        }
        roots.push(Root { manifest, features, is_built: true });
    }

    if let Some(feature) = unused.pop_first() {
        let names = Vec::from_iter(roots.iter().map(|root| root.manifest.name()));
        return Err(Error::NoFeature { package: names.join(", "), feature: feature.clone() });
    }
    Ok(roots)
}

/// With resolver 1, the options apply to the package at the top of the workspace, even if it is not
/// selected. The other packages get their default features, and those written as `NAME/FEATURE`.
fn around_top_package(
    top: Manifest,
    selected: Vec<Manifest>,
    options: &Options,
) -> Result<Vec<Root>> {
    let is_top_built = selected.iter().any(|manifest| manifest.directory == top.directory);
    let mut remaining = options.clone();
    let mut others = Vec::new();
    for manifest in selected.into_iter().filter(|manifest| manifest.directory != top.directory) {
        let prefix = format!("{}/", manifest.name());
        let own = remaining.features.extract_if(.., |feature| feature.starts_with(&prefix));
        let features = own.map(|feature| feature[prefix.len()..].to_owned());
        let features = features.chain([DEFAULT.into()]).collect();
        others.push(Root { manifest, features, is_built: true });
    }

    let tops = share_features(vec![top], &remaining)?.into_iter();
    Ok(tops.map(|root| Root { is_built: is_top_built, ..root }).chain(others).collect())
}
