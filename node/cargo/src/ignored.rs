//! Lists the settings that would change Cargo's result, but that a plan does not follow.

use serde_json::Value;

use crate::{
    Outline, Platform,
    config::{Config, target_tables, words},
    outline::{CONFIG_FILES, MANIFEST_FILE, TOOLCHAIN_FILES, ancestors, entries, join},
    platform::Destination,
};

/// The keys of Cargo's configuration that are followed, or that cannot change an output. All others
/// get a warning, so that a new one is not overlooked.
const HARMLESS: &str = "alias build cache cargo-new credential-alias doc env future-incompat-report \
    http install net profile registries registry resolver source target term";
const HARMLESS_IN_BUILD: &str =
    "build-dir dep-info-basedir jobs rustdoc rustdocflags rustflags target target-dir";
const HARMLESS_IN_TARGET: &str = "runner rustdocflags rustflags";

fn others<'t>(table: &'t Value, known: &'t str) -> impl Iterator<Item = &'t String> {
    entries(table).map(|(key, _)| key).filter(|key| known.split(' ').all(|it| it != *key))
}

pub(crate) fn in_config(config: &Config, destination: &Destination) -> Vec<String> {
    let mut warnings = Vec::new();
    for (file, table) in &config.0 {
        let mut keys = Vec::new();
        for key in others(table, HARMLESS) {
            keys.extend((!table[key].is_object()).then(|| key.clone()));
            keys.extend(entries(&table[key]).map(|(inner, _)| format!("{key}.{inner}")));
        }
        keys.extend(others(&table["build"], HARMLESS_IN_BUILD).map(|it| format!("build.{it}")));
        for (name, table) in target_tables(table, destination) {
            keys.extend(others(table, HARMLESS_IN_TARGET).map(|it| format!("target.{name}.{it}")));
        }
        warnings.extend(keys.iter().map(|key| format!("`{key}` in `{file}` is ignored")));
        let used = destination.platform;
        for target in words(&table["build"]["target"]) {
            warnings.extend((Platform::from_triple(&target) != Some(used)).then(|| {
                format!(
                    "the target `{target}` in `{file}` is ignored; this build is for {}",
                    used.triple()
                )
            }));
        }
    }
    let flags = ["linker", "linker-flavor", "llvm-args", "passes", "profile-use"].into_iter();
    let flags = flags.filter(|it| destination.flags.codegen(it).next().is_some());
    warnings.extend(flags.map(|it| format!("`-C {it}` in `rustflags` is ignored")));
    warnings
}

/// Lists the files that would apply to a build in `directory`. `version` is that of our compiler.
pub(crate) fn in_directory(
    workspace: &Outline,
    config: &Config,
    directory: &str,
    version: &str,
) -> Vec<String> {
    let present = |names: [&'static str; 2]| {
        let paths = ancestors(directory).flat_map(move |at| names.map(|name| join(at, name)));
        paths.filter(|it| workspace.has(it))
    };
    let unread = present(CONFIG_FILES).filter(|it| config.0.iter().all(|(file, _)| file != it));
    let mut warnings = Vec::from_iter(unread.map(|file| format!("`{file}` is ignored")));
    if let Some(file) = present(TOOLCHAIN_FILES).next() {
        let table = workspace.toolchain(&file);
        let wanted = table["channel"].as_str().or(table["path"].as_str()).unwrap_or(version);
        if wanted != version && !version.starts_with(&format!("{wanted}.")) {
            warnings.push(format!(
                "the toolchain `{wanted}` in `{file}` is ignored; the compiler is Rust {version}"
            ));
        }
    }
    warnings
}

pub(crate) fn in_manifest(root: &Value) -> Vec<String> {
    let keys = ["cargo-features", "replace"].into_iter().filter(|it| root.get(it).is_some());
    let mut warnings =
        Vec::from_iter(keys.map(|it| format!("`{it}` in `{MANIFEST_FILE}` is ignored")));
    let [package, workspace] = [&root["package"], &root["workspace"]];
    let edition = package["edition"].as_str().or(workspace["package"]["edition"].as_str());
    let default = if package.is_object() && edition >= Some("2021") { "2" } else { "1" };
    if workspace["resolver"].as_str().or(package["resolver"].as_str()).unwrap_or(default) == "1" {
        warnings.push(format!(
            "resolver 1 is ignored, so crates may get fewer features; add `resolver = \"2\"` to `{MANIFEST_FILE}`"
        ));
    }
    warnings
}
