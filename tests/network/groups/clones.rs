//! Draws repositories with attributes, and compares every kind of clone with a fresh one. Git is the
//! oracle: it makes that clone as a job does. Set `ASSIZE_SEEDS` to try others, as in `100..200`.

use std::{env, ops::Range};

use super::{club::Club, servers::Host};

const SEEDS: Range<u64> = 0..6;

/// `raw` has the files exactly as they are on the disk.
const PROJECT: &str = "local assize = import 'assize.libsonnet';
local copy(src) = assize.run({ name: 'app', tool: assize.source('files.wasm'), inputs: { src: src }, args: ['copy', '/in/src/.', '/out'] });
{ app: copy(assize.source('src')), raw: copy(assize.source('src', includeIgnored=true)) }";

const GIT: &str = r#"
export GIT_CONFIG_GLOBAL=$PWD/gitconfig GIT_CONFIG_NOSYSTEM=1; REMOTE=file://$PWD/author
commit() { git add -A 2>/dev/null; git commit -qm next; }
derivation() { erin -q --json build --dry-run "$@" | jq -r '.data[0].derivation'; }
"#;

const SETTINGS: &str =
    "git config --global user.name a; git config --global user.email a@example.org
    git config --global protocol.file.allow always; git config --global uploadpack.allowFilter true
    git lfs install --skip-repo >/dev/null";

/// Arguments for `printf`.
const CONTENTS: [&str; 6] = [r"a\nb\n", r"a\r\nb\r\n", r"a\r\nb\n", r"a\0\r\nb\n", r"$Id$\n", r"a"];

/// With these, every complete clone must have the job's files, unless a file mixes its line endings.
const LINE_ATTRIBUTES: [&str; 7] =
    ["", "text", "text=auto", "-text", "eol=lf", "eol=crlf", "text=auto eol=crlf"];

/// Only the author has the filter `upper`.
const OTHER_ATTRIBUTES: [&str; 4] =
    ["ident", "filter=upper", "filter=lfs -text", "working-tree-encoding=ISO-8859-1"];

/// A command that makes the directory `clone`, and whether that has all files and knows its settings.
const CLONES: [(&str, bool); 15] = [
    ("cp -a author clone", true),
    ("git clone -q --recursive $REMOTE clone", true),
    (
        "git -c core.autocrlf=true clone -q --recursive -c core.autocrlf=true $REMOTE clone; git -C clone/src/library config core.autocrlf true",
        true,
    ),
    ("git -c core.autocrlf=true clone -q --recursive $REMOTE clone", false),
    ("git clone -q --recursive -c core.eol=crlf $REMOTE clone", true),
    ("git clone -q --recursive -c core.symlinks=false $REMOTE clone", true),
    (
        "git clone -q --recursive $REMOTE clone; git -C clone config core.fileMode false; chmod +x clone/src/0",
        true,
    ),
    ("git clone -q --recursive --depth 1 $REMOTE clone", true),
    ("git clone -q --recursive --shared author clone", true),
    ("git clone -q --recursive --filter=blob:none $REMOTE clone", true),
    (
        "git clone -q $REMOTE main; git -C main worktree add -q ../clone; git -C clone submodule -q update --init",
        true,
    ),
    ("git clone -q $REMOTE clone", false),
    (
        "git clone -q --filter=blob:none $REMOTE clone; git -C clone sparse-checkout set --no-cone '/*' '!/src/1'",
        false,
    ),
    ("git clone -q --filter=tree:0 $REMOTE clone", false),
    ("GIT_LFS_SKIP_SMUDGE=1 git clone -q --recursive $REMOTE clone", false),
];

struct Drawn {
    script: String,
    has_only_line_attributes: bool,
    has_lfs: bool,
}

fn draw(seed: u64) -> Drawn {
    let mut bytes = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
    let mut below = |bound: usize| {
        let mut byte = [0];
        bytes.fill(&mut byte);
        usize::from(byte[0]) % bound
    };

    let has_only_line_attributes = seed.is_multiple_of(2);
    let mut attributes = Vec::from(LINE_ATTRIBUTES);
    let mut contents = Vec::from(CONTENTS);
    if has_only_line_attributes {
        contents.retain(|content| !content.contains(r"\0"));
    } else {
        attributes.extend([OTHER_ATTRIBUTES; 2].concat());
    }

    let mut script = String::new();
    for file in ["library/0", "author/src/0", "author/src/1", "author/src/2", "author/src/3"] {
        let (directory, name) = file.rsplit_once('/').unwrap();
        let (content, attribute) =
            (contents[below(contents.len())], attributes[below(attributes.len())]);
        script += &format!(
            "printf '{content}' >{file}; echo '{name} {attribute}' >>{directory}/.gitattributes\n"
        );
        if below(4) == 0 {
            script += &format!("chmod +x {file}\n");
        }
    }
    Drawn { has_lfs: script.contains("lfs"), script, has_only_line_attributes }
}

