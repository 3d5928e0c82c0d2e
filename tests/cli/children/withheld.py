"""make and the shell never take a withheld variable or command for an absent one."""

import os
import pwd
import socket

from installed import PACKAGES, Installed


class Withheld(Installed):
    packages = "awk busybox lua make sed tar zip"

    def allow(self, *args):
        self.assize("allow", *args)
        self.addCleanup(self.assize, "allow", args[0], "--revoke")

    def makefile(self, text):
        (self.here / "Makefile").write_text(text + "\n")

    def test_each_form_of_a_lookup_stops_the_run(self):
        for start, command in [
            ("ifndef DRY\nA=1\nendif", ""), ("DRY ?= 0", ""), ("DRY += 0", ""), ("N = RY\nA := $(D$(N))", ""),
            ("A := $(.VARIABLES)", ""),
            ("A := $(origin DRY)", ""), ("all: DRY += 0", "echo $(DRY);"), ("", "echo $(YACC);"), ("", ": $${DRY-};"),
            ("", "n=DRY; eval : \\$$$$n;"), ("", ": $$((DRY));"), ("", "printenv DRY;"), ("", "env | grep -q DRY ||"),
            ("", "export DRY; trap : TERM; : $$DRY;"), ("", "A=$$(trap '' TERM; echo $$DRY) 2>&-;"),
        ]:
            self.makefile(f"{start}\nall:\n\t-@{command} rm -f kept; echo >made")
            done = self.shell("touch kept; DRY=1 YACC=c make", 74)
            self.assertEqual(sorted(os.listdir(self.here)), ["Makefile", "kept"], done)
            self.assertEqual(done.stderr.count("hint: "), 1, done)

    def test_variables_that_a_script_does_not_need_are_no_obstacle(self):
        self.makefile("# $(DRY)\nMODE := own\nPATH := tools:$(PATH)\nunused = $(DRY)\nall:\n"
                      "\t@echo $(MODE) $(notdir $(HOME) $(PWD)) '$$DRY'; unset DRY; echo $${DRY-unset}\n"
                      "\t@env -u DRY sh -c 'echo $${DRY-unset}'; f() { local DRY; echo $${DRY-unset}; }; f")
        self.prints("DRY=1 MODE=other MAKEFLAGS=-s make", "own home project $DRY unset unset unset")

    def test_hint_lets_the_makefile_work(self):
        self.makefile("all:\n\t@echo $(MODE) $(shell git --version 2>/dev/null || echo unknown)")
        self.assertIn("`assize allow make --env MODE`", self.shell("MODE=fast make", 74).stderr)
        self.allow("make", "--all")
        self.assertIn("`assize allow make --without git`", self.shell("MODE=fast make", 74).stderr)
        self.allow("make", "--without", "git")
        self.prints("MODE=fast make", "fast unknown")

    def test_search_for_a_native_command_stops_the_run(self):
        for command in ["command -v git", "which git", "type git", "[ -x /usr/bin/git ]", "git 2>&-", "env git",
                        "echo | xargs git"]:
            self.makefile(f"target:\n\t@{{ {command}; }} >$@ || true")
            self.assertIn("needs the native program", self.shell("make", 74).stderr)
            self.assertFalse((self.here / "target").exists(), command)
        self.makefile("all:\n\t@command -v git no-such-command || echo absent")
        self.allow("make", "--without", "*")
        self.prints("make", "absent")

    def test_test_of_a_withheld_file_stops_the_run(self):
        self.shell("touch ../keep.mk kept")
        for start, command in [("", "[ -f ../keep.mk ] ||"), ("-include ../keep.mk", ""),
                               ("", "for a in ../*; do :; done;"), ("A := $(wildcard ../keep.mk)", ""),
                               ("", "[ -f /etc/passwd ] ||"), ("", "[ -d /usr/include ] ||"),
                               ("", "ls ../keep.mk 2>&- ||"),
                               ("A := $(shell find ../keep.mk)", ""), ("A := $(wildcard /usr/lib/*)", "")]:
            self.makefile(f"{start}\nall:\n\t@{command} rm kept")
            self.assertIn("has no access", self.shell("make", 74).stderr)
            self.assertTrue((self.here / "kept").exists(), start + command)

    def test_stopped_script_does_nothing_more(self):
        self.assertEqual(self.shell("DRY=1 busybox sh -c 'trap : TERM; echo acted $DRY'", 74).stdout, "")
        self.makefile("target:\n\t@cat ../secret | sort >$@")
        self.shell("touch ../secret; make", 74)
        self.assertFalse((self.here / "target").exists())

    def test_missing_part_of_bash_stops_the_run(self):
        self.makefile("SHELL := /bin/bash\nall:\n\t@mkdir -p d/{a,b}; echo $$(dirname $${BASH_SOURCE[0]}) >made")
        self.assertIn("the shell of BusyBox", self.shell("make", 74).stderr)
        self.prints("ls . d", ".: Makefile d d: a b")

    def test_syntax_error_in_an_array_is_blamed_on_the_shell(self):
        self.makefile("SHELL := /bin/bash\nall:\n\t@names=(a b); echo $$names")
        (self.here / "a.sh").write_text("names=(a b)\n")
        for command in ["make", "busybox bash a.sh", "busybox bash -c 'names=(a b)'"]:
            self.assertIn("lacks arrays", self.shell(command, 2).stderr, command)

        self.makefile("SHELL := /bin/bash\nall:\n\t@echo (")
        self.assertNotIn("BusyBox", self.shell("make", 2).stderr)

    def test_script_of_an_interpreter_does_not_succeed_without_its_variable(self):
        self.shell("echo 'print(os.getenv(\"MODE\"))' >a.lua; MODE=fast lua a.lua", 74)

    def test_utilities_know_the_machine(self):
        names = f"{pwd.getpwuid(os.geteuid()).pw_name} {socket.gethostname()} {socket.gethostname()}"
        self.prints("busybox sh -c 'whoami; hostname; uname -n'", names)

    def test_value_of_an_argument_names_a_path(self):
        self.makefile("install:\n\t@mkdir -p $(PREFIX)/bin && cp Makefile $(PREFIX)/bin")
        self.prints("make install PREFIX=$HOME/opt; ls ../opt/bin", "Makefile")

    def test_archive_without_a_linked_file_fails(self):
        self.shell("mkdir d ../other; echo a >d/a; echo b >../other/b; ln -s ../../other/b d/b; ln -s ../../other d/c")
        for command in ["zip -qr a.zip d", "tar -chf a.tar d", "printf 'd/a\\n../other/b\\n' | zip -q b.zip -@"]:
            self.assertIn("has no access", self.shell(f"! {command}").stderr)
        self.prints("zip -qry c.zip d; tar -cf c.tar d", "")

    def test_pinned_tool_starts_only_what_its_project_pins(self):
        self.makefile("all:\n\t@sed --version | head -1 | cut -d' ' -f1-2\nscript:\n\t@lua -v")
        self.prints("make", "sed (GNU")
        self.addCleanup(self.shell, "assize use --forget")
        self.shell("assize -q use --yes make")
        self.prints("assize -q shell -- make", "This is")
        self.assertIn("`assize use lua`", self.shell("assize shell -- make script", 74).stderr)

    def test_installed_tool_starts_the_pinned_one(self):
        self.assize("install", "--yes", "-f", PACKAGES, "lua", "--as", "figlet")
        self.addCleanup(self.assize, "remove", "figlet")
        self.addCleanup(self.shell, "assize use --forget")
        self.makefile("all:\n\t@figlet -f term pinned")
        self.prints("assize -q use --yes figlet >/dev/null; assize -q shell -- make", "pinned")
