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
from claims import Claim, Claims, Failure  # noqa: E402

CLAIMS = """
twins = {}
stores.set = { directory = "set", packages = [] }
proofs."x/small" = { run = "echo small >>../log; bash ../small", inputs = ["a"] }
proofs."x/large" = { run = "echo large >>../log; bash ../large", inputs = ["b"], needs = ["x/small"] }
proofs."x/group" = { run = "echo group >>../log", group = true }
proofs."x/other-group" = { run = "echo other-group >>../log", group = true }
proofs."x/plain" = { run = "echo plain >>../log; bash ../plain", paths = ["c"] }
"""
TASKS = "tests/packages/twins/tasks.toml"
SUITES = "tests/packages/twins/suites.toml"
COMMIT = "git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -m a"
COLUMNS = ["name", "result", "date", "commit", "seconds", "key", "output"]
SET = """
local assize = import 'assize.libsonnet';
local tools = assize.tools(assize.source('files.wasm') { prebuilt:: 'Copied from the seeds' }, null);
{ [it]: tools.write({ name: it, file: 'text', text: (import 'texts.json')[it] }) for it in ['one', 'two'] }
"""


class Prove(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.top / "root"
        shutil.copytree(ROOT / ".ci", self.root / ".ci")
        empty = ["tests/proved.txt", TASKS, SUITES, "a", "b", "../small", "../large", "../plain"]
        self.write(dict.fromkeys(empty, "") | {
            "tests/proofs.toml": CLAIMS, "packages/build.jsonnet": SET, "packages/costs.json": "{}",
            "packages/texts.json": '{"one": "1", "two": "2"}',
            "tests/packages/twins/__main__.py": "print('twin', file=open('../log', 'a'))",
        })
        shutil.copy(ROOT / "packages/stage0/seeds/files.wasm", self.root / "packages")
        subprocess.run(f"git init -q && {COMMIT}", shell=True, cwd=self.root, check=True)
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
        rows = [dict(zip(COLUMNS, line.split(), strict=True)) for line in lines if not line.startswith("#")]
        return {row["name"]: row for row in rows}

    def edit(self, name, **cells):
        rows = self.rows()
        rows[name] |= cells
        self.write({"tests/proved.txt": "\n".join(" ".join(row.values()) for row in rows.values())})

    def test_only_changed_claims_run_again(self):
        self.assertIn("never proved (7): one two x/group x/large", self.prove("--list"))
        self.assertIn("of 7 claims, 4 are fresh and 3 have passed", self.prove())
        self.assertNotIn("proving", self.prove())
        self.write({"b": "new", "packages/texts.json": '{"one": "new", "two": "2"}'})
        self.assertRegex(self.prove("--list"), r"changed \(2\): one@\d{4}-\d\d-\d\d x/large@")
        before = self.rows()
        self.assertNotIn("proving two", self.prove())
        self.assertEqual(self.ran, ["small", "large"])
        self.assertNotEqual(self.rows()["one"]["output"], before["one"]["output"])
        self.assertIn("no claim matches `y/*`", self.prove("y/*", code=1))

    def test_named_claim_runs_unless_it_is_fresh(self):
        self.prove("x/*")
        self.prove("x/small", "x/plain")
        self.assertEqual(self.ran, ["plain"])
        self.assertEqual(self.rows()["x/plain"]["key"], "-")

    def test_twin_changes_only_with_its_tasks_and_its_package(self):
        tasks = "kinds = { used = ['a'], unused = ['b'] }\none = { twin = 'apt one', kinds = ['used'], tasks = ['c'] }"
        self.write({TASKS: tasks})
        self.prove("twins/one")
        for files, is_fresh in [
            ({"cli/main.rs": "// A comment."}, True),
            ({TASKS: tasks.replace("'b'", "'new'") + "\ntwo = { twin = 'apt two' }"}, True),
            ({TASKS: tasks.replace("'a'", "'new'")}, False),
            ({TASKS: tasks.replace("'c'", "'new'")}, False),
            ({TASKS: tasks, SUITES: "one.run = 'new'"}, False),
            ({SUITES: "two.run = 'new'"}, True),
            ({"packages/texts.json": '{"one": "new", "two": "2"}'}, False),
        ]:
            self.write(files)
            self.assertIn("1 are fresh" if is_fresh else "changed (1)", self.prove("twins/one", "--list"), files)
        self.prove("one")
        self.assertIn("proved twins/one", self.prove("twins/one"))
        self.assertEqual(self.ran, ["twin"])

    def test_reason_is_kept_and_shown_until_its_claims_are_proved(self):
        self.write({"tests/proved.txt": "# why x/l* x/group: needs: a Mac\n"})
        self.assertNotIn("Mac", self.prove("x/small"))
        self.assertRegex(self.prove("x/*", "--list"), r"never proved \(4\).*\nwhy x/l\* x/group: needs: a Mac\nof 5")
        self.assertNotIn("Mac", self.prove("x/*"))

    def test_failure_is_never_fresh(self):
        self.prove("x/*")
        self.write({"../small": "false"})
        self.assertIn("x/large is not proved: it needs x/small", self.prove("x/*", "--again", code=1))
        self.assertIn("failed (1): x/small@", self.prove("x/*", "--list"))
        self.edit("x/small", seconds="9999")
        self.prove("x/*", "--for", "60", code=1)
        self.write({"../small": ""})
        self.assertIn("2 are fresh and 3 have passed", self.prove("x/*"))

    def test_failure_without_a_key_stays_until_a_success(self):
        self.write({"../plain": "false"})
        self.prove("x/plain", code=1)
        self.assertIn("failed (1): x/plain\n", self.prove("x/plain", "--for", "600", code=1))
        self.assertEqual(self.ran, [])
        self.write({"../plain": ""})
        self.prove("x/plain")
        self.edit("x/plain", date="2000-01-01", seconds="700")
        self.write({"../plain": "false"})
        self.prove("x/plain", code=1)
        self.write({"../plain": "", "a": "new"})
        self.assertIn("failed (1): x/plain@2000-01-01", self.prove("--again", "--for", "600", code=1))
        self.prove()
        self.assertEqual(self.rows()["x/plain"]["result"], "ok")

    def test_other_output_of_the_same_inputs_stays_a_failure(self):
        self.prove("one")
        self.edit("one", output="nar:other")
        for again in [["--again"], []]:
            self.assertIn("but have given nar:other", self.prove("one", *again, code=1))

    def test_changed_inputs_during_a_proof_are_not_fresh(self):
        self.write({"../small": "echo new >a"})
        self.assertIn("changed meanwhile", self.prove("x/small", code=1))
        for text in ["", "new\n"]:
            self.write({"a": text})
            self.assertIn("changed (1)", self.prove("x/small", "--list"))

    def test_budget_takes_only_proofs_that_fit(self):
        self.assertIn("never proved (5)", self.prove("x/*", "--for", "600"))
        self.assertEqual(self.ran, [])
        self.prove("x/*")
        # The cost of a claim includes the claims that it needs, and a quick run does not lower it.
        self.edit("x/small", seconds="700")
        self.edit("x/other-group", seconds="700")
        self.edit("x/group", seconds="500")
        self.write({"b": "new"})
        self.assertIn("changed (1): x/large", self.prove("x/*", "--again", "--for", "600"))
        self.assertEqual((self.ran, self.rows()["x/group"]["seconds"]), (["plain", "group"], "500"))

    def test_changed_paths_go_first_and_each_commit_shuffles_the_rest(self):
        subprocess.run(f"git add a b && {COMMIT}", shell=True, cwd=self.root, check=True)
        orders = set()
        for number in range(40):
            self.write({"c": str(number)})
            subprocess.run(f"git add c && {COMMIT}", shell=True, cwd=self.root, check=True)
            self.prove("x/*", "--since", "HEAD~", "--except", "x/large")
            self.assertCountEqual(self.ran, ["plain", "group", "other-group", "small"])
            orders.add(" ".join(self.ran[:2]))
            if len(orders) > 1:
                break
        self.assertEqual(orders, {"plain group", "plain other-group"})

        self.write({"a": "new"})
        self.prove("x/*", "--since", "HEAD", "--except", "x/large")
        self.assertRegex(" ".join(self.ran), "^small (other-)?group ")

    def test_package_from_another_store_is_recorded_and_no_other_is_built(self):
        member = self.top / "member"
        subprocess.run(["assize", "--home", member, "build", "-f", "packages", "one"], cwd=self.root,
                       env=self.env | {"XDG_CONFIG_HOME": str(self.top)}, capture_output=True, check=True)
        self.prove("--from-store", member)
        self.assertEqual((list(self.rows()), self.ran), (["one"], []))
        self.assertIn("1 are fresh", self.prove("--list"))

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
    def test_each_path_of_a_claim_exists(self):
        paths = [path for claim in Claims().written for path in claim.paths]
        subprocess.run(["git", "ls-files", "--error-unmatch", *paths], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)

    def test_each_test_has_one_owner(self):
        whole, part = Claim("whole", tests=["a/b"]), Claim("part", tests=["a/b::x*", "a/c::y"])
        tests = ["x1", "x2", "y"]
        for suite, expected in {
            "a/b": [([], []), ([], ["y"]), (["x1", "x2"], [])],
            "a/c": [([], ["x1", "x2"]), ([], []), (["y"], [])],
        }.items():
            found = [rust_tests.select(suite, tests, owner, [whole, part]) for owner in [None, whole, part]]
            self.assertEqual(found, expected)
        self.assertRaises(Failure, rust_tests.select, "a/b", ["y"], None, [part])

    def test_module_runs_only_its_tests_and_no_ignored_ones(self):
        program = ["sh", "-c", "printf '%s: test\\n' b::fast b::slow bb::other c::b::other"]
        whole = Claim("whole", tests=["a/b"])
        part = Claim("part", tests=["a/b::slow"])
        for owner, options in [(whole, ["--exact", "b::fast"]), (part, ["--include-ignored", "--exact", "b::slow"])]:
            self.assertEqual(rust_tests.plan_calls("a/b", "b::", program, owner, [whole, part]), [program + options])

    def test_test_outside_the_modules_is_refused(self):
        source = Path(self.enterContext(tempfile.TemporaryDirectory()), "main.rs")
        source.write_text("//! Tests.\n\nmod a;\nmod b;\n")
        self.assertEqual(rust_tests.read_modules(source), ["a", "b"])
        source.write_text("mod a;\n#[test]\nfn lost() {}\n")
        self.assertRaises(Failure, rust_tests.read_modules, source)

    def test_ignored_test_without_a_claim_fails(self):
        output = "test a ... ignored, needs b\ntest result: ok. 2 passed; 0 failed; 1 ignored\n"
        result = rust_tests.report("example/forgotten", 0, False, output)
        self.assertEqual((result.passed, result.failed), (2, 1))


unittest.main(buffer=True)
