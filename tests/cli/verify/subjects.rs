//! The forms in which users have a package, and the inputs that `verify` lists.

use serde_json::{Value, json};
use tests::Sandbox;

use super::{ASSIZE, COMMIT, build_modules};

/// Writes a project whose output is a package for npm, and builds it to `../package`.
fn build_package(sandbox: &Sandbox) -> &Sandbox {
    let manifest = r#"{"name":"app","main":"main.js","files":["*.wasm","lib","!lib/test.js"]}"#;
    sandbox.write("a.wat", "(module)").write("npm/package.json", manifest);
    for name in ["main.js", "lib/a.js", "lib/test.js", "notes.txt", "README.md", ".npmignore"] {
        sandbox.write(&format!("npm/{name}"), format!("// {name}"));
    }
    sandbox.write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet', packages = import '@packages';
         assize.derivation({
           name: 'app',
           inputs: { wat: packages.stage0.wat, files: packages.tools.files, src: assize.source('.') },
           steps: [packages.unix.files(['copy', '/in/src/npm/.', '/out']), { run: '/in/wat', args: ['wat', '/in/src/a.wat', '/out/a.wasm'] }],
         })",
    );
    sandbox
        .script("assize add packages builtin; assize build -o ../package; chmod -R u+w ../package");
    sandbox
}

#[test]
fn package_may_lack_only_what_npm_leaves_out() {
    let sandbox = Sandbox::warm(ASSIZE);
    let whole = build_package(&sandbox).json(&["verify", "../package", "."]);
    assert!(whole["fromSource"] == true && whole["omitted"] == json!([]), "{whole}");
    sandbox.script(
        "cd ../package; rm notes.txt lib/test.js .npmignore; chmod +x main.js; mkdir empty",
    );
    let pack = |change: &str| {
        sandbox.script(&format!(
            "mkdir -p ../new; cd ../new; rm -rf ./*; cp -r ../package .; (cd package; {change}); tar -czf app.tgz package"
        ));
        ["../new/app.tgz", "../new/package"].map(|form| sandbox.run(["verify", form, "."]))
    };
    for found in pack("true") {
        assert_eq!(found.code, 0, "{found:?}");
        assert!(
            found.out.contains("npm leaves out .npmignore, lib/test.js, notes.txt"),
            "{found:?}"
        );
    }
    for (change, named) in [
        ("touch binding.gyp", "binding.gyp"),
        ("mkdir .hidden; echo a >.hidden/a", ".hidden"),
        ("echo more >>lib/a.js", "lib/a.js"),
        ("echo other >notes.txt", "notes.txt"),
        ("rm main.js", "main.js"),
        ("rm README.md", "README.md"),
        ("rm a.wasm", "a.wasm"),
        ("rm lib/a.js; ln -s ../main.js lib/a.js", "lib/a.js"),
    ] {
        for found in pack(change) {
            assert!(found.code == 102 && found.out.contains(named), "{change}: {found:?}");
        }
    }
    sandbox.script(
        "cd ..; tar -czf two.tgz package -C project a.wat; tar -cf part.tar -C package lib",
    );
    assert_eq!(sandbox.run(["verify", "../two.tgz", "."]).code, 102);
    assert_eq!(sandbox.run(["verify", "../part.tar", "."]).code, 102);
}

#[test]
fn module_may_be_compressed_or_only_a_hash() {
    let sandbox = Sandbox::warm(ASSIZE);
    let sum = build_modules(&sandbox).script("sha256sum <pkg/b.wasm | cut -c-64");
    let sum = sum.trim();
    for form in [sum.into(), sum.to_uppercase(), format!("sha256:{sum}")] {
        assert_eq!(sandbox.json(&["verify", &form])["path"], "b.wasm");
    }
    sandbox.fails(&["verify", &"0".repeat(64)], 102, &["no file with this SHA-256"]);
    sandbox.script(
        "cd pkg; gzip <b.wasm >b.wasm.gz; gzip <b.wasm >a.wasm.gz; head -c 30 b.wasm.gz >cut.gz",
    );
    assert_eq!(sandbox.json(&["verify", "pkg/b.wasm.gz"])["expectedSha256"], sum);
    assert!(sandbox.run(["verify", "pkg/a.wasm.gz"]).out.contains("i32.const 42"));
    sandbox.fails(&["verify", "pkg/cut.gz"], 1, &["cannot check", "cannot be unpacked"]);
    sandbox.write("pkg/large.wasm", "version https://git-lfs.github.com/spec/v1\n");
    sandbox.fails(&["verify", "pkg/large.wasm"], 1, &["cannot check", "git lfs pull"]);
}

