//! A user with the group `club` at work, and with Erin's group `public` beside it.

use std::fs;

use tests::repository;

use super::{club::Club, servers::Host};

/// `start NAME WHO` founds a group whose set has the club's `a` and `b`, another `app`, and `extra`.
/// `release VERSION` gives the last of those sets a new version. Programs of the club exit with 42,
/// and these with 43.
const PUBLIC: &str = r#"
start() {
  cp -r set set-$2; cp other.wasm set-$2/app.wasm
  sed -i -E "s/^  app: assize.derivation\(\{/  app: self.make('app'), extra: self.make('extra'), make(name):: assize.derivation({/; s/name: 'app'/name: name/; s/'1.0'/'6.6'/" set-$2/build.jsonnet
  $2 -q group start $1 --as $2 --packages set-$2 --only a b app extra --mirror $URL/$2 --push $DEST/$2 -y "${@:3}" >/dev/null
  $2 -q group build --push $DEST/$2 >/dev/null; $2 -q group show --link >link-$2
}
release() {
  sed -i -E "s/version: '[0-9.]+'/version: '$1'/" set-erin/build.jsonnet; printf '\0\4\3%s' $1 >>set-erin/app.wasm
  erin -q group change --packages set-erin --delay 0s -y >/dev/null; erin -q group build --push $DEST/erin >/dev/null
}
deliver() { new_version $1; change --packages set --delay 0s; push alice; for who in alice bob; do $who -q group build >/dev/null; push $who; done; }
code() { "$@" || echo "exit $?"; }
"#;

