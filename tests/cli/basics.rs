//! Tests for the command-line interface: output, exit codes and effects on the store.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpListener,
    os::unix::fs::PermissionsExt as _,
    process::Stdio,
    time::Duration,
};

use tests::{Sandbox, repository, run_with_stdin};

/// Creates a project that contains the tool `files.wasm` from `packages/stage0`. `body` defines the
/// project's attributes.
fn sandbox(body: &str) -> Sandbox {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let seed = repository().join("packages/stage0/seeds/files.wasm");
    sandbox.write("files.wasm", fs::read(seed).expect("the seed"));
    write_project(&sandbox, body);
    sandbox
}

fn write_project(sandbox: &Sandbox, body: &str) {
    sandbox.write(
        "build.jsonnet",
        format!(
            "local assize = import 'assize.libsonnet';
             local files = assize.source('files.wasm');
             local write(name, text, more={{}}) = assize.derivation({{
               name: name, inputs: {{ files: files }},
               steps: [{{ run: '/in/files', args: ['files', 'write', '--json-field', 'text', '/out/text'] }}],
               stdin: {{ text: text }},
             }} + more);
             local join(name, parts) = assize.derivation({{
               name: name,
               inputs: {{ files: files }} + {{ ['p' + i]: parts[i] for i in std.range(0, std.length(parts) - 1) }},
               steps: [{{
                 run: '/in/files',
                 args: ['files', 'concat', '/out/text'] + ['/in/p%d/text' % i for i in std.range(0, std.length(parts) - 1)],
               }}],
             }});
             {{ {body} }}"
        ),
    );
}

#[test]
fn unchanged_build_is_cached_and_reproducible() {
    let body = "a: write('a', 'hello\\n')";
    let one = sandbox(body);
    let other = sandbox(body);
    let nar = one.build("a");
    assert_eq!(one.cat(&nar, "text"), "hello\n");
    assert_eq!(one.executed("a"), [""; 0]);
    assert_eq!(
        other.build("a"),
        nar,
        "the hash does not depend on the directory, the store or the time"
    );
    assert_eq!(
        other.ok(["build", "a", "--check", "3", "-q"]).split(' ').next(),
        Some(nar.as_str())
    );
}

/// The second user has a different home directory, umask, language, time zone and working
/// directory, and the source files have different permissions. If the test runs as root, the uid
/// also differs.
#[test]
fn two_users_get_the_same_hashes() {
    use std::os::unix::process::CommandExt as _;
    const NOBODY: u32 = 65_534;
    let body = "all: join('all', [write('a', '1'), write('b', '2')]), src: join('src', [assize.source('src')])";
    let one = sandbox(body);
    let other = sandbox(body);
    for sandbox in [&one, &other] {
        sandbox.write("src/text", "Ä\n").write("src/deep/I", "i");
    }
    let args = |file: &str| ["build", "--json", "-q", "-f", file].map(str::to_owned);
    let first: serde_json::Value = serde_json::from_str(&one.ok(args("."))).expect("JSON");

    // A directory that all users can access. It contains the program, a home directory and a
    // working directory.
    let shared_dir = tempfile::tempdir().expect("a temporary directory");
    let shared_path = |name: &str| shared_dir.path().join(name);
    for name in ["", "home", "elsewhere"] {
        fs::create_dir_all(shared_path(name)).expect("a directory");
        fs::set_permissions(shared_path(name), fs::Permissions::from_mode(0o755))
            .expect("permissions");
    }
    // Through a hard link, `chown` would change the executable of the tests that run meanwhile. If
    // this process wrote the copy, their children could hold it open, so that it could not start.
    let mut copy = std::process::Command::new("cp");
    copy.arg(env!("CARGO_BIN_EXE_assize")).arg(shared_path("assize"));
    tests::run_required(copy, "cp");
    fs::set_permissions(other.project().join("src/text"), fs::Permissions::from_mode(0o600))
        .expect("permissions");

    let switch = |command: &mut std::process::Command| {
        command.uid(NOBODY).gid(NOBODY);
    };
    let mut probe = std::process::Command::new(shared_path("assize"));
    switch(probe.arg("--version").stdout(std::process::Stdio::null()));
    let can_switch = probe.status().is_ok_and(|status| status.success());
    // A shell sets the umask, which the program inherits.
    let mut command = std::process::Command::new("sh");
    command.args(["-c", "umask 077; exec \"$0\" \"$@\""]).arg(shared_path("assize"));
    command
        .args(args(other.project().to_str().expect("a path")))
        .env_clear()
        .current_dir(shared_path("elsewhere"))
        .envs([
            ("PATH", "/usr/bin:/bin"),
            ("LANG", "tr_TR.UTF-8"),
            ("LC_ALL", "tr_TR.UTF-8"),
            ("TZ", "Asia/Kathmandu"),
            ("USER", "somebody"),
            (platform::process::STRICT, "1"),
        ]);
    command.env("HOME", shared_path("home"));
    if can_switch {
        let top = other.project().parent().expect("it is in a directory").to_owned();
        let all = [top, shared_dir.path().to_owned()];
        let chown_status =
            std::process::Command::new("chown").args(["-R", "65534:65534"]).args(all).status();
        assert!(chown_status.expect("chown runs").success());
        switch(&mut command);
    } else {
        tests::skip("acting as another user needs root");
    }
    let output = tests::run_command(command);
    assert_eq!(output.code, 0, "{}", output.err);
    let second: serde_json::Value = serde_json::from_str(&output.out).expect("JSON");
    assert_eq!(first, second);
    assert_eq!(first["data"].as_array().map(Vec::len), Some(2));
    let store = shared_path("home/.local/share/assize");
    let owner = std::os::unix::fs::MetadataExt::uid(
        &fs::metadata(&store).expect("the second user has a store"),
    );
    assert_eq!(owner == NOBODY, can_switch, "the store belongs to {owner}");
}

