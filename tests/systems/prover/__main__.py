"""Tests `.ci/prove` in a repository with a few small claims. `assize` must be on the PATH."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / ".ci/proofs"))
import rust_tests  # noqa: E402
from claims import Claim, Failure  # noqa: E402

CLAIMS = """
inputs = {}
twins = {}
stores.set = { directory = "set", packages = [] }
proofs."x/small" = { run = "echo small >>../log; bash ../small", inputs = ["a"] }
proofs."x/large" = { run = "echo large >>../log; bash ../large", inputs = ["b"], needs = ["x/small"] }
proofs."x/group" = { run = "echo group >>../log", inputs = ["c"], group = true }
"""
SET = """
local assize = import 'assize.libsonnet', tools = assize.tools(assize.source('files.wasm'), null);
{ [it]: tools.write({ name: it, file: 'text', text: (import 'texts.json')[it] }) for it in ['one', 'two'] }
"""


class Prove(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.top / "root"
        shutil.copytree(ROOT / ".ci", self.root / ".ci")
        self.write({"tests/proofs.toml": CLAIMS, "tests/proved.txt": "", "tests/packages/twins/tasks.toml": "", "a": "", "b": "",
                    "c": "", "packages/build.jsonnet": SET, "packages/costs.json": "{}", "../small": "", "../large": "",
                    "packages/texts.json": '{"one": "1", "two": "2"}'})
        shutil.copy(ROOT / "packages/stage0/seeds/files.wasm", self.root / "packages")
        start = "git init -q && git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -m a"
        subprocess.run(start, shell=True, cwd=self.root, check=True)
        self.env = os.environ | {"XDG_CACHE_HOME": str(self.top), "ASSIZE": shutil.which("assize")}

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def prove(self, *arguments, code=0):
        """Returns the output. `self.ran` has the commands that have run."""
        self.write({"../log": ""})
        done = subprocess.run([self.root / ".ci/prove", *arguments], env=self.env, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.ran = (self.top / "log").read_text().split()
        return done.stdout + done.stderr

    def rows(self):
        lines = (self.root / "tests/proved.txt").read_text().splitlines()
        return {it.split()[0]: it.split() for it in lines if not it.startswith("#")}

    def edit(self, name, column, value):
        rows = self.rows()
        rows[name][column] = value
        self.write({"tests/proved.txt": "\n".join(map(" ".join, rows.values()))})

    def test_only_changed_claims_run_again(self):
        self.assertIn("never proved (5): one two x/group x/large x/small", self.prove("--list"))
        self.assertIn("5 of 5 proofs are fresh", self.prove())
        self.assertNotIn("proving", self.prove())
        self.write({"b": "new", "packages/texts.json": '{"one": "new", "two": "2"}'})
        self.assertRegex(self.prove("--list"), r"changed \(2\): one@\d{4}-\d\d-\d\d x/large@")
        before = self.rows()
        self.assertNotIn("proving two", self.prove())
        self.assertEqual(self.ran, ["small", "large"])
        self.assertNotEqual(self.rows()["one"][6], before["one"][6])
        self.assertIn("no claim matches `y/*`", self.prove("y/*", code=1))

    def test_reason_is_kept_and_shown_until_its_claims_are_fresh(self):
        self.write({"tests/proved.txt": "# why x/l* x/group: needs: a Mac\n"})
        self.assertNotIn("Mac", self.prove("x/small"))
        self.assertRegex(self.prove("x/*", "--list"), r"never proved \(2\).*\nwhy x/l\* x/group: needs: a Mac\n1 of 3")
        self.assertNotIn("Mac", self.prove("x/*"))

    def test_failure_is_never_fresh(self):
        self.prove("x/*")
        self.write({"../small": "false"})
        self.assertIn("x/large is not proved: it needs x/small", self.prove("x/*", "--again", code=1))
        self.assertIn("failed (1): x/small@", self.prove("x/*", "--list"))
        self.edit("x/small", 4, "9999")
        self.prove("x/*", "--for", "60", code=1)
        self.write({"../small": ""})
        self.assertIn("3 of 3", self.prove("x/*"))

    def test_other_output_of_the_same_inputs_stays_a_failure(self):
        self.prove("one")
        self.edit("one", 6, "nar:other")
        for again in [["--again"], []]:
            self.assertIn("but have given nar:other", self.prove("one", *again, code=1))

    def test_changed_inputs_during_a_proof_are_not_fresh(self):
        self.write({"../small": "echo new >a"})
        self.assertIn("changed meanwhile", self.prove("x/small", code=1))
        for text in ["", "new\n"]:
            self.write({"a": text})
            self.assertIn("changed (1)", self.prove("x/small", "--list"))

    def test_budget_takes_groups_then_changed_then_oldest_proofs_that_fit(self):
        self.assertIn("never proved (3)", self.prove("x/*", "--for", "600"))
        self.assertEqual(self.ran, [])
        self.prove("x/*")
        self.write({"a": "new"})
        self.edit("x/large", 2, "2000-01-01")
        self.prove("x/*", "--again", "--for", "600")
        self.assertEqual(self.ran, ["small", "large", "group"])
        # The cost of a claim includes the claims that it needs, and a quick run does not lower it.
        self.edit("x/small", 4, "700")
        self.edit("x/group", 4, "500")
        self.write({"b": "new", "c": "new"})
        self.assertIn("changed (1): x/large", self.prove("x/*", "--again", "--for", "600"))
        self.assertEqual((self.ran, self.rows()["x/group"][4]), (["group"], "500"))
        self.write({"a": "newer", "c": "newer"})
        self.edit("x/small", 4, "1")
        self.prove("x/*", "--for", "600")
        self.assertEqual(self.ran, ["group", "small", "large"])

    def test_overrun_and_interruption_fail_and_end_the_command(self):
        self.write({"../large": "exec 9>../lock; flock 9; touch ../began; sleep 600 & wait"})
        child = subprocess.Popen([self.root / ".ci/prove", "x/large"], env=self.env, stdout=subprocess.DEVNULL)
        while not (self.top / "began").exists():
            self.assertIsNone(child.poll())
            time.sleep(0.1)
        child.send_signal(signal.SIGINT)
        self.assertEqual(child.wait(), 130)
        subprocess.run(["flock", "-w", "60", self.top / "lock", "true"], check=True)
        self.assertEqual(list(self.rows()), ["x/small"])
        self.assertIn("the time is up", self.prove("x/large", "--timeout", "5", code=1))
        self.assertEqual(list(self.rows()), ["x/small"])
        subprocess.run(["flock", "-w", "60", self.top / "lock", "true"], check=True)


class Tiers(unittest.TestCase):
    def test_each_test_has_one_owner(self):
        whole, part = Claim("whole", tests=["a/b"]), Claim("part", tests=["a/b::x*", "a/c::y"])
        tests = ["x1", "x2", "y"]
        for program, expected in {
            "a/b": [([], []), ([], ["y"]), (["x1", "x2"], [])],
            "a/c": [([], ["x1", "x2"]), ([], []), (["y"], [])],
        }.items():
            found = [rust_tests.select(program, tests, it, [whole, part]) for it in [None, whole, part]]
            self.assertEqual(found, expected)
        self.assertRaises(Failure, rust_tests.select, "a/b", ["y"], None, [part])

    def test_ignored_test_without_a_claim_fails(self):
        output = "test a ... ignored, needs b\ntest result: ok. 2 passed; 0 failed; 1 ignored\n"
        result = rust_tests.report("example/forgotten", 0, False, output)
        self.assertEqual((result.passed, result.failed), (2, 1))


unittest.main(buffer=True)