fn inputs(result: &Value) -> Vec<String> {
    let inputs = result["inputs"].as_array().unwrap().iter();
    inputs.map(|input| format!("{} {}", input["kind"], input["name"]).replace('"', "")).collect()
}

#[test]
fn every_source_that_is_not_text_is_listed() {
    let sandbox = Sandbox::warm(ASSIZE);
    assert!(
        build_modules(&sandbox).ok(["verify", "pkg/a.wasm"]).contains("reproduced from source")
    );
    sandbox.write("tests/sample.bin", b"\0asm\x01\0\0\0\0\x09\x07linking\x02");
    sandbox.write("old.wasm", b"\0asm\x01\0\0\0").write("logo\x1b.png", b"\x89PNG\0");
    sandbox.write("latin1.txt", b"H\xf6he").script("tar -czf vendor.txt a.wat");
    let expected = [
        "module old.wasm",
        "object tests/sample.bin",
        "archive vendor.txt",
        r"data logo\u001b.png",
    ];
    assert_eq!(inputs(&sandbox.json(&["verify", "pkg/a.wasm"])), expected);
    let said = sandbox.ok(["verify", "pkg/a.wasm"]);
    assert!(said.contains("tests/sample.bin") && said.contains("4 inputs"), "{said}");
    assert!(!said.contains("from source") && !said.contains('\x1b'), "{said}");
}

/// Writes a project that passes on a module from a package, beside one that it assembles.
fn build_with_download(sandbox: &Sandbox) -> String {
    sandbox
        .write("../mirror/package/far.wasm", b"\0asm\x01\0\0\0\0\x04\x03far")
        .write("a.wat", "(module)");
    let hash =
        sandbox.script("cd ../mirror; tar -czf far.tgz package; sha256sum <far.tgz | cut -c-64");
    let archive = sandbox.script(
        "assize nar dump ../mirror/far.tgz >../far.nar; assize store import - <../far.nar | cut -d' ' -f1; wc -c <../far.nar",
    );
    let (hash, archive) = (hash.trim(), archive.trim().replace('\n', "+"));
    sandbox.write(
        "build.jsonnet",
        format!(
            "local assize = import 'assize.libsonnet', packages = import '@packages';
             local download = assize.fetch({{ npm: 'far@1.0.0', archive: '{archive}', name: 'far.tgz', hash: 'sha256:{hash}' }});
             assize.derivation({{
               name: 'app',
               inputs: {{
                 wat: packages.stage0.wat, files: packages.tools.files, src: assize.source('.'),
                 far: assize.asTool(packages.tools.unpack({{ name: 'far', archive: download, strip: 1 }})),
               }},
               steps: [packages.unix.files(['copy', '/in/far/.', '/out']), {{ run: '/in/wat', args: ['wat', '/in/src/a.wat', '/out/a.wasm'] }}],
             }})"
        ),
    );
    sandbox.script("assize add packages builtin; assize build --offline -o ../out");
    hash.into()
}

#[test]
fn download_is_listed_unless_locked_and_its_files_are_never_from_source() {
    let sandbox = Sandbox::warm(ASSIZE);
    let hash = build_with_download(&sandbox);
    let check = |path: &str| sandbox.json(&["verify", "--offline", path, "."]);
    assert_eq!(inputs(&check("../out/a.wasm")), ["download npm:far@1.0.0"]);
    assert_eq!(
        inputs(&sandbox.write("notes.md", &hash).json(&["verify", "../out/a.wasm", "."])).len(),
        1
    );

    sandbox.write("package-lock.json", json!({ "integrity": hash }).to_string());
    assert_eq!(check("../out/a.wasm")["fromSource"], true);
    for subject in ["../out/far.wasm", "../out"] {
        let result = check(subject);
        assert_eq!(
            result["uncompiled"],
            json!([{ "path": "far.wasm", "download": "npm:far@1.0.0" }])
        );
        assert!(result["fromSource"] == false && inputs(&result).is_empty(), "{result}");
    }
}

