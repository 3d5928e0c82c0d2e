//! A team whose CI job builds every commit of its own project (docs/guides/commits.md).

use std::fs;

use tests::{manual, repository};

use super::{builders::steps, club::Club, servers::Host};

/// The whole checkout is the source. `part` stays the same from one commit to the next.
const PROJECT: &str = "local assize = import 'assize.libsonnet';
local files = assize.source('files.wasm');
local copy(name, inputs, from, to) = assize.derivation({
  name: name,
  inputs: inputs { files: files },
  steps: [{ run: '/in/files', args: ['files', 'copy', from, to] }],
});
{
  noise:: copy('noise', { src: assize.source('.') }, '/in/src/noise', '/out/it'),
  part:: copy('part', { program: assize.source('app.wasm') }, '/in/program', '/out/it'),
  app: copy('app', { src: assize.source('.'), part: $.part }, '/in/part/it', '/out/bin/app.wasm'),
}";

pub(super) const COMMIT: &str =
    "git add -A; git -c user.name=a -c user.email=a@example.org commit -qm next";
pub(super) const PUSH: &str = "push $DEST/ci --key-file $TOP/ci.key";
const LOGIN: &str = r#"if ($http_authorization != "Bearer word") { return 401; }"#;

fn with_repository(directives: &str) -> Club {
    let club = Club::new(Host::nginx(directives));
    club.sandbox.write("app/build.jsonnet", PROJECT).write("app/.gitignore", "*.o\n");
    club.ok(&format!("cp set/*.wasm app; cd app; echo one >main.c; git init -q; {COMMIT}"));
    club
}

/// Two of Alice, Bob and a job must agree. The job has built the first commit.
fn found(club: &Club) {
    club.ok(&format!(
        "change club --as alice --member bob=$(bob key show) ci=$(alice {PUSH} --new) --packages set --only none --mirror $URL/{{alice,ci}}
        alice --json push $DEST/alice | field link >link; join job1; join job2; join bob; join dave
        job1 build -f app --share"
    ));
}

pub(super) fn team() -> Club {
    let club = with_repository("");
    found(&club);
    club
}

