//! Compares plans with Cargo's own unit graphs.

use std::{
    assert_matches,
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
};

use cargo_plan::{
    Error, Kind, Options, Outline,
    project::{self, Planned},
};
use protocol::{glob::Glob, nar::Index};
use serde_json::{Value, json};

fn outline(directory: &Path) -> Outline {
    try_outline(directory).unwrap()
}

fn try_outline(directory: &Path) -> Result<Outline, Error> {
    let mut archive = Vec::new();
    let exclude = ["**/target", ".git"].map(|pattern| Glob::new(pattern).unwrap());
    store::pack(directory, &exclude, &mut archive).unwrap();
    Outline::of_archive(&Index::read(&archive).unwrap(), &archive)
}

fn cargo(directory: &Path, line: &str) -> Value {
    let mut command = Command::new("cargo");
    command.current_dir(directory).env("RUSTC_BOOTSTRAP", "1").args(line.split_whitespace());
    let output = command.arg("--locked").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Leaves out code that runs during the build, which Cargo plans for another platform.
fn compare(workspace: &str, command: &str, options: Value) {
    let directory = Path::new("../..").join(workspace);
    let triple = options["target"].as_str().unwrap_or("wasm32-wasip1");
    let graph =
        cargo(&directory, &format!("{command} --target {triple} --unit-graph -Zunstable-options"));
    let is_compiled =
        |unit: &&Value| !unit["platform"].is_null() && unit["mode"] != "run-custom-build";
    let describe = |unit: &Value| {
        let externs = list(&unit["dependencies"])
            .iter()
            .map(|dependency| text(&dependency["extern_crate_name"]));
        let externs: BTreeSet<_> =
            externs.filter(|name| !name.starts_with("build_script_")).collect();
        let version = text(&unit["pkg_id"]).rsplit(['@', '#']).next();
        let target = &unit["target"];
        json!([
            target["name"],
            version,
            [target["edition"]],
            unit["features"],
            externs,
            unit["profile"]["opt_level"]
        ])
        .to_string()
    };
    let expected: BTreeSet<_> =
        list(&graph["units"]).iter().filter(is_compiled).map(describe).collect();

    let metadata =
        cargo(&directory, &format!("metadata --format-version=1 --filter-platform={triple}"));
    let manifests: BTreeMap<_, _> = (list(&metadata["packages"]).iter())
        .map(|package| {
            (
                (text(&package["name"]), text(&package["version"])),
                Path::new(text(&package["manifest_path"])),
            )
        })
        .collect();
    let mut request = options.clone();
    (request["target"], request["rules"]) = (triple.into(), 4.into());
    let request = serde_json::from_value(request).unwrap();
    let planned = project::plan(&outline(&directory), &request, &mut |locked| {
        manifests[&(&*locked.name, &*locked.version)].parent().map(outline)
    });
    let plan = planned.unwrap().plan;
    let found = plan.units.iter().filter(|unit| !unit.is_host).map(|unit| {
        let values = |prefix| -> Vec<_> {
            unit.flags
                .iter()
                .filter_map(|flag| flag.strip_prefix(prefix)?.split(['"', '=']).next())
                .collect()
        };
        let version = &plan.packages[unit.package].locked.version;
        json!([
            unit.name,
            version,
            values("--edition="),
            values("--cfg=feature=\""),
            values("--extern="),
            unit.opt_level
        ])
        .to_string()
    });
    let found: BTreeSet<_> = found.collect();
    assert!(
        !found.is_empty() && found == expected,
        "{:#?}",
        found.symmetric_difference(&expected).collect::<Vec<_>>()
    );
}

#[test]
fn units_equal_those_of_cargo() {
    compare("tests/packages/rust", "build --release", json!({}));
    compare(
        "tests/packages/rust",
        "build -p app",
        json!({ "packages": ["app"], "profile": "dev" }),
    );
    compare(
        "tests/packages/rust",
        "build --release -p shapes --no-default-features -F derive",
        json!({ "packages": ["shapes"], "noDefaultFeatures": true, "features": ["derive"] }),
    );
    compare(
        "",
        "build --release -p cli",
        json!({ "packages": ["cli"], "target": "wasm32-wasip2" }),
    );
    for target in ["aarch64-unknown-linux-musl", "x86_64-unknown-linux-musl"] {
        compare("", "build --release -p cli", json!({ "packages": ["cli"], "target": target }));
    }
    compare("packages/stage0", "build --release", json!({}));
    compare("", "build --release -p cli", json!({ "packages": ["cli"] }));
    compare(
        "",
        "test --tests -p trust",
        json!({ "packages": ["trust"], "tests": true, "profile": "test" }),
    );
}

/// Plans a program with a build script.
fn plan_program(target: Option<&str>, config: &str) -> Planned {
    try_program(target, config, 4).unwrap()
}

fn try_program(target: Option<&str>, config: &str, rules: u32) -> Result<Planned, Error> {
    let files = json!({
        ".cargo/config.toml": config,
        "Cargo.toml": "[package]\nname = 'a'\nedition = '2024'",
        "Cargo.lock": "[[package]]\nname = 'a'\nversion = '0.0.0'",
        "build.rs": "",
        "src/main.rs": "",
    });
    let request = serde_json::from_value(json!({ "target": target, "rules": rules })).unwrap();
    project::plan(&serde_json::from_value(files).unwrap(), &request, &mut |_| None)
}

fn assert_conditions_of_rustc(target: &str, flag: &str) {
    let mut rustc = Command::new("rustc");
    rustc.args(["-O", "--print=cfg", "--target", target, flag]).env_remove("RUSTC_BOOTSTRAP");
    let output = rustc.output().unwrap();
    assert!(output.status.success(), "{target} {flag}");
    let printed = String::from_utf8(output.stdout).unwrap().replace('"', "");
    let expected = printed.lines().map(|line| line.trim_end_matches('=').to_owned());

    let mut planned = plan_program(Some(target), &format!("build.rustflags = ['{flag}']"));
    let mut found = BTreeSet::new();
    for setting in planned.plan.units.pop().unwrap().script_settings {
        let Some(condition) = setting.strip_prefix("CARGO_CFG_") else { continue };
        let (name, values) = condition.split_once('=').unwrap();
        for value in values.split(',').filter(|_| name != "FEATURE") {
            found.insert(format!("{name}={value}").trim_end_matches('=').to_lowercase());
        }
    }
    assert_eq!(found, expected.collect(), "{target} {flag}");
}

// Each version of rustc has other conditions, and a newcomer may have a later one than the package set.
#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn build_script_sees_the_conditions_of_rustc() {
    for (target, table, removed) in [
        ("aarch64-unknown-linux-musl", include_str!("../src/platform/aarch64.txt"), "+sha3,-sha2"),
        ("wasm32-wasip1", include_str!("../src/platform/wasm32.txt"), "+relaxed-simd,-simd128"),
        ("x86_64-unknown-linux-musl", include_str!("../src/platform/x86_64.txt"), "+avx2,-sse4.1"),
    ] {
        assert_conditions_of_rustc(target, "-Cpanic=abort");
        assert_conditions_of_rustc(target, &format!("-Ctarget-feature={removed}"));

        for name in table.lines().filter_map(|line| line.split([':', '*']).next()) {
            // rustc accepts these two only together.
            let names = if ["paca", "pacg"].contains(&name) { "paca,+pacg" } else { name };
            assert_conditions_of_rustc(target, &format!("-Ctarget-feature=+{names}"));
        }
    }
}