#[test]
fn change_rebuilds_only_affected_derivations() {
    let sandbox = sandbox("all: join('all', [write('a', '1'), write('b', '2')])");
    assert_eq!(sandbox.executed("all"), ["a", "all", "b"]);
    write_project(&sandbox, "all: join('all', [write('a', '1'), write('b', '3')])");
    assert_eq!(sandbox.executed("all"), ["all", "b"]);
    // Changing the environment of `a` gives it a new action. Its output stays the same, so `all` is
    // not built again.
    write_project(
        &sandbox,
        "all: join('all', [write('a', '1', { env: { X: '1' } }), write('b', '3')])",
    );
    assert_eq!(sandbox.executed("all"), ["a"]);
    // A derivation's name is not part of its action, so renaming does not trigger a rebuild.
    write_project(
        &sandbox,
        "all: join('other', [write('a', '1', { env: { X: '1' } }), write('c', '3')])",
    );
    assert_eq!(sandbox.executed("all"), [""; 0]);
}

#[test]
fn collected_output_is_rebuilt_when_needed() {
    let sandbox =
        sandbox("all: join('all', [write('a', '1'), write('b', '2')]), a: write('a', '1')");
    let all = sandbox.build("all");
    sandbox.ok(["store", "pin", "kept", "a"]);
    sandbox.ok(["store", "gc"]);
    assert_eq!(sandbox.run(["nar", "ls", &all]).code, 4);
    assert_eq!(sandbox.json(&["store", "pin", "again", "a"])["name"], "again");
    let kept = sandbox.json(&["store", "pins"])["kept"][0].as_str().expect("a pin").to_owned();
    assert_eq!(sandbox.cat(&kept, "text"), "1");
    assert_eq!(sandbox.executed("all"), ["all", "b"], "`a` is pinned");
    sandbox.ok(["store", "verify"]);
}

#[test]
fn changed_output_directory_is_not_overwritten() {
    let sandbox = sandbox("a: write('a', 'hello\\n')");
    sandbox.ok(["build", "a", "-o", "result"]);
    assert_eq!(
        fs::read_to_string(sandbox.project().join("result/text")).expect("a file"),
        "hello\n"
    );
    sandbox.ok(["build", "a", "-o", "result"]);
    sandbox.write("result/notes", "mine");
    sandbox.fails(&["build", "a", "-o", "result"], 1, &["hint: "]);
}

#[test]
fn exported_bundle_imports_and_damage_is_detected() {
    let one = sandbox("a: write('a', 'hello\\n')");
    let other = sandbox("a: write('a', 'hello\\n')");
    let nar = one.build("a");
    one.ok(["store", "export", "a", "-o", "bundle"]);
    let bundle = one.project().join("bundle");
    other.ok(["store", "import", bundle.to_str().expect("a path")]);
    assert_eq!(other.cat(&nar, "text"), "hello\n");
    // An imported output does not count as a local build, so `a` is still executed.
    assert_eq!(other.executed("a"), ["a"]);
    let mut bytes = fs::read(&bundle).expect("the bundle");
    let at = bytes.windows(6).position(|window| window == b"hello\n").expect("the text");
    bytes[at] ^= 1;
    other.write("bad", bytes);
    other.fails(&["store", "import", "bad"], 102, &["hint: "]);

    let data = one.json(&["nar", "hash", "files.wasm"]);
    let hex = one.json(&["store", "verify"]);
    assert_eq!(hex["damaged"].as_array().map(Vec::len), Some(0));
    let hex = data["hex"].as_str().expect("digits");
    let file = one.home().join("cas").join(&hex[..2]).join(format!("{}.nar", &hex[2..]));
    let mut permissions = fs::metadata(&file).expect("the archive").permissions();
    #[allow(clippy::permissions_set_readonly_false, reason = "a file of this test")]
    permissions.set_readonly(false);
    fs::set_permissions(&file, permissions).expect("permissions");
    let mut bytes = fs::read(&file).expect("the archive");
    let last = bytes.len() - 100;
    bytes[last] ^= 1;
    fs::write(&file, bytes).expect("the archive");
    one.fails(&["store", "verify"], 21, &["--repair"]);
    one.ok(["store", "verify", "--repair"]);
    one.ok(["store", "verify"]);
    assert_eq!(one.build("a"), nar, "the source is added again");
}

