"""Everyday commands give the results of the native programs, or fail with a hint."""

import os
import shutil
import subprocess
from pathlib import Path

from installed import PACKAGES, Installed

MAKEFILE = """SHELL := /bin/bash
MODE ?= debug
PREFIX ?= $(HOME)/.local
config.h: $(wildcard src/*.c)
\techo '#define MODE $(MODE)' $(words $^) >$@
copies: $(patsubst %.c,%.txt,$(wildcard src/*.c))
%.txt: %.c
\t@tr a-z A-Z <$< >$@
clean:
ifndef DRY_RUN
\trm -f src/*.{o,a}
endif
install: config.h
\tinstall -Dm644 $< $(PREFIX)/include/$<
version:
\t@echo $(shell git --version 2>/dev/null || echo unknown)
dist:
\tmkdir -p dist/{bin,lib} && tar -cf - src | tar -xf - -C dist/lib
"""
FILES = {
    "project/Makefile": MAKEFILE, "project/src/a.c": "int main;\n" * 200, "project/src/b.c": "int other;\n",
    "project/src/a.o": "", "project/docs/guide.md": "text\n", "data/a.log": "one\ntwo\n",
    "data/rows.csv": "name,count\na,1\nb,2\na,3\n",
}


class Everyday(Installed):
    packages = "awk find make"

    def outcome(self, line, path):
        home = self.here.parent
        shutil.rmtree(home)
        for name, text in FILES.items():
            (home / name).parent.mkdir(parents=True, exist_ok=True)
            (home / name).write_text(text)
        (self.here / "empty").mkdir()
        (self.here / "docs/data").symlink_to("../../data")
        done = subprocess.run(["bash", "-o", "pipefail", "-c", line], cwd=self.here, env=self.env | {"PATH": path},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)
        files = {file: file.is_file() and file.read_bytes() for file in home.rglob("*")}
        return (done.returncode, done.stdout, files), done.stderr

    def test_commands_are_equal_or_give_a_hint(self):
        self.assize("install", "--yes", "-f", PACKAGES, "gnutar", "--as", "tar")
        lines = Path(__file__).with_name("everyday.txt").read_text().splitlines()
        equal = 0
        for line in lines:
            native, _ = self.outcome(line, os.environ["PATH"])
            ours, messages = self.outcome(line, self.env["PATH"])
            equal += ours == native
            with self.subTest(line):
                self.assertEqual(native[0], 0)
                if ours != native:
                    self.assertTrue(ours[0] != 0 and "hint: " in messages, (ours, native, messages))
        print(f"{equal} of {len(lines)} commands are equal")
