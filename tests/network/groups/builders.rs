//! Builders without a disk: each job has an empty store.

use std::fs;

use tests::repository;

use super::{club::Club, servers::Host};

on_each_host!(
    jobs_continue_the_feed,
    concurrent_and_killed_jobs_keep_the_key,
    lost_entries_stop_the_job
);

const SIGN: &str = "push $DEST/ci --key-file ci.key";

fn found(club: &Club) {
    club.ok(&format!("change club --as alice --member ci=$(alice {SIGN} --new) --packages set --mirror $URL/{{alice,ci}}
        alice group build; alice --json push $DEST/alice | jq -r .data.link >link; join job1; join job2; join job3"));
}

fn jobs_continue_the_feed(club: &Club) {
    found(club);
    club.ok("job1 group build --as ci --for 0").has("0 done, 0 failed, 3 left");
    club.ok(&format!("job1 group build --as ci app; job1 {SIGN} --archives none"))
        .has("built plan")
        .has("signed 4 statements");
    club.ok("job1 attest list ci").lacks("act:");
    club.ok("job2 group build --as ci")
        .has("built a ")
        .has("built b ")
        .lacks("built p")
        .lacks("built app");
    club.ok(r"printf '\xef\xbb\xbf%s\r\n' $(cat ci.key) | job2 push $DEST/ci --key-file -")
        .has("signed 2 statements");
    club.ok(&format!("job3 group build --as ci; job3 {SIGN}")).lacks(" built").has("signed 0");
    club.exits(42, "join dave; dave install app; dave/bin/app").lacks(" built").lacks("warning");
    club.ok("alice why app").has("ci: agrees").lacks("not counted");
}

fn concurrent_and_killed_jobs_keep_the_key(club: &Club) {
    found(club);
    // Dave collects every version of the feed that the server shows.
    club.ok(&format!(r#"
        echo "(import 'build.jsonnet') + {{ ['n' + n]: (import 'assize.libsonnet').tools((import 'assize.libsonnet').source('files.wasm'), null)
          .write({{ name: 'n', file: 'n', text: 'n' + n }}) for n in std.range(0, 99) }}" >set/many.jsonnet
        path=ci/feeds/$(alice --json trust list | jq -r .data[0].attester.key | cut -d: -f2)
        for round in $(seq 10 29); do
          for n in 1 2 3; do job$n -q build --share --no-substitute -f set/many.jsonnet n$((round * 3 + n)); done
          job1 -q {SIGN} & first=$!
          job2 -q {SIGN} & second=$!
          ASSIZE_HOME=job3 timeout -s KILL 0.$(printf %03d $((RANDOM % 400 + 1))) assize -q {SIGN} || true
          get $path >copy; dave attest import copy
          wait $first; wait $second
        done
        job3 {SIGN}; get $path >copy; dave attest import copy"#)).lacks("equivocated");
    club.ok("join dave; dave group show; echo $(dave attest list ci | grep -c act:) votes")
        .has("ci: fresh")
        .has("60 votes");
}

fn lost_entries_stop_the_job(club: &Club) {
    found(club);
    let path = "ci/feeds/$(alice --json trust list | jq -r .data[0].attester.key | cut -d: -f2)";
    club.ok(&format!("get {path} >empty; get ci/heads >no-heads; job1 group build --as ci a; job1 {SIGN}; push alice"));
    club.exits(13, "job1 push $DEST/alice --key-file ci.key").has("not the home");
    club.exits(13, "job1 push $DEST/ci --key-file alice/keys/attester").has("belongs to an admin");
    club.exits(13, &format!("put {path} empty; erin {SIGN}")).has("lacks entries");
    club.exits(13, &format!("put ci/heads no-heads; job2 {SIGN}")).has("lacks entries");
    club.exits(13, "alice push $DEST/ci").has("lacks entries");
    club.exits(13, &format!("get {path} | cmp - empty; delete {path}; job2 {SIGN}"))
        .has("lost its feed");
    club.exits(2, &format!("alice {SIGN} --new")).has("cannot create the key file");
    club.exits(2, "alice push public --key-file public/key --new").has("would become public");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn bucket_without_conditions_gets_no_key() {
    let club = Club::new(Host::rclone());
    club.exits(13, &format!("alice {SIGN} --new")).has("ignores conditional writes");
    club.ok("[ ! -e ci.key ]");
    club.exits(2, "AWS_ACCESS_KEY_ID= alice push $DEST").has("AWS_ACCESS_KEY_ID");
    club.exits(1, "AWS_SECRET_ACCESS_KEY=wrong alice push $DEST")
        .has("403")
        .has("SignatureDoesNotMatch")
        .lacks("X-Amz");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn failure_and_deadline_keep_the_other_votes() {
    let club = Club::new(Host::nginx(""));
    for (name, code) in [("trap", "unreachable"), ("spin", "(loop (br 0))")] {
        let module =
            format!(r#"(module (memory (export "memory") 1) (func (export "_start") {code}))"#);
        club.sandbox.write(&format!("set/{name}"), wat::parse_str(module).unwrap());
    }
    club.ok("echo \"+ { [n]: assize.derivation({ name: n, inputs: { it: assize.source(n), b: $.b }, steps: [{ run: '/in/it' }] })
               for n in ['trap', 'spin'] }\" >>set/build.jsonnet
             change club --as alice --packages set --mirror $URL/alice ");
    club.exits(100, "alice group build trap a").has("1 done, 1 failed");
    // The failed package has needed `b`, so that is finished.
    club.ok("alice group build spin b --for 3s").has("1 done, 0 failed, 1 left");
    club.ok("alice --json push $DEST/alice | jq -r .data.link >link; join dave; dave fetch a b");
}

/// Returns the `run` steps of a workflow as one script each.
pub(super) fn steps(workflow: &str) -> Vec<String> {
    let script = |rest: &str| {
        let (first, later) = rest.split_once('\n').unwrap();
        let block = later.lines().take_while(|line| line.starts_with("          "));
        [first.trim_start_matches('|')]
            .into_iter()
            .chain(block)
            .flat_map(|line| [line, "\n"])
            .collect()
    };
    workflow.split("        run: ").skip(1).map(script).collect()
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn second_of_two_workflow_runs_is_refused_by_git() {
    let club = Club::new(Host::nginx(""));
    found(&club);
    let workflow =
        club.ok("alice -q group workflow --as ci | tee own.yml; check_workflows own.yml");
    workflow.has(club.ok("cat link").text.trim());
    let [_, join, build, sign] = &steps(&workflow.text)[..] else { panic!("{}", workflow.text) };
    club.ok("cd $DEST/ci; git init -qb mirror; git config receive.denyCurrentBranch updateInstead
        git add .; git -c user.name=a -c user.email=a@example.org commit -qm start
        git clone -q . $TOP/one; git clone -q . $TOP/two");
    let job = |home: &str, clone: &str| {
        format!(
            "export ASSIZE_HOME=$TOP/{home} LINK=$(cat link) MEMBER=ci KEY=$(cat ci.key)\n{join}{build}cd {clone}\n"
        )
    };
    // The second job has signed before the first has pushed.
    club.ok(&format!("{}later=+5 job2 push . --key-file ../ci.key", job("job2", "two")));
    club.ok(&(job("job1", "one") + sign));
    club.exits(1, "cd two; git add .; git -c user.name=a -c user.email=a@example.org commit -qm late; git push").has("rejected");
    club.ok("job2 push $DEST/alice; join dave; dave install app").lacks(" built").lacks("warning");

    club.ok(&format!("cp -r one mirror; rm -r $DEST/alice/group; export ASSIZE_HOME=erin LINK=$(cat link); {join}")).has("joined club");

    let committed = repository().join(".github/workflows/builder.yml");
    let general =
        club.ok("erin group workflow --compilers | tee general.yml; check_workflows general.yml");
    assert_eq!(general.text, fs::read_to_string(committed).unwrap());
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn workflow_whose_key_a_cache_can_reach_is_refused() {
    let club = Club::new(Host::nginx(""));
    let cache = "{ uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae, with: { path: a, key: a } }";
    let artifact = "{ uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 }";
    let secret = "{ run: sign, env: { KEY: '${{ secrets.KEY }}' } }";
    let write = |jobs: &[String]| {
        let jobs = jobs.iter().map(|job| format!("  {job}, runs-on: ubuntu-24.04 }}\n"));
        let text =
            format!("on: workflow_dispatch\npermissions: {{}}\njobs:\n{}", String::from_iter(jobs));
        club.sandbox.write("job.yml", text);
    };
    let cached = format!("first: {{ steps: [{cache}]");
    write(&[cached.clone(), format!("second: {{ steps: [{secret}]")]);
    club.ok("check_workflows job.yml");
    for (second, fault) in [
        (format!("steps: [{cache}, {secret}]"), "in `second` may restore a cache"),
        (
            format!("permissions: {{ contents: write }}, steps: [{cache}]"),
            "in `second` may restore",
        ),
        (
            format!("needs: first, permissions: {{ id-token: write }}, steps: [{artifact}]"),
            "in `first` may",
        ),
        (format!("steps: [{artifact}, {secret}]"), "downloads an artifact"),
    ] {
        write(&[cached.clone(), format!("second: {{ {second}")]);
        club.exits(1, "check_workflows job.yml").has(fault);
    }
}
