//! Plans a workspace with its own configuration, as programs or as modules.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    Locked, Options, Outline, Plan, Platform, Result, checks,
    config::Config,
    flags::Flags,
    graph::{Graph, Resolution},
    ignored,
    lock::Lock,
    manifest::Manifest,
    outline, patches,
    paths::{LOCK_FILE, MANIFEST_FILE, README_FILES, join},
    profile::Profiles,
    rules::Rules,
    schema::lock::LockFile,
    units,
    workspace::Workspace,
};

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Request {
    pub target: Option<Platform>,
    /// The directory of the workspace in the source.
    pub directory: String,
    pub rules: u32,
    /// The version of the compiler.
    pub version: Option<String>,
    /// Link the `cdylib` of one package, as Cargo would in that package's directory.
    pub modules: bool,
    /// Flags that precede those of the configuration.
    pub rustflags: Vec<String>,
    /// Follow `cargo install --locked`, which ignores a crate's configuration, its lints, and the
    /// dependencies of its tests.
    pub published: bool,
    #[serde(flatten)]
    pub options: Options,
}

impl Request {
    /// Returns an outline as the rules of this request see it.
    pub(crate) fn view<'o>(&self, outline: &'o Outline) -> Cow<'o, Outline> {
        match Rules(self.rules).follow_origins() {
            true => Cow::Owned(outline.following_symlinks()),
            false => Cow::Borrowed(outline),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Planned {
    #[serde(flatten)]
    pub plan: Plan,
    pub target: Platform,
    pub modules: bool,
    pub lto: bool,
    /// `true` if the linked files keep debug information.
    pub debug: bool,
    pub opt_level: String,
    pub rustflags: Vec<String>,
    /// The features of the processor.
    pub features: BTreeSet<String>,
    /// The packages that are compiled.
    pub used: Vec<Locked>,
    /// The table `[package]`, the directory and the documents of the first selected package.
    pub manifest: Value,
    pub directory: String,
    pub documents: BTreeMap<&'static str, String>,
    #[serde(skip)]
    pub warnings: BTreeSet<String>,
}

/// Like [`crate::plan`], under the rules and with the further settings of a request.
pub fn plan(
    outline: &Outline,
    request: &Request,
    fetch: &mut dyn FnMut(&Locked) -> Option<Outline>,
) -> Result<Planned> {
    let &Request { ref options, modules, published, .. } = request;
    let rules = Rules(request.rules);
    rules.check_known()?;

    let is_exact = rules.follow_origins();
    let outline = &*request.view(outline);
    let workspace = Workspace::read(outline, &request.directory)?;
    let selected = workspace.selected(&options.packages)?;
    let first = selected.first();
    let directory = first.map(|package| package.directory.clone()).unwrap_or_default();
    let config = if rules.follow_config() && !published {
        Config::read(outline, if modules { &directory } else { &workspace.directory })?
    } else {
        Config::default()
    };

    let target = request.target.or(config.target()).unwrap_or_default();
    let destination = config.destination(target, &request.rustflags, rules);
    if rules.follow_all_conditions() {
        checks::processor_is_supported(&destination)?;
    }
    let profile = options.profile.as_deref().unwrap_or("release");
    let profiles = Profiles::new(&workspace.root, &config, profile, &destination.flags, rules)?;
    let lock = Lock::read(&workspace, is_exact.then(|| patches::read(&workspace, &config)))?;
    if is_exact && !published {
        check_workspace(&workspace, &lock, &config, profile, rules)?;
    }

    let resolution = Resolution { workspace: &workspace, options, rules, is_published: published };
    let graph = Graph::resolve(destination, lock, resolution, fetch)?;
    let lto = rules.follow_config() && !options.tests && profiles.has_lto();
    let variables = config.variables();
    let choices = units::Choices {
        tests: options.tests,
        modules,
        lto,
        is_published: published,
        rules,
        variables,
    };
    let mut plan = units::plan(&graph, &profiles, &choices)?;
    if is_exact {
        checks::names_are_unique(&graph, &plan)?;
        let version = request.version.as_deref().unwrap_or_default();
        checks::compiler_suffices(&graph, &plan, version, published)?;
    }

    let mut warnings = BTreeSet::new();
    if rules.follow_config() {
        add_named_files(outline, &graph, &choices.variables, &mut plan);
        add_variables(outline, &graph, &mut plan);
        // Nobody but its author can change a published crate.
        if !published {
            warnings = ignored_settings(request, &workspace, &selected, &config, &graph);
            warnings.extend(profiles.ignored(&graph.lock, target));
        }
    }

    let last_root = plan.roots.iter().map(|root| &plan.units[*root]).rfind(|unit| !unit.is_host);
    let used = BTreeSet::from_iter(plan.units.iter().map(|unit| unit.package));
    Ok(Planned {
        target,
        modules,
        lto,
        debug: last_root.is_some_and(|unit| unit.ldflags.is_empty()),
        opt_level: last_root.map_or("0".into(), |unit| unit.opt_level.clone()),
        rustflags: graph.target.flags.words,
        features: graph.target.features,
        used: used.into_iter().map(|position| graph.lock.packages[position].clone()).collect(),
        manifest: first.map(Manifest::package_json).unwrap_or_default(),
        documents: first.map(|package| package.documents.clone()).unwrap_or_default(),
        directory,
        warnings,
        plan,
    })
}

/// Fails where `cargo build --locked` does before it resolves any features.
fn check_workspace(
    workspace: &Workspace<'_>,
    lock: &Lock,
    config: &Config,
    profile: &str,
    rules: Rules,
) -> Result<()> {
    checks::lock_is_current(workspace, lock)?;
    if rules.follow_addresses() {
        checks::replacements_have_patches(lock)?;
    }

    // Cargo also checks the profiles that it does not use.
    let declared = workspace.root.profiles.keys().map(String::as_str);
    for name in declared.chain(["dev", "release", profile]) {
        Profiles::new(&workspace.root, config, name, &Flags::default(), rules)?
            .check_specs(lock)?;
    }
    Ok(())
}

/// Returns a warning for each setting outside the profiles that a plan does not follow.
fn ignored_settings(
    request: &Request,
    workspace: &Workspace<'_>,
    selected: &[Manifest],
    config: &Config,
    graph: &Graph,
) -> BTreeSet<String> {
    let rules = Rules(request.rules);
    let version = request.version.as_deref().unwrap_or_default();

    let mut warnings = BTreeSet::from_iter(ignored::in_manifest(workspace, rules));
    warnings.extend(ignored::in_config(config, &graph.target, rules.follow_origins()));
    for package in selected {
        warnings.extend(ignored::in_directory(
            workspace.outline,
            config,
            &package.directory,
            version,
        ));
    }
    warnings.extend(ignored::in_packages(workspace, graph));
    warnings.extend(ignored::in_native_targets(graph));
    warnings
}

/// Gives each package of the workspace the files outside its directory that it may read.
fn add_named_files(
    outline: &Outline,
    graph: &Graph,
    variables: &BTreeMap<String, String>,
    plan: &mut Plan,
) {
    for (key, node) in graph.local_nodes() {
        let manifest = &node.manifest;
        if manifest.directory.is_empty() {
            continue;
        }
        let mut paths = outline.named_outside(&manifest.directory);
        paths.extend(manifest.documents.values().cloned());
        paths.insert(MANIFEST_FILE.into());
        let in_variables = variables.values().filter_map(|value| value.strip_prefix("/in/src"));
        paths.extend(in_variables.map(String::from));
        let in_source = paths.iter().filter(|path| !path.starts_with(".."));
        let patterns = in_source.map(|path| join(path, "**"));
        plan.packages[key.package].files = manifest.files.iter().cloned().chain(patterns).collect();
    }
}

/// Sets the variables of Cargo that the first rules lack.
fn add_variables(outline: &Outline, graph: &Graph, plan: &mut Plan) {
    for (key, node) in graph.local_nodes() {
        let manifest = &node.manifest;
        let readme = README_FILES.into_iter().find(|name| {
            manifest.has_usual_readme() && outline.has(&join(&manifest.directory, name))
        });
        for unit in plan.units.iter_mut().filter(|unit| unit.package == key.package) {
            if let Some(readme) = readme {
                unit.env.insert("CARGO_PKG_README".into(), readme.into());
            }
            // Without this, the macros of CosmWasm export nothing.
            if graph.roots.contains(key) {
                unit.env.insert("CARGO_PRIMARY_PACKAGE".into(), "1".into());
            }
        }
    }
}

/// Returns the version of a package in the text of a lock file.
pub fn locked_version(lock: &str, name: &str) -> Option<String> {
    outline::parse::<LockFile>(lock).ok()?.version(name)
}

/// Adds a lock file to an outline that has none. Returns `true` if `read` has provided one.
pub fn supply_lock(
    outline: &mut Outline,
    request: &Request,
    read: impl FnOnce(&str) -> Option<String>,
) -> bool {
    let path = join(&request.directory, LOCK_FILE);
    if request.view(outline).has(&path) {
        return false;
    }
    let Some(text) = read(&path) else { return false };
    outline.insert(&path, text);
    true
}