#[test]
fn released_rules_keep_their_conditions() {
    let config = "build.rustflags = ['-Ctarget-feature=+avx2', '-Cpanic=abort']";
    let mut planned = try_program(Some("x86_64-unknown-linux-musl"), config, 3).unwrap();
    let settings = planned.plan.units.pop().unwrap().script_settings;

    assert!(settings.contains(&"CARGO_CFG_TARGET_FEATURE=avx2,crt-static,fxsr,sse,sse2".into()));
    assert!(settings.contains(&"CARGO_CFG_PANIC=unwind".into()));
    assert!(!settings.iter().any(|setting| setting.starts_with("RUSTDOC=")));
}

#[test]
fn flags_that_a_native_build_cannot_follow_are_named() {
    let native = Some("x86_64-unknown-linux-musl");
    let refused = try_program(native, "build.rustflags = '-C target-cpu=native'", 4);
    assert!(refused.err().unwrap().to_string().contains("`-C target-cpu=native`"));

    for flag in ["target-feature=-crt-static", "relocation-model=static", "relro-level=off"] {
        let warnings = plan_program(native, &format!("build.rustflags = '-C {flag}'")).warnings;
        let option = flag.split('=').next().unwrap();
        assert!(warnings.first().unwrap().starts_with(&format!("`-C {option}")), "{warnings:?}");
    }
}

