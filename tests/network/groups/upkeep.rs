//! Founding a group, changing it, and the mistakes of single members.

use super::{club::Club, servers::Host};

fn club() -> Club {
    Club::new(Host::nginx(""))
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn group_from_questions_survives_a_holiday() {
    let club = club();
    club.sandbox.configure("{ share: [] }");
    club.ok(r"printf '%s\n' club alice bob=wrong bob=$(bob key show) '' $URL/{alice,bob} '' $DEST/alice sesame sesame y |
          ASSIZE_HOME=alice ASSIZE_CACHE=$TOP/alice script -qec 'assize group start --packages set' /dev/null")
        .has("2 of alice, bob must agree").has("30 days").lacks("{\"").lacks("warning");
    club.ok("alice -q --json group show | jq -r .data.link >link; join bob
        for who in alice bob; do $who group build --push $DEST/$who; done")
        .lacks("private network");
    club.ok("later=+29d; join dave; dave install app").lacks(" built").lacks("warning");
    club.exits(10, "later=+31d; dave doctor || true; dave upgrade").has("! group");
    club.exits(1, "alice group start other -y").has("already joined");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn founder_prepares_a_job() {
    let club = club();
    let start =
        "alice group start club --packages set --mirror $URL/ci --ci $DEST/ci --install true";
    club.exits(1, start).has("--yes");
    club.ok(&format!("{start} -y; check_workflows $DEST/ci/.github/workflows/builder.yml"))
        .has("ASSIZE_KEY");
    club.ok("alice -q --json group show | jq -r .data.link >link; join job1; join job2; job1 group build --as ci a
        job1 push $DEST/ci --key-file ci.key; mv $DEST/ci checkout");
    club.ok("job2 group build --as ci --from checkout").has("built b").lacks("built a ");
    club.ok("later=+30d job2 push checkout --key-file ci.key; later=+31d job2 push checkout --key-file ci.key
        job2 push checkout --key-file ci.key; mv checkout $DEST/ci");
    club.ok("join dave; dave install app").lacks("stale");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn job_on_a_small_disk_publishes_all_packages() {
    let club = club();
    if club.sandbox.shell("unshare -rm true").code != 0 {
        return tests::skip("a small disk needs a mount namespace");
    }
    club.ok(r#"head -c 1000000 /dev/urandom >set/noise
        echo "+ { local concat(inputs, paths) = assize.run({ name: 'c', tool: assize.source('files.wasm'), inputs: inputs, args: ['concat', '/out/it'] + paths }),
          ['p' + n]: local own = write('own', '' + n); concat({ own: own, step: concat({ own: own, noise: assize.source('noise') }, ['/in/noise', '/in/own/text']) }, ['/in/own/text'])
          for n in std.range(1, 20) }" >>set/build.jsonnet
        alice group start club --packages set --mirror $URL/ci --ci $DEST/ci --install true -y
        alice -q --json group show | jq -r .data.link >link; mkdir disk; export DEST
        ASSIZE_HOME=disk/store unshare -rm bash -ec 'mount -t tmpfs -o size=12m,mode=700 tmpfs disk
          assize join $(cat link) -y; assize group build --as ci; assize push $DEST/ci --key-file ci.key'
        join dave; dave fetch p{1..20}"#);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn finished_work_is_checked_again_after_a_retraction() {
    let club = club();
    club.found().ok("bob group build; bob group build").has("3 done").lacks(" built");
    club.ok("bob attest retract 0; bob group build").has("built ");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn change_does_what_its_review_shows() {
    let club = club();
    let review = |options: &str| {
        club.ok(&format!(
        "alice group draft {options} >next; alice group sign next -y; alice -q join next; alice -q group build --push $DEST/alice"))
    };
    club.ok("change club --as alice --packages set --only a --mirror $URL/alice");
    review("--only app").has("- builds    a\n").has("+ builds    app\n");
    review("--fresh 7d").has("+ policy    votes count for 7 days");
    club.ok("echo '+ { late: $.app }' >>set/build.jsonnet; alice -q --json group show | jq -r .data.link >link; join dave; dave search")
        .has("app 1.0  (group builds it)").has("(you build it)");
    review("--packages set").has("+ packages  1 package, ").lacks("builds  ");
    club.exits(4, "dave install late").has("next set").lacks("build.jsonnet");
    review("--only . --delay 0s").has("+ builds    a, b, late");
    club.ok("dave install late").lacks(" built");
    review("--delay 1d").has("no effect");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn fix_reaches_a_user_after_one_change_and_one_build() {
    let club = club();
    club.found().ok(
        r#"join dave; dave install app; sed -i "s/'1.0'/'1.1'/; s/third/fixed/" set/build.jsonnet"#,
    );
    let change = "alice group change --packages set --delay 0s --push $DEST/alice";
    club.exits(1, change).has("--yes");
    club.exits(1, &format!("{change} -y --admin $(bob key show)")).has("further admins");
    club.ok(&format!(
        "{change} -y; for member in alice bob; do $member group build --push $DEST/$member; done"
    ));
    club.ok("dave upgrade").has("1.1").lacks(" built");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn split_is_announced_and_remembered() {
    let club = club();
    club.found().ok("join dave; for draft in one two; do alice group draft $draft >$draft; done; alice group sign one -y; alice group sign one -y").lacks("warning");
    club.ok("alice -q group sign two -y").has("already signed another version 2");
    club.exits(11, "put alice/group/2 one; put bob/group/2 two; dave fetch a");
    club.exits(11, "delete bob/group/2; dave group show")
        .has("one, version 2")
        .has("two, version 2");
    club.exits(11, "join dave");
    club.ok("dave group leave; join dave; dave fetch a");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn member_who_lags_on_a_rejected_branch_does_not_renew_the_split() {
    let club = club();
    club.found().ok("join dave
        alice group draft kept --policy 'all of everyone' >kept; alice group draft lost >lost
        for draft in kept lost; do alice -q group sign $draft -y; done
        dave join kept -y; for who in alice bob carol; do $who join lost -y; done; push carol
        change; bob join club.group -y; push bob");
    club.exits(11, "dave group show").has("kept, version 2").has("lost, version 3");

    club.ok("dave join kept -y; dave group show").has("kept, version 2").lacks("two different");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn cause_of_staleness_is_named_and_a_wrong_clock_is_repaired() {
    let club = club();
    club.found()
        .exits(10, "join dave; later=-2h dave fetch a")
        .has("alice has a signature from the future");
    club.ok("later=+30d push bob; later=+4d; push alice bob; dave fetch b");
    club.exits(10, "later=+4d; change; push alice bob; rm $DEST/*/group/2; dave install app")
        .has("bob knows a version 2");
}
