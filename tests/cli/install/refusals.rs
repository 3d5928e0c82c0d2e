//! A refusal never looks like absence, and the sandbox does not show in results.

use super::{
    Shell,
    access::{ACCESS, NOENT, PERM, intruder},
    files,
};

const INCOMPLETE: i32 = 74;

/// Returns a program that lists its directory, makes a call for a path, and ends with 0 regardless.
fn careless(opens: bool) -> Vec<u8> {
    let open = "i32.const 0 i64.const 2 i64.const 0 i32.const 0 i32.const 12 call $open drop";
    let call = if opens { open } else { "i32.const 8192 call $stat drop" };
    wat::parse_str(format!(
        r#"(module
          (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
          (import "wasi_snapshot_preview1" "fd_readdir" (func $list (param i32 i32 i32 i64 i32) (result i32)))
          (import "wasi_snapshot_preview1" "path_filestat_get" (func $stat (param i32 i32 i32 i32 i32) (result i32)))
          (import "wasi_snapshot_preview1" "path_open" (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
          (memory (export "memory") 1) (data (i32.const 0) "\64\00\00\00\00\10\00\00") (data (i32.const 16) ".")
          (func (export "_start")
            i32.const 3 i32.const 1 i32.const 16 i32.const 1 {open}
            (drop (call $list (i32.const 4) (i32.const 8192) (i32.const 99) (i64.const 0) (i32.const 8)))
            (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
            i32.const 3 i32.const 1 i32.const 100 (i32.load (i32.const 8)) {call}))"#
    ))
    .expect("the test's own module")
}

#[test]
fn run_that_may_have_lost_data_does_not_end_with_0() {
    for opens in [false, true] {
        let shell = Shell::with("x", &careless(opens));
        shell.ok("mkdir work; touch notes .profile");
        assert_eq!(shell.ok("cd work; printf ../absent | x 2>&1"), "");
        shell.fails(
            "cd work; printf ../notes | x",
            if opens { INCOMPLETE } else { 0 },
            "allow x --read",
        );
        shell.fails(
            "mkdir other; touch other/a; cd work; printf ../other/a | x",
            INCOMPLETE,
            "other/a",
        );
        shell.fails("printf .profile | x", INCOMPLETE, "may be incomplete");
    }
}

#[test]
fn trusted_program_gets_all_but_the_files_of_assize() {
    let shell = Shell::with("x", &intruder());
    let call = |call: &str| {
        shell
            .run(&format!(
                "cd work; printf %s \"{call}\" | env -i PATH=\"$PATH\" HOME=~ A=1 ASSIZE_A=1 x"
            ))
            .code
    };
    let calls = ["r../.ssh/key", "w../.profile", "r$ASSIZE_HOME/lock", "r/proc/self/environ", "e"];
    shell.ok("mkdir work .ssh; touch .ssh/key; assize allow x --all; assize list | grep 'all your files'");
    assert_eq!(calls.map(call), [0, 0, ACCESS, ACCESS, 4]);
    shell.ok("assize allow x --revoke --all");
    assert_eq!(calls.map(call), [ACCESS, ACCESS, ACCESS, ACCESS, 2]);
    shell.declare("x", &intruder(), "{ write: ['/...'] }");
    shell.fails("assize upgrade --yes", 3, "only a user");
}

#[test]
fn arguments_grant_what_they_plainly_name() {
    let shell = Shell::with("lua", &intruder());
    shell.ok("mkdir -p app/src other/lib; touch .rc app/a other/{a,main.lua,lib/b.lua}; ln -s ../app/a other/link; ln -s app/a .linked");
    for (directory, args, call, expected) in [
        ("app/src", "..", "r../a", 0),
        ("app/src", "..", "w../a", PERM),
        ("app/src", "../", "w../a", 0),
        ("app/src", "../..", "r../a", ACCESS),
        ("app", "'.read ../other/a'", "r../other/a", 0),
        ("app", "'see ../other/a'", "r../other/a", ACCESS),
        ("app", "'.read ../other'", "r../other/a", ACCESS),
        ("app", "'.read ../.rc'", "r../.rc", ACCESS),
        ("app", "PREFIX=../other", "w../other/a", 0),
        ("app", "'--form=f=@../other/a;type=x'", "r../other/a", 0),
        ("app", "-d@../other/a", "r../other/a", 0),
        ("app", "'s/x=../other/a'", "r../other/a", ACCESS),
        ("app", "DIR=$HOME", "r../other/a", ACCESS),
        (".", ".rc", "r.rc", 0),
        (".", ".rc", "w.rc", PERM),
        ("app", "../other/main.lua", "r../other/lib/b.lua", 0),
        ("app", "../other/main.lua", "w../other/lib/b.lua", PERM),
        ("app", "../other/main.lua", "r../other/a", ACCESS),
        ("app/src", "../../other/link", "r../../other/link", 0),
        ("app/src", "../../other/link", "w../../other/link", PERM),
        ("other", "../.linked", "o../.linked", 0),
        ("app", "/proc/mounts", "r/proc/mounts", 0),
        ("app", "/proc/mounts", "r/proc/meminfo", ACCESS),
        ("app", "", "r/proc/cpuinfo", 0),
        ("app", "/proc", "r/proc/self/cmdline", ACCESS),
        ("app", "/proc", "r/proc/net/../cmdline", ACCESS),
    ] {
        shell.fails(&format!("cd {directory}; printf %s '{call}' | lua {args}"), expected, "");
    }
}

#[test]
fn own_output_can_be_replaced_until_it_is_edited() {
    let shell = Shell::with("x", &intruder());
    let backup = "cd work; printf o../a.bak | x ../a";
    shell.ok(&format!("mkdir work; touch a; ({backup}); {backup}; echo mine >../a.bak"));
    shell.fails(backup, ACCESS, "a.bak");
}

#[test]
fn script_without_its_variable_destroys_nothing() {
    let shell = Shell::with("python", &intruder());
    shell
        .sandbox
        .write("clean", "'DRY' in os.environ")
        .write("part.py", "os.getenv('DRY')")
        .write("old", "");
    shell.fails("printf mold | DRY=1 python clean", ACCESS, "--env DRY");
    shell.fails("printf wnew | DRY=1 python clean", INCOMPLETE, "--env DRY");
    shell.fails("printf rpart.py | DRY=1 python new", INCOMPLETE, "--env DRY");
    shell.ok("assize allow python --env DRY; printf mold | DRY=1 python clean");
}

#[test]
fn no_program_changes_pins() {
    let shell = Shell::with("x", &intruder());
    shell.ok("mkdir -p work/{sub/assize-tools,plain,shared}; cd work; assize allow x --all
        touch sub/assize-tools.json sub/assize-tools/lua.json shared/lock; ln -s shared/lock assize.lock
        touch assize-tools.json; ln assize-tools.json second");
    for call in [
        "wsub/assize-tools.json",
        "osub/assize-tools.json",
        "lsub/assize-tools.json",
        "wsub/assize-tools/new.json",
        "msub/assize-tools",
        "msub",
        "wplain/assize-tools.json",
        "wplain/ASSIZE.lock",
        "kplain/assize-tools",
    ] {
        shell.fails(
            &format!("cd work; printf {call} | x sub/assize-tools.json"),
            PERM,
            "may not change",
        );
        shell.fails(&format!("cd work; printf {call} | assize run -f .. x --dir ."), PERM, "");
    }
    for call in ["wsecond", "wshared/lock", "mshared", "massize.lock"] {
        shell.fails(&format!("cd work; printf {call} | x"), PERM, "may not change");
    }
    shell.ok(
        "cd work; rm loot; printf rsub/assize-tools.json | x; printf wshared/other | x; printf mplain | x",
    );
}

#[test]
fn build_file_and_git_can_be_changed_only_by_name() {
    let shell = Shell::with("x", &intruder());
    shell.ok("mkdir -p work/{.git/hooks,sub}; touch work/build.jsonnet");
    for (args, call, expected) in [
        ("", "wbuild.jsonnet", PERM),
        (".", "obuild.jsonnet", PERM),
        ("sub", "wsub/build.jsonnet", PERM),
        ("", "w.git/hooks/pre-commit", PERM),
        ("", "wsub/.git", PERM),
        ("", "m.git", PERM),
        ("", "rbuild.jsonnet", 0),
        ("build.jsonnet", "obuild.jsonnet", 0),
        ("-name .git -prune", "w.git/config", PERM),
        ("--exclude=build.jsonnet", "wbuild.jsonnet", PERM),
        (".git/hooks", "w.git/hooks/pre-commit", 0),
        (".git/COMMIT_EDITMSG", "w.git/COMMIT_EDITMSG", 0),
        (".git/COMMIT_EDITMSG", "w.git/config", PERM),
    ] {
        shell.fails(&format!("cd work; printf {call} | x {args}"), expected, "");
    }
}

#[test]
fn renamed_and_chained_symlinks_grant_nothing() {
    let shell = Shell::with("x", &intruder());
    shell.ok("mkdir -p work/d other; touch other/a; ln -s ../other work/vault; ln -s ../../other work/d/in");
    for (change, named) in [("svault", "loot"), ("mvault", "loot"), ("md", "loot/in")] {
        shell.ok(&format!("cd work; rm -f loot; printf {change} | x; ls {named}/a"));
        shell.fails(&format!("cd work; printf r{named}/a | x {named}"), ACCESS, "");
    }
}

#[test]
fn guarded_files_are_refused_under_a_second_name() {
    let shell = Shell::with("x", &intruder());
    shell.ok(r#"assize key show; mkdir -p work/m .ssh; touch a .rc .ssh/key; ln "$ASSIZE_HOME/keys/attester" work"#);
    shell.fails("cd work; printf rattester | x attester", ACCESS, "belongs to Assize");
    if shell.run("unshare -rm true").code != 0 {
        return tests::skip("a second mount needs a mount namespace");
    }
    for (mounted, call, expected) in [
        ("~", "rm/a", 0),
        ("~", "rm/b", NOENT),
        ("~", "rm/.rc", ACCESS),
        ("~", "wm/.profile", ACCESS),
        ("~", "mm/data", PERM),
        ("~/.ssh", "rm/key", ACCESS),
        ("\"$ASSIZE_HOME\"", "rm/lock", ACCESS),
    ] {
        let line =
            format!("cd work; printf {call} | unshare -rm sh -ec 'mount --bind {mounted} m; x'");
        shell.fails(&line, expected, "");
    }
}

#[test]
fn replaced_file_keeps_its_acl() {
    let shell = Shell::with("x", &intruder());
    let list =
        "0200000001000600ffffffff020006000000000004000000ffffffff10000600ffffffff20000000ffffffff";
    let python = |code: &str| {
        format!("python3 -c 'import os; it = \"a\", \"system.posix_acl_access\"; {code}'")
    };
    if shell
        .run(&format!("touch a; {}", python(&format!("os.setxattr(*it, bytes.fromhex({list:?}))"))))
        .code
        != 0
    {
        return tests::skip("the file system has no ACLs");
    }
    let kept = shell.ok(&format!("printf oa | x; {}", python("print(os.getxattr(*it).hex())")));
    assert_eq!(kept.trim(), list);
}

#[test]
fn start_needs_neither_its_directory_nor_its_home() {
    let shell = Shell::with("files", &files());
    let copy = "echo text | files concat /dev/stdout /dev/stdin";
    assert_eq!(shell.ok(&format!("mkdir gone; cd gone; rmdir ../gone; {copy}")), "text\n");
    let moved = "mkdir new; export HOME=~/new; unset ASSIZE_CACHE XDG_CACHE_HOME";
    assert_eq!(shell.ok(&format!("{moved}; {copy}; ls -A new")), "text\n");
}

#[test]
fn installation_warns_before_it_hides_a_command() {
    let shell = Shell::new();
    shell.sandbox.write_program("sort", &files());
    shell.fails("assize install -f . sort", 0, "/sort` from you and from other programs");
    let renamed = shell.run("assize install -f . sort --as order");
    assert!(renamed.code == 0 && !renamed.err.contains("warning"), "{}", renamed.err);
}