/// The program's tests ask for a further feature of its library, and its configuration for a flag.
fn plan_old_program(request: Value) -> Planned {
    let files = json!({
        ".cargo/config.toml": "build.rustflags = ['--cfg=own']",
        "Cargo.toml": "[package]\nname = 'a'\n[dependencies]\nb.path = 'b'\n[dev-dependencies]\nb = { path = 'b', features = ['x'] }",
        "Cargo.lock": "[[package]]\nname = 'a'\nversion = '0.0.0'\ndependencies = ['b']\n[[package]]\nname = 'b'\nversion = '0.0.0'",
        "src/main.rs": "",
        "b/Cargo.toml": "[package]\nname = 'b'\n[features]\nx = []",
        "b/src/lib.rs": "",
    });
    let request = serde_json::from_value(request).unwrap();
    project::plan(&serde_json::from_value(files).unwrap(), &request, &mut |_| None).unwrap()
}

#[test]
fn installation_ignores_tests_configuration_and_lints() {
    for (request, expected) in [
        (json!({ "rules": 3 }), [false, true, false]),
        (json!({ "rules": 4 }), [true, true, false]),
        (json!({ "rules": 4, "published": true }), [false, false, true]),
    ] {
        let library = plan_old_program(request.clone()).plan.units.remove(0);
        let flags = ["--cfg=feature=\"x\"", "--cfg=own", "--cap-lints=allow"];
        assert_eq!(flags.map(|flag| library.flags.contains(&flag.into())), expected, "{request}");
    }
}

#[test]
fn only_native_programs_follow_the_profile_for_panics() {
    let native = Some("x86_64-unknown-linux-musl");
    for (target, strategy, expected, warnings) in [
        (native, "abort", [false, true], 0),
        (native, "unwind", [false, false], 0),
        (None, "abort", [false, false], 0),
        (None, "unwind", [false, false], 1),
    ] {
        let planned = plan_program(target, &format!("profile.release.panic = '{strategy}'"));
        let aborts =
            planned.plan.units.iter().map(|unit| unit.flags.contains(&"-Cpanic=abort".into()));
        assert_eq!(Vec::from_iter(aborts), expected);
        assert_eq!(planned.warnings.len(), warnings, "{target:?}: {:?}", planned.warnings);
    }
}

#[test]
fn native_target_in_cargo_configuration_keeps_webassembly() {
    let planned = plan_program(None, "build.target = 'x86_64-unknown-linux-musl'");
    assert_eq!(planned.target, cargo_plan::Platform::Wasip1);
    assert!(planned.warnings.first().unwrap().contains("is ignored"));
}

