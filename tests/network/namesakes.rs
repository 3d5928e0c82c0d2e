//! Builds of one name that differ, because their inputs do.

use tests::{Sandbox, machine::Machine};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// `tool` copies `middle`, which copies the directory `src`.
fn write_project(sandbox: &Sandbox, line: &str, variable: &str) {
    let build = format!(
        "local assize = import 'assize.libsonnet';
         local copy(name, of) = assize.derivation({{
           name: name, inputs: {{ files: assize.source('files.wasm'), of: of }}, env: {{ MODE: '{variable}' }},
           steps: [{{ run: '/in/files', args: ['files', 'copy', '/in/of', '/out/' + name] }}],
         }});
         {{ tool: copy('tool', copy('middle', assize.source('src'))) }}"
    );
    sandbox.write("build.jsonnet", build).write("src/same.c", "same\n");
    sandbox.write("src/main.c", format!("one\ntwo\n{line}\nfour\n"));
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in:\n{text}");
    }
}

#[test]
fn other_source_of_a_friend_is_named_with_its_lines() {
    let [alice, bob] = [(); 2].map(|()| Machine::new(ASSIZE));
    write_project(&alice.sandbox, "three", "fast");
    write_project(&bob.sandbox, "\u{1b}[2Jdrei", "fast");
    alice.sandbox.ok(["build", "--share", "tool"]);
    let [alice, bob] = [alice, bob].map(Machine::start);
    bob.trust("alice", &alice);
    bob.sandbox.ok(["peer", "add", &alice.address]);
    let expected = [
        "alice has built `tool` from other inputs",
        "`src`",
        "`middle`",
        "main.c",
        "-three",
        "drei",
    ];

    // Bob has built nothing yet. This command also waits for Alice's statements.
    let difference = bob.sandbox.ok(["audit", "diff", "tool"]);
    assert_has(&difference, &expected);
    assert!(!difference.contains('\u{1b}') && !difference.contains("same.c"), "{difference}");

    bob.sandbox.ok(["build", "--share", "tool"]);
    let why = bob.sandbox.run(["why", "tool"]);
    assert_eq!(why.code, 10, "{}", why.err);
    assert_has(&why.out, &expected);
    assert!(!why.err.contains("ask alice"), "{}", why.err);
}

#[test]
fn only_why_names_the_changed_source_or_recipe() {
    let machine = Machine::new(ASSIZE);
    let sandbox = &machine.sandbox;
    write_project(sandbox, "three", "fast");
    assert!(!sandbox.run(["build", "tool"]).err.contains("other inputs"));

    write_project(sandbox, "drei", "fast");
    let expected = ["`tool` has other inputs than its build of", "main.c", "-three", "+drei"];
    assert_has(&sandbox.run(["why", "tool"]).out, &expected);
    assert!(!sandbox.run(["build", "tool"]).err.contains("other inputs"));

    write_project(sandbox, "drei", "slow");
    assert_has(&sandbox.run(["why", "tool"]).out, &["-env MODE=fast", "+env MODE=slow"]);
    sandbox.ok(["build", "tool"]);
    let causes = &sandbox.json(&["audit", "diff", "tool"])["causes"];
    assert_eq!((causes.as_array().unwrap().len(), &causes[0]["kind"]), (1, &"recipe".into()));
}

#[test]
fn fetch_does_not_wait_for_the_users_own_vote() {
    let [alice, bob] = [(); 2].map(|()| Machine::new(ASSIZE));
    alice.sandbox.ok(["build", "--share", "a"]);
    alice.sandbox.ok(["attest", "export", "-o", "votes"]);
    bob.trust("alice", &alice);
    bob.sandbox.ok(["attest", "import", alice.sandbox.project().join("votes").to_str().unwrap()]);
    for command in [&["fetch", "a", "--offline"][..], &["fetch", "a", "--offline", "--wait"]] {
        let output = bob.sandbox.fails(command, 10, &["run `assize build a`"]);
        assert!(!output.err.contains("--wait"), "{}", output.err);
    }
}
