//! Tests of the features that package authors use: wrappers, packages, and reading of outputs.

use std::{env, fs, path::Path, process::Command};

use serde_json::json;
use tests::{Sandbox, run_command};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// Creates a project. `fields` can use `assize`, `tools`, and the seed `files`.
fn project(fields: &str) -> Sandbox {
    let mut sandbox = Sandbox::new(ASSIZE);
    let directory = Path::new(ASSIZE).parent().unwrap().display();
    let path =
        format!("{}/bin:{directory}:{}", sandbox.home().display(), env::var("PATH").unwrap());
    sandbox.set_env("PATH", &path);
    let build = format!(
        "local assize = import 'assize.libsonnet';
         local tools = (import '@packages').tools, files = tools.files;
         local wrap(name, wrapper, add={{}}) = tools.wrap({{
           name: name,
           add: {{ 'files.wasm': files, data: assize.source('data') }} + add,
           programs: {{ [name]: {{ module: 'files.wasm', mounts: {{ '/usr/share': 'data' }} }} + wrapper }},
         }});
         {{ {fields} }}"
    );
    sandbox.write("data/a/greeting", "hello\n").write("build.jsonnet", build);
    sandbox.ok(["add", "packages", "builtin"]);
    sandbox
}

#[test]
fn wrapped_program_finds_its_data_everywhere() {
    let sandbox = project(
        "greet: wrap('greet', { args: ['copy', '/usr/share/a/greeting'] }),
         build: assize.run({ name: 'build', tool: $.greet, args: ['/out/x'] }),
         cwd: assize.run({ name: 'cwd', tool: $.greet, args: ['/out/x'], cwd: '/build' })",
    );
    for attribute in ["build", "cwd"] {
        assert_eq!(sandbox.cat(&sandbox.build(attribute), "x"), "hello\n");
    }
    assert_eq!(sandbox.script("assize run greet --dir . -- one; cat one"), "hello\n");
    sandbox.ok(["install", "-f", ".", "greet"]);
    assert_eq!(sandbox.script("greet two; cat two"), "hello\n");
    // The unpacked files are only a cache.
    let damage = "sed -i s/hello/evil/ $ASSIZE_CACHE/trees/*/data/a/greeting";
    assert_eq!(sandbox.script(&format!("{damage}; greet three; cat three")), "hello\n");
}

/// Ruby resolves the path of each library, one directory after another.
#[test]
fn directories_above_a_mount_exist() {
    let stat = wat::parse_str(
        r#"(module
          (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
          (import "wasi_snapshot_preview1" "path_filestat_get" (func $stat (param i32 i32 i32 i32 i32) (result i32)))
          (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
          (memory (export "memory") 1) (data (i32.const 0) "\64\00\00\00\00\10\00\00")
          (func (export "_start")
            (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
            (call $exit (call $stat (i32.const 3) (i32.const 0) (i32.const 100) (i32.load (i32.const 8)) (i32.const 8192)))))"#,
    );
    let host = tempfile::tempdir_in("/var/tmp").unwrap();
    fs::write(host.path().join("secret"), "").unwrap();
    let top = host.path().to_str().unwrap();
    let sandbox = project(&format!(
        "w: assize.package {{
           name:: 'w',
           access:: {{ env: ['PWD'] }},
           build:: wrap('w', {{ module: 'stat.wasm', mounts: {{ '{top}/lib/w': 'data' }} }}, {{ 'stat.wasm': assize.source('stat.wasm') }}),
         }}",
    ));
    sandbox.write("stat.wasm", stat.unwrap());
    sandbox.ok(["install", "--yes", "-f", ".", "w"]);
    let errno = |rest| sandbox.shell(&format!("printf {}{rest} | w", &top[1..])).code;
    let access = 2;
    let missing = 44;
    assert_eq!(["", "/lib", "/li", "/secret"].map(errno), [0, 0, missing, access]);
}

