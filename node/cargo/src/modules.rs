//! Finds the packages that can become modules, without a lock file.

use std::{collections::BTreeMap, path::Path};

use serde::Serialize;
use serde_json::Value;

use crate::{
    Outline, Platform, Result,
    config::Config,
    manifest::{Dependency, Manifest, Phase},
    outline,
    paths::{MANIFEST_FILE, TOOLCHAIN_FILES, ancestors, in_ancestors, join},
    project::Request,
    schema::manifest::ManifestFile,
    workspace::{Workspace, excludes},
};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Module {
    pub name: String,
    pub directory: String,
    /// The directory of its workspace.
    pub workspace: String,
    pub target: Platform,
    /// `false` for a package without a `cdylib`.
    pub is_library: bool,
    /// `true` if the request or Cargo's configuration names the target.
    pub is_configured: bool,
    /// The first target in the file for rustup, or else with a table in Cargo's configuration.
    pub mentioned_target: Option<Platform>,
    /// The normal dependencies. An optional one has a feature that enables it.
    pub dependencies: BTreeMap<String, Option<String>>,
}

impl Module {
    fn new(
        workspace: &Workspace<'_>,
        manifest: &Manifest,
        target: Option<Platform>,
    ) -> Result<Self> {
        let config = Config::read(workspace.outline, &manifest.directory)?;
        let configured = target.or(config.target());
        let installed_target =
            in_ancestors(&manifest.directory, &TOOLCHAIN_FILES).find_map(|path| {
                let triples = workspace.outline.toolchain(&path).targets;
                triples.iter().find_map(|triple| Platform::from_configured(triple))
            });
        let dependencies = manifest
            .dependencies
            .iter()
            .filter(|dependency| dependency.phase == Phase::Normal)
            .map(|dependency| (dependency.package.clone(), enabling_feature(manifest, dependency)))
            .collect();
        Ok(Self {
            name: manifest.name().into(),
            directory: manifest.directory.clone(),
            workspace: workspace.directory.clone(),
            target: configured.unwrap_or(Platform::Unknown),
            is_library: manifest.has_cdylib(),
            is_configured: configured.is_some(),
            mentioned_target: installed_target.or(config.mentioned_target()),
            dependencies,
        })
    }
}

/// Returns a feature that enables a dependency, or `None` if the dependency is not optional.
fn enabling_feature(manifest: &Manifest, dependency: &Dependency) -> Option<String> {
    if !dependency.is_optional {
        return None;
    }
    let enables = |request: &String| {
        request.trim_start_matches("dep:").split('/').next() == Some(&dependency.name)
    };
    let features = manifest.features.iter().filter(|(_, implied)| implied.iter().any(enables));
    // The code usually tests for a feature of its own, and not for the implied one.
    let rank = |name: &&String| match name.as_str() {
        "default" => 0,
        name if name != dependency.name => 1,
        _ => 2,
    };
    features.map(|(name, _)| name).min_by_key(rank).cloned()
}

/// Returns the packages that have a `cdylib`.
fn libraries(all: impl IntoIterator<Item = Manifest>) -> Vec<Manifest> {
    all.into_iter().filter(Manifest::has_cdylib).collect()
}

/// Returns the named packages, or else those with a `cdylib`, or else the programs for a target
/// without WASI.
pub fn selected(outline: &Outline, request: &Request) -> Result<Vec<Module>> {
    let outline = &*request.view(outline);
    let workspace = Workspace::read(outline, &request.directory)?;
    let describe = |all: Vec<Manifest>| -> Result<Vec<_>> {
        all.iter().map(|package| Module::new(&workspace, package, request.target)).collect()
    };
    let mut defaults = workspace.selected(&request.options.packages)?;
    if !request.options.packages.is_empty() {
        return describe(defaults);
    }
    if defaults.iter().any(Manifest::has_cdylib) {
        return describe(libraries(defaults));
    }
    // The bindings of a library are usually not a default member.
    let members = libraries(workspace.members()?);
    if !members.is_empty() {
        return describe(members);
    }
    defaults.retain(Manifest::has_program);
    let mut programs = describe(defaults)?;
    programs.retain(|module| module.is_configured && !module.target.has_wasi());
    Ok(programs)
}

/// Returns the members that have a `cdylib` or a program. If none has a `cdylib`, adds the packages
/// outside the workspace that have one and wrap a member. Without a manifest at the top of the
/// source, returns all packages with a `cdylib`.
pub fn candidates(outline: &Outline) -> Result<Vec<Module>> {
    let all = outline.packages().flat_map(|directory| Manifest::read(outline, directory));
    let mut outside = libraries(all);
    let mut found = Vec::new();
    if outline.has(MANIFEST_FILE) {
        let workspace = Workspace::read(outline, "")?;
        let members = workspace.members()?;
        let has_library = members.iter().any(Manifest::has_cdylib);
        let is_member = |path: &String| members.iter().any(|member| member.directory == *path);
        outside.retain(|package| !has_library && package.dependency_paths().any(is_member));
        for member in members.iter().filter(|member| member.has_cdylib() || member.has_program()) {
            found.push(Module::new(&workspace, member, None)?);
        }
    }
    for package in outside {
        found.push(Module::new(&workspace_of(outline, &package)?, &package, None)?);
    }
    Ok(found)
}

/// Returns the package in a directory, whatever else the project has.
#[doc(hidden)]
pub fn candidate_in(outline: &Outline, directory: &str) -> Result<Module> {
    let package = Manifest::read(outline, directory)?;
    Module::new(&workspace_of(outline, &package)?, &package, None)
}

/// Returns the nearest workspace that has a package as a member, or else the package's own.
fn workspace_of<'o>(outline: &'o Outline, package: &Manifest) -> Result<Workspace<'o>> {
    let has_package = |workspace: &Workspace<'_>| {
        let members = workspace.members().unwrap_or_default();
        workspace.table().is_some()
            && members.iter().any(|member| member.directory == package.directory)
    };
    let mut above = ancestors(&package.directory).flat_map(|place| Workspace::read(outline, place));
    above.find(has_package).map_or_else(|| Workspace::read(outline, &package.directory), Ok)
}

/// Returns the path dependencies in a manifest that lead out of its directory.
pub fn paths_outside(manifest: &str) -> Vec<String> {
    fn collect(value: &Value, is_in_dependencies: bool, paths: &mut Vec<String>) {
        for (key, inner) in value.as_object().into_iter().flatten() {
            match inner.as_str().map(|path| join("", path)) {
                Some(path) if is_in_dependencies && key == "path" && path.starts_with("..") => {
                    paths.push(path);
                }
                _ => {
                    let has_dependencies = key.ends_with("dependencies") || key == "patch";
                    collect(inner, is_in_dependencies || has_dependencies, paths);
                }
            }
        }
    }
    let mut paths = Vec::new();
    collect(&outline::parse_toml(manifest).unwrap_or_default(), false, &mut paths);
    paths
}

/// Returns `true` if Cargo would build a program in the root of the source.
pub fn has_programs(outline: &Outline) -> Result<bool> {
    Ok(Workspace::read(outline, "")?.selected(&[])?.iter().any(Manifest::has_program))
}

/// Returns `true` if Cargo would take a manifest for the workspace of the package at a relative path.
pub fn is_workspace_of(manifest: &str, package: &Path) -> bool {
    let Ok(file) = outline::parse::<ManifestFile>(manifest) else { return false };
    file.workspace.get().is_some_and(|table| !excludes(table, package))
}
