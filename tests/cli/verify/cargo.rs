//! The evaluation of Cargo projects.

use tests::{Sandbox, repository};

use super::{ASSIZE, COMMIT};

pub(super) const MODULE: &str =
    "[package]\nname = 'app'\nedition = '2021'\n[lib]\ncrate-type = ['cdylib']\n";

fn module(more: &str) -> Sandbox {
    let mut sandbox = Sandbox::warm(ASSIZE);
    let home = sandbox.project().with_file_name("cargo");
    sandbox.set_env("CARGO_HOME", home.to_str().unwrap());
    sandbox.write("Cargo.toml", format!("{MODULE}{more}")).write("src/lib.rs", "");
    sandbox
}

#[test]
fn init_recognizes_the_kind_of_module() {
    for (dependency, expected) in [
        ("other", "target: 'wasm32-unknown-unknown'"),
        ("cosmwasm-std", "rust.cosmwasm("),
        ("soroban-sdk", "rust.soroban("),
        ("wasm-bindgen", "rust.wasmPack("),
        ("wit-bindgen", "target: 'wasm32-wasip2'"),
    ] {
        let sandbox = module(&format!("[dependencies]\n{dependency}.path = 'd'"));
        sandbox.write(
            "d/Cargo.toml",
            format!("[package]\nname = '{dependency}'\nversion = '0.2.100'"),
        );
        let build =
            sandbox.write("d/src/lib.rs", "").script("assize init; cat build.jsonnet Cargo.lock");
        assert!(build.contains(expected), "{build}");
    }
    let beside_program =
        module("").write("src/main.rs", "").script("assize init; cat build.jsonnet");
    assert!(beside_program.contains("rust.workspace("));
    let sandbox = module("[workspace]\nexclude = ['inner']");
    sandbox.write("inner/Cargo.toml", MODULE).ok(["init", "inner"]);
    sandbox.write(".cargo/config.toml", "[").fails(
        &["init"],
        1,
        &["`.cargo/config.toml` is invalid"],
    );
}

/// Runs `assize init`, and returns the arguments of rustc for the modules that the project builds.
fn planned_flags(sandbox: &Sandbox) -> String {
    sandbox.script(
        r"assize init; sed -i 's/rust\.[a-zA-Z]*(/rust.linkedModules(/' build.jsonnet
          echo '[unit.flags for module in import @build.jsonnet@ for unit in module.plan.units]' | tr @ '\042' >plan.jsonnet
          assize eval -f plan.jsonnet",
    )
}

#[test]
fn member_is_built_and_not_its_namesake() {
    let sandbox = module("");
    sandbox.script("mkdir member; mv Cargo.toml src member; cp -r member archive");
    sandbox.write(
        "Cargo.toml",
        "workspace.members = ['member']\nprofile.release.overflow-checks = true",
    );
    sandbox.write("member/Cargo.lock", "").fails(&["init", "member"], 1, &["larger workspace"]);
    sandbox
        .write(".cargo/config.toml", "build.rustflags = '--cfg outer'\nprofile.release.lto = true");
    sandbox.write(
        "member/.cargo/config.toml",
        "target.'cfg(target_os = \"unknown\")'.rustflags = ['-C', 'opt-level=z']",
    );
    let flags = planned_flags(&sandbox);
    let expected = ["member/src/lib.rs", "overflow-checks=true", "-Clto", "-Copt-level=z"];
    assert!(
        expected.iter().all(|flag| flags.contains(flag)) && !flags.contains("outer"),
        "{flags}"
    );
}

