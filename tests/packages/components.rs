//! Runs real `wasm32-wasip2` programs, which are compiled from `tests/packages/components/`.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    process::{Child, Command},
    sync::Arc,
};

use tests::{CommandOutput, Sandbox, cache, repository, run_required};

/// Creates a project whose package `p` contains one of the programs.
fn project(program: &str) -> Sandbox {
    let target = cache().join("components");
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--locked", "--release", "--target", "wasm32-wasip2"]);
    cargo
        .current_dir(repository().join("tests/packages/components"))
        .env("CARGO_TARGET_DIR", &target);
    run_required(cargo, "Rust's target for components: `rustup target add wasm32-wasip2`");
    let wasm = fs::read(target.join(format!("wasm32-wasip2/release/{program}.wasm"))).unwrap();
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.write_program("p", &wasm);
    sandbox
}

fn run(sandbox: &Sandbox, line: &str) -> CommandOutput {
    sandbox.run(["run", "p"].into_iter().chain(line.split_whitespace()))
}

#[track_caller]
fn assert_prints(sandbox: &Sandbox, line: &str, expected: &str) {
    let output = run(sandbox, line);
    assert!(output.code == 0 && output.out == expected, "{line}: {output:?}");
}

/// Asserts that the program fails, and that the hint suggests a rule that begins with `rule`.
#[track_caller]
fn assert_refused(sandbox: &Sandbox, line: &str, rule: &str) {
    let output = run(sandbox, line);
    let has_hint = output.err.replace('\'', "").contains(&format!("add `--net {rule}"));
    assert!(output.code == 1 && has_hint, "{line}: {output:?}");
}

/// A running server.
struct Server {
    child: Child,
    port: u16,
}

