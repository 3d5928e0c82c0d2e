"""Access is decided once: by an answer at the terminal, or by a project's list."""

import os
import pty
import re
import select
import signal
import time

from installed import Installed

PROMPT = "[y/o/N] "


class Questions(Installed):
    packages = "busybox lua make"

    def setUp(self):
        super().setUp()
        self.env |= {"STAGE": "test", "TERM": "dumb"}
        for name in self.packages.split():
            self.addCleanup(self.assize, "allow", name, "--revoke")

    def at_terminal(self, script, *answers, code=0, typed_before="", pause=0):
        """Gives one answer to each question, and returns the screen."""
        child, terminal = pty.fork()
        if not child:
            os.chdir(self.here)
            os.execvpe("bash", ["bash", "-c", script], self.env)
        self.addCleanup(os.close, terminal)
        os.write(terminal, typed_before.encode())

        screen, given, deadline = "", 0, time.monotonic() + 180
        while select.select([terminal], [], [], max(0, deadline - time.monotonic()))[0]:
            try:
                screen += os.read(terminal, 4096).decode().replace("\r", "")
            except OSError:
                break
            if screen.count(PROMPT) > given:
                # A second question that does not wait would appear in this time.
                time.sleep(pause)
                os.write(terminal, f"{answers[given] if given < len(answers) else 'n'}\n".encode())
                given += 1
        else:
            os.killpg(child, signal.SIGKILL)

        self.assertEqual((os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), given), (code, len(answers)), screen)
        return screen

    def makefile(self, text):
        (self.here / "Makefile").write_text(text + "\n")

    def follow_hint(self, script):
        error, hint = self.shell(script, 74).stderr.splitlines()
        self.assertTrue(error.startswith("error: "), error)
        self.shell(re.findall("`(assize allow [^`]*)`", hint)[0])

    def test_harmless_variables_and_public_files_need_no_question(self):
        self.makefile("CC ?= cc\nCFLAGS += -Wall\nall:\n\t@. /etc/os-release; echo $(CC) $(CFLAGS) $$CI $(USER) $$ID")
        system = self.shell(". /etc/os-release; echo $ID").stdout
        self.prints("CC=gcc CFLAGS=-O2 CI=true USER=ann make", f"gcc -O2 -Wall true ann {system}")

    def test_run_continues_as_with_the_native_make(self):
        for start, command in [
            ("ifdef STAGE\nA = set\nendif", "echo $(A)"), ("STAGE ?= own", "echo $(STAGE) $$STAGE"),
            ("STAGE += more", "echo $$STAGE"), ("all: STAGE += more", "echo $(STAGE)"), ("", "echo $(origin STAGE)"),
            ("N = AGE", "echo $(ST$(N))"), ("", "echo $(filter STAGE,$(.VARIABLES))"), ("", "echo $(YACC)"),
            ("", "n=AGE; eval echo \\$$ST$$n"), ("", "printenv STAGE"), ("", "env | grep ^STAGE"),
            ("", "echo $$(echo $$STAGE) $$STAGE; sh -c 'echo $$STAGE'"), ("", "export -p | grep -c STAGE"),
            ("", "f() { local STAGE=own; set >/dev/null; }; f; echo $$STAGE"),
            ("", ": $$STAGE; unset STAGE; sh -c 'echo $${STAGE-unset}'"),
        ]:
            with self.subTest(start + command):
                self.makefile(f"$(shell echo begun >>log)\n{start}\nall:\n\t@{{ {command}; }} >>log")
                native = self.shell("rm -f log; YACC=y PATH=/usr/bin:/bin make; cat log; rm log").stdout
                self.at_terminal("YACC=y make", "o")
                self.assertEqual((self.here / "log").read_text(), native)

    def test_value_from_a_script_reaches_its_children_without_a_question(self):
        self.makefile("STAGE = own\nall:\n\t@echo $$STAGE")
        self.prints("make; busybox sh -c 'STAGE=mine; printenv STAGE'", "own mine")

    def test_yes_is_remembered_and_no_stops_the_run(self):
        self.makefile("all: a b\na b:\n\t@echo $$STAGE $$REGION >$@\ndeploy:\n\t@echo $(DEPLOY_TOKEN)")
        self.env |= {"REGION": "north", "DEPLOY_TOKEN": "secret"}
        self.assertIn("error: stopped `make`", self.at_terminal("make -j2", "", code=74))
        self.prints("ls", "Makefile")

        self.assertNotIn("DEPLOY_TOKEN", self.at_terminal("make -j2", "y"))
        self.prints("rm a; make -s; cat a b", "test north test north")
        self.shell("make deploy", 74)

    def test_makefile_does_without_a_native_command_after_one_question(self):
        self.makefile("VERSION := $(shell git describe 2>&- || echo dev)\nall:\n\t@which git || echo $(VERSION) >made")
        self.at_terminal("make", "o")
        self.prints("cat made", "dev")
        self.assertIn("`assize install tar`", self.at_terminal("busybox sh -c 'tar --help'", code=74))

    def test_interpreter_asks_before_it_starts(self):
        (self.here / "a.lua").write_text("print('at ' .. os.getenv('STAGE'))")
        self.assertIn("at test", self.at_terminal("lua a.lua", "o"))
        self.assertIn("at test", self.at_terminal("busybox sh -c 'lua a.lua'", "o"))

    def test_answer_grants_one_file_to_the_whole_run(self):
        self.shell("mkdir ../.config; echo blue >../.config/app; echo key >../.config/other")
        (self.here / "a.sh").write_text("cat ~/.config/app; mkdir -p ~/.local/bin; cp ~/.config/app ~/.local/bin")
        self.at_terminal("busybox sh a.sh", "y", "y")
        self.prints("busybox sh a.sh; cat ../.local/bin/app", "blue blue")

        for command in ["cat ~/.config/other", "echo red >~/.config/app"]:
            self.at_terminal(f"busybox sh -c '{command}'", "n", code=74)
        self.at_terminal(f"busybox sh -c 'ls {self.store}'", code=74)

    def test_path_through_an_invisible_directory_asks_for_that_directory(self):
        self.shell("mkdir -p ../.tool/bin; echo blue >../.tool/conf; echo 'cat ~/.tool/bin/../conf' >a.sh")
        self.assertIn("blue", self.at_terminal("busybox sh a.sh", "o", "o"))

    def test_program_cannot_answer(self):
        self.at_terminal("yes | busybox sh -c 'echo y >&2; echo $STAGE'", "n", code=74, typed_before="y\ny\n")
        # A terminal ends its reply to one query with the letter.
        self.at_terminal("stty kill '$'; busybox sh -c 'echo $STAGE'", "\x1b[?1;2$y", code=74)

    def test_other_processes_wait_for_the_answer(self):
        noise = "while [ ! -e done ]; do echo noise; done & timeout 1 cat /dev/tty &"
        screen = self.at_terminal(f"busybox sh -c '{noise} sleep 0.3; echo $STAGE >done; wait'", "o")
        self.assertIn(f"{PROMPT}o\n", screen)
        self.prints("cat done", "test")

    def test_two_runs_ask_one_after_the_other(self):
        self.makefile("all:\n\t@echo $(STAGE)")
        self.shell("""echo 'print(os.getenv("STAGE"))' >stage.lua""")
        script = "before=$(stty -g); make >/dev/null | lua stage.lua; test $before = $(stty -g)"
        screen = self.at_terminal(script, "o", "o", pause=2)
        self.assertEqual(re.findall(re.escape(PROMPT) + "(.)", screen), ["o", "o"], screen)

    def test_ctrl_c_restores_the_terminal_and_reaches_the_job(self):
        self.makefile("all:\n\t@echo $(STAGE)")
        script = "trap 'echo stopped' INT; before=$(stty -g); make; test $before = $(stty -g)"
        self.assertIn("stopped", self.at_terminal(script, "\x03"))

    def test_one_hint_works_without_a_terminal(self):
        self.shell("mkdir ../../etc ../../lib; echo ID=7 >../../lib/release; ln -s ../lib/release ../../etc/release")
        self.env["REGION"] = "north"
        for script, words in [
            (f". {self.top}/etc/release; echo $ID", "7"), ("echo $STAGE; echo $REGION", "test north"),
            ("git --version 2>&- || echo none", "none"), ("env | grep -c ^OTHER", "1"),
            ("mkdir -p ~/.cache/a/b; ls ~/.cache/a", "b"),
        ]:
            (self.here / "a.sh").write_text(script)
            self.follow_hint("OTHER=1 busybox sh a.sh")
            self.prints("OTHER=1 busybox sh a.sh", words)

    def test_stopped_make_adds_no_error_of_its_own(self):
        self.makefile("all:\n\t@$(MAKE) -s inner\ninner:\n\t@echo $$STAGE")
        self.follow_hint("make")
        self.prints("make", "test")

    def test_colleague_approves_the_list_once_and_again_when_it_grows(self):
        self.makefile("all:\n\t@echo $(STAGE); cat ~/.colour\nmore:\n\t@echo $(REGION)\n"
                      "widen:\n\t@echo make env REGION >>assize-tools/access.txt")
        self.env["REGION"] = "north"
        self.shell("echo blue >~/.colour; assize use --yes make")
        self.addCleanup(self.shell, "for at in project clone; do cd ~/$at; assize use --forget; done")
        self.shell("""old=$(assize -q use --path); assize allow make --project --env STAGE --read ~/.colour
            cp -r . ../clone; $old/make""")
        self.prints("cat assize-tools/access.txt", "assize access 1 make read ~/.colour make env STAGE")
        self.prints("assize -q shell -- make", "test blue")

        self.here = self.here.with_name("clone")
        self.assertIn("`make` may read the variable STAGE", self.shell("assize shell -- make", 1).stderr)
        self.prints("assize -q use --yes >/dev/null; assize -q shell -- make", "test blue")
        self.shell("assize shell -- make widen", 74)

        old = self.shell("assize -q use --path; echo make env REGION >>assize-tools/access.txt").stdout.strip()
        self.shell(f"{old}/make more", 74)
        request = self.shell("assize use", 1).stderr
        self.assertEqual(("REGION" in request, "STAGE" in request), (True, False))
        self.prints("assize -q shell --yes -- make more", "north")

        for place in ["clone", "project"]:
            self.shell(f"cd ~/{place}; sed -i /STAGE/d assize-tools/access.txt; assize shell -- make", 74)
