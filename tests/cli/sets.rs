//! Tests of package sets, `assize.lock` and `assize update`.
//! `tests/network/releases.rs` tests sets from feeds.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
};

use tests::{Sandbox, manual, repository};

/// Creates a project with a web server for its directory `www`. `$URL` is the server's address.
fn project(build: &str) -> Sandbox {
    let mut sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    sandbox.set_env("URL", &format!("http://{}", listener.local_addr().unwrap()));
    sandbox.configure("{ fetch: { privateHosts: ['127.0.0.1'] } }").write("build.jsonnet", build);
    let root = sandbox.project().join("www");
    fs::create_dir(&root).unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let file = fs::read(
                root.join(head.split([' ', '?']).nth(1).unwrap()[1..].replace("%2B", "+")),
            );
            let (status, body) = file.map_or((404, vec![]), |body| (200, body));
            let head = format!("HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n", body.len());
            let _ = stream.write_all(&[head.into_bytes(), body].concat());
        }
    });
    sandbox
}

/// Serves a set with this build file as `$URL/NAME.tgz`.
fn serve(sandbox: &Sandbox, name: &str, build: &str) {
    sandbox
        .write(&format!("{name}/build.jsonnet"), build)
        .script(&format!("tar czf www/{name}.tgz {name}"));
}

