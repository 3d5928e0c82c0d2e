"""Programs that start others."""

import tempfile
from pathlib import Path

from installed import CACHE, PACKAGES, Installed


class Commands(Installed):
    packages = "awk busybox figlet libc.children lua make sed"

    def test_c_has_children_and_real_pipes(self):
        self.prints("children; children dialogue", "passed passed")

    def test_awk_sed_and_lua_run_commands(self):
        self.prints("echo 6 | sed 's/.*/expr & + 1/e'", "7")
        self.prints("""awk 'BEGIN { "yes | head -1" | getline a; print a "\\n" system("exit 3") | "sort" }'""", "3 y")
        self.prints("""lua -e 'print(io.popen("figlet -f term hi"):read(), os.execute("exit 3"))'""", "hi nil exit 3")

    def test_make_runs_jobs_at_the_same_time(self):
        rule = "{0}:\n\t@touch {0}; until [ -e {1} ]; do sleep 0.01; done; echo met\n"
        (self.here / "Makefile").write_text("all:\n\t@$(MAKE) -s a b\n" + rule.format("a", "b") + rule.format("b", "a"))
        self.prints("make -j2", "met met")

    def test_many_children_lose_no_signal(self):
        self.prints("busybox sh -c 'for n in $(seq 300); do (echo $n | cat) & done | wc -l'", "300")

    def test_child_has_only_the_access_of_its_parent(self):
        (self.here.parent / "secret").write_text("hidden")
        self.assize("allow", "lua", "--all")
        self.addCleanup(self.assize, "allow", "lua", "--revoke", "--all")
        for command in ["cat ../secret", "cd ..; cat secret", "lua ../secret", "ln -sf ../secret a; cat a",
                        "cp /dev/null ../new", f"cat {self.store}/bin/awk"]:
            done = self.shell(f"""awk 'BEGIN {{ system("{command}") }}'""", 74)
            self.assertEqual(done.stdout, "")
            self.assertIn("stopped `awk`, which has no access", done.stderr)
            self.assertEqual(done.stderr.count("error: "), 1)
        self.prints("""awk 'BEGIN { system("cat " ARGV[1]) }' ../secret""", "hidden")

    def test_native_programs_are_out_of_reach(self):
        self.shell("cp $(type -P touch) native")
        for allowed in ["--env=A", "--all"]:
            self.assize("allow", "awk", allowed)
            self.addCleanup(self.assize, "allow", "awk", "--revoke", allowed)
            for command in ["./native made", "git init made"]:
                done = self.shell(f"""awk 'BEGIN {{ system("{command}") }}'""", 74)
                self.assertIn("native", done.stderr)
                self.assertFalse((self.here / "made").exists())

    def test_modules_and_scripts_in_the_directory_run(self):
        self.assize("build", "-f", PACKAGES, "lua", "-o", self.here / "built")
        (self.here / "script").write_text("#!/usr/bin/env lua\nprint(arg[1])")
        self.prints("chmod +x script; busybox sh -c './script one; cd built; bin/lua.wasm ../script two'", "one two")

    def test_large_module_starts_itself(self):
        self.assize("build", "-f", PACKAGES, "lua", "-o", self.here / "built")
        # A custom section of 32 MiB makes Assize hash on several threads.
        padding = bytes([0, 128, 128, 128, 16]) + bytes(32 << 20)
        (self.here / "large").write_bytes((self.here / "built/bin/lua.wasm").read_bytes() + padding)
        (self.here / "a.lua").write_text("if arg[1] then print(arg[1]) else os.execute('./large a.lua inner') end")
        self.prints("chmod +x large; busybox sh -c './large a.lua'", "inner")

    def test_children_share_the_temporary_directory(self):
        self.prints("busybox sh -c 'a=$(mktemp); echo kept >$a; cat $a; rm $a'; ls $TMPDIR", "kept")


class Interpreters(Installed):
    # `platform.platform()` starts `file`. A native one would cause a hint.
    packages = "file perl python"

    def test_python_has_subprocess(self):
        (self.here / "a.py").write_text("""if True:
            import os, platform, subprocess as s, sys
            platform.platform()
            print(len(s.run(["cat"], input="a" * 300000, capture_output=True, text=True).stdout))
            os.mkdir("d")
            code = "import os; print(os.getcwd()[-2:])"
            print(s.check_output([sys.executable, "-c", code], cwd="d", text=True))
            print(os.system("exit 2") >> 8, os.popen("perl -e 'print 6 * 7'").read())
            for command in [["no-such-command"], ["perl", "-e", "1 while 1"]]:
                try:
                    s.run(command, timeout=0.5, start_new_session=True)
                except Exception as error:
                    print(type(error).__name__)
        """)
        self.prints("python a.py", "300000 /d 2 42 FileNotFoundError TimeoutExpired")

    def test_perl_forks(self):
        (self.here / "a.pl").write_text("""
            use IPC::Open2; $| = 1;
            print `echo a | tr a b`, system("sh", "-c", "exit 2") >> 8, "\\n";
            my $child = open2(my $from, my $to, "cat");
            print $to "c\\n"; print scalar <$from>; kill TERM => $child; wait; print "$?\\n";
            fork or exit 3; wait; print $? >> 8, "\\n";
            exec "echo", "d";
        """)
        self.prints("perl a.pl", "b 2 c 15 3 d")


class Rust(Installed):
    store = CACHE / "rust/home"
    packages = "busybox"

    def test_command_starts_children(self):
        project = Path(self.enterContext(tempfile.TemporaryDirectory()), "starter")
        (project / "src").mkdir(parents=True)
        (project / "Cargo.toml").write_text('[package]\nname = "starter"\nversion = "1.0.0"\nedition = "2024"\n')
        (project / "Cargo.lock").write_text('version = 4\n[[package]]\nname = "starter"\nversion = "1.0.0"\n')
        script = 'fn main() { std::process::Command::new("rustc").arg("-V").status().unwrap(); }'
        (project / "build.rs").write_text(script)
        (project / "src/main.rs").write_text("""
            use std::process::{Command, Stdio};
            fn main() -> std::io::Result<()> {
                let first = Command::new("seq").arg("100000").stdout(Stdio::piped()).spawn()?;
                let mut second = Command::new("sh");
                second.args(["-c", "tee /dev/stderr; exit $CODE"]).env("CODE", "3").current_dir(".");
                let it = second.stdin(first.stdout.unwrap()).output()?;
                let missing = Command::new("no-such-command").status().unwrap_err().kind();
                Ok(println!("{} {} {} {missing:?}", it.stdout.len(), it.stderr.len(), it.status))
            }
        """)
        self.assize("init", project)
        self.assize("install", "-f", project, "starter")
        self.prints("starter", "588895 588895 exit status: 3 NotFound")
