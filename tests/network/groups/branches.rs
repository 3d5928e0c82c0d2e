//! Git merges the pins of two branches, and `assize use` finishes what Git cannot.

use super::versions::team;

/// `both OURS THEIRS` runs a script on each of two branches from `main`, and merges them.
const BOTH: &str = r#"cd work; both() {
  git reset -q --hard; git checkout -qB theirs main; eval "$2" &>/dev/null; commit
  git checkout -qB ours main; eval "$1" &>/dev/null; commit
  git -c merge.conflictStyle=${style-merge} merge -q --no-edit theirs
}
pins() { dave -q use | paste -sd ' '; }
"#;

/// Replaces the pins with one file of format 1, as the earlier releases write it.
const TO_FORMAT_1: &str = r#"old() {
  jq -s '{ version: 1, group: .[0].group, set: .[0].set, tools: map({ (.name): { version, nar } }) | add }' assize-tools/*.json >assize-tools.json
  rm -r assize-tools
}
"#;

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn different_tools_merge_whatever_their_names() {
    let names = ["a", "a-b", "aa", "b", "B", "nul"];
    let club = team(&format!("{}=1.0 first=1.0", names.join("=1.0 ")));
    club.ok("cd work; git commit -qm empty --allow-empty");
    club.ok(&format!("{BOTH} both 'dave use a' 'dave use b'; pins")).has("a  1.0 b  1.0");
    club.ok("cd work; git checkout -q main; dave use first; commit");
    for name in names {
        club.ok(&format!(
            "cd work; git checkout -qb only-{0}-{1} main; dave use {name}; commit",
            name.to_lowercase(),
            name == "B"
        ));
    }
    let pairs = "cd work; all=$(git branch --format '%(refname:short)' --list 'only-*')
        for one in $all; do for other in $all; do [ $one != $other ] || continue
          git checkout -q --detach $one; git merge -q --no-edit $other; dave -q use | wc -l
        done; done";
    assert_eq!(club.ok(pairs).text, "3\n".repeat(names.len() * (names.len() - 1)));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn moved_tools_and_new_links_merge() {
    let club = team("a=1.0 b=1.0 c=1.0");
    club.ok("cd work; dave use a b; commit; deliver a=2.0 b=2.0 c=2.0");
    let relink = "alice group change --mirror $URL/more$RANDOM -y";
    for (ours, theirs, pins) in [
        ("--update a", "--update b", "a  2.0 b  2.0\n"),
        ("--update", "c", "a  2.0 b  2.0 c  1.0\n"),
        ("--remove a", "--update b", "b  2.0\n"),
        ("c@2.0", "--remove b", "a  1.0 c  2.0\n"),
    ] {
        club.ok(&format!("{BOTH} both '{relink}; dave use {ours}' 'dave use {theirs}'; pins"))
            .has(pins);
    }
    club.ok("cd work; job1 use --yes").has("a  1.0\nc  2.0\n");
    club.ok(&format!("{BOTH} both 'dave use --remove a' 'dave use --remove b'; dave use c"))
        .has("c  2.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn same_tool_with_two_links_is_merged_by_use() {
    let club = team("a=1.0 b=1.0");
    club.ok("cd work; dave use a; commit");
    club.exits(1, &format!("{BOTH} both 'alice group change -y; dave use b' 'dave use b'"))
        .has("CONFLICT");
    club.exits(1, "cd work; dave shell -- true").has("merge conflict").has("run `assize use`");
    club.ok("cd work; dave hook bash --seen none; grep '^<<<' assize-tools/b.json")
        .has("run `assize use`");
    club.ok("cd work; dave use; cat assize-tools/b.json")
        .has("a  1.0\nb  1.0")
        .has("#2-")
        .lacks("<<<");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn real_conflict_names_both_versions_and_its_commands_work() {
    let club = team("a=1.0 b=1.0");
    club.ok("cd work; dave use a b; commit; deliver a=2.0 b=2.0; deliver a=3.0 b=3.0");
    for (style, resave, command, pins) in [
        ("merge", "", 1, "a  2.0 b  2.0"),
        ("diff3", r"sed -i 's/$/\r/' assize-tools/*.json", 2, "a  3.0 b  3.0"),
        ("zdiff3", "", 3, "a  3.0 b  3.0"),
    ] {
        club.ok(&format!(
            "{BOTH} style={style} both 'dave use a@2.0 b@2.0' 'dave use --update' && exit 9; {resave}
            dave use a@2.0 &>../said && exit 9; cat ../said
            dave $(grep -o '`assize use [^`]*' ../said | sed -n '{command}s/`assize //p'); pins"
        ))
        .has("a: 2.0 or 3.0")
        .has("b: 2.0 or 3.0")
        .has(pins);
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn format_1_stays_until_a_tool_is_added_and_then_merges() {
    let club = team("a=1.0 b=1.0 c=1.0");
    club.ok(&format!("{TO_FORMAT_1} cd work; dave use a; old; commit; alice group change -y"));
    club.exits(
        42,
        "cd work; dave use; job1 use --yes; test -z \"$(git status -s)\"; job1 shell -- a",
    );
    club.ok(&format!(
        "{BOTH} both 'dave use b' 'alice group change -y; dave use c'; pins; cat assize-tools.json"
    ))
    .has("a  1.0 b  1.0 c  1.0")
    .has(r#""version": 2"#);
}

/// A job that updates the tools may commit only that file.
#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn format_1_stays_when_all_tools_move() {
    let club = team("a=1.0 b=1.0");
    club.ok(&format!("{TO_FORMAT_1} cd work; dave use a b; old; commit; deliver a=2.0 b=2.0"));
    club.ok("cd work; dave use --update; git status -s; jq -c '[.version, .tools[].version]' assize-tools*")
        .has(r#"[1,"2.0","2.0"]"#)
        .lacks("??");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn conflicts_in_format_1_are_merged_by_use() {
    let club = team("a=1.0 b=1.0 c=1.0");
    club.ok(&format!("{TO_FORMAT_1} cd work; dave use a; old; commit"));
    let merge = |style: &str, ours: &str, theirs: &str| {
        club.ok(&format!(
            r"{TO_FORMAT_1} {BOTH} style={style} both '{ours}' '{theirs}' && exit 9
            sed -i 's/$/\r/' assize-tools.json; pins; jq -c '[.version]' assize-tools.json"
        ))
    };
    for style in ["merge", "diff3", "zdiff3"] {
        merge(style, "dave use b; old", "dave use c; old").has("a  1.0 b  1.0 c  1.0\n[1]");
        merge(style, "dave use b", "dave use c; old").has("a  1.0 b  1.0 c  1.0\n[2]");
    }
    // Only the base shows that a tool was removed.
    merge("diff3", "dave use b --remove a", "dave use c; old").has("\nb  1.0 c  1.0\n");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn worktree_shares_the_approval_but_an_impostor_does_not() {
    let club = team("a=1.0 b=1.0");
    club.ok("mkdir work/inner; cd work; dave use a; commit; git worktree add -q ../second; git worktree add -q ../third");
    club.ok("cd second; dave hook bash --seen none").has("/bin:").lacks("assize use");
    club.exits(42, "rm -r $DEST/alice; cd third; dave shell -- a");
    club.exits(1, "cp -r second copy; cd copy; dave use").has("consent");
    club.exits(1, "cd copy; rm .git; ln -s ../work/.git .; dave use").has("consent");
    club.exits(1, "cd copy; rm .git; mkdir -p .git/worktrees/x; echo $TOP/second/.git >.git/worktrees/x/gitdir; dave use")
        .has("consent");
    club.ok("cd second; dave use --forget; dave hook bash --seen none").has("run `assize use`");
    club.ok("cd work; dave hook bash --seen none").has("run `assize use`");
}
