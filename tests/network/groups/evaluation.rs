//! The outputs that evaluations read are judged by votes, and a pinned set keeps its meaning.

use super::{club::Club, servers::Host};

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn answer_from_votes_stays_with_its_store_and_policy() {
    let club = Club::new(Host::nginx(""));
    club.found()
        .ok("join dave; dave fetch -f set app; dave why --all -f set app")
        .has("accepted  plan")
        .lacks(" built");
    club.exits(10, "dave fetch -f set app --policy local-only").has("plan").lacks(" built");
    club.ok("dave fetch -f set app; cache=$TOP/dave erin build -f set app").has("built plan");
    club.ok("join job1; job1 fetch app; job1 build app --no-substitute").has("built plan");
    // The answer is cached, but the shared build must still be signed.
    club.ok("cache=$TOP/dave job2 build --share -f set app; job2 attest list self | grep -w plan");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn false_answer_ends_with_its_vote() {
    let club = Club::new(Host::nginx(""));
    club.found().lie("carol");
    club.sandbox.write(
        "set/check.jsonnet",
        "local text = (import 'assize.libsonnet').read((import 'build.jsonnet').b, 'text');
        assert text == 'second' : 'read ' + text; text",
    );
    club.sandbox.write("dave/config.jsonnet", "{ policy: { rule: 'carol', dissent: 'ignore' } }");
    club.exits(3, "push carol; join dave; dave eval -f set/check.jsonnet").has("read first");
    club.ok("rm dave/config.jsonnet; dave eval -f set/check.jsonnet").has("built b").has("second");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn builder_gets_a_compiler_from_a_mirror_and_a_user_does_not() {
    let club = Club::new(Host::nginx(""));
    club.ok(r#"mv set/files.wasm .; assize nar dump files.wasm >files.nar; nar=$(alice store import - <files.nar | cut -c-56)
        fetch="assize.fetch({ name: 'compiler', archive: '$nar+$(wc -c <files.nar)', hash: 'sha256:$(sha256sum files.wasm | cut -c-64)' })"
        sed -i "s/assize.source('files.wasm')/$fetch/" set/build.jsonnet; echo $nar >compiler"#);
    club.found()
        .ok("join dave; dave install app; dave store ls")
        .lacks(club.ok("cat compiler").text.trim());
    club.ok("join erin; erin build app --no-substitute").has("built app");
}

/// The fixture has a mirror and a `group.json` of format 1. Its set uses the helpers for C and Rust,
/// with a library that differs from every released one. Never regenerate it.
#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn stored_group_keeps_its_derivations_and_votes() {
    let club = Club::new(Host::nginx(""));
    let fixture = tests::repository().join("tests/network/groups/format-1.tar.xz");
    club.ok(&format!(r#"tar -xf '{}'; cp -r mirror $DEST; jq ".address = \"$URL/mirror/\"" group.json >dave/group.json
        export later=$(($(cat time) - $(date +%s) - 1))
        dave -q eval compiled | diff - compiled.json; dave fetch app"#, fixture.display()));
    club.exits(1, "jq '.version = 2' group.json >erin/group.json; erin group show")
        .has("newer version");
    club.exits(1, "echo { >erin/group.json; erin group show").has("group leave");
    // Without either file, leaving could publish the builds of a private group.
    club.exits(1, "echo { >erin/ties.json; erin group leave").has("ties.json");
    club.ok("rm erin/ties.json; erin group leave");
}