impl Server {
    fn start(sandbox: &Sandbox, line: &str) -> Self {
        let mut child = sandbox.command(format!("run p {line}").split(' ')).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.as_mut().unwrap()).lines().map(Result::unwrap);
        let port =
            lines.find_map(|line| line.strip_prefix("listening on 127.0.0.1:")?.parse().ok());
        Self { child, port: port.expect("the server listens") }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn files_and_memory_are_limited() {
    let tool = project("tool");
    tool.write("a", "text");
    for line in ["-- copy a b", "--dir .:ro -- copy a b", "--dir . -- copy a ../b"] {
        assert_eq!(run(&tool, line).code, 1, "{line}");
    }
    assert_prints(&tool, "--dir . -- copy a b", "");
    assert_eq!(fs::read(tool.project().join("b")).unwrap(), b"text");
    tool.configure("{ limits: { memory: 1e8 } }");
    tool.fails(&["run", "p", "--", "allocate"], 134, &["limits.memory"]);
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn pins_in_a_granted_directory_cannot_be_changed() {
    let tool = project("tool");
    tool.write("a", "text")
        .write("app/assize-tools.json", "pins")
        .write("app/assize-tools/a.json", "");
    for call in [
        "copy a app/assize.lock",
        "move app/assize-tools.json b",
        "copy a app/assize-tools/a.json",
        "link app/assize-tools.json b",
    ] {
        assert_eq!(run(&tool, &format!("--dir . -- {call}")).code, 1, "{call}");
    }
    assert_prints(&tool, "--dir . -- copy app/assize-tools.json b", "");
    assert_eq!(fs::read(tool.project().join("b")).unwrap(), b"pins");
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn installed_component_reads_no_output() {
    let tool = project("tool");
    tool.write("secret", "text").ok(["install", "-f", ".", "p"]);
    let program = tool.home().join("bin/p");
    assert_eq!(tool.script(&format!("{program:?} list-root | grep -x secret")), "secret\n");
    for call in ["copy /dev/stderr /dev/stdout", "read-output"] {
        assert_eq!(tool.script(&format!("! {program:?} {call} 2<>secret; seq 99 >secret")), "");
    }
}

/// Returns a module that becomes `p` in a directory, with its own stderr as stdin.
fn parent_of_component(directory: &str, args: &str) -> Vec<u8> {
    let texts = format!("/bin/p {directory} p {args} ");
    wat::parse_str(format!(
        r#"(module
          (import "wasi_snapshot_preview1" "fd_advise" (func $ask (param i32 i64 i64 i32) (result i32)))
          (memory (export "memory") 1) (data (i32.const 256) "{}")
          (func $request (param $number i64) (param $at i64) (param $len i64)
            (i64.store (i32.const 0) (local.get $at)) (i64.store (i32.const 8) (local.get $len))
            (drop (call $ask (i32.const 0x7fffffff) (local.get $number) (i64.const 0) (i32.const 0))))
          (func (export "_start")
            (i64.store (i32.const 128) (i64.const 0x200000000)) (i64.store (i32.const 136) (i64.const 0x100000001))
            (call $request (i64.const 22) (i64.const 256) (i64.const {}))
            (call $request (i64.const 23) (i64.const 128) (i64.const 2))
            unreachable))"#,
        texts.replace(' ', "\\00"),
        texts.len()
    ))
    .expect("the test's own module")
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn component_has_no_more_than_its_parent() {
    let tool = project("tool");
    tool.write("work/a", "").write("secret", "text").ok(["install", "-f", ".", "p"]);
    let top = tool.project().display().to_string();
    for (directory, args, expected) in [
        (format!("{top}/work"), "list-root", "a\n"),
        (top.clone(), "list-root", ""),
        (format!("{top}/work"), "copy /dev/stdin /dev/stdout", ""),
    ] {
        tool.write_program("parent", &parent_of_component(&directory, args));
        tool.ok(["install", "-f", ".", "parent"]);
        let line = format!("cd work; {:?} 2<>../secret || true", tool.home().join("bin/parent"));
        assert_eq!(tool.write("secret", "text").script(&line), expected, "{directory} {args}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn sockets_need_matching_rules() {
    let tool = project("tool");
    for kind in ["tcp", "udp"] {
        let server =
            Server::start(&tool, &format!("--net {kind}:127.0.0.1:0 -- serve-{kind} 127.0.0.1:0"));
        let to = format!("127.0.0.1:{}", server.port);
        for host in [&to, "127.0.0.1", "*"] {
            assert_prints(&tool, &format!("--net connect:{host} -- {kind} {to}"), "pong");
        }
        for other in ["", "--net connect:127.0.0.2", "--net connect:*:1", "--net udp:0.0.0.0:0"] {
            assert_refused(&tool, &format!("{other} -- {kind} {to}"), &format!("connect:{to}"));
        }
    }
    assert_refused(&tool, "--net connect:* -- serve-tcp 127.0.0.1:0", "127.0.0.1:");
    assert_refused(&tool, "--net 127.0.0.1:0 -- serve-tcp 0.0.0.0:0", "0.0.0.0:");
    assert_refused(&tool, "--net 127.0.0.1:9 -- serve-udp 127.0.0.1:9", "udp:127.0.0.1:9");
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn only_granted_names_are_resolved() {
    let tool = project("tool");
    let server = Server::start(&tool, "--net 127.0.0.1:0 -- serve-tcp 127.0.0.1:0");
    let port = server.port;
    assert_prints(&tool, &format!("--net connect:localhost -- tcp localhost:{port}"), "pong");
    assert_refused(
        &tool,
        &format!("--net connect:localhost:1 -- tcp localhost:{port}"),
        "connect:",
    );
    assert_refused(&tool, "--net connect:a.invalid -- lookup localhost", "connect:localhost");
    // The C library resolves this name to 127.0.0.1, as a hostile domain could.
    assert_refused(
        &tool,
        &format!("--net connect:127.1 -- http 127.1:{port} /"),
        "connect:127.0.0.1",
    );
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn http_server_survives_traps() {
    let handler = project("handler");
    let tool = project("tool");
    let page = "0123456789".repeat(100_000);
    handler.write("site/a", &page).fails(&["run", "p"], 2, &["--net 127.0.0.1:8080"]);
    let server = Server::start(&handler, "--net 127.0.0.1:0 --dir site=/:ro");
    handler.write("site/b", "a".repeat(1 << 20) + "trap");
    let cut_off = run(&tool, &format!("--net connect:* -- http localhost:{} /b", server.port));
    assert!(cut_off.code == 1 && cut_off.out.starts_with("200 a"), "{}", cut_off.err);
    for host in ["localhost", "127.0.0.1"] {
        let to = format!("{host}:{}", server.port);
        assert_refused(&tool, &format!("-- http {to} /a"), &format!("connect:{to}"));
        assert_prints(&tool, &format!("--net connect:{to} -- http {to} /../build.jsonnet"), "500 ");
        assert_prints(
            &tool,
            &format!("--net connect:{to} -- http {to} /a"),
            &format!("200 {page}"),
        );
    }
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn https_uses_certificates_of_the_system() {
    let identity = rcgen::generate_simple_self_signed(["localhost".into()]).unwrap();
    let key = identity.signing_key.serialize_der().try_into().unwrap();
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    let config = rustls::ServerConfig::builder_with_provider(provider.into());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(config.with_single_cert(vec![identity.cert.der().clone()], key).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let line =
        format!("--net connect:* -- https localhost:{} /", listener.local_addr().unwrap().port());
    std::thread::spawn(move || {
        for socket in listener.incoming() {
            let connection = rustls::ServerConnection::new(config.clone()).unwrap();
            let mut stream = rustls::StreamOwned::new(connection, socket.unwrap());
            if BufReader::new(&mut stream).lines().map_while(Result::ok).any(|line| line.is_empty())
            {
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").unwrap();
            }
        }
    });
    let mut tool = project("tool");
    assert!(run(&tool, &line).err.contains("Tls"));
    tool.write("root.pem", identity.cert.pem());
    tool.set_env("SSL_CERT_FILE", "root.pem");
    assert_prints(&tool, &line, "200 ok");
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn installed_component_has_declared_access_only() {
    let tool = project("tool");
    let server = Server::start(&tool, "--net 127.0.0.1:0 -- serve-tcp 127.0.0.1:0");
    let shell = |line: &str| tool.run(["shell", "--yes", "p", "--", "sh", "-c", line]);
    let connect = format!("p tcp 127.0.0.1:{}", server.port);
    assert!(shell(&connect).err.contains("does not declare"));
    shell("sed -i \"s/name:/access: { connect: ['127.0.0.1'] }, &/\" build.jsonnet");
    assert_eq!(shell(&connect).out, "pong");
    assert_eq!(shell("echo a > a; p copy a b; cat b").out, "a\n");
    for kind in ["link", "symlink"] {
        assert!(shell(&format!("p {kind} a {kind}")).err.contains("PermissionDenied"), "{kind}");
        assert_prints(&tool, &format!("--dir . -- {kind} a {kind}"), "");
    }
    for theft in ["cd ..; p copy home/keys/attester b", "cd ../home/keys; p copy attester b"] {
        assert!(shell(theft).err.contains("PermissionDenied"), "{theft}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/components`"]
fn installed_component_gets_only_the_files_in_its_arguments() {
    let tool = project("tool");
    let shell =
        |line: &str| tool.run(["shell", "p", "--", "bash", "-ec", &format!("cd work; {line}")]);
    tool.script("mkdir -p work/sub other; echo a > other/a; echo secret > other/secret");
    for (line, expected) in [
        ("p copy ../other/a $OLDPWD/other/b; cat ../other/b", "a\n"),
        ("p move ../other/b sub/c; p list sub; p list ../other", "1\n2\n"),
        ("p copy <(echo piped) /dev/stdout | p copy /dev/stdin /dev/stdout", "piped\n"),
        ("printf sub/c > name; p indirect name", "a\n"),
    ] {
        let output = shell(line);
        assert_eq!(output.out, expected, "{line}: {}", output.err);
    }
    for path in ["../other/secret", "$OLDPWD/other/secret", "link", "sub/../../other/a"] {
        let line = format!(
            "ln -sf ../other/secret link; printf {path} > ../other/name; p indirect ../other/name"
        );
        assert!(shell(&line).err.contains("PermissionDenied"), "{path}");
    }
    assert!(shell("p copy sub/c link").err.contains("PermissionDenied"));
}
