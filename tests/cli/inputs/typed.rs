//! Values that seem to mean one thing, and could mean another.

use super::project;

const PACKAGE: &str = "a: tools.write({ name: 'a', file: 'a', text: 'a' })";

#[test]
fn option_that_can_match_nothing_is_refused() {
    let sandbox = project(PACKAGE);
    for pattern in ["a, b", "{a,b}", "a|b"] {
        sandbox.fails(&["audit", "list", "--package", pattern], 2, &["no package can match"]);
        sandbox.fails(&["watch", "--once", "--package", pattern], 2, &["no package can match"]);
    }
    sandbox.ok(["audit", "list", "--package", "a*"]);
}

#[test]
fn setting_that_can_match_nothing_gets_one_warning() {
    let sandbox = project(PACKAGE);
    for (settings, place) in [
        ("watch: { packages: ['a, b'] }", "`watch.packages`"),
        ("fetch: { privateHosts: ['10.0.0.0/8'] }", "`fetch.privateHosts`"),
        (
            "policy: { preset: 'one', overrides: [{ package: 'a, b', rule: 'self' }] }",
            "`overrides`",
        ),
    ] {
        sandbox.configure(&format!("{{ {settings} }}"));
        let output = sandbox.run(["build", "a"]);
        assert!(output.code == 0 && output.err.matches(place).count() == 1, "{output:?}");
    }
}

#[test]
fn settings_take_the_forms_of_options() {
    let sandbox = project(PACKAGE);
    sandbox.script(
        "for who in alice bob; do assize trust add $who $(assize --home $who key show); done",
    );
    let shown = |policy: &str| {
        sandbox.configure(&format!("{{ policy: {policy} }}"));
        sandbox.ok(["policy", "show"])
    };

    assert_eq!(
        shown("{ rule: '2 of alice,bob', fresh: '7d' }"),
        shown("{ rule: { atLeast: 2, of: ['alice', 'bob'] }, fresh: '7 days' }")
    );
    sandbox.script("echo '// { jobs: 4 }' >$ASSIZE_HOME/config.jsonnet; assize build a");
}

#[test]
fn names_that_differ_only_in_capitals_are_refused() {
    let sandbox = project(PACKAGE);
    sandbox.script("assize trust add alice $(assize --home alice key show) --operator acme");
    let key = sandbox.script("assize -q --home bob key show");

    for arguments in [&["Alice", key.trim()][..], &["bob", key.trim(), "--operator", "Acme"]] {
        sandbox.fails(&[&["trust", "add"], arguments].concat(), 2, &["only in their capitals"]);
    }
    assert!(!sandbox.ok(["trust", "list"]).contains(key.trim()));
}

#[test]
fn tilde_after_an_equals_sign_is_the_home_directory() {
    let said = project(PACKAGE)
        .script("mkdir mine; HOME=$PWD/mine assize -q build a '--output=~/a'; cat mine/a/a; ls");
    assert!(!said.contains('~'), "{said}");
}

#[test]
fn backup_restores_settings_with_imports() {
    let sandbox = project(PACKAGE);
    let said = sandbox.script(
        "export XDG_CONFIG_HOME=$PWD/none; assize --home old key show
        echo \"{ policy: import 'rule.libsonnet' }\" >old/config.jsonnet
        echo \"'local-only'\" >old/rule.libsonnet; assize --home old key backup backup; rm -r old
        assize --home new key restore backup; assize --home new policy show",
    );
    assert!(said.contains("local-only"), "{said}");
}