/// The exit code is 102 for a wrong hash, 4 for a missing file, and 1 for any other invalid input.
#[test]
fn invalid_imports_and_missing_files_have_distinct_exit_codes() {
    let sandbox = sandbox("a: write('a', 'x')");
    sandbox.write("text", "no archive").write("tree/actions/x", "").write("tree/nars/x", "");
    sandbox.fails(&["store", "import", "text"], 1, &["not a NAR archive", "hint: "]);
    let bundle =
        sandbox.command(["nar", "dump", "tree"]).output().expect("the program starts").stdout;
    sandbox.write("foreign", bundle);
    sandbox.fails(&["store", "import", "foreign"], 1, &["actions/x", "hint: "]);
    for command in [
        &["store", "import", "nope"][..],
        &["nar", "hash", "nope"],
        &["nar", "dump", "nope"],
        &["nar", "ls", "nope"],
        &["nar", "cat", "nope"],
        &["nar", "restore", "nope", "to"],
        &["build", "-f", "nope"],
        &["build", "--root", "nope"],
    ] {
        sandbox.fails(command, 4, &["nope", "hint: "]);
    }
    sandbox.write("build.jsonnet", "{}");
    sandbox.fails(&["build"], 4, &["contains no derivations", "assize eval --list"]);
    sandbox.write("build.jsonnet", "1");
    sandbox.fails(&["build"], 3, &["not a derivation"]);
}

/// The attribute `.` is the top-level value of the build file.
#[test]
fn dot_selects_root_derivation() {
    let sandbox = sandbox("");
    sandbox.write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet';
         assize.derivation({
           name: 'own', inputs: { files: assize.source('files.wasm') },
           steps: [{ run: '/in/files', args: ['files', 'write', '--json-field', 'text', '/out/text'] }],
           stdin: { text: 'x' },
         })",
    );
    let nar = sandbox.build(".");
    assert_eq!(sandbox.json(&["build"])[0]["nar"], nar.as_str());
    assert_eq!(sandbox.json(&["show", "."])["outputs"][0]["nar"], nar.as_str());
    sandbox.ok(["log", "."]);
    sandbox.ok(["eval", "."]);
    sandbox.ok(["store", "pin", "own", "."]);
}

#[test]
fn keep_going_prints_successful_outputs() {
    let sandbox = sandbox(
        "good: write('good', 'x'),
         bad: assize.derivation({
           name: 'bad', inputs: { files: files }, steps: [{ run: '/in/files', args: ['files', 'nonsense'] }],
         })",
    );
    let output = sandbox.fails(&["build", "-k", "-j", "1"], 100, &["bad"]);
    assert!(sandbox.ok(["show", "bad"]).contains("run  /in/files nonsense\n  failed"));
    assert!(output.out.starts_with("nar:") && output.out.contains("  good  "), "{}", output.out);
    assert_eq!(output.out.lines().count(), 1);
    let output = sandbox.run(["build", "-k", "--json"]);
    let data: serde_json::Value = serde_json::from_str(&output.out).expect("JSON");
    assert_eq!((output.code, data["data"][0]["attribute"].as_str()), (100, Some("good")));
}

#[test]
fn json_flag_applies_to_results_and_errors() {
    let sandbox = sandbox("a: write('a', 'x')");
    let built = sandbox.json(&["build", "a", "--check", "2"]);
    assert_eq!(built[0]["checked"], 2);
    assert!(sandbox.json(&["build", "a"])[0]["checked"].is_null());
    sandbox.ok(["store", "pin", "p", "a"]);
    assert_eq!(sandbox.json(&["store", "unpin", "p"])["name"], "p");
    assert!(sandbox.json(&["store", "reindex"])["notices"].is_array());
    assert_eq!(sandbox.json(&["man", "pages"])["directory"], "pages");
    // Usage errors are also printed as JSON, even though they occur before `--json` is parsed.
    for args in
        [&["build", "--json", "--no-such-flag"][..], &["--json"], &["store", "import", "--json"]]
    {
        let output = sandbox.run(args);
        assert_eq!((output.code, output.out.as_str()), (2, ""));
        let error: serde_json::Value = serde_json::from_str(&output.err).expect("one JSON text");
        assert_eq!(
            (&error["kind"], &error["data"]["code"]),
            (&"error".into(), &2.into()),
            "{error}"
        );
        assert!(
            error["data"]["message"]
                .as_str()
                .is_some_and(|message| !message.is_empty() && !message.starts_with("error"))
        );
    }
    let output = sandbox.run(["build", "--no-such-flag", "--", "--json"]);
    assert!(output.code == 2 && output.err.starts_with("error: "), "{}", output.err);
    // `ASSIZE_HOME` is set here. This must not make `--home` appear in the usage line.
    assert!(!output.err.contains("--home"), "{}", output.err);
}

/// A 20 MB log containing invalid UTF-8 is printed in full. With `--json`, the output is a single
/// JSON object.
#[test]
fn long_log_is_printed_completely() {
    let sandbox = sandbox("a: write('a', 'x')");
    sandbox.build("a");
    let action = sandbox.json(&["show", "a"])["action"].as_str().expect("an action").to_owned();
    let log = b"l\xc3\xbcne \xff\"\x1b\n".repeat(2_000_000);
    let id: protocol::id::ActionId = action.parse().expect("an id");
    let hex = id.to_hex();
    let path = sandbox.home().join("logs").join(&hex[..2]).join(format!("{}.log", &hex[2..]));
    fs::write(path, &log).expect("the log");
    let raw = sandbox.command(["log", "a"]).output().expect("the program starts").stdout;
    assert!(raw == log, "{} bytes of {}", raw.len(), log.len());
    let data = sandbox.json(&["log", "a"]);
    assert_eq!(data["action"], action.as_str());
    assert!(data["log"].as_str() == Some(&*String::from_utf8_lossy(&log)));
}