fn plan(manifest: &str, lock: &str, options: &Options) -> Result<Vec<Kind>, String> {
    let files = json!({
        "Cargo.toml": format!("[package]\nname = 'a'\n{manifest}"),
        "Cargo.lock": format!("[[package]]\nname = 'a'\nversion = '0.0.0'\n{lock}"),
        "src/lib.rs": "",
    });
    let plan = cargo_plan::plan(&serde_json::from_value(files).unwrap(), options, &mut |_| None);
    plan.map(|plan| plan.units.iter().map(|unit| unit.kind).collect())
        .map_err(|error| error.to_string())
}

#[test]
fn invalid_workspaces_are_explained() {
    let options = Options::default();
    let cyclic_features = "[features]\ndefault = ['x']\nx = ['default']";
    assert_eq!(plan(cyclic_features, "", &options), Ok(vec![Kind::Library]));
    for (manifest, lock, message) in [
        ("[", "", "`Cargo.toml` is invalid: line 3"),
        ("[dependencies]\nb = '1'", "", "`b 1` is missing"),
        ("[dependencies]\na.path = '.'", "dependencies = ['a']", "`a` depends on itself"),
        (
            "[dependencies]\na.path = '../..'",
            "dependencies = ['a']",
            "`../../Cargo.toml` does not exist",
        ),
        ("[features]\ndefault = ['x']", "", "`a` has no feature `x`"),
        ("[target.'cfg(('.dependencies]", "", "`Cargo.toml` is invalid"),
        ("", "checksum = 'x'", "`x` is not a checksum"),
    ] {
        let error = plan(manifest, lock, &options).unwrap_err();
        assert!(error.contains(message), "{error}");
    }
    let options = Options { profile: Some("x".into()), ..options };
    assert!(plan("[profile.x]\ninherits = 'x'", "", &options).unwrap_err().contains("profile `x`"));
}

fn plan_under(rules: u32, directory: &Path, workspace: &str) -> Result<Planned, Error> {
    let request =
        serde_json::from_value(json!({ "rules": rules, "directory": workspace })).unwrap();
    project::plan(&outline(directory), &request, &mut |_| None)
}

fn package_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let top = tempfile::tempdir().unwrap();
    let usual = [
        ("app/Cargo.toml", "[package]\nname = 'a'\nedition = '2021'"),
        ("app/Cargo.lock", "[[package]]\nname = 'a'\nversion = '0.0.0'"),
        ("app/src/lib.rs", ""),
    ];
    for (path, text) in usual.iter().chain(files) {
        std::fs::create_dir_all(top.path().join(path).parent().unwrap()).unwrap();
        std::fs::write(top.path().join(path), text).unwrap();
    }
    top
}

#[test]
fn symlinks_to_settings_are_followed_only_under_the_newest_rules() {
    for (link, target) in
        [("app/.cargo", "../common"), ("app/.cargo/config.toml", "../../common/config.toml")]
    {
        let top = package_with(&[("common/config.toml", "build.rustflags = ['--cfg=strict']")]);
        let link = top.path().join(link);
        std::fs::create_dir_all(link.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(target, link).unwrap();
        assert_eq!(plan_under(3, top.path(), "app").unwrap().rustflags, ["--cfg=strict"]);
        assert!(plan_under(2, top.path(), "app").unwrap().rustflags.is_empty());
    }
}

#[test]
fn settings_that_are_not_followed_are_named() {
    let manifest = "[package]\nname = 'a'\nedition = '2021'\nforced-target = 'x'
        [profile.release]\npackage.b.opt-level = 1\nbuild-override.codegen-units = 4";
    let top = package_with(&[("app/Cargo.toml", manifest)]);
    let warnings = Vec::from_iter(plan_under(3, top.path(), "app").unwrap().warnings);
    let named = warnings.iter().map(|warning| warning.split('`').nth(1).unwrap());
    assert_eq!(Vec::from_iter(named), ["codegen-units = 4", "package.forced-target", "b"]);
}

#[test]
fn huge_manifest_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("Cargo.toml"), vec![b' '; 32 << 20]).unwrap();
    assert_matches!(try_outline(directory.path()), Err(Error::TooLarge { .. }));
}