#[test]
fn mounts_are_read_only_and_closed() {
    // A faulty mount would let the writes reach this directory. Builds reserve `/tmp`.
    let covered = tempfile::tempdir_in("/var/tmp").unwrap();
    let mount = covered.path().to_str().unwrap();
    let sandbox = project(&format!(
        "w: wrap('w', {{ mounts: {{ '{mount}': 'data' }} }}),
         build: assize.run({{ name: 'build', tool: $.w, args: ['remove', '{mount}/a/greeting'] }})",
    ));
    sandbox.write("secret", "secret");
    let link = |target: &Path, name| {
        std::os::unix::fs::symlink(target, sandbox.project().join("data").join(name)).unwrap();
    };
    link(&sandbox.project().join("secret"), "absolute");
    link(Path::new("../../../modules/key"), "relative");
    sandbox.fails(&["build", "build"], 100, &["exited with code 1"]);
    sandbox.ok(["install", "-f", ".", "w"]);
    // In `/`, the current directory contains the cache.
    for start in ["assize run w --dir . --", "w", "cd /; w"] {
        let run = |args: &str| sandbox.shell(&format!("M={mount}; {start} {args}")).code;
        assert_eq!(run("concat /dev/null $M/a/../a/greeting"), 0, "{start}");
        for args in [
            "remove $M/a/greeting",
            "concat $M/a/greeting /dev/null",
            "mkdir $M/new",
            "concat /dev/null $M/absolute",
            "concat /dev/null $M/relative",
            "concat /dev/null $M/../files.wasm",
        ] {
            assert_eq!(run(args), 1, "{start} {args}");
        }
    }
}

#[test]
fn wrapper_cannot_grant_itself_access() {
    let outside = tempfile::tempdir().unwrap();
    let secret = outside.path().join("secret");
    fs::write(&secret, "secret").unwrap();
    let sandbox = project(&format!(
        "argument: wrap('argument', {{ args: ['concat', 'stolen', {secret:?}] }}),
         link: wrap('link', {{ mounts: {{ '/x': 'data/link' }} }}),
         reserved: wrap('reserved', {{ mounts: {{ '/in': 'data' }} }}),
         none: tools.wrap({{ name: 'none', programs: {{}} }}),
         missing: wrap('missing', {{ mounts: {{ '/x': 'nothing' }} }}),
         cycle: wrap('cycle', {{ module: 'bin/cycle' }}),
         run: {{ [name]: assize.run({{ name: 'run', tool: $[name] }}) for name in ['reserved', 'missing', 'cycle'] }}"
    ));
    std::os::unix::fs::symlink(outside.path(), sandbox.project().join("data/link")).unwrap();
    assert_eq!(sandbox.shell("assize install -f . argument && argument").code, 1);
    assert!(!fs::read(sandbox.project().join("stolen")).is_ok_and(|content| content == b"secret"));
    sandbox.fails(&["run", "none"], 3, &["`programs` is empty"]);
    sandbox.fails(&["run", "link"], 1, &["mounts `data/link`, which is not a directory"]);
    for (name, message) in [
        ("reserved", "is reserved"),
        ("missing", "not a directory"),
        ("cycle", "not a wasm module"),
    ] {
        for args in [["run", name], ["build", &format!("run.{name}")]] {
            let output = sandbox.run(args);
            assert!(output.code != 0 && output.err.contains(message), "{args:?}: {output:?}");
        }
    }
}

