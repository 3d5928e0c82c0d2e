//! Lists the settings that would change Cargo's result, but that a plan does not follow.

use serde_json::{Map, Value};

use crate::{
    Outline, Platform,
    config::{Config, Layer},
    graph::Graph,
    paths::{CONFIG_FILES, MANIFEST_FILE, TOOLCHAIN_FILES, in_ancestors, join},
    platform::Destination,
    rules::Rules,
    schema::config::Words,
    workspace::Workspace,
};

/// The keys of Cargo's configuration that are followed, or that cannot change an output. All others
/// get a warning, so that a new one is not overlooked.
const HARMLESS: &str = "alias build cache cargo-new credential-alias doc env future-incompat-report \
    http install net profile registries registry resolver source target term";
const HARMLESS_IN_BUILD: &str =
    "build-dir dep-info-basedir jobs rustdoc rustdocflags rustflags target target-dir";
const HARMLESS_IN_TARGET: &str = "runner rustdocflags rustflags";

/// The same for a manifest, for its table `[package]`, and for a dependency.
const HARMLESS_IN_MANIFEST: &str = "badges bench bin build-dependencies build_dependencies cargo-features \
    dependencies dev-dependencies dev_dependencies example features hints lib lints package patch profile replace target test workspace";
const HARMLESS_IN_PACKAGE: &str = "authors autobenches autobins autoexamples autolib autotests build categories \
    default-run description documentation edition exclude homepage include keywords license license-file links metadata \
    name publish readme repository resolver rust-version version workspace";
const HARMLESS_IN_DEPENDENCY: &str = "branch default-features default_features features git optional package path \
    public registry registry-index rev tag version workspace";

/// The options of `-C` that a build does not follow.
const IGNORED_CODEGEN: &str = "default-linker-libraries instrument-coverage link-dead-code link-self-contained \
    linker linker-flavor llvm-args passes prefer-dynamic profile-generate profile-use relro-level";

/// Lists the settings in Cargo's configuration and in `rustflags`.
pub(crate) fn in_config(
    config: &Config,
    destination: &Destination,
    follows_patches: bool,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for layer in &config.layers {
        let path = &layer.path;
        let keys = ignored_keys(layer, destination).into_iter();
        for key in keys.filter(|key| !(follows_patches && key.starts_with("patch."))) {
            warnings.push(format!("`{key}` in `{path}` is ignored"));
        }
        for target in layer.file.build.target.get().into_iter().flat_map(Words::to_vec) {
            if Platform::from_triple(&target) != Some(destination.platform) {
                warnings.push(format!(
                    "the target `{target}` in `{path}` is ignored; this build is for {}",
                    destination.platform.triple()
                ));
            }
        }
    }
    for option in IGNORED_CODEGEN.split(' ') {
        if destination.flags.codegen(option).next().is_some() {
            warnings.push(format!("`-C {option}` in `rustflags` is ignored"));
        }
    }

    if destination.platform.is_native() {
        let is_fixed = destination
            .flags
            .codegen("relocation-model")
            .any(|model| !["pic", "pie"].contains(&model));
        let changes = [
            (!destination.features.contains("crt-static"), "-C target-feature=-crt-static"),
            (is_fixed, "-C relocation-model"),
        ];
        for (_, flag) in changes.iter().filter(|(is_given, _)| *is_given) {
            warnings.push(format!(
                "`{flag}` in `rustflags` does not change the link; programs are static and position-independent"
            ));
        }
    }
    warnings
}

/// Returns the dotted keys in one file that are not known to be harmless.
fn ignored_keys(layer: &Layer, destination: &Destination) -> Vec<String> {
    let mut keys = Vec::new();
    for (key, value) in entries_except(layer.file.json(), HARMLESS) {
        match value {
            Value::Object(table) => keys.extend(table.keys().map(|inner| format!("{key}.{inner}"))),
            _ => keys.push(key.clone()),
        }
    }
    for (key, _) in entries_except(layer.file.build.json(), HARMLESS_IN_BUILD) {
        keys.push(format!("build.{key}"));
    }
    for (condition, table) in layer.tables_for(destination) {
        for (key, _) in entries_except(table.json(), HARMLESS_IN_TARGET) {
            keys.push(format!("target.{condition}.{key}"));
        }
    }
    keys
}

