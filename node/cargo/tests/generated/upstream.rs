//! The crates that a workspace can depend on: a registry, and two Git repositories with one crate.

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};

pub(crate) struct Upstream {
    /// The tables with which a manifest can ask for each crate.
    pub(crate) dependencies: Vec<Value>,
    /// The tables that can replace `rate` from any source.
    pub(crate) forks: Vec<Value>,
    /// The address of the first repository.
    pub(crate) repository: String,
}

pub(crate) fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Returns the manifest of a library with the features `a`, `b` and `c`.
pub(crate) fn library(name: &str, version: &str) -> Value {
    json!({
        "package": { "name": name, "version": version, "edition": "2021" },
        "features": { "default": ["a"], "a": [], "b": ["c"], "c": [] },
    })
}

/// Returns a document in which each entry is an inline value.
pub(crate) fn to_toml(document: &Value) -> String {
    fn entries(table: &Value, separator: &str) -> String {
        let entry = |(key, value): (&String, &Value)| match value {
            Value::Object(_) => format!("{key:?} = {{ {} }}", entries(value, ", ")),
            _ => format!("{key:?} = {value}"),
        };
        Vec::from_iter(table.as_object().unwrap().iter().map(entry)).join(separator)
    }
    entries(document, "\n")
}

pub(crate) fn write_package(directory: &Path, manifest: &Value) {
    write(&directory.join("Cargo.toml"), &to_toml(manifest));
    write(&directory.join("src/lib.rs"), "");
}

fn git(directory: &Path, line: &str) {
    let mut command = Command::new("git");
    command.current_dir(directory).env("GIT_CONFIG_GLOBAL", "/dev/null");
    command.args(["-c", "user.name=a", "-c", "user.email=a@example.org"]).args(line.split(' '));
    assert!(command.output().unwrap().status.success(), "git {line}");
}

fn write_registry(directory: &Path) {
    let mut middle = library("middle", "1.0.0");
    middle["dependencies"] =
        json!({ "rate": { "version": "1", "optional": true, "default-features": false } });
    middle["build-dependencies"] =
        json!({ "old": { "package": "rate", "version": "2", "features": ["c"] } });
    middle["features"] =
        json!({ "default": ["a"], "a": ["rate?/a"], "b": ["rate/b"], "c": ["dep:rate"] });
    middle["package"]["build"] = "src/lib.rs".into();
    let mut modern = library("modern", "1.0.0");
    modern["package"]["rust-version"] = "1.999".into();
    for manifest in [library("rate", "1.0.0"), library("rate", "2.0.0"), middle, modern] {
        let [name, version] =
            ["name", "version"].map(|key| manifest["package"][key].as_str().unwrap());
        let package = directory.join(format!("{name}-{version}"));
        write_package(&package, &manifest);
        let checksum = blake3::hash(manifest.to_string().as_bytes()).to_hex();
        write(
            &package.join(".cargo-checksum.json"),
            &json!({ "files": {}, "package": *checksum }).to_string(),
        );
    }
}

/// Creates a repository whose tags `v1` and `v/1.1` have two releases of `rate`.
fn write_repository(directory: &Path, marker: &str) {
    fs::create_dir(directory).unwrap();
    git(directory, "init -q -b main");
    for (tag, version) in [("v1", "1.0.0"), ("v/1.1", "1.1.0")] {
        let mut manifest = library("rate", version);
        manifest["features"]["a"] = json!([marker]);
        manifest["features"][marker] = json!([]);
        manifest["dependencies"] = json!({ "inner": { "path": "inner" } });
        write_package(directory, &manifest);
        write_package(&directory.join("inner"), &library("inner", "0.1.0"));
        for line in ["add .", "commit -qm release", &format!("tag {tag}")] {
            git(directory, line);
        }
    }
}

impl Upstream {
    pub(crate) fn create(top: &Path) -> Self {
        write_registry(&top.join("registry"));
        let [repository, fork] = ["original", "fork"].map(|name| {
            write_repository(&top.join(name), name);
            format!("file://{}", top.join(name).display())
        });
        let forks = vec![
            json!({ "git": fork, "tag": "v1" }),
            json!({ "git": fork, "branch": "main" }),
            json!({ "path": "outside/rate" }),
        ];
        let mut dependencies = Vec::new();
        for (package, mut table) in [
            ("rate", json!({ "version": "1" })),
            ("rate", json!({ "version": "2" })),
            ("middle", json!({ "version": "1" })),
            ("middle", json!({ "version": "*" })),
            ("rate", json!({ "git": repository })),
            ("rate", json!({ "git": repository, "tag": "v1" })),
            ("rate", json!({ "git": format!("{repository}/"), "tag": "v/1.1" })),
            ("rate", json!({ "git": fork, "tag": "v1", "version": "1" })),
            ("inner", json!({ "git": fork, "rev": "v1" })),
        ] {
            table["package"] = package.into();
            dependencies.push(table);
        }
        Self { dependencies, forks, repository }
    }
}
