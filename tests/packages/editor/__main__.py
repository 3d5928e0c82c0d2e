"""Runs docs/packaging/editor.md with the real clangd and jsonnet.

usage: tests/packages/fixture run python3 -B tests/packages/editor
"""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "src"))

from manual import output_pattern  # noqa: E402

MANUAL = Path(__file__).resolve().parents[3] / "docs/packaging/editor.md"
STORE = os.environ["ASSIZE_FIXTURE"]

CHECK = "clangd --compile-commands-dir=.assize-editor --tweaks= --check="
SOURCE = """#include <zlib.h>
#include "own.h"
_Static_assert(sizeof(long) == 4 && LEVEL == OWN, "");
int main(void) { return !zlibVersion(); }
"""


class Editor(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.here = self.top / "my project"
        self.here.mkdir()
        self.env = os.environ | {"ASSIZE_HOME": STORE, "ASSIZE_CACHE": STORE, "XDG_CONFIG_HOME": self.top,
                                 "XDG_CACHE_HOME": self.top}

    def shell(self, script, code=0):
        done = subprocess.run(["bash", "-c", f'clangd() {{ clangd-22 "$@"; }}\n{script}'], cwd=self.here, env=self.env,
                              text=True, capture_output=True)
        self.assertEqual(done.returncode, code, done)
        return done.stdout

    def project(self, package):
        self.shell("assize init && mkdir include && echo '#define OWN 7' >include/own.h")
        (self.here / "build.jsonnet").write_text(
            "local assize = import 'assize.libsonnet', packages = import '@packages', cc = packages.cc;\n" + package)

    def test_manual(self):
        lines = "".join(re.findall(r"```console\n(.*?)```", MANUAL.read_text(), re.S)).splitlines()
        script = "\n".join(f'{line[2:]} || echo "[exit code $?]"' for line in lines if line.startswith("$ "))
        expected = "\n".join(line for line in lines if not line.startswith("$ "))
        self.assertRegex(self.shell(script), output_pattern(expected))

        self.shell("""cd greet; export JSONNET_PATH=.assize-editor/imports:.assize-editor/sets
            jsonnet -e "assert std.isFunction(import '@packages/lua/primes.libsonnet'); 1" """)

    def test_library_and_package_set_are_standard_jsonnet(self):
        self.shell("""assize init && assize build --editor && find -L .assize-editor -name '*sonnet' >files
            grep -q rust/modules files && xargs -n 1 jsonnetfmt <files""")

    def test_each_kind_of_new_project_is_formatted(self):
        for name, files in {
            "empty": "true",
            "make": "touch Makefile",
            "cargo": "cargo init -q --vcs none --name app",
            "plain": "echo 'int main(void) {}' >main.c",
        }.items():
            with self.subTest(name):
                self.shell(f"mkdir {name} && cd {name} && {files} && assize init")
                file = self.here / name / "build.jsonnet"
                self.assertEqual(self.shell(f"jsonnetfmt '{file}'"), file.read_text())

    def test_clangd_gets_flags_dependencies_and_the_headers_in_the_project(self):
        self.project("""cc.program({ name: 'app', objects: cc.units({ name: 'app', src: assize.source('.'),
            files: ['src/*'], include: ['include'], flags: ['-DLEVEL=7'], dependencies: [packages.zlib] }) })""")
        (self.here / "src/list.cpp").write_text("#include <vector>\nstd::vector<int> list{LEVEL};\n")
        self.shell("echo unfinished >src/main.c; assize build --editor")

        (self.here / "src/main.c").write_text(SOURCE)
        self.shell(f"{CHECK}src/main.c && {CHECK}src/list.cpp")
        self.shell(f"echo '#define OWN 8' >include/own.h; {CHECK}src/main.c", 3)

    def test_clangd_gets_the_flags_that_a_makefile_gets(self):
        self.project("packages.sh.program { name:: 'app', src:: assize.source('.'), dependencies:: [packages.zlib] }")
        (self.here / "src/main.c").write_text("#include <sys/wait.h>\n#define LEVEL 7\n" + SOURCE)
        self.shell(f"touch Makefile; assize build --editor && assize build --editor && {CHECK}src/main.c")

    def test_failed_assertion_has_the_lines_of_inlined_functions(self):
        self.project("""cc.program({ name: 'app', objects: cc.units({ name: 'app', src: assize.source('.'),
            files: ['src/*'], flags: ['-g'] }) })""")
        (self.here / "src/main.c").write_text(
            "#include <assert.h>\nstatic void check(int n) { assert(n > 5); }\n"
            "int main(int count, char **args) { check(count); }\n")
        for value in "01":
            said = self.shell(f"WASMTIME_BACKTRACE_DETAILS={value} assize -q run . 2>&1", 134)
            self.assertRegex(said, r"`app` aborted(.*\n)*.* check \(src/main.c:2\)\n.* \(src/main.c:3\)")


unittest.main()
