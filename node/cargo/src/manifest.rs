//! `Cargo.toml`, with inherited values filled in and targets discovered.

use std::collections::BTreeMap;

use cargo_platform::Platform as Condition;
use serde_json::Value;

use crate::{
    Error, Kind, Outline, Result,
    outline::{MANIFEST_FILE, ancestors, directory_of, elements, entries, join, strings},
};

/// Files next to a manifest that change often, but that no compilation reads.
const UNUSED_FILES: [&str; 3] = ["Cargo.lock", "assize.lock", "build.jsonnet"];

pub(crate) struct Manifest {
    pub(crate) directory: String,
    /// `false` for a patch, an excluded package, and a package from elsewhere.
    pub(crate) is_member: bool,
    /// The `[package]` table.
    pub(crate) package: Value,
    /// The paths in `readme` and `license-file`, relative to the workspace.
    pub(crate) documents: BTreeMap<&'static str, String>,
    pub(crate) dependencies: Vec<Dependency>,
    /// The directories of the path dependencies for all platforms.
    pub(crate) paths: Vec<String>,
    pub(crate) features: BTreeMap<String, Vec<String>>,
    pub(crate) targets: Vec<Target>,
    /// The flags for the `[lints.rust]` table.
    pub(crate) lints: Vec<String>,
    /// The patterns that select the files of the package.
    pub(crate) files: Vec<String>,
}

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
    pub(crate) is_git: bool,
    pub(crate) is_optional: bool,
    /// The requested features, including `default`.
    pub(crate) features: Vec<String>,
}

pub(crate) struct Target {
    pub(crate) kind: Kind,
    pub(crate) name: String,
    /// The root of the crate, relative to the workspace.
    pub(crate) path: String,
    /// The table that declares the target, or null.
    pub(crate) table: Value,
}

/// Returns a field that may also be spelled with underscores.
fn field<'v>(table: &'v Value, key: &str) -> &'v Value {
    table.get(key).unwrap_or(&table[key.replace('-', "_")])
}

fn inherit<'v>(own: &'v Value, shared: &'v Value) -> &'v Value {
    if own["workspace"] == true { shared } else { own }
}

impl Manifest {
    pub(crate) fn read(outline: &Outline, directory: &str) -> Result<Self> {
        let file = join(directory, MANIFEST_FILE);
        let toml = outline.toml(&file)?;
        let invalid = |why| Error::Invalid { file: file.clone(), why };
        if !toml["package"]["name"].is_string() {
            return Err(invalid("`package.name` is missing".into()));
        }
        // The source can have several workspaces, such as one in a submodule.
        let above = ancestors(directory)
            .skip(1)
            .filter_map(|at| Some((at, outline.toml(&join(at, MANIFEST_FILE)).ok()?)));
        let tables = above.map(|(at, manifest)| (at, manifest["workspace"].clone()));
        let mut tables = [(directory, toml["workspace"].clone())].into_iter().chain(tables);
        let (top, ref workspace) = tables.find(|(_, table)| table.is_object()).unwrap_or_default();
        let documents = ["readme", "license-file"].into_iter().filter_map(|key| {
            let own = &toml["package"][key];
            let base = if own.is_object() { top } else { directory };
            Some((key, join(base, inherit(own, &workspace["package"][key]).as_str()?)))
        });
        let package = entries(&toml["package"])
            .map(|(key, value)| (key.clone(), inherit(value, &workspace["package"][key]).clone()));
        let mut manifest = Self {
            directory: directory.into(),
            is_member: false,
            package: package.collect(),
            documents: documents.collect(),
            dependencies: Vec::new(),
            paths: Vec::new(),
            features: entries(&toml["features"])
                .map(|(name, it)| (name.clone(), strings(it)))
                .collect(),
            targets: Vec::new(),
            lints: lints(&inherit(&toml["lints"], &workspace["lints"])["rust"]),
            files: Vec::new(),
        };
        manifest.package["version"] = manifest.version().into();
        manifest.add_dependencies(&toml, (top, workspace), None);
        for (condition, table) in entries(&toml["target"]) {
            let condition = condition.parse::<Condition>().map_err(|e| invalid(e.to_string()))?;
            manifest.add_dependencies(table, (top, workspace), Some(&condition));
        }
        manifest.add_targets(outline, &toml);
        manifest.select_files(outline);
        Ok(manifest)
    }

    pub(crate) fn name(&self) -> &str {
        self.package["name"].as_str().unwrap_or_default()
    }

    pub(crate) fn version(&self) -> &str {
        self.package["version"].as_str().unwrap_or("0.0.0")
    }

    /// Returns the position of the first target of one of these kinds.
    pub(crate) fn find(&self, kinds: &[Kind]) -> Option<usize> {
        self.targets.iter().position(|target| kinds.contains(&target.kind))
    }

    pub(crate) fn has_cdylib(&self) -> bool {
        self.targets
            .iter()
            .any(|it| elements(field(&it.table, "crate-type")).any(|it| it == "cdylib"))
    }

