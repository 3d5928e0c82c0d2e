//! A source is what its project tracks.

use serde_json::json;

use super::project;

const FIELDS: &str = "
    hash:: assize.source('.').nar,
    files:: assize.glob(assize.source('src'), ['**']),
    everything:: assize.glob(assize.source('src', includeIgnored=true), ['**']),
    named:: assize.glob(assize.source('dist'), ['**']),
    read:: assize.read(assize.source('src'), 'a.o'),
    needs: tools.select({ name: 'needs', from: assize.source('src'), globs: ['*.o'] }),
    both: tools.tree({ name: 'both', src: assize.source('src'), add: { b: assize.source('src/a.o') } }),";

const GIT: &str = "git() { command git -c user.name=a -c user.email=a@example.org -c protocol.file.allow=always \"$@\"; };";

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn clean_checkouts_of_one_commit_have_one_hash() {
    let sandbox = project(FIELDS);
    let hashes = sandbox.script(&format!(r#"{GIT}
        git init -q ../part; cd ../part; echo '*.tmp' >.gitignore; touch own.o; git add .; git commit -qm a
        git init -q ../top; cd ../top; cp -r ../project app; mkdir app/src; touch app/src/{{a.c,forced.o}}
        printf '*.o\n/app/target/\n' >.gitignore; git submodule -q add "$PWD/../part" app/src/part
        git add .; git add -f app/src/forced.o; git commit -qm a
        assize eval -f app hash
        git clone -q --recursive . ../clone; cd ../clone/app; assize eval hash
        mkdir -p target empty src/objects; mkfifo target/pipe src/pipe; printf '*.c\nmine\n' >../.git/info/exclude
        touch mine src/{{objects/a.o,part/a.tmp,'*.o',$'\xff.o'}}; test -z "$(git status --porcelain)"
        assize eval hash
        git add -f src/objects/a.o; assize eval hash
        touch new; assize eval hash"#));
    let mut hashes = Vec::from_iter(hashes.lines());
    assert_eq!(hashes[1..3], [hashes[0]; 2]);
    hashes.dedup();
    assert_eq!(hashes.len(), 3);
    assert_eq!(
        sandbox.json(&["eval", "-f", "../top/app", "files"]),
        json!(["a.c", "forced.o", "part/.gitignore", "part/own.o"])
    );
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn rules_apply_alike_with_and_without_a_repository() {
    // The last is a home directory whose repository ignores everything.
    for repository in
        ["echo '*.c' >../.gitignore", "git init -q", "git init -q ..; echo '*' >../.gitignore"]
    {
        let sandbox = project(FIELDS);
        sandbox.script(&format!(
            "{repository}; mkdir src dist; touch src/{{a.c,a.o,b.o,x}} dist/{{a.o,b}}"
        ));
        for saved in super::saved::forms("*.o\n!b.o\ndist/\n{x,y}\n") {
            sandbox.write(".gitignore", saved);
            assert_eq!(
                sandbox.json(&["eval", "files"]),
                json!(["a.c", "b.o", "x"]),
                "{repository}"
            );
            assert_eq!(sandbox.json(&["eval", "named"]), json!(["a.o", "b"]));
        }
        assert_eq!(sandbox.json(&["eval", "everything"]), json!(["a.c", "a.o", "b.o", "x"]));
        sandbox.write(".gitignore", vec![b'#'; 1 << 20]).ok(["eval", "files"]);
        sandbox.write(".gitignore", vec![b'#'; (1 << 20) + 1]).fails(
            &["eval", "files"],
            3,
            &[".gitignore", "limit"],
        );
    }
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn failure_names_the_omitted_file() {
    let sandbox = project(FIELDS);
    sandbox.write(".gitignore", "*.o").write("src/a.c", "").write("src/a.o", "");
    sandbox.fails(&["-q", "build", "needs"], 100, &["omits `a.o`", "includeIgnored"]);
    sandbox.fails(&["eval", "read"], 3, &["omits `a.o`"]);
    sandbox.write("src/?.c", "").write(".gitignore", r"\?.c").fails(
        &["eval", "files"],
        3,
        &["`?.c`", "rename"],
    );
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn named_directory_is_shared_only_if_no_rule_is_about_its_files() {
    let sandbox = project(FIELDS);
    sandbox.write("src/a.o", "").script("git init -q; echo '*.o' >.git/info/exclude");
    sandbox.fails(&["build", "--share", "needs"], 1, &["src/a.o", "--share-ignored"]);
    sandbox.write(".git/info/exclude", "src/").ok(["build", "--share", "needs"]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn release_has_named_and_forced_files_but_no_other_ignored_ones() {
    let sandbox = project(FIELDS);
    sandbox
        .write("src/.gitignore", "*.o")
        .script("git init -q; touch src/{a,forced,secret}.o; git add -f src/forced.o");
    let files = sandbox.ok(["publish", "both", "--dry-run"]);
    assert!(files.contains("@@/omitted-1.json") && !files.contains("secret"), "{files}");
    sandbox.script("assize publish both --version 1 --hidden; assize release both -o r.assize; assize verify r.assize");
    assert_eq!(sandbox.script("cat $ASSIZE_CACHE/*/*/@@/omitted-1.json"), r#"[["src","a.o"]]"#);
    assert_eq!(sandbox.build("self/both"), sandbox.build("both"));
    let set = sandbox.run(["publish", "--set", "s", "--version", "1", "--dry-run"]);
    assert!(
        set.out.contains("forced.o") && !set.out.contains("secret.o") && set.err.contains("secret"),
        "{}{}",
        set.out,
        set.err
    );
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn workspace_has_the_programs_and_vendored_crates_of_cargo() {
    let sandbox = project(
        "local src = assize.source('w'),
         programs:: [std.objectFields(packages.rust.workspace({ src: tree })) for tree in [src, tools.tree({ name: 'w', src: src })]]",
    );
    sandbox.configure("{ fetch: { offline: true } }").script(r#"
        mkdir -p w/.cargo w/third/tide/src; cd w
        for name in app extra; do cargo new -q --vcs none $name; done; touch {extra,third/tide}/src/lib.rs
        printf '[workspace]\nmembers = ["app"]\nresolver = "3"' >Cargo.toml
        printf '[package]\nname = "tide"\nversion = "1.0.0"' >third/tide/Cargo.toml
        printf '{"files":{},"package":"%064d"}' 0 >third/tide/.cargo-checksum.json
        printf '[source]\ncrates-io.replace-with = "v"\nv.directory = "third"' >.cargo/config.toml; ln -s config.toml .cargo/config
        printf '[features]\non = []\noff = []' >>extra/Cargo.toml
        printf 'tide = "1"\nextra = { path = "../extra", features = ["on"] }\n' >>app/Cargo.toml
        for feature in on off; do
          echo 'fn main() {}' >app/$feature.rs
          printf '[[bin]]\nname = "%s"\npath = "%s.rs"\nrequired-features = ["extra/%s"]\n' $feature $feature $feature >>app/Cargo.toml
        done
        cargo build -q --offline --target-dir ../target; test -f ../target/debug/on -a -f ../target/debug/extra -a ! -e ../target/debug/off"#);
    assert_eq!(
        sandbox.json(&["eval", "programs"]),
        json!([["app", "extra", "on"], ["app", "extra", "on"]])
    );
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn settings_of_git_change_neither_a_source_nor_a_release() {
    let sandbox = project("p: tools.tree({ name: 'p', src: assize.source('src'), add: {
        one: assize.source('one'), two: tools.write({ name: 'two', file: 'f', text: importstr 'two' }) } })");
    sandbox.script(&format!(
        r"{GIT} git init -q; mkdir src; echo a | tee one two src/{{a,x,b.bat,t.txt,$'t\tb'}}
        printf 'a\r\n' >src/dos; printf '\0\r\n' >src/binary; chmod +x src/x; ln -s a src/link
        printf '*.bat eol=crlf\n*.txt text\n' >.gitattributes; git add .; git commit -qm a"
    ));
    let clone = |n: usize, setting: &str, then: &str| {
        sandbox.script(&format!(r#"{GIT}
        git clone -q -c core.{setting} . ../{n}; cd ../{n}; {then}; test -z "$(git status --porcelain)"
        assize publish p --version {n} >&2; assize build p | cut -c-56; assize build self/p | cut -c-56"#))
    };
    let expected = clone(1, "eol=lf", ":");
    assert_eq!(clone(2, "eol=crlf", r"grep -q $'\r' src/t.txt"), expected);
    assert_eq!(clone(3, "autocrlf=true", r"grep -q $'\r' two"), expected);
    assert_eq!(clone(4, "symlinks=false", "test ! -L src/link"), expected);
    assert_eq!(clone(5, "fileMode=false", "chmod +x one src/a; chmod -x src/x"), expected);
    assert!(
        sandbox
            .script(r"cd ../3; printf 'new\r\n' >src/a; assize build p -o out; cat out/a")
            .ends_with("new\n")
    );
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn empty_submodule_is_reported() {
    let sandbox = project(
        "a: tools.tree({ name: 'a', src: assize.source('src') }),
        b: tools.tree({ name: 'b', src: assize.source('src', exclude=['part']) })",
    );
    sandbox.script(&format!(
        "git init -q; mkdir -p src/part; git update-index --add --cacheinfo 160000,{},src/part",
        "1".repeat(40)
    ));
    assert_eq!(
        ["a", "b"].map(|attribute| sandbox
            .run(["build", attribute])
            .err
            .contains("git submodule update")),
        [true, false]
    );
}

const TREE: &str = "a: tools.tree({ name: 'a', src: assize.source('src') })";

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn sparse_checkout_and_pointers_are_reported() {
    let sandbox = project(TREE);
    let warnings = |change: &str| {
        sandbox.script(&format!(
            "{GIT} {change}; assize build a 2>&1 | sed -n 's/.*another hash; run //p'"
        ))
    };
    assert_eq!(
        warnings("git init -q; mkdir -p src/{a,b}; touch src/{a,b}/f; git add .; git commit -qm a"),
        ""
    );
    assert_eq!(warnings("git sparse-checkout set src/a"), "`git sparse-checkout disable`\n");
    assert_eq!(warnings("git sparse-checkout set src; echo 'f filter=lfs' >.gitattributes"), "");
    assert_eq!(warnings("echo version https://git-lfs.example/v1 >src/a/f"), "`git lfs pull`\n");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn repository_that_ignores_the_whole_project_does_not_stop_sharing() {
    let sandbox = project(&format!(
        "{TREE}, b: tools.tree({{ name: 'b', src: assize.source('src', includeIgnored=true) }})"
    ));
    sandbox.script("git init -q ..; echo '*' >../.gitignore; echo '*.key' >.gitignore; mkdir src; touch src/{a,b.key}; assize build --share a");
    let refused = sandbox.run(["build", "--share", "b"]);
    assert!(refused.code != 0 && refused.err.contains("b.key"), "{}", refused.err);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn commit_has_the_hash_that_other_systems_get() {
    project("").script(&format!("{:?}", tests::repository().join("tests/systems/checkout.sh")));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn converted_file_is_limited() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let packs = |len| {
        file.as_file().set_len(len).unwrap();
        store::pack(file.path(), &[store::Conversion::UnixLines.pattern(b"")], std::io::sink())
            .is_ok()
    };
    assert_eq!([256 << 20, (256 << 20) + 1].map(packs), [true, false]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn file_that_git_knows_in_another_case_stays() {
    let sandbox = project(FIELDS);
    sandbox.script(
        "mkdir -p src/Lib; touch src/{a,Notes,Lib/b}; git init -q; git config core.ignorecase true; git add .
         mv src/{N,n}otes; mv src/{L,l}ib",
    );
    assert_eq!(sandbox.json(&["eval", "files"]), json!(["a", "lib/b", "notes"]));
}
