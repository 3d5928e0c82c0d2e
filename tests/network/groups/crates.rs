//! Crates as packages, with the real cargo and a registry on the loopback interface.
//!
//! These tests have no compiler. They plan crates with the built-in set, and deliver them with a set
//! whose crates ship their programs. The long check `llvm/crates` compiles real ones.

use super::{club::Club, servers::Host};

/// `publish NAME VERSION` makes a crate, to which `before` adds files and `package` manifest keys.
/// `listed` adds keys to its entry in the index. `names` prints what the newest set lists.
const REGISTRY: &str = r#"
export CARGO_HOME=$PWD/cargo CARGO_HTTP_PROXY=
mkdir -p cargo $DEST/index $DEST/crates
echo "{ \"dl\": \"$URL/crates/{crate}-{version}.crate\" }" >$DEST/index/config.json
printf '%s\n' "source.crates-io.replace-with = 'own'" "source.own.registry = 'sparse+$URL/index/'" >cargo/config.toml
entries() { echo $DEST/index/${1:0:2}/${1:2:2}/$1; }
touched() { touch -d "@$((2000000000 + $(cat $DEST/index/*/*/* | wc -c)))" $(entries $1); }
publish() (
  mkdir -p made/$1-$2/{src,bin} $(dirname $(entries $1)) && cd made/$1-$2
  printf '[package]\nname = "%s"\nversion = "%s"\ndescription = "is a tool"\n%s\n' $1 $2 "${package-}" >Cargo.toml
  printf 'version = 3\n[[package]]\nname = "%s"\nversion = "%s"\n' $1 $2 >Cargo.lock
  echo 'fn main() {}' >src/main.rs
  printf '#!/bin/sh\necho %s %s\n' $1 $2 >bin/$1
  eval "${before-}"
  tar -C .. -czf $DEST/crates/$1-$2.crate $1-$2
  checksum=$(sha256sum <$DEST/crates/$1-$2.crate | cut -c -64)
  echo "{\"name\":\"$1\",\"vers\":\"$2\",\"deps\":[],\"cksum\":\"$checksum\",\"features\":{},\"yanked\":false${listed-}}" >>$(entries $1)
  touched $1
)
yank() { sed -i "/\"vers\":\"$2\"/s/false/true/" $(entries $1); touched $1; }
names() { alice -q group draft --format 2 | jq -r '.packages[-1].attributes | join(" ")'; }
without_cargo() { CARGO_HOME=$TOP/none RUSTUP_HOME=$TOP/none "$@"; }
deliver() { change "$@" --delay 0s; push alice; for who in alice bob; do $who -q group build >/dev/null; done; push alice bob; }
"#;

/// Replaces the compiler with the files in a crate's `bin`.
const SHIPPING_SET: &str = "local assize = import 'assize.libsonnet';
local tools = assize.tools(assize.source('files.wasm'), assize.source('unpack.wasm'));
(import 'plain.jsonnet') + { rust:: { version:: '1.100.1', published(args):: assize.package {
  local archive = assize.fetch({ name: 'crate', crate: '%(name)s@%(version)s' % args, hash: args.hash }),
  name:: args.name,
  version:: args.version,
  description:: args.description,
  facts:: { hasLock: true, hasPrograms: true, description: 'is a tool' },
  planned:: { programs: [args.name], rustVersions: [] },
  build:: assize.derivation({
    name: args.name,
    executable: ['bin/*'],
    inputs: { files: tools.files, src: tools.unpack({ name: 'source', archive: archive, strip: 1 }) },
    steps: [{ run: '/in/files', args: ['files', 'copy', '/in/src/bin', '/out/'] }],
  }),
} } }";

fn with_registry() -> Club {
    let mut club = Club::new(Host::nginx(""));
    club.host.prelude += REGISTRY;
    club
}

/// Alice is the only member, and builds nothing.
fn with_builtin_set() -> Club {
    let club = with_registry();
    club.ok("change club --as alice --only none --format 2 --mirror $URL/alice");
    club
}