    fn add_dependencies(
        &mut self,
        table: &Value,
        (top, workspace): (&str, &Value),
        condition: Option<&Condition>,
    ) {
        for (key, phase) in [
            ("dependencies", Phase::Normal),
            ("build-dependencies", Phase::Build),
            ("dev-dependencies", Phase::Development),
        ] {
            for (name, own) in entries(field(table, key)) {
                let origin = inherit(own, &workspace["dependencies"][name]);
                let base = if own["workspace"] == true { top } else { &self.directory };
                let mut features =
                    [strings(&origin["features"]), strings(&own["features"])].concat();
                if field(origin, "default-features") != false
                    || field(own, "default-features") == true
                {
                    features.push("default".into());
                }
                let is_optional = own["optional"] == true;
                let explicit = format!("dep:{name}");
                if is_optional && !self.features.values().flatten().any(|it| *it == explicit) {
                    self.features.entry(name.clone()).or_insert(vec![explicit]);
                }
                let path = origin["path"].as_str().map(|path| join(base, path));
                self.paths.extend(path.clone());
                self.dependencies.push(Dependency {
                    name: name.clone(),
                    package: origin["package"].as_str().unwrap_or(name).into(),
                    phase,
                    condition: condition.cloned(),
                    requirement: origin.as_str().or(origin["version"].as_str()).map(Into::into),
                    path,
                    is_git: origin["git"].is_string(),
                    is_optional,
                    features,
                });
            }
        }
    }

    fn add_target(&mut self, kind: Kind, name: &str, path: &str, table: &Value) {
        let name = table["name"].as_str().unwrap_or(name).to_owned();
        let path = join(&self.directory, table["path"].as_str().unwrap_or(path));
        if !self
            .targets
            .iter()
            .any(|it| it.kind == kind && (it.name == name || table.is_null() && it.path == path))
        {
            self.targets.push(Target { kind, name, path, table: table.clone() });
        }
    }

    fn add_targets(&mut self, outline: &Outline, toml: &Value) {
        let package = &toml["package"];
        let name = self.name().to_owned();
        let directory = self.directory.clone();
        let has = |path| outline.has(&join(&directory, path));

        let lib = &toml["lib"];
        if lib.is_object() || package["autolib"] != false && has("src/lib.rs") {
            let is_macro =
                field(lib, "proc-macro") == true || field(lib, "crate-type")[0] == "proc-macro";
            let kind = if is_macro { Kind::Macro } else { Kind::Library };
            self.add_target(kind, &name.replace('-', "_"), "src/lib.rs", lib);
        }
        let usual = (package["build"] != false && has("build.rs")).then_some("build.rs");
        if let Some(path) = package["build"].as_str().or(usual) {
            self.add_target(Kind::Script, "build-script-build", path, &Value::Null);
        }
        for (kind, key, place) in [(Kind::Program, "bin", "src/bin"), (Kind::Test, "test", "tests")]
        {
            let mut found = BTreeMap::new();
            if kind == Kind::Program && has("src/main.rs") {
                found.insert(name.as_str(), "src/main.rs".to_owned());
            }
            for path in outline.below(&join(&directory, place)) {
                let name = path.strip_suffix("/main.rs").or(path.strip_suffix(".rs"));
                found.extend(name.filter(|it| !it.contains('/')).map(|it| (it, join(place, path))));
            }
            for table in elements(&toml[key]) {
                let path = table["name"].as_str().and_then(|name| found.get(name));
                self.add_target(kind, &name, path.map_or("src/main.rs", String::as_str), table);
            }
            if package[format!("auto{key}s")] != false {
                found
                    .iter()
                    .for_each(|(name, path)| self.add_target(kind, name, path, &Value::Null));
            }
        }
    }

    /// Selects the directories of the manifest and of all targets, without other packages in them.
    fn select_files(&mut self, outline: &Outline) {
        let is_in = |path: &str, directory: &str| std::path::Path::new(path).starts_with(directory);
        self.files.push(join(&self.directory, "**"));
        let outside = self.targets.iter().filter(|target| !is_in(&target.path, &self.directory));
        self.files.extend(outside.map(|target| join(&target.path, "../**")));
        for inner in outline.below(&self.directory).filter_map(directory_of) {
            let inner = join(&self.directory, inner);
            if inner != self.directory && !self.targets.iter().any(|it| is_in(&it.path, &inner)) {
                self.files.push(format!("!{inner}/**"));
            }
        }
        self.files.extend(UNUSED_FILES.map(|name| format!("!{name}")));
    }

    /// Returns the variables that Cargo sets for every compilation of the package.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let version = self.version().split('+').next().unwrap_or_default();
        let (numbers, pre) = version.split_once('-').unwrap_or((version, ""));
        let authors = strings(&self.package["authors"]).join(":");
        let copied =
            "name description homepage repository license license-file rust-version readme";
        let fields = (copied
            .split(' ')
            .map(|key| (key, self.package[key].as_str().unwrap_or_default())))
        .chain(
            ["version-major", "version-minor", "version-patch"].into_iter().zip(numbers.split('.')),
        )
        .chain([("version", self.version()), ("version-pre", pre), ("authors", &authors)]);
        let directory = format!("/{}", join("in/src", &self.directory));
        (fields.map(|(key, value)| (variable("CARGO_PKG", key), value.into())))
            .chain([("CARGO_MANIFEST_PATH".into(), format!("{directory}/{MANIFEST_FILE}"))])
            .chain([("CARGO_MANIFEST_DIR".into(), directory), ("CARGO".into(), "cargo".into())])
            .collect()
    }
}

pub(crate) fn variable(prefix: &str, name: &str) -> String {
    format!("{prefix}_{}", name.to_uppercase().replace('-', "_"))
}

fn lints(table: &Value) -> Vec<String> {
    let mut lints: Vec<_> = entries(table).collect();
    lints.sort_by_key(|(_, lint)| lint["priority"].as_i64().unwrap_or(0));
    let flag = |(name, lint): (_, &Value)| {
        Some(format!("--{}={name}", lint.as_str().or(lint["level"].as_str())?))
    };
    lints.into_iter().filter_map(flag).collect()
}
