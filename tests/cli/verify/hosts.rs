//! The host that `assize init` finds for the packages of a Cargo project.

use tests::Sandbox;

use super::ASSIZE;

const CDYLIB: &str = "[lib]\ncrate-type = ['cdylib']\n";

/// A project in which path dependencies stand in for published crates.
struct Project(Sandbox);

impl Project {
    fn new() -> Self {
        let mut sandbox = Sandbox::warm(ASSIZE);
        let home = sandbox.project().with_file_name("cargo");
        sandbox.set_env("CARGO_HOME", home.to_str().unwrap());
        Self(sandbox)
    }

    fn package(&self, directory: &str, name: &str, root: &str, more: &str) -> &Self {
        let manifest =
            format!("[package]\nname = '{name}'\nversion = '0.2.100'\nedition = '2021'\n");
        self.0.write(&format!("{directory}/Cargo.toml"), manifest + more);
        self.0.write(&format!("{directory}/src/{root}.rs"), "");
        self
    }

    /// Adds the library `sdk`, which depends on `sign` in one table of its manifest.
    fn sdk(&self, table: &str, sign: &str) -> &Self {
        self.package("sdk", "sdk", "lib", &format!("[{table}]\n{sign}.path = '../sign'"));
        self.package("sign", sign, "lib", "")
    }

    /// Returns the messages of `assize init`, and then the build file.
    fn init(&self) -> String {
        self.0.script("assize init 2>&1; cat build.jsonnet")
    }
}

fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} are not all in {text}");
}

#[test]
fn only_crates_that_are_compiled_for_the_target_count() {
    let component = ["target: 'wasm32-wasip2'", "compiled with `wit-bindgen`"];
    let guess = ["target: 'wasm32-unknown-unknown'", "as a guess"];
    for (table, sign, expected) in [
        ("dependencies", "wit-bindgen", component),
        ("target.'cfg(target_arch = \"wasm32\")'.dependencies", "wit-bindgen", component),
        ("target.'cfg(unix)'.dependencies", "wit-bindgen", guess),
        ("build-dependencies", "wit-bindgen", guess),
        ("dev-dependencies", "wasm-bindgen", guess),
        ("dependencies", "wasm-bindgen", ["rust.wasmPack({", "for JavaScript"]),
        ("dependencies", "cosmwasm-std", ["rust.cosmwasm({", "for CosmWasm"]),
        ("dependencies", "proxy-wasm", ["target: 'wasm32-wasip1'", "for a proxy"]),
    ] {
        let project = Project::new();
        project.package(".", "app", "lib", &format!("{CDYLIB}[dependencies]\nsdk.path = 'sdk'"));
        assert_has(&project.sdk(table, sign).init(), &expected);
    }
}

#[test]
fn component_needs_its_own_target_whatever_the_settings_name() {
    let project = Project::new();
    project.package(".", "app", "lib", &format!("{CDYLIB}[dependencies]\nsdk.path = 'sdk'"));
    project.0.write(".cargo/config.toml", "build.target = 'wasm32-wasip1'");
    assert_has(&project.sdk("dependencies", "wit-bindgen").init(), &["target: 'wasm32-wasip2'"]);
}

#[test]
fn program_whose_library_needs_components_becomes_one() {
    let project = Project::new();
    project.package(".", "app", "main", "[dependencies]\nsdk.path = 'sdk'");
    project.sdk("dependencies", "wasip2").0.script("cargo generate-lockfile");
    assert_has(&project.init(), &["rust.workspace({", "target: 'wasm32-wasip2'"]);
}

#[test]
fn program_is_for_the_browser_only_with_a_bundler() {
    for (file, text, expected) in [
        (
            "Trunk.toml",
            "",
            &["rust.wasmPack({", "host: 'web'", "bundler Trunk", "packages: ['app']"][..],
        ),
        ("index.html", "<link data-trunk rel=rust>", &["bundler Trunk"]),
        ("Dioxus.toml", "", &["bundler dx"]),
        ("index.html", "<p>The manual", &["rust.workspace({", "because of `Cargo.toml`"]),
    ] {
        let project = Project::new();
        project.package(".", "app", "main", "[dependencies]\nsdk.path = 'sdk'").0.write(file, text);
        assert_has(&project.sdk("dependencies", "wasm-bindgen").init(), expected);
    }
}

#[test]
fn library_beside_a_program_is_built_or_named() {
    for (settings, expected) in [
        ("[target.wasm32v1-none]\nrustflags = []", ["rust.modules({", "target: 'wasm32v1-none'"]),
        ("", ["rust.workspace({", "left out the `cdylib` of `plugin`"]),
    ] {
        let project = Project::new();
        project
            .0
            .write("Cargo.toml", "[workspace]\nmembers = ['plugin', 'runner']\nresolver = '2'");
        project.0.write(".cargo/config.toml", settings);
        project.package("plugin", "plugin", "lib", CDYLIB).package("runner", "runner", "main", "");
        assert_has(&project.init(), &expected);
    }
}

