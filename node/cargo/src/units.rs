//! Turns the targets of packages into compilations. A unit mentions nothing but its own package and
//! its dependencies, so that different projects share it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Error, Kind, Package, Plan, Result, Unit,
    graph::{Graph, Key},
    manifest::{Phase, Target},
    platform::{Destination, Platform},
    profile::Profiles,
    rules::Rules,
    schema::profile::Profile,
};

const LIBRARIES: &[Kind] = &[Kind::Library, Kind::Macro];

/// The choices that apply to all units.
pub(crate) struct Choices {
    pub(crate) tests: bool,
    /// Link a `cdylib` instead of the programs. Its unit has the kind [`Kind::Program`].
    pub(crate) modules: bool,
    pub(crate) lto: bool,
    pub(crate) is_published: bool,
    pub(crate) rules: Rules,
    pub(crate) variables: BTreeMap<String, String>,
}

/// The identity of a unit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct UnitKey {
    node: Key,
    /// The position of the target in its manifest.
    target: usize,
    /// `true` for the unit of the tests in the target.
    is_test: bool,
}

enum Progress {
    /// The dependencies of the unit are being planned.
    Begun,
    /// The unit has this position in the plan.
    Done(usize),
}

struct Planner<'p> {
    choices: &'p Choices,
    graph: &'p Graph,
    profiles: &'p Profiles<'p>,
    plan: Plan,
    progress: BTreeMap<UnitKey, Progress>,
}

pub(crate) fn plan(graph: &Graph, profiles: &Profiles<'_>, choices: &Choices) -> Result<Plan> {
    let mut plan = Plan::default();
    for locked in &graph.lock.packages {
        plan.packages.push(Package { locked: locked.clone(), files: Vec::new() });
    }
    for (key, node) in graph.local_nodes() {
        plan.packages[key.package].files.clone_from(&node.manifest.files);
    }
    let mut planner = Planner { choices, graph, profiles, plan, progress: BTreeMap::new() };
    for &key in &graph.roots {
        for (position, target) in graph.nodes[&key].manifest.targets.iter().enumerate() {
            if planner.is_root(key, target) {
                let wanted = UnitKey { node: key, target: position, is_test: choices.tests };
                let unit = planner.unit(wanted)?;
                planner.plan.roots.push(unit);
            }
        }
    }
    Ok(planner.plan)
}

