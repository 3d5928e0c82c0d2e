//! Finds the packages that can become modules, without a lock file.

use std::{collections::BTreeMap, path::Path};

use serde::Serialize;

use crate::{
    Kind, Outline, Platform, Result,
    config::Config,
    manifest::{Dependency, Manifest, Phase},
    outline::{TOOLCHAIN_FILES, ancestors, join, strings},
    project::Request,
    workspace::{Workspace, excludes},
};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Module {
    pub name: String,
    /// The directory of its workspace.
    pub workspace: String,
    pub target: Platform,
    /// `false` for a package without a `cdylib`.
    pub is_library: bool,
    /// `true` if the request or Cargo's configuration names the target.
    pub is_configured: bool,
    /// The first target in the file for rustup.
    pub installed_target: Option<Platform>,
    /// The normal dependencies. An optional one has a feature that enables it.
    pub dependencies: BTreeMap<String, Option<String>>,
}

impl Module {
    fn new(
        workspace: &Workspace<'_>,
        manifest: &Manifest,
        target: Option<Platform>,
    ) -> Result<Self> {
        let configured = target.or(Config::read(workspace.outline, &manifest.directory)?.target());
        let files =
            ancestors(&manifest.directory).flat_map(|at| TOOLCHAIN_FILES.map(|it| join(at, it)));
        let mut installed =
            files.flat_map(|it| strings(&workspace.outline.toolchain(&it)["targets"]));
        let enabler = |wanted: &Dependency| {
            let enables =
                |it: &String| it.trim_start_matches("dep:").split('/').next() == Some(&wanted.name);
            let features = manifest
                .features
                .iter()
                .filter(|(_, all)| wanted.is_optional && all.iter().any(enables));
            // The code usually tests for a feature of its own, and not for the implied one.
            features
                .map(|(name, _)| name)
                .min_by_key(|it| (*it != "default", **it == wanted.name))
                .cloned()
        };
        let normal = manifest.dependencies.iter().filter(|it| it.phase == Phase::Normal);
        Ok(Self {
            name: manifest.name().into(),
            workspace: workspace.directory.clone(),
            target: configured.unwrap_or(Platform::Unknown),
            is_library: manifest.has_cdylib(),
            is_configured: configured.is_some(),
            installed_target: installed.find_map(|it| Platform::from_triple(&it)),
            dependencies: normal.map(|it| (it.package.clone(), enabler(it))).collect(),
        })
    }
}

fn libraries(all: Vec<Manifest>) -> Vec<Manifest> {
    all.into_iter().filter(Manifest::has_cdylib).collect()
}

/// Returns the named packages, or else those with a `cdylib`, or else the programs for a target
/// without WASI.
pub fn selected(outline: &Outline, request: &Request) -> Result<Vec<Module>> {
    let workspace = Workspace::read(outline, &request.directory)?;
    let describe = |all: Vec<Manifest>| -> Result<Vec<_>> {
        all.iter().map(|it| Module::new(&workspace, it, request.target)).collect()
    };
    let mut defaults = workspace.selected(&request.options.packages)?;
    if !request.options.packages.is_empty() {
        return describe(defaults);
    }
    if defaults.iter().any(Manifest::has_cdylib) {
        return describe(libraries(defaults));
    }
    // The bindings of a library are usually not a default member.
    let mut found = describe(libraries(workspace.members()?))?;
    if found.is_empty() {
        defaults.retain(|it| it.find(&[Kind::Program]).is_some());
        found.extend(
            describe(defaults)?.into_iter().filter(|it| it.is_configured && !it.target.has_wasi()),
        );
    }
    Ok(found)
}

/// Returns each member with a `cdylib`. Without one, returns the packages outside the workspace that
/// have a `cdylib` and wrap a member.
pub fn candidates(outline: &Outline) -> Result<Vec<Module>> {
    let workspace = Workspace::read(outline, "")?;
    let members = workspace.members()?;
    if members.iter().any(Manifest::has_cdylib) {
        return libraries(members).iter().map(|it| Module::new(&workspace, it, None)).collect();
    }
    let mut others =
        libraries(outline.packages().flat_map(|at| Manifest::read(outline, at)).collect());
    others.retain(|other| members.iter().any(|it| other.paths.contains(&it.directory)));
    others
        .iter()
        .map(|it| Module::new(&Workspace::read(outline, &it.directory)?, it, None))
        .collect()
}

/// Returns `true` if Cargo would build a program in the root of the source.
pub fn has_programs(outline: &Outline) -> Result<bool> {
    Ok(Workspace::read(outline, "")?
        .selected(&[])?
        .iter()
        .any(|it| it.find(&[Kind::Program]).is_some()))
}

/// Returns `true` if Cargo would take a manifest for the workspace of the package at a relative path.
pub fn is_workspace_of(manifest: &str, package: &Path) -> bool {
    crate::parse_toml(manifest)
        .is_ok_and(|it| it["workspace"].is_object() && !excludes(&it, package))
}