fn with_shipping_set() -> Club {
    let club = with_registry();
    let unpack = tests::repository().join("packages/stage0/seeds/unpack.wasm");
    club.ok(&format!("cp {unpack:?} set; mv set/build.jsonnet set/plain.jsonnet"));
    club.sandbox.write("set/build.jsonnet", SHIPPING_SET);
    club.found().ok("publish tool 1.0.0; publish other 2.0.0; join dave");
    club
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn newest_version_for_our_rust_is_chosen_with_the_registrys_checksum() {
    let club = with_builtin_set();
    club.ok(r#"for name in tool terse; do publish $name 1.0.0; publish $name 1.1.0; done
        export package='rust-version = "1.999"'
        listed=',"rust_version":"1.999"' publish tool 1.2.0
        publish terse 1.3.0
        lock() { printf 'dependencies = ["inner"]\n[[package]]\nname = "inner"\nversion = "1.0.0"\n' >>Cargo.lock; }
        inner() { mkdir -p inner/src; touch inner/src/lib.rs; printf '[package]\nname = "inner"\nversion = "1.0.0"\nrust-version = "1.999"' >inner/Cargo.toml; }
        package='[dependencies.inner]
            path = "inner"' before='lock; inner' publish terse 1.2.0
        package= publish tool 1.4.0; yank tool 1.4.0; package= publish tool 2.0.0-rc.1"#);

    club.ok("alice group change --add crate:tool crate:terse:x86_64-linux --delay 0s -y")
        .has("`crate:tool` is version 1.1.0, because the newest, 1.2.0, does not support Rust 1.100.1")
        .has("`crate:terse:x86_64-linux` is version 1.1.0, because the newest, 1.3.0,")
        .lacks("crate:tool@1.1.0 is added")
        .has("members with Assize 0.6.0 or earlier cannot build crates");
    club.ok(r#"checksum=$(openssl dgst -sha256 -binary $DEST/crates/tool-1.1.0.crate | base64)
        grep -lF "sha256-$checksum" alice/trees/*/@@crates/crates.json"#);

    club.ok("yank tool 1.1.0; rm -r cargo/registry; change --only crate:tool@1.1.0 --delay 0s; alice info crate:tool")
        .has("1.1.0")
        .has("is a tool");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn unfit_crate_gets_advice() {
    let club = with_builtin_set();
    club.ok(r#"before='mv src/{main,lib}.rs' publish library 1.0.0
        before='rm Cargo.lock' publish loose 1.0.0
        package='rust-version = "1.999"' publish modern 1.0.0
        package=$'[features]\ncli = []\n[[bin]]\nname = "a"\npath = "src/main.rs"\nrequired-features = ["cli"]' publish gated 1.0.0
        publish some-tool 1.0.0; publish some-tool 1.1.0; yank some-tool 1.0.0"#);

    for (name, problem, advice) in [
        ("library", "has no program", "`crate:library-cli`"),
        ("gated", "has no program with its default features", "`rust.program`"),
        ("loose", "has no `Cargo.lock`", "`cargo generate-lockfile`"),
        ("modern", "needs Rust 1.999, but the compiler is Rust 1.100.1", "an older version"),
        ("some-tool@1.0.0", "is yanked", "name another version"),
        ("some-tool@3.0.0", "has no version 3.0.0", "leave out the version"),
        ("some_tool", "has no crate `some_tool`", "write `crate:some-tool`"),
        ("absent", "has no crate `absent`", "`cargo search absent`"),
        ("some-tool@1", "needs three numbers", "`crate:just@1.40.0`"),
        ("some-tool:x86_64-darwin", "`x86_64-linux` or `aarch64-linux`", "write it as"),
    ] {
        for command in ["alice group draft --add", "dave build"] {
            club.ok(&format!("! {command} crate:{name}")).has(problem).has(advice);
        }
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn crates_move_only_on_request() {
    let club = with_shipping_set();
    let after = |options: &str| {
        club.ok(&format!("change {options} --delay 0s &>said || cat said; names")).text
    };
    let first = "crate:other crate:other@2.0.0 crate:tool crate:tool@1.0.0";

    assert_eq!(after("--only a crate:tool crate:other@2.0.0"), format!("a {first}\n"));
    club.ok("publish tool 1.1.0; publish other 2.1.0; new_version 2.0");
    assert_eq!(after("--packages set"), format!("a {first}\n"));
    assert_eq!(after("--only b crate:tool crate:other@2.0.0"), format!("b {first}\n"));
    assert_eq!(after("--only ."), format!("a app b {first}\n"));

    assert_eq!(after("--update-crates"), format!("a app b {}\n", first.replace("1.0.0", "1.1.0")));
    assert_eq!(
        after("--only crate:tool crate:tool@1.0.0"),
        "crate:tool crate:tool@1.0.0 crate:tool@1.1.0\n"
    );
    assert_eq!(after("--only none"), "\n");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn crate_that_is_added_with_a_withdrawal_joins_the_restored_set() {
    let club = with_shipping_set();
    club.ok(r#"new_version 2.0; deliver --packages set
        deliver --remove $(alice -q group draft | jq -r '.packages[-1].nar') --add crate:tool"#);

    club.ok("dave fetch crate:tool; dave info app").has("1.0").lacks("2.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn update_of_a_fetch_and_a_crates_name_agree_on_the_newest_version() {
    let club = with_shipping_set();
    club.ok("publish tool 1.1.0; publish tool 1.2.0; yank tool 1.2.0; publish tool 2.0.0-rc.1");

    club.ok("change --only crate:tool --delay 0s; names").has("crate:tool@1.1.0");
    club.ok(r#"mkdir project; cd project
        hash=$(sha256sum <$DEST/crates/tool-1.0.0.crate | cut -c -64)
        echo "(import 'assize.libsonnet').fetch({ crate: 'tool@1.0.0', hash: 'sha256:$hash' })" >build.jsonnet
        dave update; cat build.jsonnet"#)
        .has("'tool@1.1.0'");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn search_for_an_older_version_ends() {
    let club = with_builtin_set();
    let publish_too_new = r#"package='rust-version = "1.999"' publish tool"#;
    club.ok(&format!("publish tool 1.0.0; for n in {{1..31}}; do {publish_too_new} 1.$n.0; done"));
    club.ok("alice group draft --add crate:tool").has("is version 1.0.0");

    club.ok(&format!("{publish_too_new} 1.32.0; ! alice group draft --add crate:tool"))
        .has("needs Rust 1.999");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn namesake_in_another_registry_is_not_pinned() {
    let club = with_builtin_set();
    club.ok("publish tool 1.0.0; mkdir -p cargo/registry/cache/other
        echo other >cargo/registry/cache/other/tool-1.0.0.crate");

    club.exits(1, "alice group draft --add crate:tool").has("registries");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn set_without_the_function_is_refused() {
    let club = with_registry();
    club.found().ok("publish tool 1.0.0");

    club.exits(1, "alice group draft --add crate:tool").has("add `--packages builtin`");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn user_gets_programs_in_one_directory_without_cargo_or_the_set() {
    let club = with_shipping_set();
    club.ok("before='cp bin/{twin,tool}' publish twin 1.0.0; deliver --add crate:{tool,other,twin}:x86_64-linux");
    let fetch = "without_cargo dave fetch crate:{tool,other,tool@1.0.0}:x86_64-linux -o tools";

    club.ok(&format!(
        "cd set; {fetch}; {fetch}; tools/bin/tool; tools/bin/other; echo tools/*; rm -r tools"
    ))
    .has("native programs have no sandbox")
    .has("tool 1.0.0\nother 2.0.0\ntools/bin\n");
    club.ok("! dave nar ls $(alice -q group draft | jq -r '.packages[-1].nar')");
    club.exits(1, &format!("{fetch}; touch tools/bin/own; {fetch}")).has("has changed");
    club.exits(1, "dave fetch crate:{tool,twin}:x86_64-linux -o both")
        .has("both have a program `tool`");
    club.ok("test ! -e both; dave fetch a crate:tool:x86_64-linux -o mixed; echo mixed/*")
        .has("mixed/a.out mixed/crate:tool:x86_64-linux.out");

    for command in ["install", "run", "shell", "use"] {
        club.exits(2, &format!("dave {command} crate:tool:x86_64-linux"))
            .has("run `assize fetch crate:tool:x86_64-linux -o DIR`");
    }
    club.ok("without_cargo dave info crate:tool:x86_64-linux").has("1.0.0").has("is a tool");
    club.ok("without_cargo dave why crate:tool@1.0.0:x86_64-linux").has("alice").has("bob");
    club.ok("without_cargo dave sbom crate:tool:x86_64-linux").has("pkg:cargo/tool@1.0.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn unlisted_crate_is_built_but_never_fetched() {
    let club = with_shipping_set();
    club.ok("publish tool 1.1.0; deliver --add crate:tool");

    for name in ["crate:other", "crate:tool@1.0.0"] {
        let hint = format!("ask an admin to run `assize group change --add {name}`");
        club.ok(&format!("! without_cargo dave fetch {name}")).has(&hint);
        club.ok(&format!("dave build {name} -o out")).has(&format!("no vote covers `{name}`"));
        club.ok(&format!("! dave fetch {name}")).has(&hint);
    }
    club.ok("out/bin/tool").has("tool 1.0.0");

    club.ok("change --add crate:other; push alice; ! dave fetch crate:other")
        .has("your group's next set has it");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn crate_for_webassembly_is_installed_pinned_and_upgraded() {
    let club = with_shipping_set();
    let publish = |version: &str| {
        format!(
            r"before='rm bin/*; cp $TOP/set/app.wasm bin/light.wasm; printf \\0\\6\\5%s {version} >>bin/light.wasm' publish light {version}"
        )
    };
    club.ok(&format!("{}; deliver --add crate:light", publish("1.0.0")));

    club.ok("without_cargo dave install crate:light -y; dave list").has("1.0.0").lacks("no vote");
    club.exits(42, "without_cargo dave run crate:light@1.0.0");
    club.ok("mkdir work; cd work; without_cargo dave use crate:light@1.0.0 -y; dave use")
        .has("light");

    club.ok(&format!("{}; deliver --update-crates", publish("1.1.0")));
    club.ok("without_cargo dave upgrade -y").has("crate:light 1.0.0 → 1.1.0").lacks("light@");
    club.ok("dave list").has("1.1.0");
    club.ok("deliver --only a; ! dave upgrade -y").has("does not list `crate:light`");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn attribute_of_the_project_comes_first() {
    let club = with_shipping_set();
    club.ok("deliver --add crate:tool; cp -r set own");
    club.sandbox.write("own/build.jsonnet", "{ 'crate:tool': (import 'plain.jsonnet').a }");

    club.ok("cd own; dave build crate:tool -o ../out; cat ../out/text")
        .has("using `crate:tool` from `build.jsonnet`")
        .has("first");
    club.ok("! dave build -f set crate:tool").has("no attribute `crate:tool`");
}