impl Planner<'_> {
    /// Returns `true` if a target of a selected package is built for its own sake.
    fn is_root(&self, key: Key, target: &Target) -> bool {
        let is_wanted = match target.kind {
            Kind::Script => false,
            _ if self.choices.tests => !target.table.test.is_false(),
            kind if self.is_module(key) => kind == Kind::Library,
            kind if self.choices.modules => {
                kind == Kind::Program && !self.graph.target.platform.has_wasi()
            }
            kind => kind != Kind::Test,
        };
        let node = &self.graph.nodes[&key];
        let required = &target.table.required_features;
        is_wanted && required.iter().all(|feature| self.graph.has_feature(node, feature))
    }

    /// Returns `true` if the library of a package is linked as a `cdylib`.
    fn is_module(&self, key: Key) -> bool {
        self.choices.modules
            && self.graph.roots.contains(&key)
            && self.graph.nodes[&key].manifest.has_cdylib()
    }

    /// Returns the flags for the platform.
    fn destination_flags(&self, kind: Kind, is_host: bool) -> Vec<String> {
        let Destination { platform, flags, .. } = self.graph.destination(is_host);
        let target =
            (*platform != Platform::HOST).then(|| format!("--target={}", platform.triple()));
        let lto = (self.choices.lto && kind == Kind::Program && !is_host).then(|| "-Clto".into());
        let panic =
            (platform.is_native() && self.profiles.aborts()).then(|| "-Cpanic=abort".into());
        target.into_iter().chain(lto).chain(panic).chain(flags.words.clone()).collect()
    }

    /// Returns the position of a unit, and plans the unit if it is new.
    fn unit(&mut self, wanted: UnitKey) -> Result<usize> {
        let UnitKey { node, target, is_test } = wanted;
        match self.progress.get(&wanted) {
            Some(Progress::Done(position)) => return Ok(*position),
            Some(Progress::Begun) => {
                return Err(Error::Cycle(self.graph.locked(node).name.clone()));
            }
            None => {}
        }
        self.progress.insert(wanted, Progress::Begun);
        let unit = self.create(node, &self.graph.nodes[&node].manifest.targets[target], is_test)?;
        let position = self.plan.units.len();
        self.plan.units.push(unit);
        self.progress.insert(wanted, Progress::Done(position));
        Ok(position)
    }

    /// Returns the position of the unit for a package's first target of one of these kinds.
    fn first_unit(&mut self, node: Key, kinds: &[Kind]) -> Result<Option<usize>> {
        let target = self.graph.nodes[&node].manifest.find(kinds);
        target.map(|target| self.unit(UnitKey { node, target, is_test: false })).transpose()
    }

    /// Returns the libraries that a target can name.
    fn externs(&mut self, key: Key, kind: Kind, is_test: bool) -> Result<BTreeMap<String, usize>> {
        let node = &self.graph.nodes[&key];
        let mut externs = BTreeMap::new();
        for (position, child) in &node.dependencies {
            let dependency = &node.manifest.dependencies[*position];
            let is_used = match dependency.phase {
                Phase::Build => kind == Kind::Script,
                Phase::Normal => kind != Kind::Script,
                Phase::Development => is_test,
            };
            if is_used && let Some(unit) = self.first_unit(*child, LIBRARIES)? {
                let is_renamed = dependency.name != dependency.package;
                let name = if is_renamed { &dependency.name } else { &self.plan.units[unit].name };
                externs.insert(name.replace('-', "_"), unit);
            }
        }
        if matches!(kind, Kind::Program | Kind::Test)
            && let Some(library) = self.first_unit(key, LIBRARIES)?
        {
            externs.insert(self.plan.units[library].name.clone(), library);
        }
        Ok(externs)
    }

    /// Returns the flags that select a crate and its language.
    fn source_flags(&self, key: Key, target: &Target, is_test: bool) -> Vec<String> {
        let node = &self.graph.nodes[&key];
        let locked = self.graph.locked(key);
        let edition = target.table.edition.as_str().or(node.manifest.package.edition.as_str());
        let mode = match target.kind {
            _ if is_test && target.table.harness.is_false() => "--cfg=test",
            _ if is_test => "--test",
            Kind::Library if self.is_module(key) => "--crate-type=cdylib",
            Kind::Library => "--crate-type=lib",
            Kind::Macro => "--crate-type=proc-macro",
            Kind::Script | Kind::Program | Kind::Test => "--crate-type=bin",
        };
        let shown = locked.source.as_ref().map(|_| format!("{}-{}", locked.name, locked.version));
        let mut flags = vec![
            format!("/in/src/{}", target.path),
            format!("--crate-name={}", target.name.replace('-', "_")),
            format!("--edition={}", edition.unwrap_or("2015")),
            format!("--remap-path-prefix=/in/src={}", shown.unwrap_or_default()),
            mode.into(),
        ];
        if locked.source.is_some() || self.choices.is_published {
            flags.push("--cap-lints=allow".into());
        } else {
            flags.extend(node.manifest.lints.clone());
        }
        if target.kind == Kind::Macro {
            flags.push("--extern=proc_macro".into());
        }
        flags.extend(node.features.iter().map(|feature| format!("--cfg=feature=\"{feature}\"")));
        flags
    }

    fn create(&mut self, key: Key, target: &Target, is_test: bool) -> Result<Unit> {
        let manifest = &self.graph.nodes[&key].manifest;
        let locked = self.graph.locked(key);
        let is_script = target.kind == Kind::Script;
        let is_host = key.is_host || is_script;
        let profile = self.profiles.for_package(manifest, locked, is_host);
        let crate_name = target.name.replace('-', "_");
        let kind = match target.kind {
            _ if is_test => Kind::Test,
            Kind::Library if self.is_module(key) => Kind::Program,
            other => other,
        };

        let mut flags = [self.source_flags(key, target, is_test), profile.flags()].concat();
        flags.extend(self.destination_flags(kind, is_host));
        let mut needs = BTreeSet::new();
        for (name, position) in self.externs(key, target.kind, is_test)? {
            let Unit { id, kind, needs: further, .. } = &self.plan.units[position];
            flags.push(format!("--extern={name}=/in/{id}/lib{id}.rmeta"));
            // A macro has already been linked with its dependencies.
            needs.extend(further.iter().filter(|_| *kind != Kind::Macro).chain([&position]));
        }
        let mut needs = Vec::from_iter(needs);
        // Positions differ between projects, so the flags follow the order of the ids.
        needs.sort_by_key(|position: &usize| &self.plan.units[*position].id);
        let origin = locked.hash.as_deref().or(locked.source.as_deref()).unwrap_or_default();
        let identity = format!("{origin} {} {is_host} {}", locked.version, flags.join(" "));
        let hash = format!("{:.16}", blake3::hash(identity.as_bytes()).to_hex());
        flags.extend([format!("-Cmetadata={hash}"), format!("-Cextra-filename=-{hash}")]);
        for position in &needs {
            flags.push(format!("-Ldependency=/in/{}", self.plan.units[*position].id));
        }

        let mut env = self.choices.variables.clone();
        env.extend(manifest.variables());
        env.insert("CARGO_CRATE_NAME".into(), crate_name.clone());
        if target.kind == Kind::Program {
            env.insert("CARGO_BIN_NAME".into(), target.name.clone());
        } else if target.kind == Kind::Test {
            env.insert("CARGO_TARGET_TMPDIR".into(), "/tmp".into());
        }
        let script = if is_script { None } else { self.first_unit(key, &[Kind::Script])? };
        let mut script_settings = Vec::new();
        if script.is_some() {
            // The scripts of dependent packages may read the generated files.
            let is_kept = manifest.links().is_some() && kind == Kind::Library;
            let directory = if is_kept { "/out/script" } else { "/build/script" };
            env.insert("OUT_DIR".into(), directory.into());
            script_settings = self.script_settings(key, &profile)?;
        }
        Ok(Unit {
            id: format!("{crate_name}-{hash}"),
            name: target.name.clone(),
            package: key.package,
            kind,
            is_host,
            flags,
            env,
            opt_level: profile.opt_level.as_str().into(),
            ldflags: profile.ldflags(),
            needs,
            script,
            script_settings,
        })
    }

    /// Returns the value of [`Unit::script_settings`].
    fn script_settings(&mut self, key: Key, profile: &Profile) -> Result<Vec<String>> {
        let node = &self.graph.nodes[&key];
        let destination = self.graph.destination(key.is_host);
        let mut variables = destination.variables();
        let mut set = |name: &str, value: &str| variables.insert(name.into(), value.into());
        set("TARGET", &destination.platform.triple());
        set("HOST", &Platform::HOST.triple());
        set("NUM_JOBS", "1");
        if self.choices.rules.follow_all_conditions() {
            set("RUSTDOC", "rustdoc");
        }
        set("CARGO_ENCODED_RUSTFLAGS", &destination.flags.words.join("\x1f"));
        set("PROFILE", self.profiles.base.variable());
        set("OPT_LEVEL", profile.opt_level.as_str());
        set("DEBUG", &(profile.debuginfo() != "0").to_string());
        set("CARGO_CFG_FEATURE", &Vec::from_iter(node.features.clone()).join(","));
        if profile.debug_assertions.as_str() == "true" {
            set("CARGO_CFG_DEBUG_ASSERTIONS", "");
        }
        if let Some(links) = node.manifest.links() {
            set("CARGO_MANIFEST_LINKS", links);
        }
        for feature in &node.features {
            set(&format!("CARGO_FEATURE_{}", feature.to_uppercase().replace('-', "_")), "1");
        }
        let mut settings: Vec<_> =
            variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
        for (position, child) in &node.dependencies {
            if node.manifest.dependencies[*position].phase == Phase::Normal
                && self.graph.nodes[child].manifest.links().is_some()
                && let Some(library) = self.first_unit(*child, LIBRARIES)?
            {
                settings.push(format!("/in/{}", self.plan.units[library].id));
            }
        }
        Ok(settings)
    }
}
