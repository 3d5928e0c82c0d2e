//! Tests of what an installed program can and cannot reach.

use super::{Shell, files};

#[test]
fn files_and_pipes_in_arguments_can_be_used() {
    let shell = Shell::with("files", &files());
    shell.sandbox.write("work/a", "a").write("other/b", "b").write("other/tree/sub/c", "c");
    let ok = |line: &str| shell.ok(&format!("cd work; {line}"));
    assert_eq!(
        ok("files concat ~/other/new a ./a ~/work/a ../other/b ~/other/b; cat ~/other/new"),
        "aaabb"
    );
    assert_eq!(
        ok("echo in | files concat /dev/stdout <(echo pipe) /dev/null /dev/stdin"),
        "pipe\nin\n"
    );
    assert_eq!(ok("files copy ~/other/tree copy; files remove ../other/tree; cat copy/sub/c"), "c");
    assert_eq!(ok("ls . ../other"), ".:\na\ncopy\n\n../other:\nb\nnew\n");
    // Create the same path relative to the current directory.
    ok("mkdir -p .$HOME/other; printf B > .$HOME/other/b");
    assert_eq!(
        ok("files concat /dev/stdout ~/other/b; files concat /dev/stdout .$HOME/other/b"),
        "bB"
    );
    shell.fails("cd work; files copy ~/other/b .$HOME/other/b", 1, "cannot tell");
    assert_eq!(ok("files link a link; cat link"), "a");
}

