"""Checks the prebuilt clang against the one of conda-forge, which GCC has compiled.

usage: python3 -B tests/packages/second_clang [CLASS]...

`assize` must be on the PATH, and `.ci/setup replay` installs the other tools.
"""

import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from replay import ROOT, Replay, assize, run

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"))
KEPT = CACHE / "assize-tests"
CLANG = CACHE / "assize-ci/tools/clang-22.1.0"
SET = ["--file", ROOT / "packages"]

# These recipes start clang directly. Between them, they have C++, `setjmp`, SIMD, LTO and generated sources.
PACKAGES = """
    brotli bzip2 cjpeg cmark dos2unix f2c figlet gifsicle gperf gzip
    jq lua lz4 m4 minigzip patch tree xxhsum xz yacc
""".split()


class WithReplay(unittest.TestCase):
    store = "set"

    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        places = {"ASSIZE_HOME": KEPT / self.store, "ASSIZE_CACHE": KEPT / "set", "XDG_CONFIG_HOME": self.work}
        variables = {name: str(path) for name, path in places.items()}
        self.enterContext(mock.patch.dict(os.environ, variables))

    def assert_confirmed(self, replay, *package):
        replay.steps.clear()
        replay.scripts.clear()

        self.assertEqual(replay.differences(*package), [])
        self.assertEqual(replay.scripts, [])
        self.assertTrue(replay.steps["clang"] and replay.steps["wasm-ld"], replay.steps)
        print(f"{package[-1]}: equal after {replay.steps['clang']} compilations and {replay.steps['wasm-ld']} links")


class Tampering(Replay):
    """Changes one letter in an object, as a dishonest compiler could."""

    def keep(self, directory):
        for file in directory.glob("hello.o"):
            file.write_bytes(file.read_bytes().replace(b"hello from", b"hallo from"))
        return super().keep(directory)


class Packages(WithReplay):
    def test_compiler_is_from_another_maker(self):
        self.assertIn("conda-forge", run(CLANG / "bin/clang-22", "--version"))

    def test_modules_are_equal(self):
        replay = Replay(CLANG, self.work)
        for name in PACKAGES:
            with self.subTest(name):
                self.assert_confirmed(replay, *SET, name)

    def test_changed_object_is_caught(self):
        self.assert_confirmed(Replay(CLANG, self.work / "honest"), *SET, "hello")
        self.assertEqual(Tampering(CLANG, self.work / "false").differences(*SET, "hello"), ["bin/hello.wasm"])


class Stage0(WithReplay):
    store = "rust/home"

    def test_committed_tools_are_equal(self):
        replay = Replay(CLANG, self.work)
        project = ["--file", ROOT / "packages/stage0/seeds.jsonnet", "--root", ROOT / "packages"]
        tools = sorted((ROOT / "packages/stage0/seeds").iterdir())
        self.assertTrue(tools)

        for tool in tools:
            with self.subTest(tool.stem):
                assize("build", *project, tool.stem, "--output", self.work / tool.stem)
                self.assertTrue((self.work / tool.stem / "bin" / tool.name).read_bytes() == tool.read_bytes())
                self.assert_confirmed(replay, *project, tool.stem)


class Compiler(WithReplay):
    def test_both_makers_build_the_same_clang(self):
        # This replay takes most of an hour, so its results are kept.
        self.assert_confirmed(Replay(CLANG, KEPT / "second-clang" / CLANG.name), *SET, "llvm")


unittest.main()
