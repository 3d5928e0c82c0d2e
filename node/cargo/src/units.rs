//! Turns the targets of packages into compilations. A unit mentions nothing but its own package and
//! its dependencies, so that different projects share it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Error, Kind, Package, Plan, Result, Unit,
    graph::{Graph, Key},
    manifest::{Phase, Target, variable},
    outline::strings,
    platform::{Destination, Platform},
    profile::{Profile, Profiles},
};

const LIBRARIES: &[Kind] = &[Kind::Library, Kind::Macro];

/// The choices that apply to all units.
pub(crate) struct Wishes {
    pub(crate) tests: bool,
    /// Link a `cdylib` instead of the programs. Its unit has the kind [`Kind::Program`].
    pub(crate) modules: bool,
    pub(crate) lto: bool,
    pub(crate) variables: BTreeMap<String, String>,
}

struct Planner<'p> {
    wishes: &'p Wishes,
    graph: &'p Graph,
    profiles: &'p Profiles,
    plan: Plan,
    /// The unit of each target and of its tests. `None` while its dependencies are being planned.
    planned: BTreeMap<(Key, usize, bool), Option<usize>>,
}

pub(crate) fn plan(graph: &Graph, profiles: &Profiles, wishes: &Wishes) -> Result<Plan> {
    let tests = wishes.tests;
    let mut plan = Plan::default();
    plan.packages
        .extend(graph.lock.0.iter().map(|it| Package { locked: it.clone(), files: vec![] }));
    for (key, node) in
        graph.nodes.iter().filter(|(key, _)| graph.lock.0[key.package].source.is_none())
    {
        plan.packages[key.package].files.clone_from(&node.manifest.files);
    }
    let mut planner = Planner { wishes, graph, profiles, plan, planned: BTreeMap::new() };
    for key in &graph.roots {
        let node = &graph.nodes[key];
        for (position, Target { kind, table, .. }) in node.manifest.targets.iter().enumerate() {
            let is_wanted = match kind {
                _ if tests => table["test"] != false,
                _ if planner.is_module(*key) => *kind == Kind::Library,
                _ if wishes.modules => *kind == Kind::Program && !graph.target.platform.has_wasi(),
                _ => *kind != Kind::Test,
            };
            let has_features =
                strings(&table["required-features"]).iter().all(|it| graph.has_feature(node, it));
            if is_wanted && has_features && *kind != Kind::Script {
                let unit = planner.unit(*key, position, tests)?;
                planner.plan.roots.push(unit);
            }
        }
    }
    Ok(planner.plan)
}