#[test]
fn bindings_outside_the_workspace_get_their_library_and_their_feature() {
    let sandbox = module(
        "[dependencies]\nextism-pdk = { path = '..', optional = true }\n[features]\nwasm = ['extism-pdk']",
    );
    sandbox.script("mkdir wasm; cp -r Cargo.toml src wasm");
    let flags = planned_flags(sandbox.write("Cargo.toml", "[package]\nname = 'extism-pdk'"));
    let expected = ["/in/src/src/lib.rs", "/in/src/wasm/src/lib.rs", r#"feature=\"wasm"#];
    assert!(expected.iter().all(|flag| flags.contains(flag)), "{flags}");
}

#[test]
fn settings_that_the_source_lacks_are_named() {
    let sandbox = module("");
    sandbox.script("assize init; git init -q ..; echo .cargo >.gitignore; touch ../rust-toolchain; ln -s ../rust-toolchain .");
    let reasons = ["outside the project", "is a symlink", "Git ignores it"];
    sandbox.write(".cargo/config.toml", "").fails(&["build", "--offline"], 1, &reasons);
}

#[test]
fn ignored_settings_are_named_each_time() {
    let mut sandbox = module("[profile.release]\npanic = 'unwind'\nlto = true");
    sandbox.script("assize init");
    sandbox.set_env("RUSTFLAGS", "-g");
    sandbox.write("rust-toolchain.toml", "\u{feff}[toolchain]\r\nchannel = \"1.81\\u001b\"\r\n");
    sandbox.write(".gitignore", "Cargo.lock").write(
        ".cargo/config.toml",
        "alias.b = 'build'\nunstable.build-std = ['std']\nbuild.target = 'thumbv7m-none-eabi'
         target.wasm32-unknown-unknown.linker = 'cc'\ntarget.'cfg(unix)'.linker = 'cc'",
    );
    let names = [
        "1.81",
        "unwind",
        "unstable.build-std",
        "thumbv7m",
        "unknown.linker",
        "git add -f",
        "RUSTFLAGS",
    ];
    for _ in 0..2 {
        let text = sandbox.run(["build", "--offline"]).err;
        assert!(names.iter().all(|name| text.contains(name)) && !text.contains('\x1b'), "{text}");
        assert_eq!(text.matches("warning:").count(), names.len(), "{text}");
    }
}

#[test]
fn git_dependency_comes_with_its_submodules_unless_the_source_is_foreign() {
    let origin = module("");
    origin.script(&format!(
        "sed -i '/lib/d; s/app/far/' Cargo.toml; mv src ../src; cd ../src; echo // deep >lib.rs; {COMMIT}; cd ../project
         git init -q; git -c protocol.file.allow=always submodule -q add ../src src; {COMMIT}"
    ));
    let sandbox =
        module(&format!("[dependencies]\nfar.git = 'file://{}'", origin.project().display()));
    sandbox.script("assize init");
    sandbox.write(
        "read.jsonnet",
        "local assize = import 'assize.libsonnet';
         local rust = (import '@packages').rust { adapted(package, src):: error assize.read(src, 'src/lib.rs') };
         rust.modules({ src: assize.source('.') })",
    );
    origin.script(&format!("echo broken >Cargo.toml; {COMMIT}"));
    assert!(sandbox.run(["eval", "-f", "read.jsonnet"]).err.contains("// deep"));
    sandbox.write("a.wasm", "").fails(&["verify", "a.wasm"], 1, &["--private-git"]);
    drop(origin);
    assert!(sandbox.ok(["publish", "--dry-run", "."]).contains("@@git-"));
    sandbox.script("sed -i 's|file://|http://127.0.0.1:9|' Cargo.lock Cargo.toml");
    sandbox.fails(&["verify", "a.wasm"], 1, &["private network"]);
}

/// A lock file pins neither the library nor the planner. If one of these ids changes, users can
/// no longer verify published modules: give the change new `rules`, or move it to the package set.
#[test]
fn pinned_projects_keep_their_derivations() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.script(&format!(
        "cp -r {0:?}/tests/packages/rust {0:?}/tests/packages/modules/projects/mixed .",
        repository()
    ));
    sandbox.write(
        "assize.lock",
        r#"{ "version": 1, "sets": { "packages": { "origin": "builtin", "size": 0, "nar": "nar:csyxivyvafyelynoipivycnwihsweg3bryiwmatozwrhupliw4kq" } } }"#,
    );
    sandbox.write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet', rust = (import '@packages').rust;
         local second = rust { rules:: 2, targets+:: { 'wasm32v1-none': {} } };
         {
           first: rust.workspace({ src: assize.source('rust') }).app.drv,
           second: second.units({ src: assize.source('mixed'), modules: true, target: 'wasm32v1-none' })[0].builds.whole.drv,
         }",
    );
    let ids = ["first", "second"]
        .map(|attribute| sandbox.ok(["eval", attribute]).trim().replace('"', ""));
    assert_eq!(
        ids,
        [
            "drv:n6jfkz4updmgivzezfcu5uy7a5te7om43ky5h3bnqynuqruqhfta",
            "drv:2bhahnma2phqiqlo5u5yq4wyaq6tbc4ckxznvk3dtjhguxivg35a"
        ]
    );
}
