//! Random workspaces with features, targets, profiles, patches and several sources.

use std::{fmt, fs, path::Path};

use serde_json::{Value, json};

use crate::upstream::{Upstream, library, to_toml, write, write_package};

const MEMBERS: usize = 4;
const FEATURES: [&str; 3] = ["a", "b", "c"];

/// Cargo plans build scripts for the machine, and Assize for WASI. Both agree on these conditions.
const CONDITIONS: [&str; 5] = [
    "cfg(target_os = \"unknown\")",
    "cfg(windows)",
    "cfg(debug_assertions)",
    "cfg(not(debug_assertions))",
    "cfg(target_feature = \"simd128\")",
];

const RUSTFLAGS: [&str; 3] = [
    "-C target-feature=+relaxed-simd",
    "-C target-feature=+relaxed-simd,-simd128",
    "-C debug-assertions=no",
];

pub(crate) struct Dice(blake3::OutputReader);

impl Dice {
    pub(crate) fn new(seed: u64) -> Self {
        Self(blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof())
    }

    fn below(&mut self, limit: usize) -> usize {
        let mut byte = [0];
        self.0.fill(&mut byte);
        usize::from(byte[0]) % limit
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    fn features(&mut self) -> Vec<&'static str> {
        FEATURES.into_iter().filter(|_| self.one_in(3)).collect()
    }
}

#[derive(Clone)]
pub(crate) struct Workspace {
    root: Value,
    members: Vec<Value>,
    config: Value,
    /// The options of the plan, which select one member.
    pub(crate) options: Value,
}

impl fmt::Display for Workspace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut files = [&self.root, &self.config].into_iter().chain(&self.members);
        files.try_for_each(|file| writeln!(f, "{file}"))
    }
}

/// Adds a dependency to a member, which may depend only on later ones.
fn add_dependency(dice: &mut Dice, upstream: &Upstream, workspace: &mut Workspace, member: usize) {
    let other = dice.below(MEMBERS);
    let mut table = match other > member {
        true => json!({ "package": format!("m{other}"), "path": format!("../m{other}") }),
        false => dice.pick(&upstream.dependencies),
    };
    // Cargo refuses two names for one package.
    let name = format!("d{:.6}", blake3::hash(table.to_string().as_bytes()).to_hex());
    if dice.one_in(3) {
        table["default-features"] = false.into();
    }
    if other <= member && dice.one_in(4) {
        workspace.root["workspace"]["dependencies"][&name] = table;
        table = json!({ "workspace": true });
    }
    table["features"] = json!(dice.features());
    let kind =
        dice.pick(&["dependencies", "dependencies", "build-dependencies", "dev-dependencies"]);
    let manifest = &mut workspace.members[member];
    if kind != "dev-dependencies" {
        let is_optional = dice.one_in(2);
        table["optional"] = is_optional.into();
        let forms =
            [format!("{name}/b"), format!("dep:{name}"), format!("{name}?/c"), name.clone()];
        let request = dice.pick(&forms[..if is_optional { 4 } else { 1 }]);
        manifest["features"][dice.pick(&FEATURES)].as_array_mut().unwrap().push(request.into());
    }
    let owner =
        if dice.one_in(3) { &mut manifest["target"][dice.pick(&CONDITIONS)] } else { manifest };
    owner[kind][name] = table;
}

fn settings(dice: &mut Dice) -> Value {
    let choices = [
        ("opt-level", dice.pick(&[json!(1), json!(2), json!("s")])),
        ("overflow-checks", dice.one_in(2).into()),
        ("debug-assertions", dice.one_in(2).into()),
    ];
    Value::Object(
        choices
            .into_iter()
            .filter(|_| dice.one_in(2))
            .map(|(key, value)| (key.into(), value))
            .collect(),
    )
}

fn profile(dice: &mut Dice, upstream: &Upstream) -> Value {
    let mut table = settings(dice);
    table["build-override"] = settings(dice);
    let in_repository = format!("{}#rate", upstream.repository);
    let specs = [
        "*",
        "m1",
        "middle",
        "rate",
        "rate@1",
        "rate:1.0.0",
        "rate@1.1",
        "rate@2.0.0",
        &in_repository,
    ];
    for _ in 0..dice.below(2) {
        table["package"][dice.pick(&specs)] = settings(dice);
    }
    table
}