#[test]
fn archive_paths_need_not_be_utf8() {
    use std::os::unix::ffi::OsStrExt as _;
    let sandbox = sandbox("a: 1");
    let name = std::ffi::OsStr::from_bytes(b"d/\xff\xfe");
    fs::create_dir_all(sandbox.project().join("tree/d")).expect("a directory");
    fs::write(sandbox.project().join("tree").join(name), "bytes").expect("a file");
    let nar = sandbox.command(["nar", "dump", "tree"]).output().expect("the program starts").stdout;
    sandbox.write("tree.nar", nar);
    let arguments = |command: &'static str| [command.as_ref(), "tree.nar".as_ref(), name];
    let all = |command| ["nar".as_ref()].into_iter().chain(arguments(command));
    assert_eq!(sandbox.ok(all("cat")), "bytes");
    assert_eq!(sandbox.ok(all("ls")).lines().count(), 1);
    assert_eq!(sandbox.ok(["nar", "ls", "tree.nar", "//d//"]).lines().count(), 2);
}

#[test]
fn missing_index_is_rebuilt() {
    let sandbox = sandbox("a: write('a', 'hello\\n')");
    sandbox.build("a");
    fs::remove_dir_all(sandbox.home().join("index")).expect("the index");
    assert_eq!(sandbox.executed("a"), [""; 0]);
    sandbox.ok(["store", "reindex"]);
    assert_eq!(sandbox.executed("a"), [""; 0]);
}

#[test]
fn bad_input_gives_cause_hint_and_exit_code() {
    let sandbox = sandbox("a: write('a', 'x'), broken: error 'not this one'");
    // Selecting an attribute evaluates only that attribute.
    sandbox.build("a");
    sandbox.fails(&["build", "b"], 4, &["`b`", "hint: "]);
    sandbox.fails(&["build", "broken"], 3, &["build.jsonnet:", "not this one"]);
    sandbox.fails(&["build", "a", "-f", "nowhere"], 4, &["nowhere", "hint: "]);
    sandbox.fails(&["log", "act:aaaa"], 4, &["act:aaaa", "hint: "]);
    assert_eq!(sandbox.run(["build", "--no-such-flag"]).code, 2);
    sandbox.fails(&["watch", "--once", "nobody"], 4, &["`nobody`", "hint: "]);
    assert_eq!(sandbox.run(["watch", "--once", "--votes", "0"]).code, 2);

    let assert_build_fails = |body: &str, code: i32, messages: &[&str]| {
        sandbox.write("x.jsonnet", format!("local assize = import 'assize.libsonnet';\n{body}"));
        sandbox.fails(&["build", "-f", "x.jsonnet"], code, messages);
    };
    assert_build_fails("{ a: ", 3, &["x.jsonnet:2:"]);
    assert_build_fails("local a = b, b = a; a", 3, &["recursion"]);
    let secret = sandbox.write("../secret", "1").project().with_file_name("secret");
    let secret = secret.to_str().expect("a path");
    assert_build_fails(&format!("import '{secret}'"), 3, &["x.jsonnet:2:", secret]);
    assert_build_fails("import '../secret'", 3, &["x.jsonnet:2:", "outside the project"]);
    assert_build_fails("importstr 'nowhere.txt'", 3, &["nowhere.txt"]);
    assert_build_fails("assize.derivation({ name: 'x', stepz: [] })", 3, &["stepz", "steps"]);
    assert_build_fails("assize.derivation({ name: 'x', steps: [] })", 3, &["at least one step"]);
    assert_build_fails("assize.source('nowhere')", 3, &["nowhere"]);
    assert_build_fails("assize.source('..')", 3, &["hint: "]);
    assert_build_fails(
        "assize.fetch({ url: 'ftp://example.org/x', hash: 'sha256-47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=' })",
        3,
        &["ftp://"],
    );
    assert_build_fails(
        "assize.fetch({ url: 'https://example.org/x', hash: 'md5-xyz' })",
        3,
        &["sha256"],
    );
    // Two derivations that depend on each other.
    assert_build_fails(
        "local d(name, x) = assize.derivation({ name: name, inputs: { x: x }, steps: [{ run: '/in/x', args: [] }] });
         { local s = self, a: d('a', s.b), b: d('b', s.a) }",
        3,
        &["a → b → a"],
    );
    sandbox.ok(["store", "verify"]);
}

/// Starts a server that sends `content` in response to up to 16 requests. Returns its port.
fn serve(content: &'static [u8]) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten().take(16) {
            let mut stream = stream;
            let _ = stream.set_read_timeout(Some(Duration::from_secs(5)));
            let _ = stream.read(&mut [0; 4096]);
            let head = format!(
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
                content.len()
            );
            let _ = stream.write_all(head.as_bytes()).and_then(|()| stream.write_all(content));
        }
    });
    port
}

#[test]
fn fetch_with_new_address_and_old_hash_is_checked_again() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.configure("{ fetch: { privateHosts: ['127.0.0.1'] } }");
    let move_to = |content| {
        sandbox.write("build.jsonnet", format!(
            "(import 'assize.libsonnet').fetch({{ url: 'http://127.0.0.1:{}/a', hash: 'sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=' }})",
            serve(content)
        ))
    };
    move_to(b"abc").ok(["build"]);
    move_to(b"new").fails(&["build"], 102, &["hash"]);
    assert!(sandbox.run(["-q", "build", "--offline"]).err.contains("the old file is used"));
    sandbox.fails(&["fetch"], 102, &["hash"]);
    move_to(b"abc").ok(["build"]);
    assert!(!sandbox.run(["build", "--offline"]).err.contains("warning"));
}