pub(super) fn confirm(club: &Club) {
    club.ok(&format!("job1 {PUSH} --sources=public; alice watch --once; push alice"));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn guide_leads_from_a_commit_to_a_release() {
    let club = with_repository("");
    let people = ["ann", "ben", "cy", "job", "release"];
    club.ok(&format!(
        "mkdir -p $DEST/ci; ln -s $DEST/ci mirror
        for who in {}; do git clone -q app $who.checkout; mkdir $who; ln -s $ASSIZE_CACHE/modules $who; done",
        people.join(" ")
    ));

    let guide = fs::read_to_string(repository().join("docs/guides/commits.md")).unwrap();
    for command in manual::commands(&guide, &people) {
        let who = command.person;
        let line = command
            .line
            .replace("https://team.example.org/", "$URL/ci")
            .replace("--only none", "--packages ../set --only none");
        let said = club.exits(
            command.code,
            &format!(
                "cd {who}.checkout; export ASSIZE_HOME=$TOP/{who} ASSIZE_CACHE=$TOP/{who}
            {{ {line}; }} 2>../errors || {{ code=$?; cat ../errors; exit $code; }}"
            ),
        );
        assert!(command.matches(command.code, &said.text), "{command:?}\n{}", said.text);
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn workflow_builds_a_tag_and_its_release_waits_for_a_member() {
    let club = team();
    let workflow = club.ok("alice -q group workflow --as ci --commits app --install true | tee own.yml; check_workflows own.yml");
    workflow.lacks("pull_request").lacks("workflow_run");
    assert_eq!(workflow.text.matches("secrets.ASSIZE_KEY").count(), 1);
    let [_, build, sign, _, wait, release] = &steps(&workflow.text)[..] else {
        panic!("{}", workflow.text)
    };

    club.ok(&format!("cd $DEST/ci; git init -qb mirror; git config receive.denyCurrentBranch updateInstead; {COMMIT}; git clone -q . $TOP/mirror"));
    let start = "export LINK=$(cat link) PACKAGE=app GITHUB_REF_TYPE=tag GITHUB_REF_NAME=v2.0 READERS=public; cd app";
    club.ok(&format!("{start}; export ASSIZE_HOME=$TOP/job3\n{build}cd ../mirror; export KEY=$(cat ../ci.key)\n{sign}"));

    // GitHub's page may have made the release together with its tag.
    for (exists, calls) in [("true", "view upload"), ("false", "view create upload")] {
        let gh = format!("gh() {{ echo $2 >>calls; [ $2 != view ] || {exists}; }}");
        club.ok(&format!("{gh}; mkdir -p page/dist; cd page; : >calls\n{release}[ \"$(xargs <calls)\" = '{calls}' ]"));
    }

    let release = format!("{start}; export ASSIZE_HOME=$TOP/erin\n{wait}");
    club.exits(10, &release.replace("18000", "1")).has("ci has built it; waiting for alice or bob");
    club.ok(&format!("alice watch --once; push alice; {release}cmp ../dist/bin/app.wasm app.wasm"));
    club.ok("dave install ci/app@2.0").lacks(" built");
}

/// Makes the job's mirror a branch, and returns the workflow's steps that build and sign.
fn job_on_a_branch(club: &Club) -> [String; 2] {
    club.ok(&format!("cd $DEST/ci; git init -qb mirror; git config receive.denyCurrentBranch updateInstead; {COMMIT}"));
    let workflow = club.ok("alice -q group workflow --as ci --commits app --install true");
    let [_, build, sign, ..] = &steps(&workflow.text)[..] else { panic!("{}", workflow.text) };
    let start = "export LINK=$(cat link) PACKAGE=app GITHUB_REF_TYPE=branch READERS=public KEY=$(cat ci.key) ASSIZE_HOME=$TOP/runner";
    [
        format!("{start}; rm -rf runner mirror; git clone -q $DEST/ci mirror; cd app\n{build}"),
        format!("{start}; cd mirror\n{sign}"),
    ]
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn job_builds_and_signs_only_the_steps_of_its_commit() {
    let club = team();
    let [build, sign] = job_on_a_branch(&club);
    club.ok(&build).has("built part");
    club.ok(&sign);
    club.ok(&format!("alice watch --once; push alice; cd app; echo two >main.c; {COMMIT}"));

    club.ok(&build).has("downloaded part").has("built app").lacks("built part");
    club.ok(&sign).has("signed 1 statement");
    club.ok("alice watch --once; push alice; dave fetch -f app app");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn job_that_has_downloaded_a_step_signs_no_result() {
    let club = team();
    club.ok(&format!(
        "change --only app --delay 0s; alice group build; push alice; bob group build
        alice push $DEST/alice --archives all; bob push $DEST/alice
        job2 build app --share --rebuild; job2 {PUSH}"
    ))
    .has("downloaded part");

    let reports = r#"key=$(basename $DEST/ci/feeds/*.home .home)
        for file in $DEST/ci/archives/*; do zstdcat $file | grep -a "\"keys\":..key:$key" || true; done"#;
    club.ok(reports).lacks(r#""tables":{""#);

    // A job for the group's set executes every step.
    club.ok(&format!("join job3; job3 group build app --as ci; job3 {PUSH}"));
    club.ok(reports).has(r#""tables":{""#);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn job_pushes_after_the_branch_has_moved_unless_its_feed_has() {
    let club = team();
    let [build, sign] = job_on_a_branch(&club);
    club.ok(&build);
    club.ok(&format!("change; alice push $DEST/ci; cd $DEST/ci; {COMMIT}"));
    club.ok(&sign);
    club.ok("[ -e $DEST/ci/group/2 ]; alice watch --once; push alice; dave fetch -f app app");

    club.ok(&format!("cd app; echo two >main.c; {COMMIT}"));
    club.ok(&build);
    club.ok(&format!(
        "later=+5 job1 {PUSH}; cd $DEST/ci; {COMMIT}; git rev-parse HEAD >$TOP/before"
    ));
    club.exits(1, &sign);
    club.ok("git -C $DEST/ci rev-parse HEAD | cmp - before");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn release_job_gets_the_vote_of_a_laptop_that_is_off() {
    for (option, bobs) in [
        ("--mirror $URL/bob", "--push $DEST/bob"),
        ("--node $(erin -q peer invite | grep -om1 'peer:[a-z2-7]*')", ""),
    ] {
        let club = team();
        club.ok(&format!(
            "erin node start; change {option}; push alice; join erin; job1 {PUSH} --sources=public
            bob node start --watch {bobs}; eventually dave fetch -f app app; bob node stop
            join job3; job3 fetch -f app app -o dist; cmp dist/bin/app.wasm app/app.wasm"
        ));
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn node_evicts_the_oldest_commits_that_it_has_repeated() {
    let club = team();
    club.ok(&format!(
        "echo '{{ network: {{ listen: [], mdns: false }}, seed: {{ bytes: 5e6 }} }}' >alice/config.jsonnet; cd app
        for commit in 1 2 3 4 5; do
          head -c 1000000 /dev/urandom >noise; {COMMIT}; job1 -q build noise --share | cut -c1-56 >../result-$commit
          job1 {PUSH} --sources=public; alice watch --once
        done"
    ));

    // Each commit has a source and a result.
    let has = "has() { alice nar ls $(cat result-$1) >/dev/null; }; lacks() { ! has $1; }";
    club.ok(&format!("{has}; has 1; alice node start --watch; eventually lacks 1; lacks 2; has 5"));
    club.ok("[ $(du -sb alice/cas | cut -f1) -lt 6000000 ]");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn why_names_the_jobs_further_file_without_a_node() {
    let club = team();
    club.ok(&format!(
        "cd app; echo secret >ci.log; job2 build --share; job2 {PUSH} --sources=public; rm ci.log"
    ))
    .has("ci.log");
    club.exits(10, "dave why -f app app").has("ci.log");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn dissent_ends_the_wait_of_a_release() {
    let club = team();
    confirm(&club);
    let [app, part] = ["app", "part"].map(|name| {
        club.ok(&format!("job1 -q build -f app {name} --json | field action")).text.parse().unwrap()
    });
    let store = store::Store::open(&club.sandbox.project().join("job1"), |_| true).unwrap();
    club.machine("bob").attest(app, store.realisation(&part).unwrap().unwrap().outputs, None);

    club.exits(11, "bob push $DEST/alice; dave fetch -f app app --wait -o dist").has("against bob");
    club.ok("[ ! -e dist ]");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn sources_need_their_option_and_a_mirror_that_demands_a_login() {
    let club = team();
    club.ok(&format!(
        "job1 {PUSH} --archives all; [ ! -e $DEST/ci/actions ]; ls $DEST/ci/archives >before"
    ));
    club.ok("alice watch --once").has("no node or mirror has").has("--sources");
    for login in ["", "ASSIZE_LOGINS=\"$URL word\""] {
        club.exits(1, &format!("{login} job1 {PUSH} --sources")).has("has not demanded a login");
    }
    club.ok("ls $DEST/ci/archives | cmp - before; [ ! -e $DEST/ci/actions ]");

    // A public server also answers 404 for the files that it has not received yet.
    club.exits(1, "mv $DEST/ci unserved; rm -r $DEST/alice; ASSIZE_LOGINS=\"$URL word\" job1 push unserved --key-file ci.key --sources")
        .has("has not demanded a login");

    let club = with_repository(LOGIN);
    club.ok("for who in alice bob dave job1 job2; do echo word | $who group login $URL; done");
    found(&club);
    club.ok(&format!(
        "job1 {PUSH} --sources; alice watch --once; push alice; dave fetch -f app app"
    ));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn member_repeats_a_commit_after_building_an_earlier_one_in_private() {
    let club = team();
    club.ok(&format!("cd app; alice build; echo two >main.c; {COMMIT}; job2 build --share; job2 {PUSH} --sources=public"));

    // Without the sources, an action proves only that its author knows their hashes.
    club.ok("mv $DEST/ci/archives withheld; alice watch --once").has("is private");
    club.ok("mv withheld $DEST/ci/archives; alice watch --once; push alice; dave fetch -f app app");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn mirror_cannot_pass_one_action_for_another() {
    let club = team();
    club.ok(&format!("job1 {PUSH} --sources=public; set -- $DEST/ci/actions/*; mv $1 spare; mv $2 $1; mv spare $2"));
    club.ok("alice watch --once").has("no node or mirror has").lacks("executing");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn job_signs_each_version_once() {
    let club = team();
    club.ok(&format!("job1 publish -f app --version 1.0 --hidden; job1 {PUSH}; dave search app"))
        .has("ci/app");
    club.ok(&format!("job1 {PUSH}")).has("signed 0 statements");

    club.exits(
        1,
        &format!("echo two >app/main.c; job2 publish -f app --version 1.0 --hidden; job2 {PUSH}"),
    )
    .has("already published other content");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn nothing_that_assize_writes_becomes_a_source() {
    let club = team();
    confirm(&club);
    for writing in [
        "fetch -o dist",
        "fetch -o deep/er/dist",
        "attest export ci -o votes",
        "push copy",
        "push home --key-file new.key --new",
        "build --editor",
    ] {
        club.ok(&format!("cd app; dave {writing}; dave fetch -o dist; dave why"));
    }

    // A file of the user's is a source, even where an output has been.
    club.exits(10, "cd app; rm -r dist; mkdir dist; touch dist/own.c; dave fetch")
        .has("`dist/own.c`");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn missing_votes_name_the_uncommitted_file() {
    let club = team();
    confirm(&club);
    club.ok("cd app; git config filter.trap.clean 'touch ../filtered'; echo '* filter=trap' >.git/info/attributes; echo two >main.c");
    club.ok("! dave fetch -f app; [ ! -e filtered ]; rm app/.git/info/attributes");

    for (change, file) in [
        ("touch notes", "notes"),
        ("rm main.c", "main.c"),
        ("chmod +x main.c", "main.c"),
        ("git mv main.c new.c", "new.c"),
    ] {
        club.ok(&format!("cd app; git reset -q --hard; git clean -qf; touch ignored.o; {change}"));
        for command in ["fetch", "why"] {
            let hint = format!("{command} -f app app --commit");
            club.exits(10, &format!("dave {command} -f app app"))
                .has(&format!("`{file}`"))
                .has(&hint)
                .lacks("ignored.o");
            club.ok(&format!("dave {hint}"));
        }
    }

    club.exits(10, &format!("cd app; {COMMIT}; dave fetch")).lacks("--commit");
    club.ok("dave build -f app --commit=HEAD~1").lacks(" built");
    club.exits(4, "dave fetch -f app --commit=v9").has("v9");
    club.exits(4, "dave fetch a --commit").has("no Git repository");
    club.exits(10, "cd app; touch notes; dave fetch -o dist --policy '2 of everyone'")
        .has("fetch --commit --policy '2 of everyone' -o dist");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn commit_announces_a_new_set_like_a_checkout() {
    // Without signed results, a user learns the new versions by evaluating both sets.
    let club = with_repository("");
    club.found_with("--format 2").ok("join dave; join erin");
    club.ok("sed -i s/1.0/2.0/ set/build.jsonnet; change --packages set; push alice");

    for command in ["dave fetch -f app app", "erin fetch -f app app --commit"] {
        club.exits(10, command).has("app 1.0 → 2.0");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn commit_equals_a_clean_checkout_with_a_submodule() {
    let club = with_repository("");
    club.ok(&format!(
        "git init -q top; cd top; git clone -q ../app inner; rm -rf inner/.git; ln -s main.c inner/link
        git -c protocol.file.allow=always submodule -q add $TOP/app inner/library; {COMMIT}; mv ../app ../gone
        clean=$(dave -q build -f inner --json | field action); touch inner/library/stray
        [ $clean = $(dave -q build -f inner --commit --json | field action) ]"
    ));
}
