//! Messages tell the truth.

use super::project;

const TEXT: &str = "a: tools.write({ name: 'a', file: 'a', text: 'a' })";

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn peer_is_named_only_while_it_is_down() {
    let [alice, bob] = [TEXT; 2].map(project);
    let ticket =
        alice.script("assize build --share a >&2; assize node start >&2; assize peer invite");
    bob.ok(["trust", "add", "alice", &ticket]);
    let added = bob.run(["peer", "add", &ticket]);
    let info =
        bob.configure("{ policy: 'one', network: { mdns: false, listen: [] } }").run(["info", "a"]);
    alice.ok(["node", "stop"]);
    assert!(!added.err.contains("trust add"));
    assert!(
        info.out.contains("will be downloaded") && !info.err.contains("reach"),
        "{}{}",
        info.out,
        info.err
    );
    bob.script("sed -i \"s/text: 'a'/text: 'b'/\" build.jsonnet");
    bob.fails(&["fetch", "a"], 10, &["cannot reach alice"]);
    let says = |args: &str| bob.script(args).contains("! network      cannot reach alice");
    assert!(says("assize doctor") && !says("assize doctor --offline"));
    let why = bob.script("assize node start >&2; assize why a 2>&1 || true; assize node stop");
    assert!(why.contains("cannot reach alice") && !why.contains("node start"), "{why}");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn no_change_of_the_roster_breaks_the_policy() {
    let sandbox = project("");
    let [old, new] = [""; 2].map(|fields| project(fields).ok(["key", "show"]));
    sandbox.ok(["trust", "add", "alice", &old, "-g", "friends"]);
    sandbox.configure("{ policy: { rule: { atLeast: 2, of: ['alice', 'self'] } } }");
    sandbox.fails(&["trust", "remove", "alice"], 12, &["nothing was changed", "alice"]);
    let entry = sandbox.ok(["trust", "add", "alice", &new, "--replace"]);
    assert!(entry.contains(new.trim()) && entry.contains("friends"));
    sandbox.ok(["policy", "show"]);
    sandbox.script("assize key show; assize key backup b");
    let restored = sandbox.shell(&format!("export XDG_CONFIG_HOME=$PWD/c ASSIZE_HOME=$PWD/h; assize trust add dan {old} assize key restore b; echo $?; assize policy show >&2"));
    assert!(restored.code == 0 && restored.out.ends_with("\n12\n"), "{}", restored.err);
    sandbox
        .configure("{ policy: { rule: { atLeast: 1, of: ['bob'] } } }")
        .ok(["trust", "remove", "alice"]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn doctor_finds_each_fault_once() {
    for (fault, check) in [
        ("echo \"{ policy: { rule: 'bob' } }\" >../config/assize/config.jsonnet", "policy"),
        ("echo '{' >../config/assize/config.jsonnet", "config"),
        ("echo '{' >../home/trust.json", "roster"),
        ("echo '{' >../home/peers.json", "peers"),
        ("echo '{' >../home/group.json", "group"),
        ("export https_proxy=gopher://a no_proxy= NO_PROXY=", "proxy"),
    ] {
        let output = project(TEXT).shell(&format!("{fault}; assize doctor"));
        assert!(output.code == 1 && output.out.contains(&format!("✘ {check}")), "{}", output.out);
        assert_eq!(output.out.matches('✘').count(), 1, "{}", output.out);
    }
    assert!(project(TEXT).write("assize.lock", "{").ok(["doctor"]).contains("! project"));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn files_for_others_respect_the_umask() {
    for (umask, modes) in [("027", "640\n750\n"), ("022", "644\n755\n"), ("077", "600\n700\n")] {
        let found = project(TEXT).script(&format!(
            "umask {umask}; mkdir www; {{ assize publish a --version 1; assize release a -o www/a.assize
             assize audit report -o www/report; assize attest export -o www/votes; assize store export a -o www/bundle
             assize site www/site a; assize push www/mirror; assize build a -o www/result; assize init www/new
             assize key revoke -o revocation; }} >&2
             test $(stat -c %a revocation) = 600; find www -printf '%m\\n' | sort -u"
        ));
        assert_eq!(found, modes);
    }
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn limited_address_space_gives_the_same_output() {
    let limited =
        project(TEXT).script("ulimit -v 4000000; assize build a; assize doctor | grep ulimit >&2");
    assert_eq!(limited, project(TEXT).ok(["build", "a"]));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn node_starts_without_a_name_server() {
    let sandbox = project("");
    if sandbox.shell("unshare -rm true").code != 0 {
        return tests::skip("this machine has no user namespaces");
    }
    let status = sandbox.script(
        "touch none; unshare -rm sh -ec 'mount --bind none /etc/resolv.conf; assize node start; assize node status; assize node stop'",
    );
    assert!(status.contains("/ip4/127.0.0.1"), "{status}");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn doctor_finds_broken_programs_and_ports_in_use() {
    let sandbox = project("");
    sandbox.script("assize install numbers.numbers; assize doctor; rm ../home/bin/numbers; echo junk >../home/bin/numbers");
    let finds = |text: &str| {
        let out = sandbox.run(["doctor"]).out;
        assert!(out.contains(text), "{out}")
    };
    finds("assize upgrade numbers");
    sandbox.script("assize upgrade numbers; assize doctor; chmod u+w ../home/cas/*/*; truncate -s 100 ../home/cas/*/*");
    finds("`numbers` is damaged");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    sandbox.configure(&format!("{{ watch: {{ attesters: ['bob'] }}, network: {{ listen: ['/ip4/127.0.0.1/tcp/{port}'] }} }}"));
    finds("✘ ports");
    finds("! watch");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn policy_in_use_needs_no_change() {
    let sandbox = project("");
    sandbox.configure("{ policy: 'one', share: [] }").ok(["policy", "use", "one"]);
    sandbox.fails(&["policy", "use", "local-only"], 12, &["by hand"]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn command_of_another_tool_gets_a_suggestion() {
    let sandbox = project("");
    for (word, meant) in [
        ("gc", "`assize store gc`"),
        ("cleanup", "`assize store gc`"),
        ("exec", "`assize shell -- COMMAND`"),
        ("develop", "`assize build --shell`"),
        ("login", "`assize group login`"),
        ("instal", "'install'"),
    ] {
        sandbox.fails(&["-q", word], 2, &[meant]);
    }
    assert!(!sandbox.fails(&["group", "gc"], 2, &[]).err.contains("store gc"));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn finished_build_leaves_one_line_on_a_terminal() {
    let sandbox = project(
        "all: { ['n' + n]: tools.write({ name: 'n' + n, file: 'a', text: '' + n }) for n in std.range(1, 5) }",
    );
    let shown = sandbox.script("TERM=xterm script -qec 'assize build all' /dev/null");
    assert!(shown.matches("✔ built").count() == 1 && shown.contains(" more "), "{shown}");
}