impl Planner<'_> {
    fn is_module(&self, key: Key) -> bool {
        self.wishes.modules
            && self.graph.roots.contains(&key)
            && self.graph.nodes[&key].manifest.has_cdylib()
    }

    /// Returns the flags for the platform.
    fn destination_flags(&self, kind: Kind, is_host: bool) -> Vec<String> {
        let Destination { platform, flags, .. } = self.graph.destination(is_host);
        let target =
            (*platform != Platform::HOST).then(|| format!("--target={}", platform.triple()));
        let lto = (self.wishes.lto && kind == Kind::Program && !is_host).then(|| "-Clto".into());
        target.into_iter().chain(lto).chain(flags.0.clone()).collect()
    }

    /// Returns the position of the unit for a target, or for the tests in it.
    fn unit(&mut self, key: Key, target: usize, is_test: bool) -> Result<usize> {
        if let Some(known) = self.planned.get(&(key, target, is_test)) {
            return known.ok_or_else(|| Error::Cycle(self.graph.lock.0[key.package].name.clone()));
        }
        self.planned.insert((key, target, is_test), None);
        let unit = self.create(key, &self.graph.nodes[&key].manifest.targets[target], is_test)?;
        self.planned.insert((key, target, is_test), Some(self.plan.units.len()));
        self.plan.units.push(unit);
        Ok(self.plan.units.len() - 1)
    }

    fn first(&mut self, key: Key, kinds: &[Kind]) -> Result<Option<usize>> {
        self.graph.nodes[&key].manifest.find(kinds).map(|it| self.unit(key, it, false)).transpose()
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
            if is_used && let Some(unit) = self.first(*child, LIBRARIES)? {
                let is_renamed = dependency.name != dependency.package;
                let name = if is_renamed { &dependency.name } else { &self.plan.units[unit].name };
                externs.insert(name.replace('-', "_"), unit);
            }
        }
        if matches!(kind, Kind::Program | Kind::Test) {
            externs.extend(
                self.first(key, LIBRARIES)?.map(|it| (self.plan.units[it].name.clone(), it)),
            );
        }
        Ok(externs)
    }

    /// Returns the flags that select a crate and its language.
    fn source_flags(&self, key: Key, target: &Target, is_test: bool) -> Vec<String> {
        let node = &self.graph.nodes[&key];
        let locked = &self.graph.lock.0[key.package];
        let edition =
            target.table["edition"].as_str().or(node.manifest.package["edition"].as_str());
        let mode = match target.kind {
            _ if is_test && target.table["harness"] == false => "--cfg=test",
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
        match locked.source {
            Some(_) => flags.push("--cap-lints=allow".into()),
            None => flags.extend(node.manifest.lints.clone()),
        }
        flags.extend((target.kind == Kind::Macro).then(|| "--extern=proc_macro".into()));
        flags.extend(node.features.iter().map(|feature| format!("--cfg=feature=\"{feature}\"")));
        flags
    }

    fn create(&mut self, key: Key, target: &Target, is_test: bool) -> Result<Unit> {
        let manifest = &self.graph.nodes[&key].manifest;
        let locked = &self.graph.lock.0[key.package];
        let is_script = target.kind == Kind::Script;
        let is_host = key.is_host || is_script;
        let profile = self.profiles.of(manifest, is_host);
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
        needs.sort_by_key(|position: &usize| &self.plan.units[*position].id);
        let origin = locked.hash.as_deref().or(locked.source.as_deref()).unwrap_or_default();
        let identity = format!("{origin} {} {is_host} {}", locked.version, flags.join(" "));
        let hash = format!("{:.16}", blake3::hash(identity.as_bytes()).to_hex());
        flags.extend([format!("-Cmetadata={hash}"), format!("-Cextra-filename=-{hash}")]);
        flags
            .extend(needs.iter().map(|it| format!("-Ldependency=/in/{}", self.plan.units[*it].id)));

        let mut env = self.wishes.variables.clone();
        env.extend(manifest.variables());
        env.insert("CARGO_CRATE_NAME".into(), crate_name.clone());
        env.extend(
            (target.kind == Kind::Program).then(|| ("CARGO_BIN_NAME".into(), target.name.clone())),
        );
        env.extend(
            (target.kind == Kind::Test).then(|| ("CARGO_TARGET_TMPDIR".into(), "/tmp".into())),
        );
        let script = if is_script { None } else { self.first(key, &[Kind::Script])? };
        let mut script_settings = Vec::new();
        if script.is_some() {
            // The scripts of dependent packages may read the generated files.
            let is_kept = manifest.package["links"].is_string() && kind == Kind::Library;
            env.insert(
                "OUT_DIR".into(),
                if is_kept { "/out/script" } else { "/build/script" }.into(),
            );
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
            opt_level: profile.get("opt-level"),
            ldflags: profile.ldflags(),
            needs,
            script,
            script_settings,
        })
    }

    fn script_settings(&mut self, key: Key, profile: &Profile) -> Result<Vec<String>> {
        let node = &self.graph.nodes[&key];
        let destination = self.graph.destination(key.is_host);
        let mut variables = destination.variables();
        let mut set = |name: &str, value: &str| variables.insert(name.into(), value.into());
        set("TARGET", &destination.platform.triple());
        set("HOST", &Platform::HOST.triple());
        set("NUM_JOBS", "1");
        set("CARGO_ENCODED_RUSTFLAGS", &destination.flags.0.join("\x1f"));
        set("PROFILE", self.profiles.base);
        set("OPT_LEVEL", &profile.get("opt-level"));
        set("DEBUG", &(profile.debuginfo() != "0").to_string());
        set("CARGO_CFG_FEATURE", &Vec::from_iter(node.features.clone()).join(","));
        if profile.get("debug-assertions") == "true" {
            set("CARGO_CFG_DEBUG_ASSERTIONS", "");
        }
        if let Some(links) = node.manifest.package["links"].as_str() {
            set("CARGO_MANIFEST_LINKS", links);
        }
        for feature in &node.features {
            set(&variable("CARGO_FEATURE", feature), "1");
        }
        let mut settings: Vec<_> =
            variables.iter().map(|(name, it)| format!("{name}={it}")).collect();
        for (position, child) in &node.dependencies {
            if node.manifest.dependencies[*position].phase == Phase::Normal
                && self.graph.nodes[child].manifest.package["links"].is_string()
            {
                settings.extend(
                    self.first(*child, LIBRARIES)?
                        .map(|it| format!("/in/{}", self.plan.units[it].id)),
                );
            }
        }
        Ok(settings)
    }
}