fn add_patch(dice: &mut Dice, upstream: &Upstream, workspace: &mut Workspace) {
    let file = if dice.one_in(3) { &mut workspace.config } else { &mut workspace.root };
    file["patch"][dice.pick(&["crates-io", &upstream.repository])]["rate"] =
        dice.pick(&upstream.forks);
}

/// Makes the root a package, which asks for further features of a member.
fn add_top_package(dice: &mut Dice, workspace: &mut Workspace) {
    let top = library("top", "0.1.0");
    for table in ["package", "features"] {
        workspace.root[table] = top[table].clone();
    }

    let member = format!("m{}", dice.below(MEMBERS));
    let kind = dice.pick(&["dependencies", "dev-dependencies"]);
    workspace.root[kind][&member] = json!({ "path": member, "features": dice.features() });
    if dice.one_in(3) {
        workspace.options["packages"] = json!(["top"]);
    } else if dice.one_in(2) {
        let feature = format!("{}/b", workspace.options["packages"][0].as_str().unwrap());
        workspace.options["features"].as_array_mut().unwrap().push(feature.into());
    }
}

impl Workspace {
    pub(crate) fn generate(dice: &mut Dice, upstream: &Upstream) -> Self {
        let names = Vec::from_iter((0..MEMBERS).map(|member| format!("m{member}")));
        let mut workspace = Self {
            root: json!({ "workspace": { "resolver": dice.pick(&["1", "2"]), "members": ["m*"], "exclude": ["outside"] } }),
            members: names.iter().map(|name| library(name, "0.1.0")).collect(),
            config: json!({}),
            options: json!({
                "packages": [names[dice.below(2)]],
                "features": dice.features(),
                "noDefaultFeatures": dice.one_in(4),
                "profile": dice.pick(&["dev", "release", "own"]),
            }),
        };
        for member in 0..MEMBERS {
            (0..dice.below(5)).for_each(|_| add_dependency(dice, upstream, &mut workspace, member));
            if dice.one_in(2) {
                workspace.members[member]["package"]["build"] = "src/lib.rs".into();
            }
        }
        workspace.members[MEMBERS - 1]["lib"] = json!({ "proc-macro": dice.one_in(2) });
        for name in ["dev", "release", "own"] {
            workspace.root["profile"][name] = profile(dice, upstream);
        }
        workspace.root["profile"]["own"]["inherits"] = dice.pick(&["dev", "release"]).into();
        if dice.one_in(4) {
            workspace.config["profile"]["release"] = profile(dice, upstream);
        }
        if dice.one_in(2) {
            add_patch(dice, upstream, &mut workspace);
        }
        if dice.one_in(2) {
            workspace.config["build"]["rustflags"] = dice.pick(&RUSTFLAGS).into();
        }
        if dice.one_in(3) {
            add_top_package(dice, &mut workspace);
        }
        workspace
    }

    /// Returns a copy with one edit, after which the lock file may be out of date.
    pub(crate) fn changed(&self, dice: &mut Dice, upstream: &Upstream) -> Self {
        let mut new = self.clone();
        let member = dice.below(MEMBERS);
        let manifest = &mut new.members[member];
        match dice.below(8) {
            0 => add_dependency(dice, upstream, &mut new, member),
            1 => add_patch(dice, upstream, &mut new),
            2 => _ = new.root.as_object_mut().unwrap().remove("patch"),
            3 => _ = manifest.as_object_mut().unwrap().remove("dev-dependencies"),
            4 => manifest["package"]["version"] = "0.2.0".into(),
            5 => manifest["package"]["rust-version"] = dice.pick(&["1.70", "1.999"]).into(),
            6 => new.members.push(library("more", "0.1.0")),
            _ => {
                let text = manifest.to_string().replace("\"tag\":\"v1\"", "\"tag\":\"v/1.1\"");
                *manifest = serde_json::from_str(&text).unwrap();
            }
        }
        new
    }

    /// Replaces all files in a directory, apart from the lock file.
    pub(crate) fn write(&self, directory: &Path) {
        let lock = fs::read_to_string(directory.join("Cargo.lock"));
        let _ = fs::remove_dir_all(directory);
        lock.iter().for_each(|text| write(&directory.join("Cargo.lock"), text));
        write_package(directory, &self.root);
        write(&directory.join(".cargo/config.toml"), &to_toml(&self.config));
        write_package(&directory.join("outside/rate"), &library("rate", "1.0.5"));
        for manifest in &self.members {
            write_package(&directory.join(manifest["package"]["name"].as_str().unwrap()), manifest);
        }
    }
}