#[test]
fn committed_text_is_from_source_only_if_the_build_does_without_it() {
    let sandbox = Sandbox::warm(ASSIZE);
    let said = build_package(&sandbox).ok(["verify", "../package/main.js", "."]);
    assert!(
        said.contains("no compiler has made `main.js`") && !said.contains("from source"),
        "{said}"
    );
}

#[test]
fn pointer_in_any_directory_of_a_commit_is_named() {
    let sandbox = Sandbox::warm(ASSIZE);
    build_modules(&sandbox)
        .write("data/.gitattributes", "*.txt filter=lfs")
        .write(
            "data/big.txt",
            format!("version https://git-lfs.example/v1\noid sha256:{:064}\n", 0),
        )
        .script(COMMIT);
    assert!(sandbox.run(["verify", "pkg/a.wasm", ".#HEAD"]).err.contains("`data/big.txt`"));
}

#[test]
fn source_without_build_file_shows_the_derived_one_and_stays_unchanged() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write("a.wasm", "").write("src/lib.rs", "").write("Cargo.toml", super::cargo::MODULE);
    sandbox.fails(
        &["verify", "--offline", "a.wasm"],
        3,
        &["derived", "rust.modules({", "Cargo.lock"],
    );
    assert_eq!(sandbox.script("ls -A"), "Cargo.toml\na.wasm\nsrc\n");
}

#[test]
fn project_that_cannot_be_checked_gets_one_sentence_and_a_hint() {
    let esbuild = r#"{ "scripts": { "build": "esbuild a.js --outfile=dist/a.js" } }"#;
    let old = r#"{ "lockfileVersion": 3, "packages": { "node_modules/esbuild": { "version": "0.1.0" } } }"#;
    for (manifest, lock_file, lock, cause) in [
        (r#"{ "scripts": { "build": "rollup -c" } }"#, "package-lock.json", old, "`rollup`"),
        (esbuild, "pnpm-lock.yaml", "", "`pnpm-lock.yaml`"),
        (esbuild, "package-lock.json", "{\n=======\n}", "line 2 of `package-lock.json`"),
        (esbuild, "package-lock.json", r#"{ "lockfileVersion": 1 }"#, "version 1"),
        ("{ \"scripts\": ", "package-lock.json", old, "`package.json`"),
        (esbuild, "package-lock.json", old, "esbuild 0.1.0"),
    ] {
        let sandbox = Sandbox::warm(ASSIZE);
        sandbox.write("package.json", manifest).write(lock_file, lock).write("dist/a.js", "");
        let said = sandbox.run(["-q", "verify", "dist", ".", "--offline"]);

        let [error, hint] = Vec::from_iter(said.err.lines())[..] else { panic!("{said:?}") };
        assert!(
            error.starts_with("error: cannot check `dist`: ") && error.contains(cause),
            "{error}"
        );
        assert!(
            said.code == 3 && hint.starts_with("hint: ") && !error.contains("libsonnet"),
            "{said:?}"
        );
        // A field that the hint asks for needs a build file to go into.
        assert_eq!(sandbox.run(["init"]).code == 0, hint.contains("`hashes"), "{hint}");
    }
}

#[test]
fn hint_fits_the_kind_of_difference() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write(
        "build.jsonnet",
        "(import '@packages').tools.write({ name: 'a', file: 'a.js', text: '// 2001' })",
    );
    sandbox.ok(["add", "packages", "builtin"]);

    sandbox.write("../dist/a.js", "// 2026").fails(&["verify", "../dist"], 102, &["clock"]);
    sandbox.write("../dist/a.js", "// 2001\nsteal()").fails(
        &["verify", "../dist"],
        102,
        &["has rebuilt"],
    );
    sandbox.write("../a.js.br", "packed").fails(&["verify", "../a.js.br"], 1, &["cannot check"]);
}