/// Dave has joined both groups, the club first.
fn two_groups() -> Club {
    let mut club = Club::new(Host::nginx(""));
    club.host.prelude += PUBLIC;
    let program = r#"(module (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
        (memory (export "memory") 1) (func (export "_start") (call $exit (i32.const 43))))"#;
    club.sandbox.write("other.wasm", wat::parse_str(program).unwrap());

    club.found().ok("start public erin; join dave");
    club.exits(1, "dave join $(cat link-erin)").has("adds a further group");
    club.ok("dave group show; cat dave/version").lacks("public").has("assize store 4");
    club.ok("dave join $(cat link-erin) -y").has("joined public").has("`public:NAME`");
    club
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn bare_name_means_the_first_group_and_a_prefix_the_other() {
    let club = two_groups();
    club.ok("dave group show")
        .has("group     club")
        .has("joined    club (club-")
        .has("`public:NAME`");
    club.ok("dave group show public").has("member    erin").lacks("alice");
    club.ok("dave search app").has("app 1.0").has("public:app 6.6");
    club.ok("dave info app").has("app 1.0");
    club.ok("dave info public:app; dave info club:app").has("app 6.6").has("app 1.0");
    for command in ["install", "info", "fetch", "why", "run", "use"] {
        club.exits(4, &format!("dave {command} extra")).has("write `public:extra`");
    }

    club.ok("dave install app public:extra; code dave/bin/app; code dave/bin/extra")
        .has("exit 42\nexit 43")
        .lacks(" built");
    club.exits(1, "dave install public:app").has("`assize remove app`");
    club.ok("dave install public:app --as theirs; dave list")
        .has("app from the group club")
        .has("app from the group public");
    club.exits(1, "dave install app --as theirs");

    // A project neither shadows the other group, nor gets its votes.
    club.ok("cd set; code dave run public:app; code dave shell public:extra -- extra")
        .has("exit 43\n")
        .lacks("exit 42");
    club.ok("dave fetch public:extra -o out; test -e out/bin/app.wasm");
    club.exits(10, "dave fetch -f set-erin extra");
    club.exits(2, "dave fetch a public:b").has("once for each group");
    club.exits(1, "dave build public:a --share").has("--home DIR");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn programs_follow_their_groups_even_after_leaving() {
    let club = two_groups();
    club.ok("dave install app public:extra; deliver 2.0; release 7.7");
    club.ok("dave outdated").has("app  1.0 → 2.0").has("extra  6.6 → 7.7");
    club.ok("dave upgrade").has("changed app  1.0 → 2.0").has("changed extra  6.6 → 7.7");
    club.ok("dave generations").has("* 2  ");
    club.ok("dave why extra; dave why dave/bin/extra; dave sbom extra").has("erin").lacks("alice");
    club.ok("dave rollback; dave store gc; dave list; code dave/bin/extra")
        .has("exit 43")
        .lacks("warning")
        .lacks("✘");

    // An absent group holds back nothing of the other.
    club.ok("mkdir .gone; mv $DEST/{alice,bob,carol} .gone; dave upgrade extra")
        .has("changed extra")
        .lacks("mirror");
    club.ok("mv .gone/* $DEST");

    club.ok("dave group leave public; dave upgrade")
        .has("`extra` gets no updates")
        .has("changed app");
    club.exits(4, "dave why extra").has("a group that you have left");
    club.ok("dave group leave club; dave join $(cat link-erin) -y; release 8.8; dave upgrade; code dave/bin/app")
        .has("`app` gets no updates").has("changed extra  7.7 → 8.8").has("exit 42");
    club.exits(1, "dave install app").has("`assize remove app`");

    // The club is now the further group.
    club.ok("join dave; deliver 3.0; dave upgrade; dave list")
        .has("changed app  2.0 → 3.0")
        .has("app from the group club");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn earlier_releases_are_refused_until_the_last_program_of_a_further_group_is_gone() {
    let club = two_groups();
    club.ok("dave install app public:extra; dave group leave public; dave remove extra");
    club.ok("cat dave/version").has("assize store 5");
    club.ok("dave generations --keep 1; cat dave/version").has("assize store 4");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn member_of_one_group_neither_blocks_nor_accepts_in_the_other() {
    let club = two_groups();
    // Erin's lie also reaches the club's mirror, where Dave could find it.
    club.lie_about("erin", "b");
    club.ok("erin -q push $DEST/erin; erin -q push $DEST/alice || true; code dave fetch public:b")
        .has("exit 1");
    club.ok("dave fetch b -o out; cat out/text; dave why b").has("second").lacks("erin");

    club.lie_about("carol", "app");
    club.ok("push carol; dave fetch app; dave why app").has("carol");
    club.ok("dave install public:app; dave fetch public:a; dave why public:app").lacks("carol");
    club.ok("dave attest list; dave trust list").lacks("erin");

    let nar = "$(dave --json list | jq -r .data.app.nar | tr : -)";
    club.ok(&format!(
        "test ! -e dave/shared/{nar}; test -z \"$(ls dave/groups/*/keys 2>/dev/null)\""
    ));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn program_that_this_machine_has_proved_false_is_false_for_all() {
    let club = two_groups();
    // Job 1 is the only member of a group with the club's set, and signs Erin's bytes for `app`.
    club.ok("job1 -q group start liars --as job1 --packages set --mirror $URL/job1 --push $DEST/job1 -y
        job1 -q group show --link >link-job1; job1 -q build --share a; job1 -q build --share -f set-erin app");
    let [true_app, false_app] = ["alice -q build app", "job1 -q build -f set-erin app"]
        .map(|build| club.ok(&format!("{build} --json | field action")).text.parse().unwrap());
    let store = store::Store::open(&club.sandbox.project().join("job1"), |_| true).unwrap();
    let outputs = store.realisation(&false_app).unwrap().unwrap().outputs;
    drop(store);
    club.machine("job1").attest(true_app, outputs, None);

    club.ok("job1 -q push $DEST/job1 --archives all; dave join $(cat link-job1) -y; dave install liars:app; code dave/bin/app")
        .has("exit 43");
    club.ok("dave build app --no-substitute; code dave/bin/app; dave list; code dave/bin/app")
        .has("false")
        .lacks("exit 43");
    club.ok("dave remove app; dave install liars:app -y; code dave/bin/app").has("exit 42");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn groups_with_one_name_are_told_apart_and_keep_their_logins() {
    let club = two_groups();
    club.ok("start club job1; start nar job2; echo a:b | dave group login $URL/job1/; echo c:d | dave group login $URL/alice/");
    club.ok("dave join $(cat link-job1) -y; dave join $(cat link-job2) -y")
        .has("`club-")
        .has("`nar-");
    club.ok("cat dave/logins.json").has("c:d").lacks("a:b");
    club.ok("cat dave/groups/*/logins.json").has("a:b").lacks("c:d");

    let label = "$(dave --json group show | jq -r '.data.groups[1].name')";
    club.ok(&format!("dave info club:app; dave info {label}:app; dave join {label}"))
        .has("app 1.0")
        .has("app 6.6");
    club.ok("dave join $(cat link-erin); join dave; dave --json group show | jq '.data.groups | length'").has("\n4\n");
    club.exits(4, "dave group leave nobody").has("no group `nobody`");

    club.ok("for name in $(dave --json group show | jq -r '.data.groups[1:][].name'); do dave group leave $name; done
        cat dave/version; ls dave/groups | wc -l; dave --json group show | jq .data.groups")
        .has("assize store 4\n0\nnull");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn project_pins_tools_of_both_groups_and_joins_only_with_consent() {
    let club = two_groups();
    club.ok("mkdir project; cd project; git init -q; dave use app public:extra; dave shell -- sh -c 'app; echo $?; extra; echo $?'")
        .has("42\n43");

    club.exits(1, "join job1; cd project; job1 use").has("a group that you have not joined");
    club.ok("ls job1").lacks("groups");
    club.ok("cd project; job1 use -y; code job1 run extra")
        .has("adds a further group")
        .has("exit 43");

    // Having joined a group approves no project.
    club.exits(1, "join job2; job2 -q join $(cat link-erin) -y; cd project; job2 use")
        .has("come from your group `public`");
    club.ok("release 7.7; cd project; dave outdated; dave use --update -y; dave why extra")
        .has("extra  6.6 → 7.7")
        .has("erin");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn group_that_only_claims_the_id_of_a_former_one_is_refused() {
    let club = two_groups();
    club.ok("dave install app; dave group leave; release 7.7");

    let read = |who| {
        let home = club.sandbox.project().join(who);
        (
            node::attest::group::GroupFile::new(&home).read().unwrap().unwrap().chain,
            node::key::Keys::new(&home),
        )
    };
    let (erins, keys) = read("erin");
    let mut terms = erins.current().terms().clone();
    terms.first = Some(read("alice").0.current().first());
    let key = keys.load().unwrap().unwrap();
    let mut forged = trust::group::Document::draft(&terms, None).unwrap();
    forged.add_signature(key.attester(), key.sign_message(&forged.message()).unwrap()).unwrap();
    club.sandbox.write("forged.group", forged.to_string());

    club.exits(1, "dave join forged.group -y").has("claims to be the one that `app` comes from");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn installed_program_cannot_reach_another_store_of_its_user() {
    let club = Club::new(Host::nginx(""));
    fs::copy(
        repository().join("packages/stage0/seeds/files.wasm"),
        club.sandbox.project().join("files.wasm"),
    )
    .unwrap();
    club.sandbox.write("build.jsonnet", "local assize = import 'assize.libsonnet'; local files = assize.source('files.wasm');
        { files: assize.run({ name: 'files', tool: files, inputs: { it: files }, args: ['copy', '/in/it', '/out/files.wasm'] }) }");

    club.ok("dave install -f . files; mkdir -m 700 elsewhere; cache=$TOP/elsewhere erin key show; echo text >note
        ln erin/keys/attester linked; dave/bin/files copy note copy");
    for path in ["erin/keys/attester", "$TOP/erin/keys/attester", "linked"] {
        club.ok(&format!("! dave/bin/files copy {path} stolen; test ! -s stolen"));
    }
    club.ok("for place in erin elsewhere; do ! dave/bin/files copy note $place/planted; test ! -e $place/planted; done");
}