#[test]
fn native_bindings_stay_out_although_their_library_brings_wasm_bindgen() {
    let project = Project::new();
    project.0.write("Cargo.toml", "[workspace]\nmembers = ['c', 'web']\nresolver = '2'");
    let library = format!("{CDYLIB}[dependencies]\nsdk.path = '../sdk'\n");
    project.package("c", "c", "lib", &library);
    project.package("web", "web", "lib", &format!("{library}wasm-bindgen.path = '../sign'"));
    let said = project.sdk("dependencies", "wasm-bindgen").init();
    assert_has(&said, &["packages: ['web']", "left out the `cdylib` of `c`"]);
}

#[test]
fn each_host_of_the_projects_script_gets_an_attribute() {
    let project = Project::new();
    project.package(
        ".",
        "app",
        "lib",
        &format!("{CDYLIB}[dependencies]\nwasm-bindgen.path = 'sign'"),
    );
    project.package("sign", "wasm-bindgen", "lib", "").0.write(
        "package.json",
        "\u{feff}{ \"scripts\": { \"build\": \"wasm-pack build -t nodejs && wasm-pack build --target web --scope me\" } }\r\n",
    );
    assert_has(&project.init(), &["as in `package.json`", "app-nodejs -o pkg", "scope: 'me'"]);
    assert_has(&project.0.ok(["eval", "--list"]), &["app-nodejs", "app-web"]);
}

#[test]
fn script_that_runs_cargo_names_the_package_its_target_and_its_features() {
    let project = Project::new();
    project.0.write("Cargo.toml", "[workspace]\nmembers = ['plugin', 'c']\nresolver = '2'").write(
        ".github/workflows/ci.yml",
        "- run: cargo build -p c --target wasm32-unknown-unknown\n\
         - run: cargo build --release -p plugin --target=wasm32-wasi --features wasm",
    );
    project.package("plugin", "plugin", "lib", &format!("{CDYLIB}[features]\nwasm = []"));
    let said = project.package("c", "c", "lib", CDYLIB).init();
    assert_has(&said, &["features: ['wasm']", "wasip1 for `plugin`, as in `.github", "['plugin']"]);
    assert_has(&said, &["left out the `cdylib` of `c`"]);
}

#[test]
fn package_that_needs_files_above_it_is_set_up_from_there() {
    for (prepare, named) in [
        ("printf \"[dependencies]\\nsdk.path = '../../sdk'\" >>Cargo.toml", "../../sdk"),
        ("ln -s ../../LICENSE .", "symlink `LICENSE`"),
    ] {
        let project = Project::new();
        project.package("sdk", "sdk", "lib", "").package(
            "examples/filter",
            "filter",
            "lib",
            CDYLIB,
        );
        project
            .0
            .write("LICENSE", "")
            .script(&format!("git init -q; cd examples/filter; {prepare}"));
        let hint = format!(
            "assize init {} --subdirectory examples/filter`",
            project.0.project().display()
        );
        project.0.fails(&["init", "examples/filter"], 1, &[named, &hint]);
        assert_has(&project.init(), &["directory: 'examples/filter'"]);
        project.0.ok(["build", "--dry-run"]);
    }
}

#[test]
fn failed_plan_is_admitted() {
    let project = Project::new();
    project.package(".", "app", "lib", &format!("{CDYLIB}[dependencies]\nsdk.path = 'sdk'"));
    project.sdk("dependencies", "wit-bindgen").0.script("cargo generate-lockfile; rm -r sign");
    assert_has(&project.init(), &["judged by its direct dependencies alone", "as a guess"]);
}

#[test]
fn hint_keeps_the_chosen_package_beside_a_workspace() {
    let project = Project::new();
    project.package("tool", "tool", "main", "").package("web", "web", "lib", CDYLIB);
    project
        .0
        .write("Cargo.toml", "[workspace]\nmembers = ['tool']\nexclude = ['web']")
        .write("LICENSE", "");
    project.0.script("git init -q; ln -s ../LICENSE web; cargo generate-lockfile --offline");

    for chosen in ["web", "tool"] {
        let said = project.0.run(["init", chosen]).err;
        let hint = said.split('`').find(|part| part.starts_with("assize init")).unwrap();
        let text = project.0.script(&format!(
            "{hint}; assize build --dry-run; cat build.jsonnet; rm build.jsonnet assize.lock"
        ));
        assert_has(&text, &[&format!("packages: ['{chosen}']")]);
    }
}

#[test]
fn script_that_is_not_followed_is_named() {
    let project = Project::new();
    project.package(
        ".",
        "web",
        "lib",
        &format!("{CDYLIB}\n[dependencies]\nwasm-bindgen.path = 'bindgen'"),
    );
    project
        .0
        .write("bindgen/Cargo.toml", "[package]\nname = 'wasm-bindgen'\nversion = '0.2.100'")
        .write("bindgen/src/lib.rs", "");
    project
        .0
        .write("tools/site.sh", "wasm-bindgen a.wasm --target web")
        .write("justfile", "wasm-pack build -t $host");
    assert_has(&project.0.run(["init"]).err, &["warning: `tools/site.sh`", "warning: `justfile`"]);
}