/// Returns a program that reads a letter and a path from stdin, makes a WASI call, and exits with
/// the resulting error number. The letter selects the call: `r` opens the file, `w` creates it, `m`
/// renames it, `l` links it, and `d` opens it from a second descriptor. `s` makes a symlink to it, `o` replaces it
/// with a new file, and `k` creates a directory. With `e`, the exit code is the number of variables.
pub(super) fn intruder() -> Vec<u8> {
    let import = |name: &str, types: &str| {
        format!(
            r#"(import "wasi_snapshot_preview1" "{name}" (func ${name} (param {types}) (result i32)))"#
        )
    };
    let imports = [
        ("fd_read", 4),
        ("path_rename", 6),
        ("path_link", 7),
        ("path_symlink", 5),
        ("path_create_directory", 3),
        ("environ_sizes_get", 2),
    ];
    let imports = imports.map(|(name, count)| import(name, &"i32 ".repeat(count))).concat()
        + &import("path_open", "i32 i32 i32 i32 i32 i64 i64 i32 i32");
    let path = "i32.const 101 (i32.sub (i32.load (i32.const 8)) (i32.const 1))";
    let loot = "i32.const 3 i32.const 17 i32.const 4";
    let open = |fd: u32, path: &str, create: u32| {
        format!(
            "i32.const {fd} i32.const 1 {path} i32.const {create}
             i64.const 2 i64.const 0 i32.const 0 i32.const 12 call $path_open"
        )
    };
    let cases = [
        (b'r', open(3, path, 0)),
        (b'w', open(3, path, 1)),
        (b'd', format!("{} drop {}", open(3, "i32.const 16 i32.const 1", 0), open(4, path, 0))),
        (b'm', format!("i32.const 3 {path} {loot} call $path_rename")),
        (b'l', format!("i32.const 3 i32.const 0 {path} {loot} call $path_link")),
        (b's', format!("{path} {loot} call $path_symlink")),
        (b'k', format!("i32.const 3 {path} call $path_create_directory")),
        (
            b'o',
            format!(
                "{} drop {loot} i32.const 3 {path} call $path_rename",
                open(3, "i32.const 17 i32.const 4", 1)
            ),
        ),
        (b'e', "i32.const 8 i32.const 12 call $environ_sizes_get drop i32.const 8 i32.load".into()),
    ];
    let cases = cases.map(|(letter, call)| {
        format!("(if (i32.eq (i32.load8_u (i32.const 100)) (i32.const {letter})) (then {call} call $exit))")
    });
    let text = format!(
        r#"(module {imports} (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
          (memory (export "memory") 1)
          (data (i32.const 0) "\64\00\00\00\00\10\00\00") (data (i32.const 16) ".loot")
          (func (export "_start")
            (drop (call $fd_read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
            {} unreachable))"#,
        cases.concat()
    );
    wat::parse_str(text).expect("the test's own module")
}

/// WASI error numbers.
pub(super) const ACCESS: i32 = 2;
const LOOP: i32 = 32;
pub(super) const NOENT: i32 = 44;
pub(super) const PERM: i32 = 63;

/// Removes the variables that every program gets. It still has `LANG` and `TMPDIR`.
const BARE: &str = r#"env -i PATH="$PATH" HOME="$HOME" ASSIZE_CACHE="$ASSIZE_CACHE""#;

#[test]
#[allow(clippy::too_many_lines, reason = "most lines are one table of cases")]
fn other_files_cannot_be_reached() {
    let shell = Shell::with("x", &intruder());
    shell.ok(
        "mkdir -p work other/sub .ssh; touch work/a other/{named{,-wal,.bak},sub-wal,secret} .ssh/key; cd work
         ln -s ../other/secret link; ln -s ~/other out; ln -s ~/.ssh/key key; ln -s loop loop; ln -s .. up; ln -s ../.ssh keys
         ln -s ../.ssh ../other/cache; ln -s a ../other/sub/link; mkdir -p ./-a=../other; cd
         mkdir store; touch store/key; mkdir bin; ln -s /bin/true bin/assize",
    );
    for (directory, args, call, expected) in [
        ("work", "", "ra", 0),
        ("work", "", "da", 0),
        ("work", "--in=../other/named", "w../other/named", 0),
        ("work", "../other/named", "r../other/secret", ACCESS),
        ("work", "../other/named", "d../other/secret", ACCESS),
        ("work", "../other/named", "r$HOME/other/secret", ACCESS),
        ("work", "../other/named", "r../other/sub/../named", ACCESS),
        ("work", "../other/named", "w../other/new", 0),
        ("work", "../other/named", "r../other/new", 0),
        ("work", "../other/named", "r../other/absent", NOENT),
        ("work", "../other/named", "w../other/secret", ACCESS),
        ("work", "../other/named", "m../other/secret", ACCESS),
        ("work", "../other/named", "o../other/secret", ACCESS),
        ("work", "../other/named", "w../other/sub/new", ACCESS),
        ("work", "../other/named", "w../new", ACCESS),
        ("work", "../other/named", "k../other/.git", PERM),
        ("work", "../other/named", "r../other/named-wal", 0),
        ("work", "../other/named", "r../other/named.bak", ACCESS),
        ("work", "../other/sub", "r../other/sub-wal", ACCESS),
        ("work", "../other/sub", "w../other/newer", ACCESS),
        ("work", "-o../other/named", "r../other/named", 0),
        ("work", r"../$'\xff'", r#"w../"$'\xff'""#, 0),
        ("work", r"../$'\xfe'", r#"r../"$'\xff'""#, ACCESS),
        ("work", "../build/a/b", "k../build", 0),
        ("work", "../other/named", "r../other", PERM),
        ("work", "../other/named", "m../other", PERM),
        ("work", "../other/named", "l../other/named", PERM),
        ("work", "../other", "r../other/secret", 0),
        ("work", ".. / ''", "r../other/secret", ACCESS),
        ("work", "", "rlink", ACCESS),
        ("work", "link", "rlink", 0),
        ("work", "link", "wlink", PERM),
        ("work", "", "rout/secret", ACCESS),
        ("work", "out", "wout/secret", 0),
        ("work", "out", "rout/../store/key", ACCESS),
        ("work", "out", "rout/cache/key", ACCESS),
        ("work", "out/named", "rout/secret", ACCESS),
        ("work", "up", "rup/other/secret", ACCESS),
        ("work", "keys", "rkeys/key", ACCESS),
        ("work", "key", "rkey", ACCESS),
        ("work", "loop", "rloop", LOOP),
        ("work", "", "ma", 0),
        (".", "", "r.ssh/key", ACCESS),
        (".", "", "w.profile", ACCESS),
        (".", ".ssh/key", "r.ssh/key", 0),
        (".", ".ssh", "r.ssh/key", ACCESS),
        (".", ".profile", "w.profile", ACCESS),
        (".", "./.profile", "w.profile", 0),
        ("work", "-a=../other", "r../other/secret", ACCESS),
        ("work", "../other/cache", "r../other/cache/key", ACCESS),
        ("work", "../other/sub", "m../other/sub/link", PERM),
        ("work", "/dev/fd/7 7<../other/secret", "w/dev/fd/7", ACCESS),
        (".ssh", "", "rkey", 0),
        (".", "\"$ASSIZE_HOME\"", "r$ASSIZE_HOME/lock", ACCESS),
        (".", "", "mdata", PERM),
        ("..", "", "mproject", PERM),
        ("..", "", "wconfig/assize/config.jsonnet", ACCESS),
        ("/", "", "rproc/self/mem", ACCESS),
    ] {
        shell.fails(&format!("cd {directory}; printf %s \"{call}\" | x {args}"), expected, "");
    }
    shell.fails("printf rstore/key | ASSIZE_HOME=~/store x", ACCESS, "");
    shell.fails("printf mbin/assize | PATH=$PATH:~/bin x", PERM, "");
    shell.fails("cd work; printf rlink | x", ACCESS, "other/secret`, so the result");
}

#[test]
fn program_that_declares_pwd_passes_absolute_paths() {
    let shell = Shell::new();
    shell.declare("x", &intruder(), "{ env: ['PWD'] }");
    shell.ok("assize install -f . x; mkdir -p work/sub; touch work/a work/secret work/sub/b");
    // The local directory must not attract the absolute paths.
    shell.ok("cd work/sub; mkdir -p .$(pwd -P)");
    for (command, call, expected) in [
        ("x", "e", 3),
        ("x", "r$above/sub/b", 0),
        ("x", "rb", NOENT),
        ("x ../a", "w$above/a", 0),
        ("x ../a", "r$above/secret", ACCESS),
        ("x $above/a .$above/a", "r$above/a", 0),
    ] {
        let line =
            format!("cd work; above=$(pwd -P); cd sub; printf %s \"{call}\" | {BARE} {command}");
        shell.fails(&line, expected, "");
    }
    shell.fails("printf e | assize run x --dir . -- work/../a", 0, "");
    shell.fails("assize run x --dir . -- work/../../a </dev/null", 2, "cannot use `work/../../a`");
}

#[test]
fn declared_access_needs_agreement() {
    let shell = Shell::new();
    shell.sandbox.write(".notes/a", "");
    let call = |call: &str| shell.run(&format!("printf %s {call} | {BARE} x")).code;
    shell.declare("x", &intruder(), "{ read: ['~/.notes'], env: ['HOME', 'NOT_SET'] }");
    shell.fails("echo y | assize install -f . x", 1, "read ~/.notes");
    assert!(
        shell
            .ok("assize install -f . x -y; assize upgrade; assize list")
            .contains("may read ~/.notes")
    );
    assert_eq!(["r$HOME/.notes/a", "w$HOME/.notes/a", "e"].map(call), [0, PERM, 3]);
    shell.declare("x", &intruder(), "{ write: ['~/.cache/x'] }");
    shell.fails("assize upgrade", 1, "read and write ~/.cache/x");
    assert_eq!(call("w$HOME/.cache/x"), NOENT);
    shell.ok("assize upgrade --yes");
    assert_eq!(
        ["w$HOME/.cache/x", "w$HOME/.cache/y", "r$HOME/.notes/a"].map(call),
        [0, ACCESS, ACCESS]
    );
    // A symlink at a declared path would give the program access to the symlink's target on the
    // next run.
    shell.declare("x", &intruder(), "{ write: ['~/loot'] }");
    shell.ok("assize upgrade --yes; ln -s .notes link; touch file");
    assert_eq!(["mlink", "mfile"].map(call), [PERM, 0]);
    shell.ok("rm loot; mv link loot");
    assert_eq!(call("r$HOME/loot/a"), ACCESS);
    // The program receives two environment variables that describe the socket.
    shell.declare("x", &intruder(), "{ listen: ['127.0.0.1:0'] }");
    shell.fails(&format!("assize upgrade --yes; printf e | {BARE} x"), 4, "accept connections");
    for misleading in [
        "{ read: ['~/.cache/../.ssh'] }",
        "{ read: ['~//etc'] }",
        "{ config: ['../a'] }",
        "{ config: ['*a'] }",
        r"{ read: ['/a\nb'] }",
        "{ env: ['V' + n for n in std.range(0, 16)] }",
    ] {
        shell.declare("x", &intruder(), misleading);
        shell.fails("assize upgrade --yes", 3, "`access.");
    }
}

#[test]
fn own_symlinks_grant_nothing_in_later_runs() {
    let shell = Shell::with("x", &intruder());
    shell.ok("mkdir -p work/a/b other; touch other/secret; cd work; printf s../other | x; ls loot/secret");
    shell.fails("cd work; mv loot data; printf rdata/secret | x data", ACCESS, "other/secret");
    shell.ok("cd work; ln -s ../other mine; printf rmine/secret | x mine");
    // This link leaves the project only after the program has moved its directory.
    shell.ok("cd work; ln -s ../../other a/b/link; printf ma/b | x; ls loot/link/secret");
    shell.fails("cd work; printf rloot/link/secret | x loot/link", ACCESS, "");
}

#[test]
fn new_files_cannot_take_dangerous_names() {
    let shell = Shell::with("x", &intruder());
    shell.ok("mkdir work other .ssh bin; touch other/a .ssh/a bin/a a");
    for (directory, name) in
        [("other", ".envrc"), (".ssh", "authorized_keys"), ("bin", "ls"), (".", ".profile")]
    {
        let create = |name| {
            format!("cd work; printf w../{directory}/{name} | PATH=$PATH:~/bin x ../{directory}/a")
        };
        shell.fails(&create(name), 0, "may not choose the name");
        shell.ok(&format!("{}; cd ../{directory}; ls a.gz; [ ! -e {name} ]", create("a.gz")));
    }
}

#[test]
fn plain_module_keeps_the_mode_of_a_replaced_file() {
    let shell = Shell::with("x", &intruder());
    assert_eq!(shell.ok("echo old >a; chmod 710 a; printf oa | x; stat -c '%a %s' a"), "710 0\n");
}

#[test]
fn only_declared_settings_above_can_be_read() {
    let shell = Shell::new();
    shell.declare("x", &intruder(), "{ config: ['.xrc*', '.git'] }");
    shell.fails("assize install -f . x", 1, "read .xrc* in parent directories");
    shell.ok("assize install -yf . x; mkdir -p a/{b/c,.git,side}; cd a; touch .xrc.json secret .git/config side/{.xrc,f}; ln -s ../secret b/.xrc");
    for (args, call, expected) in [
        ("", "r../../.xrc.json", 0),
        ("", "w../../.xrc.json", PERM),
        ("", "w../../.xrc.new", PERM),
        ("", "m../../.xrc.json", PERM),
        ("", "r../../secret", ACCESS),
        ("", "r../.xrc", ACCESS),
        ("", "r../../.git/config", ACCESS),
        ("", "r../../side/.xrc", ACCESS),
        ("../../side/f", "r../../side/.xrc", 0),
    ] {
        shell.fails(&format!("cd a/b/c; printf {call} | x {args}"), expected, "");
    }
}

#[test]
fn variables_need_an_argument_that_is_no_file() {
    let shell = Shell::with("x", &intruder());
    let count = |args: &str| format!("printf e | {BARE} A=1 B=1 x {args}");
    shell.ok("touch env.B; echo env.A >script");
    shell.fails(&count("env.A env.*"), 3, "");
    shell.fails(&count("-f script"), 2, "run `assize allow x --env A`");
    shell.fails(&format!("assize allow x --env A; {}", count("")), 3, "");
}

#[test]
fn user_adds_access_until_it_is_revoked() {
    let shell = Shell::with("x", &intruder());
    let call = |call: &str| shell.run(&format!("cd work; printf {call} | x")).code;
    shell.ok("mkdir work other; touch other/{a,b}; cd work; assize allow x --read ../other/a");
    shell.declare("x", &intruder(), "{ env: ['A'] }");
    assert!(shell.ok("assize upgrade -y; assize list").contains("/other/a\n"));
    assert_eq!(["r../other/a", "w../other/a", "r../other/b"].map(call), [0, PERM, ACCESS]);
    shell.fails(
        "mkdir twin; cp *.* twin; cd work; printf r../other/a | assize shell -yf ../twin x -- x",
        ACCESS,
        "",
    );
    shell.ok("assize allow x --revoke; assize rollback");
    assert_eq!(call("r../other/a"), ACCESS);
    shell.ok("assize allow x --write other; assize remove x; assize rollback");
    assert_eq!(call("r../other/a"), ACCESS);
    shell.fails(
        r#"assize allow x --read "$ASSIZE_HOME"; printf "r$ASSIZE_HOME/lock" | x"#,
        ACCESS,
        "belongs to Assize",
    );
    let long = |bytes: usize| format!("assize allow x --env {}", "A".repeat(bytes));
    shell.ok(&format!("{}; assize list", long(4096)));
    shell.fails(&long(4097), 2, "4096 bytes");
    shell.fails("assize allow y --env A", 4, "not installed");
    shell.fails("assize allow x --env A=1", 2, "the name of a variable");
}

#[test]
fn stored_permissions_are_read() {
    let shell = Shell::with("x", &intruder());
    let list = |version: u32| {
        let program = serde_json::json!({ "package": [shell.sandbox.project(), "x"], "access": [{ "kind": "env", "value": "A" }] });
        format!(
            r#"echo '{{"version":{version},"programs":{{"x":{program}}}}}' >"$ASSIZE_HOME/profile/allowed.json"; assize allow x"#
        )
    };
    assert_eq!(shell.ok(&list(1)), "x may read the variable A\n");
    assert!(shell.run(&list(2)).err.contains("newer"));
}