fn entries_except<'t>(
    table: &'t Map<String, Value>,
    harmless: &'t str,
) -> impl Iterator<Item = (&'t String, &'t Value)> {
    table.iter().filter(|(key, _)| harmless.split(' ').all(|known| known != *key))
}

/// Lists the files that would apply to a build in `directory`. `version` is that of our compiler.
pub(crate) fn in_directory(
    outline: &Outline,
    config: &Config,
    directory: &str,
    version: &str,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for path in in_ancestors(directory, &CONFIG_FILES) {
        if outline.has(&path) && config.layers.iter().all(|layer| layer.path != path) {
            warnings.push(format!("`{path}` is ignored"));
        }
    }
    if let Some(path) = in_ancestors(directory, &TOOLCHAIN_FILES).find(|path| outline.has(path)) {
        let toolchain = outline.toolchain(&path);
        let wanted = toolchain.channel.as_str().or(toolchain.path.as_str()).unwrap_or(version);
        if wanted != version && !version.starts_with(&format!("{wanted}.")) {
            warnings.push(format!(
                "the toolchain `{wanted}` in `{path}` is ignored; the compiler is Rust {version}"
            ));
        }
    }
    warnings
}

/// Lists the unknown keys in the manifests of a workspace and of its compiled packages.
pub(crate) fn in_packages(workspace: &Workspace<'_>, graph: &Graph) -> Vec<String> {
    let directories = graph.local_nodes().map(|(_, node)| &node.manifest.directory);
    let mut warnings = Vec::new();
    for directory in directories.chain([&workspace.directory]) {
        let path = join(directory, MANIFEST_FILE);
        let manifest: Value = workspace.outline.read(&path).unwrap_or_default();
        let mut tables = vec![(String::new(), &manifest, HARMLESS_IN_MANIFEST)];
        tables.push(("package.".into(), &manifest["package"], HARMLESS_IN_PACKAGE));
        let conditional = manifest["target"].as_object().into_iter().flat_map(Map::values);
        for owner in
            conditional.chain([&manifest, &manifest["workspace"]]).filter_map(Value::as_object)
        {
            let lists = owner.iter().filter(|(key, _)| key.ends_with("dependencies"));
            for (name, table) in lists.filter_map(|(_, list)| list.as_object()).flatten() {
                tables.push((format!("{name}."), table, HARMLESS_IN_DEPENDENCY));
            }
        }
        for (prefix, table, harmless) in tables {
            let keys =
                table.as_object().into_iter().flat_map(|table| entries_except(table, harmless));
            warnings.extend(keys.map(|(key, _)| format!("`{prefix}{key}` in `{path}` is ignored")));
        }
    }
    warnings
}

/// Lists the settings in the manifest of a workspace.
pub(crate) fn in_manifest(workspace: &Workspace<'_>, rules: Rules) -> Vec<String> {
    let root = &workspace.root;
    let mut warnings = Vec::new();
    for (key, field) in [("cargo-features", &root.cargo_features), ("replace", &root.replace)] {
        if field.is_present() {
            warnings.push(format!("`{key}` in `{MANIFEST_FILE}` is ignored"));
        }
    }
    if workspace.has_first_resolver() && !rules.follow_resolver() {
        warnings.push(format!(
            "resolver 1 is ignored, so crates may get fewer features; add `resolver = \"2\"` to `{MANIFEST_FILE}`"
        ));
    }
    warnings
}

/// Lists the selected packages that Cargo would link as native libraries.
pub(crate) fn in_native_targets(graph: &Graph) -> Vec<String> {
    let manifests = graph.roots.iter().map(|key| &graph.nodes[key].manifest);
    let libraries = manifests.filter(|manifest| {
        graph.target.platform.is_native()
            && manifest.targets.iter().any(|target| target.table.is_linked_library())
    });
    let warning = |name: &str| {
        format!("`crate-type` of `{name}` is ignored; for a native target, only programs are built")
    };
    libraries.map(|manifest| warning(manifest.name())).collect()
}