fn check(seed: u64) {
    let mut club = Club::new(Host::plain());
    club.host.prelude += GIT;
    club.sandbox.write("author/build.jsonnet", PROJECT);
    club.ok("dave trust add alice $(alice key show); echo '{ policy: \"one\", network: { mdns: false } }' >dave/config.jsonnet");

    let Drawn { script, has_only_line_attributes, has_lfs } = draw(seed);
    let expected = club.ok(&format!(
        "{SETTINGS}; git init -q library; git init -q author; mkdir author/src; cp set/files.wasm author
        {script}ln -s 0 author/src/link; (cd library; commit)
        (cd author; git config filter.upper.clean 'tr a-z A-Z'; git config filter.upper.smudge 'tr A-Z a-z'
         git submodule -q add ../library src/library; commit; echo more >README; commit) &>/dev/null

        git clone -q --recursive $REMOTE job 2>/dev/null; find job -name .git -prune -exec rm -rf {{}} +
        derivation -f job raw"
    ));

    for (command, is_complete) in CLONES {
        let context = format!("seed {seed}, `{command}`:\n{script}");
        club.ok(&format!("rm -rf clone main; {command}"));
        let own = club.ok("derivation -f clone app 2>/dev/null");
        let notes = club.ok("dave why -f clone app 2>&1 | sed -n '/^note: votes/p'");

        let is_equal = own.text == expected.text;
        assert!(is_equal || notes.text.contains("`src/"), "no file is named, {context}");
        assert!(is_equal || !(is_complete && has_only_line_attributes), "{}{context}", notes.text);
        if command == CLONES[1].0 {
            assert!(is_equal && notes.text.is_empty(), "{}{context}", notes.text);
        }

        // `--commit` downloads nothing from LFS, and names the file instead.
        let committed = club.ok("derivation -f clone app --commit 2>/dev/null");
        if committed.text != expected.text {
            assert!(has_lfs && !is_complete, "`--commit` differs, {context}");
            club.exits(10, "dave why -f clone app --commit").has("git lfs pull");
        }
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn every_clone_has_the_jobs_files_or_names_the_difference() {
    let chosen = env::var("ASSIZE_SEEDS").ok().map(|range| {
        let (start, end) = range.split_once("..").expect("a range such as 100..200");
        start.parse().unwrap()..end.parse().unwrap()
    });
    chosen.unwrap_or(SEEDS).for_each(check);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn sharing_refuses_a_pointer_and_warns_of_other_differences() {
    let mut club = Club::new(Host::plain());
    club.host.prelude += GIT;
    club.sandbox
        .write("author/build.jsonnet", PROJECT)
        .write("author/src/.gitattributes", "big filter=lfs -text");
    club.ok(&format!(
        "{SETTINGS}; git init -q library; (cd library; touch a; commit); cd author; cp ../set/files.wasm .
        git init -q; echo content >src/big; git submodule -q add ../library src/library; commit
        cd ..; GIT_LFS_SKIP_SMUDGE=1 git clone -q $REMOTE clone"
    ));

    for command in
        ["build app --share", "build app --share --commit", "publish app --version 1 --hidden"]
    {
        club.exits(1, &format!("cd clone; dave {command}"))
            .has("`src/big` is a pointer")
            .has("git lfs pull");
    }

    club.ok("cd clone; git lfs pull; touch src/ci.log notes; dave build app --share")
        .has("the submodule `src/library`")
        .has("`src/ci.log`")
        .lacks("notes");
    club.ok("cd clone; dave build app --share --commit -o ../out; cmp ../out/big src/big")
        .lacks("warning");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn commit_is_read_from_a_clone_of_another_owner_or_hash() {
    let mut club = Club::new(Host::plain());
    club.host.prelude += GIT;
    club.sandbox.write("author/build.jsonnet", PROJECT).write("author/src/a", "one");
    club.ok(&format!(
        "{SETTINGS}; cd author; cp ../set/files.wasm .; git init -q --object-format=sha256; commit
        expected=$(derivation app); touch src/stray
        [ $(GIT_TEST_ASSUME_DIFFERENT_OWNER=1 derivation app --commit) = $expected ]"
    ));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn submodule_that_a_job_leaves_empty_is_named_only_if_it_is_checked_out() {
    let mut club = Club::new(Host::plain());
    club.host.prelude += GIT;
    club.sandbox.write("author/build.jsonnet", PROJECT);
    club.ok(&format!(
        "{SETTINGS}; git init -q library; (cd library; touch a; commit); cd author; cp ../set/files.wasm .
        git init -q; git submodule -q add ../library src/library
        git config -f .gitmodules submodule.src/library.update none; commit; git clone -q --recursive . ../job
        [ $(derivation app --commit) = $(derivation app -f ../job) ]"
    ));

    club.ok("dave build -f job app --share").lacks("warning");
    club.ok("dave build -f author app --share").has("`src/library`");
}