#[test]
fn fetch_with_wrong_hash_fails() {
    let port = serve(b"hello\n");
    let fetch = |hash: &str| {
        format!(
            "f: assize.fetch({{ name: 'f', url: 'http://127.0.0.1:{port}/x', hash: '{hash}' }})"
        )
    };
    let good = "sha256-WJG1tSLV3whtD/CxEPvZ0hu0/HFjrzTQgoai6Eb2vgM=";
    let sandbox = sandbox(&fetch("sha256-47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU="));
    sandbox.fails(&["build", "f"], 1, &["private network", "`fetch.privateHosts`"]);
    sandbox.configure("{ fetch: { privateHosts: ['127.0.0.1'] } }");
    sandbox.fails(&["build", "f"], 102, &["expected sha256-47DE", good, "hint: "]);
    write_project(&sandbox, &fetch(good));
    let nar = sandbox.build("f");
    assert_eq!(sandbox.cat(&nar, ""), "hello\n");
    // Files in the store are not fetched again.
    assert_eq!(sandbox.ok(["build", "f", "--offline", "-q"]).split(' ').next(), Some(nar.as_str()));
    sandbox.ok(["store", "gc"]);
    sandbox.fails(&["build", "f", "--offline"], 1, &["offline"]);
}

#[test]
fn first_guesses_work_or_get_a_hint() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    assert_eq!(sandbox.ok(["help", "store", "gc"]), sandbox.ok(["store", "gc", "--help"]));
    assert_eq!(sandbox.ok(["version"]), sandbox.ok(["--version"]));
    for args in [["run", "lua", "a.lua"], ["run", "lua", "-v"]] {
        sandbox.fails(&args, 2, &["arguments for the program go after `--`"]);
    }
    sandbox.write("greet/build.jsonnet", "{}");
    sandbox.fails(&["run", "greet"], 4, &["add `-f greet`"]);
    sandbox.fails(&["run", "greet/"], 4, &["add `-f greet/`"]);
    for command in ["run", "build", "install"] {
        sandbox.fails(&[command, "./greet"], 3, &["add `-f DIRECTORY`"]);
    }
}

#[test]
fn why_lists_all_of_a_large_graph_only_on_request() {
    for (inputs, is_shortened) in [(7, false), (8, false), (9, true), (30, true)] {
        let sandbox = sandbox(&format!(
            "top: join('top', [write('w' + n, '' + n) for n in std.range(1, {inputs})])"
        ));
        let short = sandbox.run(["why", "top"]);
        assert_eq!(short.code, 10);
        assert!(short.err.contains(&format!("{inputs} to execute now")), "{}", short.err);
        let hint = format!("all {} derivations", inputs + 1);
        assert_eq!(short.err.contains(&hint), is_shortened, "{}", short.err);
        assert_eq!(short.out.lines().count(), inputs.min(8) + 1, "{}", short.out);
        assert!(short.out.contains("top: waits for"), "{}", short.out);
        assert_eq!(sandbox.run(["why", "top", "--all"]).out.lines().count(), inputs + 1);
    }
}

#[test]
fn log_shows_the_failed_input_and_not_a_stopped_one() {
    let sandbox = sandbox(
        "bad: assize.derivation({
           name: 'bad', inputs: { files: files }, steps: [{ run: '/in/files', args: ['files', 'copy', '/in/missing', '/out/x'] }],
         }),
         stopped: write('a', 'x'),
         top: join('top', [$.bad, $.stopped])",
    );
    let why = sandbox.run(["why", "stopped", "--json"]).out;
    let why: serde_json::Value = serde_json::from_str(&why).expect("JSON");
    let action = why["data"]["action"].as_str().expect("an action").parse().expect("an id");
    let store = store::Store::open(sandbox.home(), |_| true).expect("the store");
    store.create_log(&action).expect("a log").write_all(&[b'x'; 9000]).expect("free space");
    drop(store);
    assert_eq!(sandbox.ok(["log", "top"]).len(), 9000);
    sandbox.fails(&["build", "bad"], 100, &[]);
    let shown = sandbox.run(["log", "top"]);
    assert!(shown.out.contains("/in/missing"), "{}", shown.out);
    assert!(shown.err.contains("the input `bad`") && !shown.err.contains("`a`"), "{}", shown.err);
}

#[test]
fn failed_build_names_step_and_keeps_its_files() {
    let sandbox = sandbox(
        "bad: assize.derivation({
           name: 'bad', inputs: { files: files },
           steps: [
             { run: '/in/files', args: ['files', 'write', '--json-field', 'text', '/build/left'] },
             { run: '/in/files', args: ['files', 'copy', '/in/missing', '/out/x'] },
           ],
           stdin: { text: 'look at me' },
         }),
         above: assize.run({ name: 'above', tool: files, inputs: { bad: $.bad } })",
    );
    sandbox.fails(&["log", "above"], 4, &["have not been built yet"]);
    let output = sandbox.fails(
        &["build", "bad"],
        100,
        &["step 2 (`files`) exited with code 1", "/in/missing", "assize log act:"],
    );
    let action =
        output.err.split('`').find_map(|part| part.strip_prefix("assize log ")).expect("a command");
    assert!(sandbox.ok(["log", action]).contains("/in/missing"));
    assert!(sandbox.ok(["log", "bad"]).contains("/in/missing"));
    assert!(sandbox.ok(["log", "above"]).contains("/in/missing"));
    sandbox.fails(&["build", "bad", "--keep-failed", "kept"], 100, &["kept"]);
    assert_eq!(
        fs::read_to_string(sandbox.project().join("kept/bad/build/left")).expect("the file"),
        "look at me"
    );
}

