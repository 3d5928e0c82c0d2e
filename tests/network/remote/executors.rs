//! The contract of all executors, and the connection to a cluster.

use super::site::Site;

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn local() {
    Site::new().ok("without_cluster");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn buildgrid() {
    Site::buildgrid().ok("with_buildgrid");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn justbuild() {
    Site::justbuild().ok("with_justbuild");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn inputs_travel_once_and_modules_are_compiled_once() {
    Site::justbuild().ok("travel_once");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn certificates_and_tokens() {
    Site::justbuild().ok("certificates_and_tokens");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn unsafe_settings_are_refused() {
    Site::new().ok("unsafe_settings");
}

/// Needs the store of the proof `rust/compiler`.
#[test]
#[ignore = "run `.ci/prove rust/elsewhere`"]
fn rust_and_c_are_compiled_on_the_cluster() {
    let site = Site::buildgrid();
    tests::copy_dir(&tests::cache().join("rust/home"), &site.sandbox.project().join("alice"));
    site.sandbox
        .write("one/Cargo.toml", "[package]\nname = 'one'\nedition = '2024'")
        .write("one/src/main.rs", r#"fn main() { println!("Rust {}", 6 * 7) }"#)
        .write("two/a.c", "int six(void) { return 6; }")
        .write("two/b.cpp", "#include <iostream>\nextern \"C\" int six(); int main() { std::cout << \"C++ \" << six() * 7; }")
        .write("build.jsonnet", "local assize = import 'assize.libsonnet', packages = import '@packages', cc = packages.cc; {
          one: packages.rust.workspace({ src: assize.source('one') }).one,
          two: cc.program({ name: 'two', objects: cc.units({ name: 'two', src: assize.source('two'), files: ['*'] }) }),
        }");
    site.ok("rust_and_c");
}

#[test]
#[ignore = "run `.ci/prove set/scripts`"]
fn set_runs_scripts_on_the_cluster() {
    let site = Site::justbuild();
    site.sandbox.write("build.jsonnet", "local packages = import '@packages'; { a: packages.sh.run({
      name: 'a', inputs: { figlet: packages.figlet }, script: 'echo TIME $$ $RANDOM | figlet >/out/a' }) }");
    site.ok(&format!("scripts {:?}", tests::cache().join("set")));
}
