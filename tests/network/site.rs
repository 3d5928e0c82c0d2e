//! Tests `assize site`, and its pages in real browsers.

use std::{
    collections::BTreeSet,
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::Command,
    time::SystemTime,
};

use protocol::{action::Action, execution_proof::ExecutionProof, id::ActionId};
use serde_json::{Value, json};
use tests::{
    Sandbox, cache, guests, machine::Machine, npm::Script, repository, run_command, run_required,
};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// Prints its input in capital letters.
const SHOUT: &str = r#"(module
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "\10\00\00\00\01\00\00\00")
  (func (export "_start")
    (loop
      (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
      (if (i32.eqz (i32.load (i32.const 8))) (then (return)))
      (i32.store (i32.const 16) (i32.and (i32.load (i32.const 16)) (i32.const 0x5f)))
      (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
      (br 0))))"#;

/// Needs more stack than a browser has, and tries to catch the overflow.
const DEEP: &str = r#"(module
  (memory (export "memory") 1)
  (func $down (param i32)
    (if (local.get 0) (then (call $down (i32.sub (local.get 0) (i32.const 1)))))
    (i32.store (i32.const 0) (local.get 0)))
  (func (export "_start") (block (try_table (catch_all 0) (call $down (i32.const 500000))))))"#;

/// Its child, which has no stdin, asks for a larger table than a browser allows.
const WIDE: &str = r#"(module
  (import "assize" "process_spawn" (func $spawn (param i32 i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_close" (func $close (param i32) (result i32)))
  (memory (export "memory") 1) (table 1 funcref) (data (i32.const 0) "/in/guest")
  (func (export "_start") (drop (if (result i32) (call $close (i32.const 0))
    (then (table.grow (ref.null func) (i32.const 11000000)))
    (else (call $spawn (i32.const 0) (i32.const 11) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0)))))))"#;

fn machine() -> Machine {
    let machine = Machine::new(ASSIZE);
    let sandbox = &machine.sandbox;
    fs::rename(sandbox.project().join("build.jsonnet"), sandbox.project().join("base.jsonnet"))
        .unwrap();
    sandbox.write("shout.wasm", wat::parse_str(SHOUT).unwrap()).write("note.txt", "a note\n").write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet';
         local copy(name, file) = assize.derivation({
           name: name, description: '<img src=x onerror=alert(1)>',
           inputs: { files: assize.source('files.wasm'), file: assize.source(file) },
           steps: [{ run: '/in/files', args: ['files', 'copy', '/in/file', '/out/' + file] }],
         });
         (import 'base.jsonnet') {
           large:: null, small:: null,
           files: copy('files', 'files.wasm'), note: copy('note', 'note.txt'), shout: copy('shout', 'shout.wasm'),
         }",
    );
    sandbox.write("README.md", "# Start\n\nSee the [second page](more/#the-end), not the [key](.env).\n\n```sh\nassize run shout\nassize run shout -- a | wc\n```\n");
    sandbox
        .write("more/README.md", "## The end\n\n| A |\n|---|\n| [Back](../README.md) |\n")
        .write(".env", "secret");
    machine
}

/// Starts a node that serves HTTP. Returns it with its address.
fn serve(machine: Machine, flags: &[&str]) -> (Machine, String) {
    let address = tests::reserve_address().to_string();
    let machine = flags.iter().fold(machine, |machine, flag| machine.with_flag(flag));
    (machine.with_flag(&format!("--http={address}")).start(), address)
}

/// Runs a scenario of `browser/site.mjs`, and returns its output.
fn browse(scenario: &str, directory: &Path, arguments: &[&str]) -> String {
    for (variable, usual) in [("CHROMIUM", "/usr/bin/chromium"), ("FIREFOX", "firefox-esr")] {
        let mut version = Command::new(std::env::var_os(variable).unwrap_or(usual.into()));
        version.arg("--version");
        run_required(
            version,
            &format!("{usual} (set the environment variable {variable} to use another one)"),
        );
    }
    let script = Script::new("network/browser", "site.mjs");
    let mut command = script.command();
    command.arg(scenario).arg(directory).args(arguments);
    let output = run_command(command);
    assert_eq!(output.code, 0, "{}", output.err);
    output.out
}

