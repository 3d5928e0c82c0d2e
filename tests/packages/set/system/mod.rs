//! Tests of the system layer, with compiled programs.

use super::{sandbox, write_c_project};

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn sqlite_and_native_programs_exclude_each_other() {
    let script = r#"
import os, sqlite3, subprocess, sys
from subprocess import PIPE
run = lambda *args: subprocess.run([*sys.argv[1:], *args], capture_output=True, text=True)
app = sqlite3.connect('a.db', isolation_level=None, timeout=0)
app.executescript('pragma cache_size = 1; create table t(a); begin; insert into t values (zeroblob(999999))')
assert 'locked' in run('a.db', 'select count(*) from t').stderr
app.execute('commit')
assert run('a.db', 'pragma integrity_check; select count(*) from t').stdout == 'ok\n1\n'

with subprocess.Popen([*sys.argv[1:], 'a.db'], stdin=PIPE, stdout=PIPE, text=True) as shell:
    def send(line):
        print(line, 'select 1;', file=shell.stdin, flush=True)
        shell.stdout.readline()
    send("begin; insert into t values (length(readfile('a.db')));")
    try:
        app.execute('delete from t')
        sys.exit('the native program got the lock')
    except sqlite3.OperationalError:
        send('commit;')
    assert app.execute('delete from t').rowcount == 2
os.remove('a.db')
"#;
    sandbox().write("test.py", script).script(
        "assize install -y sqlite; python3 test.py sqlite; python3 test.py assize run -q sqlite --dir . --");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn programs_tell_pipes_apart_and_respect_locks() {
    let program = r#"
        #include <fcntl.h>
        #include <stdio.h>
        #include <sys/stat.h>
        int main(int count, char **args) {
          if (count == 2) return open(args[1], O_RDWR) < 0;
          struct stat a, b, opened, input;
          if (stat(args[1], &a) || stat(args[2], &b) || fstat(open(args[1], O_RDONLY), &opened) || fstat(0, &input)) return 2;
          printf("%d%d%d ", a.st_ino == b.st_ino, a.st_ino == opened.st_ino, b.st_ino == input.st_ino);
        }"#;
    // Without a scanner, as in the build files of the first release.
    let build = "local assize = import 'assize.libsonnet';
        local set = import '@packages';
        local cc = assize.c { clang:: set.clang, sysroot:: set.sysroot, tools:: set.tools, module:: set.cc.module };
        local objects = cc.units({ name: 'same', src: assize.source('src'), files: ['main.c'] });
        { same: cc.program({ name: 'same', objects: objects }) }";
    let sandbox = sandbox();
    sandbox
        .write("src/main.c", "#include \"all.h\"")
        .write("src/all.h", program)
        .write("build.jsonnet", build);
    let script = r#"{ assize add packages builtin; assize install -f . same; } >&2
        same <(echo a) <(echo b); echo b | same <(echo a) /dev/stdin
        echo data >file; same file
        python3 -c 'import fcntl, os; f = open("file", "a"); fcntl.lockf(f, fcntl.LOCK_EX); print(os.system("same file") >> 8)'"#;
    assert_eq!(sandbox.script(script), "010 011 1\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn functions_agree_with_those_of_a_native_program() {
    let sandbox = sandbox();
    write_c_project(&sandbox, "{ probe: program(cc { posix:: true }, 'probe', ['probe.c']) }");
    let script = "assize install -f . probe >&2; cc src/probe.c -o native; umask 022
        for program in ../native probe; do (
          cd $(mktemp -dp .); touch -d @-100 old
          : | LC_ALL=C TZ=Europe/Berlin flock locked nohup $program >out; cat out
        ) done";
    assert_eq!(
        sandbox.write("src/probe.c", include_str!("probe.c")).script(script),
        "passed\npassed\n"
    );
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn requests_change_nothing_that_is_only_readable() {
    let program = r#"
        #include <assert.h>
        #include <dirent.h>
        #include <fcntl.h>
        #include <sys/mman.h>
        #include <sys/stat.h>
        int main(void) {
          int fd = open("../shown", O_RDONLY), above = open("..", O_RDONLY);
          assert(fd > 0 && above > 0 && !readdir(opendir("..")) && openat(above, "hidden", O_RDONLY) < 0);
          assert(fchmod(fd, 0) && fchmod(above, 0) && fchmod(0, 0) && fchown(fd, 1, 1) && futimens(fd, 0));
          assert(chmod("../shown", 0) && chmod("../hidden", 0) && chmod("link", 0) && link("../shown", "a"));
          assert(mmap(0, 1, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) == MAP_FAILED);
          *(char *)mmap(0, 1, PROT_READ, MAP_SHARED, fd, 0) = '!';
          assert(write(dup(0), "!", 1) < 0 && ftruncate(1, 0) && fcntl(1, F_SETFL, 0));
          assert(creat("own", 06700) > 0 && chmod("own", 04750));
        }"#;
    let sandbox = sandbox();
    write_c_project(&sandbox, "{ x: program(cc { posix:: true }, 'x', ['x.c']) }");
    let script = "{ assize install -f . x; assize allow x --read shown; } >&2; umask 022
        echo a | tee shown >hidden; mkdir work; cd work; ln -s ../shown link
        x <>../hidden >>../hidden || echo $?; stat -c %a ../shown ../hidden own; cat ../shown ../hidden";
    assert_eq!(sandbox.write("src/x.c", program).script(script), "74\n644\n644\n750\na\na\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn interrupted_programs_leave_nothing_behind() {
    let script = r#"assize install lua xz >&2; mkdir tmp work; export TMPDIR=$PWD/tmp; . helpers.sh; cd work
        truncate -s 64G disk; interrupt disk.xz xz -0 disk; ls; rm disk
        interrupt a lua -e 'os.tmpname() io.open("a", "w") while true do end'
        lua -e 'os.tmpname()'; ls -A ../tmp"#;
    let sandbox = sandbox();
    sandbox.write("helpers.sh", include_str!("../../twins/helpers.sh"));
    assert_eq!(sandbox.script(script), "status 130\ndisk\nstatus 130\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn sqlite_shares_a_write_ahead_log_with_a_native_program() {
    let script = r#"
import sqlite3, subprocess
app = sqlite3.connect('../a.db', isolation_level=None)
app.executescript('pragma journal_mode = wal; create table t(a); insert into t values (200000)')
subprocess.run(['sqlite', '../a.db', """insert into t select hex(randomblob(20)) from t, generate_series(2, a);
    create index i on t(a); vacuum"""], check=True)
print(app.execute('select (select count(*) from t), * from pragma_integrity_check').fetchone())
"#;
    let line = "assize install sqlite >&2; cd work; python3 test.py";
    assert_eq!(sandbox().write("work/test.py", script).script(line), "(200000, 'ok')\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn module_runs_on_a_plain_engine() {
    let script = "const wasi = new (require('wasi').WASI)({
          version: 'preview1', preopens: { '/': '.' },
          args: ['sqlite', 'a.db', 'create table t(a); insert into t values (6 * 7); select * from t'],
        });
        const code = new WebAssembly.Module(require('fs').readFileSync('result/bin/sqlite.wasm'));
        wasi.start(new WebAssembly.Instance(code, wasi.getImportObject()));";
    let line = "assize build sqlite -o result >&2; node run.js";
    assert_eq!(sandbox().write("run.js", script).script(line), "42\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn directory_above_lists_only_declared_settings() {
    let program = r#"
        #include <dirent.h>
        #include <stdio.h>
        int main(void) {
          DIR *above = opendir("..");
          for (struct dirent *entry; (entry = readdir(above));) puts(entry->d_name);
        }"#;
    let sandbox = sandbox();
    write_c_project(
        &sandbox,
        "{ x: assize.package { name:: 'x', build:: program(cc, 'x', ['x.c']), access:: { config: ['.xrc'] } } }",
    );
    sandbox.write("src/x.c", program).write(".xrc", "");
    assert_eq!(sandbox.script("assize install -yf . x >&2; cd src; x 2>&1"), ".xrc\n");
    assert!(
        sandbox.script("cd src; x .. 2>&1").contains("build.jsonnet"),
        "an argument grants the directory"
    );
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn refused_variables_and_commands_are_reported() {
    let sandbox = sandbox();
    sandbox.script("assize install lua");
    let asked = sandbox.shell(r#"CITY=Oslo lua -e 'os["get" .. "env"]("CI" .. "TY")'"#);
    assert!(asked.code == 74 && asked.err.contains("--env CITY"), "{asked:?}");
    let started = sandbox.shell(r#"lua -e 'os.execute("true")'"#);
    assert!(started.code == 74 && started.err.contains("install busybox"), "{started:?}");
    let piped =
        sandbox.shell(r#"touch a; echo '_ = os.getenv("DRY") or os.remove("a")' | DRY=1 lua -"#);
    assert!(piped.code == 74 && sandbox.project().join("a").exists(), "{piped:?}");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn each_start_has_its_own_random_numbers_and_keeps_its_result() {
    let script = r#"assize install lua >&2; export TMPDIR=$PWD
        for _ in 1 2 3 4; do lua -e 'print(math.random(0))'; done | sort -u | wc -l
        cat "$(lua -e 'name = os.tmpname() io.open(name, "w"):write("kept") print(name)')""#;
    assert_eq!(sandbox().script(script), "4\nkept");
}
