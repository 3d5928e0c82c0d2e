//! Tests of the errors for `uv.lock` and `package-lock.json`. They only evaluate, so they need no
//! network. The attributes `python.tests` and `js.tests` of the package set test valid lock files.

use tests::Sandbox;

const PRELUDE: &str = r#"
local packages = import '@packages';
local uv(text) = packages.python.app({ name: 'a', lock: text });
local python(fields) = uv('version = 1\n[[package]]\nname = "a"\nversion = "1"\n' + fields);
local wheel(file) = python('source.registry = ""\nwheels = [{ filename = "%s" }]' % file);
local npm(lock) = packages.js.app({ name: 'a', lock: lock });
local js(fields) = npm({
  lockfileVersion: 3,
  packages: { 'node_modules/a': { version: '1.0.0', bin: { a: 'a.js' } } + fields },
});
"#;

/// Expressions, each with a part of its error message.
const CASES: &[(&str, &str)] = &[
    ("uv('version = 2')", "uv.lock has version 2"),
    ("uv('version = 1')", "uv.lock has no package `a`"),
    (r#"uv('version = 1\nrequires-python = ">=3.14"')"#, "requires Python >=3.14"),
    (r#"uv('version = 1\nsupported-markers = ["os_name == \'nt\'"]')"#, "does not cover WASI"),
    ("wheel('a-1-cp312-abi3-linux_x86_64.whl')", "`a 1` has no wheel without machine code"),
    ("wheel('a-1-py3-none-any.whl')", "`a 1` has no hash"),
    (r#"python('source.registry = ""')"#, "source distributions are not supported"),
    (r#"python('source.git = "x"')"#, "`a 1` has the source `git`"),
    ("python('') { extras: ['b'] }", "uv.lock has no extra `a[b]`"),
    (r#"python('dependencies = [{ name = "a", marker = "(" }]')"#, "invalid environment marker"),
    ("npm({ lockfileVersion: 1 })", "package-lock.json has version 1"),
    ("js({}) { package: 'b' }", "package-lock.json has no package `b`"),
    ("js({}) { program: 'b' }", "set `program` to one of: a"),
    ("js({ dependencies: { b: '*' } })", "lacks `b`, which `a 1.0.0` needs"),
    ("js({ hasInstallScript: true })", "`a 1.0.0` has an install script"),
    ("js({ os: ['linux'], cpu: ['x64'] })", "`a 1.0.0` runs only on linux, x64"),
    ("js({ resolved: 'git+ssh://example.org/a' })", "comes from `git+ssh://example.org/a`"),
    ("js({ integrity: 'sha1-a' })", "has no SHA-512 or SHA-256 hash"),
];

#[test]
fn unusable_lock_file_gives_reason() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.write("build.jsonnet", "{}").script("assize add packages builtin");
    for &(expression, message) in CASES {
        sandbox.write("build.jsonnet", format!("{PRELUDE}({expression}).drv"));
        sandbox.fails(&["eval"], 3, &[message]);
    }
}