#[test]
fn control_characters_in_logs_are_not_printed() {
    let sandbox = sandbox(
        "bad: assize.derivation({
           name: 'bad', inputs: { files: files },
           steps: [{ run: '/in/files', args: ['files', '\\u001b[31mred\\u0007'] }],
         })",
    );
    let output = sandbox.run(["build", "bad"]);
    assert!(!output.err.contains('\u{1b}') && !output.err.contains('\u{7}'), "{:?}", output.err);
    let output = sandbox.run(["build", "bad", "--json"]);
    assert_eq!(output.code, 100);
    let last = output.err.lines().last().expect("an error");
    let error: serde_json::Value = serde_json::from_str(last).expect("JSON");
    assert_eq!((&error["v"], &error["kind"]), (&1.into(), &"error".into()));
    assert_eq!(error["data"]["code"], 100);
}

/// Creates a project whose attribute `x` runs the given program.
fn program_project(wat: &str) -> Sandbox {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.write_program("x", &wat::parse_str(wat).expect("the test's own module"));
    sandbox
}

#[test]
fn programs_get_only_granted_resources() {
    let cat = "(module
      (import \"wasi_snapshot_preview1\" \"fd_read\" (func $read (param i32 i32 i32 i32) (result i32)))
      (import \"wasi_snapshot_preview1\" \"fd_write\" (func $write (param i32 i32 i32 i32) (result i32)))
      (import \"wasi_snapshot_preview1\" \"environ_sizes_get\" (func $env (param i32 i32) (result i32)))
      (import \"wasi_snapshot_preview1\" \"fd_prestat_get\" (func $prestat (param i32 i32) (result i32)))
      (import \"wasi_snapshot_preview1\" \"proc_exit\" (func $exit (param i32)))
      (memory (export \"memory\") 1)
      (data (i32.const 0) \"\\20\\00\\00\\00\\00\\10\\00\\00\")
      (func (export \"_start\")
        (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 4)))
        (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
        (drop (call $env (i32.const 16) (i32.const 20)))
        (call $exit (i32.add
          (i32.mul (i32.load (i32.const 16)) (i32.const 10))
          (i32.eqz (call $prestat (i32.const 4) (i32.const 24)))))))";
    let sandbox = program_project(cat);
    // The program's exit code is 10 times the number of environment variables, plus 1 if the
    // program can access a directory. The last preopened descriptor is `/dev/null`.
    let run = |args: &[&str]| {
        let output =
            run_with_stdin(sandbox.command(["run", "-q", "x"].iter().chain(args)), b"through");
        assert_eq!(output.out, "through");
        output.code
    };
    assert_eq!(run(&[]), 0, "nothing is granted");
    assert_eq!(run(&["--env", "A=1", "--env", "B=2"]), 20);
    assert_eq!(run(&["--dir", "."]), 1);
    assert_eq!(run(&["--dir", ".=/work:ro", "--env", "A=1"]), 11);
    sandbox.fails(&["run", "x", "--dir", "nowhere"], 4, &["nowhere", "hint: "]);
    sandbox.fails(&["run", "x", "--env", "NOT_SET_ANYWHERE"], 2, &["NOT_SET_ANYWHERE", "hint: "]);
    sandbox.fails(&["run", "x", "--program", "bin/y"], 4, &["bin/y", "bin/x.wasm"]);
}

#[test]
fn program_ends_at_memory_limit() {
    let sandbox = program_project(
        "(module (memory (export \"memory\") 1)
          (func (export \"_start\") (loop (drop (memory.grow (i32.const 256))) (br 0))))",
    );
    sandbox.configure("{ limits: { memory: 64 * 1024 * 1024 } }");
    sandbox.fails(
        &["run", "x"],
        134,
        &["`x` reached the memory limit of 67108864 bytes", "raise `limits.memory`"],
    );
}

#[test]
fn ctrl_c_ends_program() {
    let sandbox = program_project(
        "(module
          (import \"wasi_snapshot_preview1\" \"fd_read\" (func $read (param i32 i32 i32 i32) (result i32)))
          (import \"wasi_snapshot_preview1\" \"fd_write\" (func $write (param i32 i32 i32 i32) (result i32)))
          (memory (export \"memory\") 1)
          (data (i32.const 0) \"\\10\\00\\00\\00\\05\\00\\00\\00\")
          (data (i32.const 16) \"ready\")
          (func (export \"_start\")
            (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
            (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))))",
    );
    let mut child =
        sandbox.command(["run", "x"]).stdin(Stdio::piped()).spawn().expect("the program starts");
    // Keep the pipe open, because the program also exits when its stdin is closed.
    let _stdin = child.stdin.take().expect("a pipe");
    let mut ready = [0; 5];
    child
        .stdout
        .as_mut()
        .expect("a pipe")
        .read_exact(&mut ready)
        .expect("the program reports that it is ready");
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).expect("the program runs");
    assert_eq!(child.wait().expect("a process").code(), Some(130));
}

#[test]
fn concurrent_builds_succeed() {
    let sandbox = sandbox("a: write('a', 'hello\\n'), b: write('b', 'hello\\n')");
    let children: Vec<_> = ["a", "b", "a", "b"]
        .iter()
        .map(|attribute| sandbox.command(["build", attribute]).spawn().expect("the program starts"))
        .collect();
    for child in children {
        let output = child.wait_with_output().expect("a process");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    sandbox.ok(["store", "verify"]);
}

#[test]
fn killed_build_keeps_completed_results() {
    let parts: Vec<_> = (0..24).map(|n| format!("write('p{n}', '{n}')")).collect();
    let sandbox = sandbox(&format!("all: join('all', [{}])", parts.join(", ")));
    let mut known = 0;
    for n in 0..25 {
        let mut child = sandbox.command(["build", "all"]).spawn().expect("the program starts");
        std::thread::sleep(Duration::from_millis(15 + 13 * n % 170));
        let _ = child.kill();
        let _ = child.wait();
        let now = sandbox.json(&["store", "ls"]).as_array().map_or(0, Vec::len);
        assert!(now >= known, "{known} builds were known before the kill, {now} after");
        known = now;
    }
    let nar = sandbox.build("all");
    assert_eq!(sandbox.cat(&nar, "text").len(), 10 + 28);
    sandbox.ok(["store", "verify"]);
    // Some builds may not have been signed, because the process was killed first. `attest publish`
    // signs them, and then there is exactly one statement for each build.
    sandbox.ok(["attest", "publish"]);
    let built = sandbox.json(&["store", "ls"]).as_array().map_or(0, Vec::len);
    assert_eq!(sandbox.json(&["attest", "list"])[0]["statements"], built);
}

/// A rebuild must reproduce the transcript, not only the outputs.
#[test]
fn different_transcript_fails_rebuild() {
    let sandbox = sandbox("a: write('a', 'hello\\n')");
    sandbox.build("a");
    sandbox.ok(["build", "a", "--check", "2"]);
    let store = store::Store::open(sandbox.home(), |_| false).expect("a store");
    let built =
        store.realisations().expect("an index").next().expect("it was built").expect("a fact");
    assert!(built.transcript.is_some());
    let transcript = Some(protocol::execution_proof::TranscriptHash::from_bytes([7; 32]));
    store
        .record(&store::Fact::Built(store::Realisation { transcript, ..built }))
        .expect("the fact is recorded");
    drop(store);
    sandbox.fails(&["build", "a", "--rebuild"], 104, &["different system calls", "bug in assize"]);
}

/// A build is signed only after its owner shares it. The message shows the command that shares the
/// build.
#[test]
fn builds_are_private_by_default() {
    let sandbox = sandbox("a: write('a', 'x'), b: join('b', [$.a])");
    sandbox.configure("{ share: [] }");
    let output = sandbox.run(["build", "b"]);
    assert!(output.err.contains("kept private and not signed: 2 builds"), "{}", output.err);
    assert_eq!(sandbox.ok(["attest", "publish"]), "");
    assert_eq!(sandbox.ok(["attest", "list"]), "");
    let (_, command) = output.err.split_once("run `assize build ").expect("a command");
    let (options, _) = command.split_once('`').expect("the end of the command");
    assert_eq!(options, "--share b");
    let output = sandbox.run(["build", "--share", "b"]);
    assert!(output.code == 0 && !output.err.contains("private"), "{}", output.err);
    assert_eq!(sandbox.ok(["attest", "list", "self"]).lines().count(), 2);
    // Only the named directories are shared.
    let elsewhere = tempfile::tempdir().expect("a directory");
    for (directory, is_shared) in [(elsewhere.path().into(), false), (sandbox.project(), true)] {
        sandbox.configure(&format!("{{ share: ['{}'] }}", directory.display()));
        write_project(&sandbox, &format!("c: write('c', '{is_shared}')"));
        let output = sandbox.run(["build", "c"]);
        assert_eq!(output.err.contains("kept private"), !is_shared, "{}", output.err);
    }
    sandbox.configure("{ share: ['src'] }");
    sandbox.fails(&["build", "c"], 3, &["absolute", "`src`"]);
}

/// Only its owner can read a store, and a store that is writable by other users is rejected.
#[test]
fn store_belongs_to_one_user() {
    let sandbox = sandbox("a: write('a', 'x')");
    let set_mode = |mode| fs::set_permissions(sandbox.home(), fs::Permissions::from_mode(mode));
    let mode = || fs::metadata(sandbox.home()).expect("the store").permissions().mode() & 0o777;
    sandbox.build("a");
    assert_eq!(mode(), 0o700);
    set_mode(0o755).expect("permissions");
    sandbox.build("a");
    assert_eq!(mode(), 0o700);
    set_mode(0o777).expect("permissions");
    let hint = format!("chmod 700 '{}'", sandbox.home().display());
    sandbox.fails(&["build", "a"], 1, &["other users can write", "mode 777", &hint]);
    set_mode(0o700).expect("permissions");
    if std::os::unix::fs::chown(sandbox.home(), Some(65534), None).is_ok() {
        sandbox.fails(&["build", "a"], 1, &["belongs to `nobody`", "--home DIR"]);
    } else {
        tests::skip("changing an owner needs root");
    }
}

#[test]
fn nar_commands_create_no_store() {
    let sandbox = sandbox("a: 1");
    sandbox.write("tree/a", "hello").write("tree/d/b", "");
    let nar = sandbox.command(["nar", "dump", "tree"]).output().expect("the program starts").stdout;
    sandbox.write("tree.nar", &nar);
    sandbox.ok(["nar", "restore", "tree.nar", "again"]);
    assert_eq!(sandbox.ok(["nar", "hash", "tree"]), sandbox.ok(["nar", "hash", "again"]));
    let hex = sandbox.ok(["nar", "hash", "--hex", "tree"]);
    assert_eq!(hex.trim(), protocol::id::NarHash::from_archive(&nar).to_hex());
    assert_eq!(sandbox.ok(["nar", "ls", "tree.nar", "d"]).lines().count(), 2);
    assert_eq!(sandbox.ok(["nar", "cat", "tree.nar", "a"]), "hello");
    sandbox.write("cut.nar", &nar[..nar.len() - 8]);
    sandbox.fails(&["nar", "ls", "cut.nar"], 1, &["byte"]);
    assert_eq!(sandbox.json(&["nar", "restore", "tree.nar", "third"])["files"], 2);
    sandbox.fails(&["nar", "cat", "tree.nar", "nowhere"], 4, &["nowhere"]);
    assert!(!sandbox.home().exists(), "no store was created");
}

#[test]
fn archive_in_the_store_is_restored_by_its_hash() {
    let sandbox = sandbox("a: 1");
    sandbox.write("tree/a", "hello");
    sandbox.script("assize nar dump tree | assize store import -");

    let hash = sandbox.ok(["nar", "hash", "tree"]);
    sandbox.ok(["nar", "restore", hash.trim(), "again"]);
    assert_eq!(sandbox.script("cat again/a"), "hello");
}

#[test]
fn manual_pages_and_descriptions_are_printed() {
    let sandbox = sandbox("a: write('a', 'x')");
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        assert!(sandbox.ok(["completions", shell]).contains("assize"));
    }
    assert!(sandbox.ok(["man"]).contains("assize"));
    sandbox.ok(["man", "pages"]);
    let page = fs::read_to_string(sandbox.project().join("pages/assize-store-gc.1")).unwrap();
    assert!(
        page.contains(".SH EXAMPLES\n.nf\nassize store gc") && !page.contains("colours"),
        "{page}"
    );
    sandbox.ok(["doctor"]);
    assert!(sandbox.json(&["doctor"]).as_array().is_some_and(|checks| checks.len() >= 8));
    sandbox.build("a");
    assert!(sandbox.ok(["show", "a"]).contains("act:"));
    assert_eq!(sandbox.json(&["show", "a"])["what"]["kind"], "build");
    assert!(sandbox.ok(["eval", "a"]).contains("drv:"));
    assert_eq!(sandbox.ok(["eval", "--list"]).lines().count(), 1);
    assert_eq!(sandbox.ok(["build", "a", "--dry-run"]).trim(), "present   a");
    assert!(sandbox.json(&["store", "df"])["archives"]["files"].as_u64().is_some_and(|n| n >= 2));
}

#[test]
fn invalid_configuration_is_refused() {
    let sandbox = sandbox("a: write('a', 'x')");
    sandbox.configure("{ jobs: 1, limits: { seconds: 60 }, fetch: { offline: true } }");
    sandbox.build("a");
    // The example in the manual contains every setting.
    let manual = fs::read_to_string(repository().join("docs/config.md")).expect("docs/config.md");
    let example = manual.split("```jsonnet\n").nth(1).and_then(|rest| rest.split("```").next());
    sandbox.configure(example.expect("an example"));
    sandbox.build("a");
    sandbox.configure("{ job: 1 }");
    sandbox.fails(&["build", "a"], 3, &["job", "config.jsonnet"]);
    sandbox.configure("{ jobs: 0 }");
    sandbox.fails(&["build", "a"], 3, &["jobs"]);
}

/// Also compares a sparse file of more than 4 GiB.
#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn archives_equal_those_of_nix() {
    let sandbox = sandbox("a: 1");
    let found = std::process::Command::new("nix-store").arg("--version").output();
    assert!(found.is_ok(), "nix-store not found: install nix-bin");
    sandbox.write("tree/empty", "").write("tree/ü/名", "x").write("tree/sub/deep/er", [0; 4096]);
    let tree = sandbox.project().join("tree");
    fs::create_dir(tree.join("nothing")).expect("a directory");
    std::os::unix::fs::symlink("../nowhere", tree.join("link")).expect("a symlink");
    let large = fs::File::create(tree.join("large")).expect("a file");
    large.set_len((4 << 30) + 1).expect("a sparse file");
    let compared = std::process::Command::new("bash")
        .args([
            "-c",
            "cmp <(\"$0\" nar dump tree) <(nix-store --dump tree)",
            env!("CARGO_BIN_EXE_assize"),
        ])
        .current_dir(sandbox.project())
        .output()
        .expect("bash runs");
    assert!(compared.status.success(), "{}", String::from_utf8_lossy(&compared.stdout));
}

#[test]
fn version_has_the_number_and_the_commit() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let head = sandbox.script(&format!("git -C {:?} rev-parse HEAD", tests::repository()));
    let commit = option_env!("ASSIZE_COMMIT").unwrap_or(&head[..8]);
    assert_eq!(
        sandbox.ok(["--version"]),
        format!("assize {} ({commit})\n", env!("CARGO_PKG_VERSION"))
    );
}
