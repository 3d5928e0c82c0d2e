//! Tests of the warnings and errors for fields that have no effect, or a wrong type.

use tests::{CommandOutput, Sandbox};

/// Creates a project whose attribute `it` begins in line 3. No evaluation needs a download.
fn project(expression: &str) -> Sandbox {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox
        .write("src/Makefile", "")
        .write("build.jsonnet", "{}")
        .ok(["add", "packages", "builtin"]);
    define(&sandbox, expression);
    sandbox
}

fn define(sandbox: &Sandbox, expression: &str) {
    let start = "local assize = import 'assize.libsonnet', packages = import '@packages';
        local tool = packages.unix.program { name:: 'tool', src:: assize.source('src'), files:: ['a.c'] };";
    sandbox.write("build.jsonnet", format!("{start}\n{{ it: {expression} }}"));
}

#[track_caller]
fn evaluate(sandbox: &Sandbox, messages: &[&str]) -> CommandOutput {
    let output = sandbox.run(["eval", "it.drv"]);
    assert!(
        output.code == 0 && messages.iter().all(|message| output.err.contains(message)),
        "{output:?}"
    );
    output
}

#[test]
fn field_without_effect_gets_a_warning_each_time() {
    let sandbox = project("tool");
    for (expression, field, end) in [
        ("tool { patch:: [assize.source('src')] }", "patch", "did you mean `patches`?"),
        ("tool + { cflags: ['-g'] }", "cflags", "did you mean `flags`?"),
        ("tool { patchPhase:: '', check:: packages.patch }", "patchPhase", "`patches`?"),
        ("tool { licence:: 'MIT' }", "licence", "did you mean `license`?"),
        ("tool { only:: ['*.c'] }", "only", "package `tool` does not read it"),
        ("tool { cc+:: { exception:: true } }", "exception", "did you mean `exceptions`?"),
        ("tool.build { env+: { A: 'b' } }", "env", "does not read it"),
        ("tool { dependencies:: [packages.zlib { makeFlags+:: [] }] }", "makeFlags", "`zlib`"),
        ("packages { zlb+: {} }.zlib", "zlb", "did you mean `zlib`?"),
    ] {
        define(&sandbox, expression);
        for _ in 0..2 {
            let message = format!("`{field}` has no effect");
            let output = evaluate(&sandbox, &["build.jsonnet:3:", &message, end]);
            assert_eq!(output.err.matches("warning").count(), 1, "{output:?}");
        }
    }
}

#[test]
fn field_with_a_purpose_gets_no_warning() {
    let sandbox = project("tool");
    for expression in [
        "tool { version:: '1', license:: 'MIT', pkgConfig:: 'a', check:: error 'unused' }",
        "tool { sample:: 'a', check:: self.sample }",
        "tool { isFast:: false, fast:: ['-O3'], flags:: if self.isFast then self.fast else [] }",
        "tool { example:: tool, helper(a):: a, never:: std.trace('seen', error 'unused') }",
        "tool { files:: ['b.c'] }",
        "tool { config:: {}, data:: {}, env:: 'own', flags:: [self.env] }",
        "packages { lua2: super.lua, jq+: { flags+:: ['-g'] } }.zlib",
    ] {
        define(&sandbox, expression);
        assert_eq!(evaluate(&sandbox, &[]).err, "", "{expression}");
    }
}

#[test]
fn flags_that_a_phase_drops_get_a_warning() {
    let sandbox = project("tool");
    let warnings = |fields: &str| {
        // The evaluation of the real tools would download their sources.
        let tools = "inputs:: { shell: tool.src }, systems:: { make: {}, cmake: {}, meson: {} }";
        let package = "sh.program { name:: 'a', src:: tool.src, compiler:: { inputs: {} } }";
        define(&sandbox, &format!("packages {{ sh+: {{ {tools} }} }}.{package} {{ {fields} }}"));
        evaluate(&sandbox, &[]).err
    };
    for (fields, reason) in [
        ("configureFlags:: ['-DA=1']", "the source has no `configure`"),
        ("buildSystem:: 'meson', makeFlags+:: ['A=1']", "Meson runs no make"),
    ] {
        let warning = warnings(fields);
        assert!(warning.starts_with("warning: build.jsonnet:3:"), "{warning}");
        assert!(warning.contains(reason), "{warning}");
    }
    for fields in [
        "configureFlags:: [], makeFlags:: ['A=1']",
        "configureFlags:: ['-DA=1'], buildSystem:: 'cmake'",
        "configureFlags:: ['--a'], preparePhase:: './bootstrap'",
        "configureFlags:: ['--a'], configurePhase:: 'cd unix; ' + super.configurePhase",
    ] {
        assert_eq!(warnings(fields), "", "{fields}");
    }
    sandbox.write("src/configure", "");
    assert_eq!(warnings("configureFlags:: ['--a']"), "");
}

