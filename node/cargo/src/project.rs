//! Plans a workspace with its own configuration, as programs or as modules.
//!
//! A project must keep its derivations in all later releases. A change that alters any plan
//! therefore needs a new number for [`Request::rules`], which the pinned package set chooses.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    Error, Locked, Options, Outline, Plan, Platform, Result,
    config::Config,
    graph::{Graph, Node},
    ignored,
    outline::{LOCK_FILE, MANIFEST_FILE, README_FILES, elements, join},
    profile::Profiles,
    units,
    workspace::Workspace,
};

/// The newest rules. From 2 on, a plan follows Cargo's configuration and `lto`, and a package gets
/// the files outside its directory that it names.
const RULES: u32 = 2;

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
    #[serde(flatten)]
    pub options: Options,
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

pub fn plan(
    outline: &Outline,
    request: &Request,
    fetch: &mut dyn FnMut(&Locked) -> Option<Outline>,
) -> Result<Planned> {
    let Request { options, rules, modules, .. } = request;
    if *rules > RULES {
        let why = format!("the packages need the rules {rules}; upgrade Assize");
        return Err(Error::Invalid { file: "assize.lock".into(), why });
    }
    let workspace = Workspace::read(outline, &request.directory)?;
    let selected = workspace.selected(&options.packages)?;
    let first = selected.first();
    let directory = first.map(|it| it.directory.clone()).unwrap_or_default();
    let config = match rules {
        ..2 => Config::default(),
        _ => Config::read(outline, if *modules { &directory } else { &workspace.directory })?,
    };
    let target = request.target.or(config.target()).unwrap_or_default();
    let destination = config.destination(target, &request.rustflags);
    let profile = options.profile.as_deref().unwrap_or("release");
    let profiles = Profiles::new(&workspace.root, &config, profile, &destination.flags)?;
    let graph = Graph::resolve(destination, &workspace, options, fetch)?;
    let lto = *rules >= 2 && !options.tests && profiles.has_lto();
    let variables = config.variables();
    let wishes = units::Wishes { tests: options.tests, modules: *modules, lto, variables };
    let mut plan = units::plan(&graph, &profiles, &wishes)?;
    let mut warnings = BTreeSet::new();
    if *rules >= 2 {
        add_named_files(outline, &graph, &wishes.variables, &mut plan);
        add_variables(outline, &graph, &mut plan);
        warnings.extend([profiles.ignored(), ignored::in_manifest(&workspace.root)].concat());
        warnings.extend(ignored::in_config(&config, &graph.target));
        let version = request.version.as_deref().unwrap_or_default();
        for package in &selected {
            warnings.extend(ignored::in_directory(outline, &config, &package.directory, version));
        }
    }
    let last = plan.roots.iter().map(|it| &plan.units[*it]).rfind(|it| !it.is_host);
    let used = BTreeSet::from_iter(plan.units.iter().map(|it| it.package));
    Ok(Planned {
        target,
        modules: *modules,
        lto,
        debug: last.is_some_and(|it| it.ldflags.is_empty()),
        opt_level: last.map_or("0".into(), |it| it.opt_level.clone()),
        rustflags: graph.target.flags.0,
        features: graph.target.features,
        used: used.into_iter().map(|it| graph.lock.0[it].clone()).collect(),
        manifest: first.map(|it| it.package.clone()).unwrap_or_default(),
        documents: first.map(|it| it.documents.clone()).unwrap_or_default(),
        directory,
        warnings,
        plan,
    })
}

/// Gives each package of the workspace the files outside its directory that it may read.
fn add_named_files(
    workspace: &Outline,
    graph: &Graph,
    variables: &BTreeMap<String, String>,
    plan: &mut Plan,
) {
    for (key, node) in &graph.nodes {
        let package = &mut plan.packages[key.package];
        if package.locked.source.is_none() && !node.manifest.directory.is_empty() {
            let mut paths = workspace.named_outside(&node.manifest.directory);
            paths.extend(node.manifest.documents.values().cloned().chain([MANIFEST_FILE.into()]));
            paths.extend(
                variables.values().filter_map(|it| Some(it.strip_prefix("/in/src")?.into())),
            );
            let patterns = paths.iter().filter(|it| !it.starts_with("..")).map(|it| join(it, "**"));
            package.files = node.manifest.files.iter().cloned().chain(patterns).collect();
        }
    }
}

/// Sets the variables of Cargo that the first rules lack.
fn add_variables(workspace: &Outline, graph: &Graph, plan: &mut Plan) {
    let own = graph.nodes.iter().filter(|(key, _)| graph.lock.0[key.package].source.is_none());
    for (key, Node { manifest, .. }) in own {
        let readme = README_FILES.into_iter().find(|it| {
            manifest.package.get("readme").is_none_or(|given| given == true)
                && workspace.has(&join(&manifest.directory, it))
        });
        // Without this, the macros of CosmWasm export nothing.
        let primary = graph.roots.contains(key).then_some("1");
        for unit in plan.units.iter_mut().filter(|it| it.package == key.package) {
            for (name, value) in [("CARGO_PKG_README", readme), ("CARGO_PRIMARY_PACKAGE", primary)]
            {
                unit.env.extend(value.map(|it| (name.into(), it.into())));
            }
        }
    }
}

/// Returns the version of a package in the text of a lock file.
pub fn locked_version(lock: &str, name: &str) -> Option<String> {
    let lock = crate::parse_toml(lock).ok()?;
    Some(elements(&lock["package"]).find(|it| it["name"] == name)?["version"].as_str()?.into())
}

/// Adds a lock file to an outline that has none. Returns `true` if `read` has provided one.
pub fn supply_lock(
    outline: &mut Outline,
    request: &Request,
    read: impl FnOnce(&str) -> Option<String>,
) -> bool {
    let path = join(&request.directory, LOCK_FILE);
    !outline.has(&path) && read(&path).map(|it| outline.insert(&path, it)).is_some()
}