#[test]
fn callers_variables_replace_those_of_wrapper() {
    let sandbox = project(
        "env: wrap('env', { module: 'env.wasm', env: { A: '1', B: '2' } }, { 'env.wasm': assize.source('env') }),
         build: assize.run({ name: 'build', tool: $.env, env: { B: '3' }, stdout: '/out/x' })",
    );
    let env = r#"(module
      (import "wasi_snapshot_preview1" "environ_get" (func $get (param i32 i32) (result i32)))
      (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
      (memory (export "memory") 1) (data (i32.const 0) "\40\00\00\00\08")
      (func (export "_start")
        (drop (call $get (i32.const 16) (i32.const 64)))
        (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#;
    sandbox.write("env", wat::parse_str(env).unwrap());
    assert_eq!(sandbox.cat(&sandbox.build("build"), "x"), "A=1\0B=3\0");
    assert_eq!(sandbox.ok(["run", "env", "--env", "B=3"]), "A=1\0B=3\0");
}

#[test]
fn null_does_not_hide_directory_named_dev() {
    let sandbox = project(
        "local concat = { run: '/in/files', args: ['files', 'concat', '/out/x', '/dev/null'] },
         new: assize.derivation({ name: 'x', inputs: { files: files }, steps: [concat { stdout: '/dev/null' }] }),
         old: assize.derivation({ name: 'x', inputs: { files: files }, steps: [concat], abi: 'wasi-p1/1' }),
         w: wrap('w', {})",
    );
    assert_eq!(sandbox.cat(&sandbox.build("new"), "x"), "");
    sandbox.fails(&["build", "old"], 100, &["/dev/null"]);
    sandbox.write("dev/a", "text");
    assert_eq!(sandbox.script("assize run w --dir . -- concat b /dev/null dev/a; cat b"), "text");
}

#[test]
fn atomics_run_without_shared_memory() {
    let sandbox = project("x: assize.run({ name: 'x', tool: assize.source('x.wasm') })");
    let build = |code: &str| {
        let text = format!(
            r#"(module (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
                 (memory (export "memory") 1) (data (i32.const 0) "\05")
                 (func (export "_start") (call $exit {code})))"#
        );
        sandbox.write("x.wasm", wat::parse_str(text).unwrap()).run(["build", "x"])
    };
    let add = "(drop (i32.atomic.rmw.add (i32.const 0) (i32.const 2)))";
    assert!(build(&format!("{add} (i32.atomic.load (i32.const 0))")).err.contains("with code 7"));
    assert_eq!(build("(memory.atomic.notify (i32.const 0) (i32.const 1))").code, 0);
    let wait = build("(memory.atomic.wait32 (i32.const 0) (i32.const 5) (i64.const -1))");
    assert!(wait.err.contains("trapped"), "{wait:?}");
}

#[test]
fn packages_are_changed_by_inheritance() {
    let sandbox = project(
        "tool: assize.package {
           local this = self,
           name:: 'tool', version:: '1.0', description:: 'A tool', license:: 'MIT',
           prebuilt:: 'Compiled by Alice',
           build:: wrap('inner', { args: ['concat', '/out/x', '/usr/share/a/greeting'] + this.flags }),
           check:: tools.expect({ name: 'check', tool: this, file: '/out/x', contains: ['hello', 'o\\nh'] }),
         },
         twice:: $.tool { name:: 'twice', flags+:: ['/usr/share/a/greeting'] },
         same:: $.tool { license:: 'ISC' },
         broken:: $.tool { build:: 'text' }",
    );
    assert_eq!(sandbox.ok(["eval", "tool.drv"]), sandbox.ok(["eval", "same.drv"]));
    assert_ne!(sandbox.build("tool"), sandbox.build("twice"));
    assert!(sandbox.ok(["eval", "--list"]).contains("A tool"));
    // Each check examines the package that it belongs to.
    sandbox.fails(&["build", "--all"], 100, &["check"]);
    assert_eq!(sandbox.json(&["build", "--all", "twice"])[1]["attribute"], "twice.check");
    let about = json!({ "license": "ISC", "homepage": null, "prebuilt": "Compiled by Alice" });
    assert_eq!(sandbox.json(&["show", "same"])["about"], about);
    for command in ["show", "who-can-fool-me"] {
        assert!(sandbox.ok([command, "tool"]).contains("prebuilt: Compiled by Alice"));
    }
    assert!(sandbox.ok(["why", "tool"]).contains("prebuilt tools: "));
    sandbox.script("assize install -f . twice; command -v twice");
    sandbox.fails(&["build", "broken"], 3, &["package `tool`", "expected a derivation"]);
}

#[test]
fn evaluation_reads_sources_and_outputs() {
    let sandbox = project(
        "local source = assize.source('data'),
         local output = tools.tree({ name: 'copy', src: source }),
         local look(src) = [assize.glob(src, ['**/*.c'], exclude=['a/**']), assize.read(src, 'a/greeting')],
         found: [look(source), look(output)],
         missing:: assize.read(output, 'a'),
         toml:: assize.parseToml('a = 1\\n[[b]]\\nc = \"d\"'),
         invalid:: assize.parseToml('a = 1\\na = 2'),
         deep:: assize.parseToml('a = ' + std.repeat('[', 100000))",
    );
    sandbox.write("data/z.c", "").write("data/b/y.c", "").write("data/a/x.c", "");
    let value =
        |name| serde_json::from_str::<serde_json::Value>(&sandbox.ok(["eval", name])).unwrap();
    let found = json!([["b/y.c", "z.c"], "hello\n"]);
    assert_eq!(value("found"), json!([found, found]));
    sandbox.write("data/c.c", "");
    assert_eq!(value("found")[1][0], json!(["b/y.c", "c.c", "z.c"]));
    sandbox.fails(&["eval", "missing"], 3, &["there is no file `a` in the derivation `copy`"]);
    assert_eq!(value("toml"), json!({ "a": 1, "b": [{ "c": "d" }] }));
    sandbox.fails(&["eval", "invalid"], 3, &["parseToml: line 2"]);
    sandbox.fails(&["eval", "deep"], 3, &["parseToml: line 1"]);
}

#[test]
fn read_ends_at_its_limit() {
    let sandbox = project("length: std.length(assize.read(assize.source('data'), 'large'))");
    let limit = 32 << 20;
    assert_eq!(
        sandbox.write("data/large", "a".repeat(limit)).ok(["eval", "length"]),
        format!("{limit}\n")
    );
    sandbox.write("data/large", "a".repeat(limit + 1));
    sandbox.fails(&["eval", "length"], 3, &[&format!("`large` exceeds {limit} bytes")]);
}

#[test]
fn component_cannot_have_mounts() {
    let sandbox = project("c: wrap('c', { module: 'c.wasm' }, { 'c.wasm': assize.source('c') })");
    sandbox.write("c", wat::parse_str("(component)").unwrap());
    sandbox.fails(&["run", "c"], 1, &["a component cannot use"]);
}

/// The hash comes from a `go.sum` that `go` has written.
#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn go_module_is_checked_against_go_sum() {
    let mut sandbox = project(
        "local module(hash) = assize.fetch({ go: 'example.org/Up@v1.0.0', hash: hash }),
         good: module(std.split(std.split(importstr 'go.sum', '\\n')[0], ' ')[2]),
         bad: module('h1:' + std.base64(std.repeat('x', 32)))",
    );
    let proxy = format!("file://{}/proxy", sandbox.project().display());
    sandbox.set_env("GOPROXY", &proxy);
    let module = "module example.org/Up\n";
    // The order of whole paths differs from the order of an archive.
    for (name, text) in [("go.mod", module), ("a/b", "1"), ("a.b", "2")] {
        sandbox.write(&format!("example.org/Up@v1.0.0/{name}"), text);
    }
    sandbox
        .write("proxy/example.org/!up/@v/v1.0.0.mod", module)
        .write("proxy/example.org/!up/@v/v1.0.0.info", r#"{"Version":"v1.0.0"}"#)
        .write("go.mod", "module m\nrequire example.org/Up v1.0.0\n");
    let zip = "import zipfile
with zipfile.ZipFile('proxy/example.org/!up/@v/v1.0.0.zip', 'w') as file:
    for name in ['go.mod', 'a/b', 'a.b']: file.write('example.org/Up@v1.0.0/' + name)";
    let mut python = Command::new("python3");
    python.args(["-c", zip]).current_dir(sandbox.project());
    assert_eq!(run_command(python).code, 0);
    sandbox.script("GOSUMDB=off GOFLAGS=-modcacherw GOPATH=$PWD/go go mod download example.org/Up");
    assert_eq!(sandbox.cat(&sandbox.build("good"), "example.org/Up@v1.0.0/a/b"), "1");
    let bad = sandbox.run(["build", "bad"]);
    assert!(bad.code != 0 && bad.err.contains("hash mismatch"), "{bad:?}");
}