#[test]
fn wrong_type_is_blamed_on_its_field() {
    let sandbox = project("tool");
    for (fields, message) in [
        ("dependencies:: ['zlib']", "`dependencies` must be an array of libraries"),
        ("dependencies+:: packages.zlib", "but is the derivation `zlib`"),
        ("dependencies:: [packages.hello]", "an array with the derivation `hello`"),
        ("patches:: ['fix.patch']", "`patches` must be an array of sources"),
        ("flags+:: '-g'", "`flags` must be an array of strings, but is a string"),
        ("src:: 'src'", "`src` must be a source"),
        ("setjmp:: 'yes'", "`setjmp` must be a boolean"),
    ] {
        define(&sandbox, &format!("tool {{ {fields} }}"));
        sandbox.fails(
            &["eval", "it.drv"],
            3,
            &["error: build.jsonnet:3:", "package `tool`", message],
        );
    }
}

#[test]
fn value_that_the_set_refuses_is_blamed_on_its_field() {
    let sandbox = project("tool");
    for (fields, message) in [
        ("checkPhase:: null", "`checkPhase` must be a string"),
        ("buildSystem:: 'CMake'", "`buildSystem` must be one of"),
        ("postInstall:: 'true'", "use `installPhase+::`"),
        ("preBuild:: 'true'", "+ super.buildPhase`"),
        ("limits:: { second: 3 }", "`limits.second`"),
    ] {
        define(
            &sandbox,
            &format!("packages.sh.program {{ name:: 'a', src:: tool.src, {fields} }}"),
        );
        sandbox.fails(&["eval", "it.drv"], 3, &["error: build.jsonnet:3:", message]);
    }
}

#[test]
fn wrong_type_that_has_worked_only_warns() {
    let sandbox = project("tool { patches:: '' }");
    evaluate(&sandbox, &["warning", "`patches` must be an array"]);
}

#[test]
fn watched_file_keeps_its_text_and_its_name() {
    let sandbox = project("[(import 'a.libsonnet').a, importstr 'a.libsonnet', std.thisFile]");
    sandbox.write("a.libsonnet", "{ a:: 1 }");
    let value: serde_json::Value = serde_json::from_str(&sandbox.ok(["eval", "it"])).unwrap();
    assert_eq!(value, serde_json::json!([1, "{ a:: 1 }", "build.jsonnet"]));
}

#[test]
fn failed_build_can_be_shown_and_kept_inside_its_source() {
    let sandbox = project(
        "assize.derivation({
           name: 'inner',
           inputs: { files: packages.tools.files, src: $.src },
           steps: [packages.unix.files(['copy', from, '/build/']) for from in ['/in/src/src', '/in/none']],
         }),
         src:: assize.source('.'),
         outer: packages.tools.tree({ name: 'outer', src: $.it })",
    );
    let source = sandbox.ok(["eval", "src.nar"]);
    for script in ["true", "git init -q"] {
        sandbox.script(script);
        let failed = sandbox.fails(&["build", "outer", "--keep-failed"], 100, &["step 2"]);
        assert!(!failed.err.contains("includeIgnored"), "{failed:?}");
        assert_eq!(sandbox.ok(["eval", "src.nar"]), source);
    }
    assert!(sandbox.project().join("assize-failed/inner-2/build/src/Makefile").exists());
    let shown = sandbox.json(&["show", "it"]);
    assert_eq!(shown["failed"], true);
    for target in ["it", "outer", shown["action"].as_str().unwrap()] {
        assert!(
            sandbox.ok(["show", target]).contains("run  2  /in/files copy /in/none"),
            "{target}"
        );
    }
}

#[test]
fn syntax_error_shows_its_line() {
    project("[1 2]").fails(&["eval"], 3, &["│ { it: [1 2] }\n", "│          ^"]);
}

#[test]
fn new_package_has_the_version_of_its_tag() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let commit = "git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -m a";
    sandbox
        .write("Makefile", "")
        .script(&format!("git init -q; {commit}; git tag v0.3.0; assize init"));
    assert!(sandbox.script("cat build.jsonnet").contains("version:: '0.3.0'"));
}