/// Lets a browser repeat the builds of `site` for at most `seconds`. Returns the failed packages, and
/// the number of builds. The outputs and the transcripts of all builds must equal the node's.
fn rebuild_in(browser: &str, sandbox: &Sandbox, seconds: &str) -> (Vec<Value>, usize) {
    let lines = browse("engines", &sandbox.project(), &[browser, seconds]);
    let packages = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let (failed, built): (Vec<_>, Vec<_>) =
        packages.partition(|package| package["error"].is_string());
    let builds: Vec<_> =
        built.iter().flat_map(|package| package["builds"].as_array().unwrap()).collect();
    for build in &builds {
        assert_eq!(build["proven"], json!(["publisher"]), "{browser}: {build}");
    }
    let names: Vec<_> = built.iter().map(|package| package["name"].as_str().unwrap()).collect();
    println!("{browser}: {} builds of {} packages: {}", builds.len(), names.len(), names.join(" "));
    (failed, builds.len())
}

fn today() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() / 86_400
}

fn count(directory: &Path) -> usize {
    fs::read_dir(directory).unwrap().count()
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn site_is_updated_in_place() {
    let Machine { sandbox, .. } = &machine();
    let site = sandbox.project().join("site");
    sandbox.fails(&["site", "more"], 2, &["`more` is not empty, and is not a site"]);
    sandbox.fails(&["site", "site", "--policy", "strict"], 2, &["operators"]);
    sandbox.fails(&["site", "site", "--mirror", "file:///etc"], 2, &["not an HTTP address"]);
    sandbox.fails(&["site", "site", "--manual", "missing.md"], 4, &["cannot read `missing.md`"]);
    assert!(!site.exists());

    assert_eq!(sandbox.json(&["site", "site", "--manual", "README.md"])["packages"], 6);
    assert_eq!(count(&site.join("traces")), 6);
    assert_ne!(site.join("site.json").metadata().unwrap().permissions().mode() & 0o044, 0);
    let page = fs::read_to_string(site.join("manual/README.html")).unwrap();
    assert!(
        page.contains(
            r#"<a href="../manual/more/README.html#the-end">second page</a>, not the key."#
        ),
        "{page}"
    );
    assert_eq!((page.matches("<iframe").count(), count(&site.join("manual"))), (1, 2));

    fs::write(site.join("feeds/rss.xml"), "kept").unwrap();
    sandbox.ok(["site", "site", "a", "--archives", "outputs"]);
    assert_eq!([count(&site.join("traces")), count(&site.join("archives"))], [1, 1]);
    assert!(site.join("feeds/rss.xml").exists() && !site.join("manual/README.html").exists());
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn hidden_sources_stay_private() {
    let Machine { sandbox, .. } = &machine();
    let build = fs::read_to_string(sandbox.project().join("build.jsonnet")).unwrap();
    sandbox.write("build.jsonnet", build.replace("note.txt", ".env"));
    sandbox.fails(&["site", "site"], 1, &["the hidden file `.env` would become public"]);
    sandbox.ok(["site", "site", "--hidden"]);
    sandbox
        .write("build.jsonnet", build.replace("['files',", "[importstr './@a/.env',"))
        .write("@a/.env", "secret");
    sandbox.fails(&["site", "site"], 1, &["the hidden file `@a/.env` would become public"]);
    std::os::unix::fs::symlink("note.txt", sandbox.project().join(".link")).unwrap();
    sandbox.write("build.jsonnet", build.replace("['files',", "[importstr './.link',"));
    sandbox.fails(&["site", "site"], 1, &["the hidden file `.link` would become public"]);
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn site_is_not_its_own_source() {
    let Machine { sandbox, .. } = &machine();
    let build = fs::read_to_string(sandbox.project().join("build.jsonnet")).unwrap();
    sandbox
        .write("build.jsonnet", build.replace("source(file)", "source('.', ['.env', 'public'])"));
    sandbox.fails(&["site", "more/../site", "note"], 2, &["is inside the source"]);
    sandbox.ok(["site", "public", "note"]);
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn page_is_small() {
    let mut command = Command::new("sh");
    command.args(["-ec", "for file in *; do gzip -9 < $file; done | wc -c"]);
    command.current_dir(repository().join("cli/page/web"));
    let bytes: u64 = run_command(command).out.trim().parse().unwrap();
    assert!((100_000..=430_000).contains(&bytes), "{bytes} bytes");
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn node_serves_only_public_files() {
    let machine = machine();
    machine.sandbox.configure("{ share: [] }").ok(["site", "site", "a", "--archives", "none"]);
    let [public, private] =
        ["a", "b"].map(|name| machine.sandbox.build(name).replace("nar:", "/archives/"));
    machine.sandbox.write("site/.secret", "").write("site/app.js", "changed");
    std::os::unix::fs::symlink("../note.txt", machine.sandbox.project().join("site/link")).unwrap();
    machine.sandbox.fails(
        &["node", "run", "--http", "127.0.0.1:0", "--site", "more"],
        2,
        &["not a site"],
    );
    let (machine, address) = serve(machine, &["--site=site"]);
    let ask = |request: &str| {
        let mut stream = TcpStream::connect(&address).unwrap();
        write!(stream, "{request} HTTP/1.0\r\n\r\n").unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        String::from_utf8_lossy(&response).into_owned()
    };
    let foreign = Machine::new(ASSIZE).key().replace("key:", "/feeds/");
    let feed = machine.key().replace("key:", "/feeds/");
    for (path, text) in [
        (&*public, "nix-archive-1"),
        (&feed, "assize evidence 1"),
        // The header of gzip, in which the second byte is not valid UTF-8.
        ("/graph", "\r\n\r\n\x1f\u{fffd}\x08"),
        ("/site.json", "publisher"),
        ("/app.js", "import"),
    ] {
        assert!(ask(&format!("GET {path}")).contains(text), "{path}");
    }
    let note = machine.sandbox.project().join("note.txt");
    for path in [
        &private,
        "/../note.txt",
        "/%2e%2e/note.txt",
        &format!("/{}", note.display()),
        "/link",
        "/.secret",
        "/feeds/x",
    ] {
        assert!(ask(&format!("GET {path}")).starts_with("HTTP/1.0 404"), "{path}");
    }
    machine.sandbox.write(&format!("site{foreign}"), "a copied feed");
    assert!(ask(&format!("GET {foreign}")).contains("a copied feed"));
    assert!(ask("PUT /site.json").starts_with("HTTP/1.0 405"));
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn visitor_verifies_runs_and_builds() {
    let [alice, bob, mallory] = [(); 3].map(|()| machine());
    let project = alice.sandbox.project();
    let publish = |directory: &str| {
        for other in [&bob, &mallory] {
            let file = project.join("feed");
            other.sandbox.ok(["attest", "export", "-o", file.to_str().unwrap()]);
            alice.sandbox.ok(["attest", "import", "feed"]);
        }
        alice.sandbox.ok([
            "site",
            directory,
            "--name=alice",
            "--manual=README.md",
            "--policy=2 of alice,bob,mallory",
        ]);
    };
    alice.sandbox.ok(["build"]);
    bob.sandbox.ok(["build", "a", "b", "files", "note", "shout"]);
    mallory.sandbox.build("a");
    alice.trust("bob", &bob);
    alice.trust("mallory", &mallory);
    publish("early");
    let built = |name: &str| {
        let action: ActionId =
            alice.sandbox.json(&["build", name])[0]["action"].as_str().unwrap().parse().unwrap();
        (action, alice.store().realisation(&action).unwrap().unwrap().outputs)
    };
    mallory.attest(built("b").0, built("a").1, None);
    mallory.attest(built("note").0, built("note").1, Some(ExecutionProof::from_bytes([7; 32])));
    publish("site");

    let (alice, address) = serve(alice, &["--site=site"]);
    let commands = browse("story", &project, &[&format!("http://{address}/")]);
    alice.sandbox.script(&commands);
    let why = alice.sandbox.run(["why", "c"]).out;
    assert!(why.contains("browser") && why.contains("v8-"), "{why}");
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn page_of_a_package_begins_with_its_facts() {
    let Machine { sandbox, .. } = &machine();
    let address = tests::reserve_address();
    sandbox.configure("{ fetch: { privateHosts: ['127.0.0.1'] } }").write(
        "build.jsonnet",
        format!(
            "local assize = import 'assize.libsonnet';
             local program(name, homepage, file) = assize.package {{
               name:: name, version:: '1.7', description:: 'shouts', license:: '<b>MIT</b>', homepage:: homepage,
               build:: assize.run({{
                 name: name, tool: assize.source('files.wasm'), inputs: {{ file: file }},
                 args: ['copy', '/in/file', '/out/bin/%s.wasm' % name],
               }}),
             }};
             {{
               shout: program('shout', 'https://example.org/shout', assize.fetch({{
                 name: 'shout', url: 'http://{address}/shout.wasm', hash: importstr 'hash',
               }})),
               sly: program('sly', 'javascript:alert(1)', assize.source('shout.wasm')),
             }}"
        ),
    );
    sandbox.script(&format!(
        r#"printf sha256-%s $(openssl dgst -sha256 -binary shout.wasm | base64) >hash
        python3 -m http.server -b 127.0.0.1 {port} &>/dev/null & trap "kill $!" EXIT
        until (: </dev/tcp/127.0.0.1/{port}) 2>/dev/null; do kill -0 $!; sleep 0.1; done
        assize site site"#,
        port = address.port()
    ));
    browse("facts", &sandbox.project(), &[&address.to_string()]);
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn engines_agree_on_generated_guests() {
    const GUESTS: u64 = 40;
    let sandbox = Sandbox::new(ASSIZE);
    let mut packages = Vec::new();
    let mut add = |name: &str, wasm: &[u8], inputs: &[&str], fields: Value| {
        sandbox.write(&format!("{name}.wasm"), wasm);
        let source =
            |input: &&str| if *input == "tree" { "tree".into() } else { format!("{name}.wasm") };
        let inputs: String = inputs
            .iter()
            .map(|input| format!("{input}: assize.source('{}'),", source(input)))
            .collect();
        packages.push(format!(
            "{name}: assize.derivation({fields} + {{ name: '{name}', inputs: {{ {inputs} }} }}),"
        ));
    };
    let steps =
        json!({ "steps": [{ "run": "/in/guest", "args": ["guest"], "stdout": "/out/results" }] });
    // Each day has other guests. Their names contain their seeds.
    for seed in today() * GUESTS..(today() + 1) * GUESTS {
        add(&format!("guest{seed}"), &guests::generate(seed), &["guest"], steps.clone());
    }
    add("deep", &wat::parse_str(DEEP).unwrap(), &["guest"], steps.clone());
    add("wide", &wat::parse_str(WIDE).unwrap(), &["guest"], steps);
    let vectors = repository().join("tests/vectors");
    let tree = store::Archive::open(&vectors.join("nar/ok_directory.nar")).unwrap();
    tree.unpack(&sandbox.project().join("tree")).unwrap();
    let paths = fs::read_dir(vectors.join("execution")).unwrap().map(|file| file.unwrap().path());
    for path in paths.filter(|path| path.extension().is_some_and(|kind| kind == "action")) {
        let Ok(Action::Build(build)) = Action::from_bytes(&fs::read(&path).unwrap()) else {
            panic!("{path:?}")
        };
        let steps = build.recipe.steps.iter().map(|step| {
            let mut fields = json!({ "run": step.run, "args": step.args, "stdin": step.stdin, "stdout": step.stdout, "cwd": step.cwd });
            fields.as_object_mut().unwrap().retain(|_, value| !value.is_null());
            fields
        });
        let fields = json!({ "steps": Value::from_iter(steps), "abi": build.recipe.abi.name(), "env": build.recipe.env, "outputs": build.recipe.outputs });
        let inputs: Vec<_> = build.inputs.keys().map(|name| name.as_str()).collect();
        let name = format!("vector_{}", path.file_stem().unwrap().display());
        add(&name, &fs::read(path.with_extension("wasm")).unwrap(), &inputs, fields);
    }
    sandbox.write(
        "build.jsonnet",
        format!("local assize = import 'assize.libsonnet'; {{ {} }}", packages.concat()),
    );
    sandbox.ok(["site", "site", "--hidden"]);
    for browser in ["chromium", "firefox"] {
        let (failed, builds) = rebuild_in(browser, &sandbox, "300");
        // A limit of the browser ends the build, and does not change its result.
        let names: BTreeSet<_> =
            failed.iter().map(|package| package["name"].as_str().unwrap()).collect();
        assert_eq!(
            (names, builds),
            (["deep", "wide"].into(), packages.len() - 2),
            "{browser}: {failed:#?}"
        );
    }
}

/// Writes a site of the repository's packages with a store that `.ci/prove` has filled.
fn large_site(store: &str, arguments: &[&str]) -> Sandbox {
    let sandbox = Sandbox::new(ASSIZE).with_home(&cache().join(store));
    sandbox.configure("{ baselineCompiler: false, share: [] }");
    let packages = repository().join("packages");
    sandbox
        .ok([&["site", "site", "--no-traces", "-f", packages.to_str().unwrap()], arguments]
            .concat());
    sandbox
}

/// The messages for builds that need more than a browser has.
const LIMITS: [&str; 4] =
    ["call stack", "too much recursion", "out of memory", "reached the disk limit"];

/// Repeats builds of a large store in both browsers, which get the archives from a node. Each
/// browser stops after `seconds`. Returns whether both have completed a package.
fn engines_agree(store: &str, attributes: &[&str], seconds: &str) -> bool {
    let address = tests::reserve_address();
    let mirror = format!("--mirror=http://{address}");
    let mut machine = Machine::new(ASSIZE).with_flag(&format!("--http={address}"));
    machine.sandbox = large_site(store, &[attributes, &["--archives=none", &mirror]].concat());
    let machine = machine.start();
    let seconds = std::env::var("ASSIZE_BROWSER_SECONDS").unwrap_or(seconds.into());
    let builds = ["chromium", "firefox"].map(|browser| {
        let (failed, builds) = rebuild_in(browser, &machine.sandbox, &seconds);
        let is_limit = |package: &&Value| {
            LIMITS.iter().any(|text| package["error"].as_str().unwrap().contains(text))
        };
        failed
            .iter()
            .filter(is_limit)
            .for_each(|package| println!("{browser} cannot build {package}"));
        assert!(failed.iter().all(|package| is_limit(&package)), "{browser}: {failed:#?}");
        builds
    });
    !builds.contains(&0)
}

/// Returns the packages that replace a test's own.
fn chosen_packages() -> Option<String> {
    std::env::var("ASSIZE_BROWSER_PACKAGES").ok()
}

/// Requires both browsers to build each of the chosen packages, or else of `default`.
fn engines_build_each(store: &str, default: &str, seconds: &str) {
    for package in chosen_packages().as_deref().unwrap_or(default).split_whitespace() {
        assert!(engines_agree(store, &[package], seconds), "a browser has not built {package}");
    }
}

#[test]
#[ignore = "run `.ci/prove set/whole`"]
fn set_gives_the_same_results_in_browsers() {
    engines_build_each("set", "numbers hello", "60");
    if chosen_packages().is_some() {
        return;
    }
    let listed = Sandbox::new(ASSIZE).json(&["eval", "--list"]);
    let paths = listed.as_array().unwrap().iter().filter_map(|package| package["path"].as_str());
    let names: Vec<_> = paths.map(|path| path.trim_matches('"')).collect();
    // Each day has other packages. They need not fit the time, but they must not differ.
    let others = names.iter().cycle().skip(today() as usize * 3 % names.len()).take(6);
    engines_agree("set", &Vec::from_iter(others.copied()), "60");
}

#[test]
#[ignore = "run `.ci/prove set/scripts`"]
fn set_runs_scripts_in_browsers() {
    let sandbox = Sandbox::new(ASSIZE).with_home(&cache().join("set"));
    sandbox.configure("{ baselineCompiler: false, share: [] }");
    // As sources, these programs are not compiled again.
    sandbox.write("build.jsonnet", "local assize = import 'assize.libsonnet';
        local check = ((import '@packages') { [name]: assize.source(name) for name in ['awk', 'figlet', 'lua'] } + {
          sh+: { inputs: { shell: assize.source('shell') }, make: assize.source('make') } }).sh.check;
        { language: check.language, programs: check.programs }");
    sandbox.script("for name in awk figlet lua sh.make sh.inputs.shell; do assize build --builtin $name -o ${name##*.}; done
        assize add packages builtin; assize site site --hidden --no-traces");
    for browser in ["chromium", "firefox"] {
        let (failed, builds) = rebuild_in(browser, &sandbox, "900");
        assert!(failed.is_empty() && builds > 2, "{browser}: {failed:#?}");
    }
}

#[test]
#[ignore = "run `.ci/prove set/interpreters`"]
fn set_saves_the_same_states_in_browsers() {
    let sandbox = Sandbox::new(ASSIZE).with_home(&cache().join("set"));
    sandbox.configure("{ baselineCompiler: false, share: [] }");
    sandbox.write("build.jsonnet", "local assize = import 'assize.libsonnet', set = import '@packages';
        local add(name, file) = (import 'state.libsonnet')(assize, set).add(name, assize.source(name), 'bin/' + name, file);
        { without:: { [name]: set[name] { savesState:: false } for name in ['marked', 'pyflakes'] },
          marked: add('marked', 'runtime/state'), pyflakes: add('pyflakes', 'app/bin/pyflakes.state') }");
    let library = repository().join("packages/state/state.libsonnet");
    sandbox.script(&format!(
        "cp {library:?} .; assize add packages builtin
        for name in marked pyflakes; do assize build without.$name -o $name; done
        assize site site marked pyflakes --hidden --no-traces"
    ));
    for browser in ["chromium", "firefox"] {
        let (failed, builds) = rebuild_in(browser, &sandbox, "900");
        assert!(failed.is_empty() && builds == 2, "{browser}: {builds} {failed:#?}");
    }
}

#[test]
#[ignore = "run `.ci/prove set/whole`"]
fn set_is_accepted_in_a_tab() {
    let sandbox = large_site("set", &["--archives=none"]);
    for scenario in ["catalogue", "speed"] {
        println!("{}", browse(scenario, &sandbox.project(), &[]));
    }
}

#[test]
#[ignore = "run `.ci/prove set/whole`"]
fn set_is_usable_in_a_tab() {
    let manual = repository().join("README.md");
    let sandbox = large_site(
        "set",
        &["calendar", "hello", "jq", "lua", "primes", "--manual", manual.to_str().unwrap()],
    );
    println!("{}", browse("tour", &sandbox.project(), &[]));
}

#[test]
#[ignore = "run `.ci/prove rust/elsewhere`"]
fn rust_compiles_in_a_tab() {
    println!("{}", browse("rust", &large_site("rust/home", &["hello-rust"]).project(), &[]));
}

#[test]
#[ignore = "run `.ci/prove rust/elsewhere`"]
fn rust_gives_the_same_results_in_browsers() {
    engines_build_each("rust/home", "crc64-module hello-rust", "1800");
}