const FORGET: &str = "rm -r $ASSIZE_CACHE/trees";

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn archive_is_pinned_until_update() {
    let sandbox = project("{ a: import '@a' }");
    sandbox.fails(&["eval"], 3, &["no package set `a`", "assize add"]);
    serve(&sandbox, "a", "1");
    sandbox.script("assize add a $URL/a.tgz");
    // The archive may change, as long as its files do not. A damaged copy is replaced.
    let repacked =
        "tar cf www/a.tgz a; sed -i s/1/7/ $ASSIZE_CACHE/trees/*/build.jsonnet; assize eval a";
    assert_eq!(sandbox.script(repacked), "1\n");
    serve(&sandbox, "a", "2");
    assert_eq!(sandbox.ok(["eval", "a"]), "1\n");
    sandbox.script(FORGET);
    sandbox.fails(&["build", "--offline"], 1, &["offline"]);
    let planned = sandbox.ok(["update", "--dry-run"]);
    sandbox.fails(&["eval"], 102, &["have changed", "`assize update a`"]);
    sandbox.fails(&["update", "a", "b"], 4, &["`b`"]);
    assert!(planned.starts_with("a  nar:") && planned.contains(" → nar:"), "{planned}");
    assert_eq!(sandbox.ok(["update"]), planned);
    assert_eq!(sandbox.script("assize update; assize eval a"), "2\n");

    sandbox.script(r#"jq '.sets.a |= (.origin += "?$(id)" | .version = "1")' assize.lock >new; mv new assize.lock"#);
    assert!(sandbox.run(["update", "a"]).err.contains("/a.tgz?$(id)'`"));
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn sets_see_only_their_own_files_and_sets() {
    let sandbox = project("import '@a'");
    serve(&sandbox, "inner", "'inner'");
    serve(&sandbox, "other", "'other'");
    let build = "{ own: import '@b', up: importstr '../../lock', sibling: import '@c',
                   root: (import 'assize.libsonnet').source('@b/..') }";
    sandbox.write("a/build.jsonnet", build).script("assize add -f a b $URL/inner.tgz");
    serve(&sandbox, "a", build);
    sandbox.script(
        "assize add a $URL/a.tgz & assize add b $URL/other.tgz & assize add c $URL/other.tgz; wait",
    );
    assert_eq!(sandbox.script("grep -c origin assize.lock"), "3\n");
    assert_eq!(sandbox.script(&format!("{FORGET}; assize eval own")), "\"inner\"\n");
    sandbox.fails(&["eval", "up"], 3, &["@a/build.jsonnet", "outside"]);
    sandbox.fails(&["eval", "root"], 3, &["outside"]);
    sandbox.fails(&["eval", "sibling"], 3, &["no package set `c`"]);
    let escape = sandbox.shell("tar cPf www/x.tar ../project/a; assize add x $URL/x.tar");
    assert!(escape.err.contains("cannot unpack `x`"), "{escape:?}");
    sandbox.write("secret/build.jsonnet", "1");
    sandbox.script("assize nar dump secret > s.nar; assize store import s.nar");
    let pin = serde_json::json!({ "origin": "builtin", "nar": sandbox.json(&["nar", "hash", "secret"])["nar"], "size": 1 });
    sandbox.write("assize.lock", format!(r#"{{"version": 1, "sets": {{"a": {pin}}}}}"#));
    sandbox.fails(&["eval"], 1, &["private archive"]);
    sandbox.script("rm assize.lock; mkfifo assize.lock");
    sandbox.fails(&["eval"], 3, &["assize.lock"]);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn branches_move_and_tags_stay() {
    let sandbox = project("{ both: (import '@head') + (import '@tag') }");
    // A forge serves the output of these Git commands.
    let commit = |text: &str, archive: &str| {
        sandbox.write("r/build.jsonnet", format!("'{text}'")).script(&format!(
            "cd r; git init -q; git config user.name a; git config user.email a@example.org
             git add .; git commit -qm {text}; git tag -am {text} {text}; id=$(git rev-parse HEAD)
             git upload-pack --advertise-refs . | install -D /dev/stdin ../www/r.git/info/refs
             git archive --format=tgz --prefix=r/ HEAD | install -D /dev/stdin ../www/r/{archive}"
        ))
    };
    commit("v1", "archive/$id.tar.gz");
    sandbox.script("assize add head git+$URL/r.git; assize add tag git+$URL/r#v1");
    commit("v2", "-/archive/$id/$id.tar.gz");
    assert_eq!(sandbox.script(&format!("{FORGET}; assize eval both")), "\"v1v1\"\n");
    assert_eq!(sandbox.script("assize update >&2; assize eval both"), "\"v2v1\"\n");
    assert_eq!(sandbox.shell("assize add x git+$URL/r#v3").code, 4);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn registry_packages_are_sets() {
    let sandbox =
        project("[importstr '@a/package.json', importstr '@b/six.py', importstr '@c/Cargo.toml']");
    let added = sandbox
        .script("assize add a npm:is-number@6.0.0; assize add b pypi:six; assize add c crate:itoa");
    assert!(added.starts_with("a  6.0.0 "), "{added}");
    assert_eq!(sandbox.script(&format!("{FORGET}; assize eval >&2; assize update a")), "");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn update_moves_debian_sources_to_the_stable_release() {
    let sandbox = project(
        "{ version:: '1.9', src: (import 'assize.libsonnet').fetch({
           debian: 'tool/tool_1.9.orig.tar.gz',
           hash: 'sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855' }) }",
    );
    let url = sandbox.script("printf $URL");
    sandbox.configure(&format!("{{ fetch: {{ mirrors: {{ debian: '{url}/' }} }} }}"));
    let index = "www/dists/stable/main/source/Sources.gz";
    sandbox.write("www/pool/main/t/tool/tool_1.10+ds.orig.tar.xz", "new").write(index, "damaged");
    sandbox.fails(&["update"], 1, &["Sources.gz is not a package index"]);
    let line = "$(printf new | sha256sum | cut -c-64) 3 tool_1.10+ds.orig.tar.xz";
    let changes = sandbox.script(&format!("echo \" {line}\" | gzip > {index}; assize update"));
    assert!(
        changes.starts_with("tool  1.9 (sha256-47DE") && changes.contains("→ 1.10+ds ("),
        "{changes}"
    );
    let used = "assize update; assize eval version; assize build src -o result >&2; cat result";
    assert_eq!(sandbox.script(used), "\"1.10\"\nnew");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn update_rewrites_versions_and_hashes_of_fetches() {
    let hash = |n: char| format!("sha256-{n}{}=", "A".repeat(42));
    let [a, b, c, d, e] = ['a', 'b', 'c', 'd', 'e'].map(hash);
    let sandbox = project(&format!(
        "local fetch = (import 'assize.libsonnet').fetch;  // A comment.
         {{ a: fetch({{ npm: 'is-number@6.0.0', hash: '{a}' }}),
            b: fetch({{ pypi: 'six@1.15.0', file: 'six-1.15.0-py2.py3-none-any.whl', hash: '{b}' }}),
            c: fetch({{ crate: \"itoa@1.0.1\", hash: \"{c}\" }}),
            d: fetch({{ url: 'URL/file', hash: '{d}' }}),
            e: fetch({{ npm: 'is-odd@' + '1.0.0', hash: '{e}' }}) }}"
    ));
    sandbox.write("www/file", "text").script("sed -i s,URL,$URL, build.jsonnet");
    let updated = sandbox.run(["update"]);
    assert!(
        updated.out.lines().count() == 3 && updated.err.contains("skipped npm:is-odd"),
        "{updated:?}"
    );
    sandbox.fails(&["build", "d"], 102, &[]);
    let text = sandbox.script("assize update file; assize build a b c d; cat build.jsonnet");
    assert!(
        text.contains("A comment.") && text.contains("any.whl") && !text.contains("1.15.0"),
        "{text}"
    );
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn manual_has_documented_output() {
    let page = fs::read_to_string(repository().join("docs/packaging/sets.md")).unwrap();
    let sandbox = project(&manual::blocks(&page, "jsonnet").concat());
    for command in manual::commands(&page, &[""]) {
        let output = sandbox.shell(command.line);
        assert!(command.matches(output.code, &output.out), "{command:?}\n{output:?}");
    }
    sandbox.write("build.jsonnet", "import '@packages'");
    assert_eq!(sandbox.ok(["eval", "lua"]), sandbox.ok(["eval", "--builtin", "lua"]));
}
