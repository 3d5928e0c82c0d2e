//! Files and text as people save and paste them.

use std::fs;

use super::project;

pub(crate) fn forms(text: &str) -> Vec<Vec<u8>> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide = [u16::to_le_bytes, u16::to_be_bytes]
        .map(|unit| windows.encode_utf16().flat_map(unit).collect());
    [text.into(), windows.into()].into_iter().chain(wide).collect()
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn each_form_of_a_file_gives_the_clean_result() {
    let sandbox = project(
        "text:: |||\n a\n b\n|||, toml:: assize.parseToml(importstr 'a.lock'), lua:: packages.lua.name",
    );
    let key = project("").ok(["key", "show"]);
    sandbox.ok(["trust", "add", "alice", &key]);
    sandbox.write("a.lock", "a = 1\n").write("policy.json", "\"one\"\n").write("pass", "sésame\n");
    sandbox.script("assize trust export >roster.json; assize key show; assize key backup b");
    sandbox.script("ASSIZE_PASSPHRASE_FILE=pass assize key encrypt");
    for (file, command) in [
        ("build.jsonnet", "assize eval text"),
        ("a.lock", "assize eval toml"),
        ("assize.lock", "assize eval lua"),
        ("../config/assize/config.jsonnet", "assize policy show"),
        ("../home/trust.json", "assize trust list"),
        (
            "roster.json",
            "export ASSIZE_HOME=$(mktemp -dp .); assize trust import roster.json; assize trust list",
        ),
        ("policy.json", "assize --json policy diff policy.json"),
        (
            "b/attester.secret",
            "export ASSIZE_HOME=$(mktemp -dp .); assize key restore b >&2; assize key show",
        ),
        ("pass", "ASSIZE_PASSPHRASE_FILE=pass assize key revoke -o $(mktemp -up .)"),
    ] {
        let clean = fs::read_to_string(sandbox.project().join(file)).unwrap();
        let expected = sandbox.script(command);
        for saved in forms(&clean) {
            assert_eq!(sandbox.write(file, saved).script(command), expected, "{file}");
        }
        let broken = sandbox.write(file, b"\n\xe4").shell(&format!("set -e; {command}"));
        assert!(
            broken.code != 0 && broken.err.contains(file.rsplit('/').next().unwrap()),
            "{}",
            broken.err
        );
        sandbox.write(file, clean);
    }
    let error = sandbox.write("a.lock", "a = 1\n<<<<<<< HEAD").fails(
        &["eval", "toml"],
        3,
        &["a.lock", "line 2"],
    );
    assert_eq!(error.err.lines().count(), 2, "{}", error.err);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn repeated_key_in_a_policy_is_an_error() {
    let sandbox = project("");
    let policy = r#"{ "rule": "self", "rule": "one" }"#;
    sandbox.write("p.json", policy).fails(
        &["policy", "diff", "p.json"],
        12,
        &["p.json", "duplicate", "rule"],
    );
    sandbox.configure(&format!("{{ policy: {policy} }}")).fails(
        &["policy", "show"],
        3,
        &["duplicate", "rule"],
    );
    sandbox
        .write("../config/assize/p.json", policy)
        .configure("{ policy: std.parseJson(importstr 'p.json') }");
    sandbox.fails(&["policy", "show"], 3, &["p.json", "duplicate"]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn data_keeps_its_bytes_when_it_is_also_code() {
    let sandbox = project("a: import 'a.json', b: import 'b.jsonnet'");
    sandbox.write("a.json", "1\r\n").write("b.jsonnet", "importbin 'a.json'");
    assert_eq!(sandbox.json(&["eval"]), serde_json::json!({ "a": 1, "b": [49, 13, 10] }));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn pasted_ticket_equals_the_printed_one() {
    let ticket =
        project("").script("assize node start >&2; assize peer invite; assize node stop >&2");
    let (start, end) = ticket.trim().split_at(72);
    let added = |text: &str| {
        let sandbox = project("");
        [&["peer", "add", text][..], &["trust", "add", "a", text], &["peer", "list"]]
            .map(|arguments| sandbox.ok(arguments))
    };
    for pasted in [
        format!(" {start}\r\n {end}\r"),
        format!("> {start}\n> {end}"),
        ticket.to_uppercase(),
        format!("“{start}\u{200b}{end}”."),
    ] {
        assert_eq!(added(&pasted), added(ticket.trim()));
    }
    project("").fails(&["peer", "add", start], 2, &["whole line"]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn keys_and_ids_in_capitals_are_accepted_and_stored_in_lower_case() {
    let sandbox = project("a: tools.write({ name: 'a', file: 'a', text: 'a' })");
    let key = project("").ok(["key", "show"]);
    let key = key.trim();
    sandbox.ok(["trust", "add", "bob", &format!("\u{feff}{}\r", key.to_uppercase())]);
    assert!(sandbox.script("cat $ASSIZE_HOME/trust.json").contains(key));
    let built = sandbox.json(&["build", "a"]);
    let action = built[0]["action"].as_str().unwrap();
    let nar = sandbox.build("a");
    for (command, id) in [
        (&["attest", "list"][..], key),
        (&["nar", "ls"], &nar),
        (&["log"], &action[..20]),
        (&["store", "pin", "kept"], action),
    ] {
        let [lower, upper] =
            [id.to_owned(), id.to_uppercase()].map(|id| sandbox.ok(command.iter().chain([&&*id])));
        assert_eq!(lower, upper);
    }
    assert_eq!(
        sandbox.script("assize shell --builtin numbers.numbers -- echo KEY:ABC"),
        "KEY:ABC\n"
    );
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn rule_may_name_everyone_or_a_roster_group() {
    let sandbox = project("");
    sandbox.script("rm $XDG_CONFIG_HOME/assize/config.jsonnet");
    for name in ["alice", "bob"] {
        sandbox.ok(["trust", "add", name, &project("").ok(["key", "show"]), "-g", "work"]);
    }
    for (rule, shown) in [
        ("1 of everyone", "1 of 3 in everyone"),
        ("2 of everyone", "2 of 3 in everyone"),
        ("all of everyone", "3 of 3 in everyone"),
        ("2 of work", "2 of 2 in work"),
        ("majority of @work", "2 of 2 in work"),
    ] {
        sandbox.ok(["policy", "use", rule]);
        let policy = sandbox.ok(["policy", "show"]);
        assert!(policy.contains(shown), "{policy}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn peer_is_removed_by_any_of_its_names() {
    let ticket =
        project("").script("assize node start >&2; assize peer invite; assize node stop >&2");
    let sandbox = project("");
    sandbox.ok(["trust", "add", "bob", &ticket]);
    sandbox.ok(["peer", "add", &ticket]);
    let listed = sandbox.ok(["peer", "list"]);
    let (id, address) = listed.lines().next().unwrap().split_once("  ").unwrap();
    sandbox.fails(&["peer", "remove", "carol"], 4, &["there is no node `carol`"]);
    for name in ["bob", id, &ticket, &format!("{address}/p2p/{id}")] {
        sandbox.ok(["peer", "add", &ticket]);
        sandbox.ok(["peer", "remove", name]);
        assert_eq!(sandbox.ok(["peer", "list"]), "");
    }
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn successful_build_shows_what_unpacking_left_out() {
    let sandbox = project("a: tools.unpack({ name: 'a', archive: assize.source('a.tar') })");
    let output = sandbox.script("ln -s /usr/share/compile; touch $'\\xe9'; tar -cf a.tar compile ?; assize build a -o result 2>&1; ls result");
    assert!(
        output.contains("compile -> /usr/share/compile") && output.ends_with("\n%E9\n"),
        "{output}"
    );
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn set_from_macos_on_gitlab_opens_with_new_and_old_pins() {
    let sandbox = project(
        "answer:: (import '@tools').answer, old:: (import '@tools/tools/build.jsonnet').answer",
    );
    let port = tests::reserve_address().port();
    let answers = sandbox.configure("{ fetch: { privateHosts: ['127.0.0.1'] } }").script(&format!(r#"
        commit=$(printf %040d 1); mkdir -p www/r/{{archive,-/archive/$commit}} set/tools
        echo '<title>Sign in</title>' >www/r/archive/$commit.tar.gz
        echo '{{ answer: 42 }}' >set/tools/build.jsonnet; printf '\0\5\26\7' >set/._tools; touch set/.DS_Store
        tar -czf www/r/-/archive/$commit/$commit.tar.gz -C set .
        python3 -m http.server -b 127.0.0.1 -d www {port} &>/dev/null & trap "kill $!" EXIT
        until (: </dev/tcp/127.0.0.1/{port}) 2>/dev/null; do kill -0 $!; sleep 0.1; done
        assize add tools git+http://127.0.0.1:{port}/r#$commit &>log; grep -q DS_Store log
        ASSIZE_CACHE=$PWD/cache assize eval answer
        sed -i "s/$(assize nar hash set/tools)/$(assize nar hash set)/" assize.lock; assize eval old"#));
    assert_eq!(answers, "42\n42\n");
}
