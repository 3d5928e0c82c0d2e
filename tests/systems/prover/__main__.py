"""Tests `.ci/prove` in a repository with a few small checks. `assize` must be on the PATH."""

import fcntl
import json
import os
import re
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
import logs  # noqa: E402
import rust_tests  # noqa: E402
from checks import Check, Checks, Failure  # noqa: E402

CHECKS = """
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
            "tests/proofs.toml": CHECKS, "packages/build.jsonnet": SET, "packages/costs.json": "{}",
            "packages/texts.json": '{"one": "1", "two": "2"}',
            "tests/packages/twins/__main__.py": "print('twin', file=open('../log', 'a'))",
        })
        shutil.copy(ROOT / "packages/stage0/seeds/files.wasm", self.root / "packages")
        subprocess.run(f"git init -q && {COMMIT}", shell=True, cwd=self.root, check=True)
        self.env = os.environ | {"XDG_CACHE_HOME": str(self.top), "ASSIZE": shutil.which("assize")}
        # The log then shows the order in which the groups begin.
        self.env["ASSIZE_PARALLEL_GROUPS"] = "1"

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

    def test_only_changed_checks_run_again(self):
        self.assertIn("never proved (7): one two x/group x/large", self.prove("--list"))
        self.assertIn("of 7 checks, 4 are fresh and 3 have passed", self.prove())
        self.assertNotIn("proving", self.prove())
        self.write({"b": "new", "packages/texts.json": '{"one": "new", "two": "2"}'})
        self.assertRegex(self.prove("--list"), r"changed \(2\): one@\d{4}-\d\d-\d\d x/large@")
        before = self.rows()
        self.assertNotIn("proving two", self.prove())
        self.assertEqual(self.ran, ["small", "large"])
        self.assertNotEqual(self.rows()["one"]["output"], before["one"]["output"])
        self.assertIn("no check matches `y/*`", self.prove("y/*", code=1))

    def test_named_check_runs_unless_it_is_fresh(self):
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

    def test_reason_is_kept_and_shown_until_its_checks_are_proved(self):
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

    def test_first_success_keeps_the_cost_of_a_failed_attempt(self):
        self.write({"../plain": "sleep 4; false"})
        self.prove("x/plain", code=1)
        self.write({"../plain": ""})
        self.prove("x/plain")
        self.assertGreaterEqual(int(self.rows()["x/plain"]["seconds"]), 4)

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
        # The cost of a check includes the checks that it needs, and a quick run does not lower it.
        self.edit("x/small", seconds="700")
        self.edit("x/other-group", seconds="700")
        self.edit("x/group", seconds="500")
        self.write({"b": "new"})
        self.assertIn("changed (1): x/large", self.prove("x/*", "--again", "--for", "600"))
        self.assertEqual((self.ran, self.rows()["x/group"]["seconds"]), (["group", "plain"], "500"))

    def commit(self, files):
        self.write(files)
        subprocess.run(f"git add -A && {COMMIT}", shell=True, cwd=self.root, check=True)
        return subprocess.check_output(["git", "rev-parse", "--short=8", "HEAD"], cwd=self.root, text=True).strip()

    def test_change_to_code_runs_the_oldest_group_first_and_packages_last(self):
        self.prove()
        older, newer = self.commit({}), self.commit({})
        for file in ["store/src/lib.rs", "packages/stage0/main.rs", "Cargo.lock", "tests/network/lab/peers.py"]:
            self.commit({file: "new", "c": file, "packages/texts.json": f'{{"one": "{file}", "two": "2"}}'})
            for first, second in [("group", "other-group"), ("other-group", "group")]:
                self.edit(f"x/{first}", commit=older)
                self.edit(f"x/{second}", commit=newer)
                said = self.prove("--since", "HEAD~")
                self.assertEqual(self.ran[:2], [first, second], file)
                self.assertLess(said.index(f"proved x/{second}"), said.index("proving one"))

    def test_change_to_packages_alone_runs_them_before_the_groups(self):
        self.prove()
        self.commit({})
        self.commit({"packages/texts.json": '{"one": "new", "two": "2"}', "docs/catalogue.md": "new"})
        begun = re.findall(r"proving (\S+)", self.prove("--since", "HEAD~"))
        self.assertEqual(begun[0], "one")
        self.assertCountEqual(begun[1:3], ["x/group", "x/other-group"])

    def test_changed_paths_go_first_and_each_commit_shuffles_the_rest(self):
        self.commit({})
        firsts = set()
        for number in range(40):
            self.commit({"c": str(number), "tests/proved.txt": ""})
            self.prove("x/*", "--since", "HEAD~", "--except", "x/large")
            self.assertEqual(self.ran[2:], ["plain", "small"])
            firsts.add(self.ran[0])
            if len(firsts) > 1:
                break
        self.assertEqual(firsts, {"group", "other-group"})

    def test_groups_run_side_by_side_after_their_fixture_and_are_recorded(self):
        meet = "[ -e ../built ]; touch ../{0}; until [ -e ../{1} ]; do sleep 0.1; done"
        self.write({"tests/proofs.toml": CHECKS + f"""
            proofs."g/fixture" = {{ run = "echo fixture >>../log; sleep 1; touch ../built", group = true }}
            proofs."g/left" = {{ run = "{meet.format('left', 'right')}", group = true, needs = ["g/fixture"] }}
            proofs."g/right" = {{ run = "{meet.format('right', 'left')}", group = true, needs = ["g/fixture"] }}
            proofs."g/broken" = {{ run = ["true", "echo the cause; false"], group = true }}
        """})
        self.env["ASSIZE_PARALLEL_GROUPS"] = "2"
        said = self.prove("g/*", "--timeout", "300", code=1)

        self.assertEqual(self.ran, ["fixture"])
        results = {name: row["result"] for name, row in self.rows().items()}
        self.assertEqual(results, {"g/fixture": "ok", "g/left": "ok", "g/right": "ok", "g/broken": "failed"})
        self.assertRegex(said, r"the cause\nFAILED g/broken false")
        self.assertRegex(said, r"slowest tests:\n(.*\n)*.* s  g/fixture ")

    def test_both_commands_run_the_same_groups_and_only_prove_records_them(self):
        self.write({"tests/proofs.toml": CHECKS + """
            proofs."g/fixture" = { run = "echo fixture >>../log; bash ../plain", group = true }
            proofs."g/user" = { run = "echo user >>../log", group = true, needs = ["g/fixture"] }
        """})
        for script, code, expected in [("", 0, ["fixture", "user"]), ("false", 1, ["fixture"])]:
            self.write({"../plain": script, "../log": "", "tests/proved.txt": ""})
            done = subprocess.run([self.root / ".ci/test", "g/user"], env=self.env, capture_output=True, text=True)
            self.assertEqual((done.returncode, (self.top / "log").read_text().split()), (code, expected), done)
            self.assertEqual(self.rows(), {})

            said = self.prove("g/user", code=code)
            self.assertEqual(self.ran, expected)
            self.assertEqual(["it needs g/fixture" in text for text in (done.stderr, said)], [bool(code)] * 2)
            self.assertEqual(self.rows()["g/fixture"]["result"], "failed" if code else "ok")

    def test_compiler_is_built_only_if_the_store_lacks_a_locked_file(self):
        def assize(script):
            env = self.env | {"ASSIZE_HOME": str(self.top / "assize-tests/tools"), "XDG_CONFIG_HOME": str(self.top)}
            return subprocess.check_output(script, shell=True, cwd=self.root, env=env, text=True).split()[0]

        self.write({"cc": "compiler", "lib": "library", "tests/proofs.toml": CHECKS + """
            proofs."c/user" = { run = "cat $ASSIZE_TESTS/made/cc >>../log", needs = ["c/recipe"] }
            [proofs."c/recipe"]
            run = "mkdir -p $ASSIZE_TESTS/made; echo recipe >>../log; echo built >$ASSIZE_TESTS/made/cc"
            needs = ["x/small"]
            compiler = { locked = "locked.json", store = "tools", directory = "made" }
        """})
        locked = {name: {"archive": assize(f"assize nar hash {name}") + "+1"} for name in ["cc", "lib"]}
        self.write({"locked.json": json.dumps(locked)})

        assize("assize nar dump cc | assize store import -")
        self.prove("c/user")
        self.assertEqual(self.ran, ["small", "recipe", "built"])

        assize("assize nar dump lib | assize store import -")
        self.edit("c/recipe", seconds="9999", date="2000-01-01")
        self.prove("c/user", "--for", "600")
        self.assertEqual((self.ran, self.rows()["c/recipe"]["date"]), (["compiler"], "2000-01-01"))

        self.prove("c/recipe")
        self.assertEqual(self.ran, ["small", "recipe"])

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
    def test_each_path_of_a_check_exists(self):
        paths = [path for check in Checks().written for path in check.paths]
        subprocess.run(["git", "ls-files", "--error-unmatch", *paths], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)

    def test_each_check_has_a_command_or_tests(self):
        for check in Checks().written:
            self.assertTrue(check.commands or rust_tests.find_suites_of(check), check.name)

    def test_reason_of_an_ignored_test_chooses_its_check(self):
        group, other = Check("tests/a", group=True), Check("set/b")
        work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (work / "main.rs").write_text(f"""
            mod b {{
                #[test] fn plain() {{}}
                #[test] #[ignore = "{group.reason}"] fn slow() {{}}
                #[test] #[ignore = "{other.reason}"] fn large() {{}}
                #[test] #[ignore = "needs a tool"] fn lost() {{}}
            }}
            mod bb {{ #[test] #[ignore = "{group.reason}"] fn slow() {{}} }}""")
        subprocess.run(["rustc", "--test", "main.rs"], cwd=work, check=True)
        program = str(work / "main")

        self.assertEqual(rust_tests.list_ignored(program, "b::", group.reason), ["b::slow"])
        self.assertEqual(rust_tests.list_ignored(program, "b::", other.reason), ["b::large"])
        self.assertEqual(rust_tests.list_ignored(program, "", group.reason), ["b::slow", "bb::slow"])

        result = logs.run("example", [program], None, {})
        self.assertEqual((result.passed, result.failed), (1, 0))
        rust_tests.refuse_forgotten(result, [group, other])
        self.assertEqual((result.passed, result.failed), (1, 1))
        self.assertIn("`b::lost` is ignored", result.output)

    def test_test_outside_the_modules_is_refused(self):
        source = Path(self.enterContext(tempfile.TemporaryDirectory()), "main.rs")
        source.write_text("//! Tests.\n\nmod a;\nmod b;\n")
        self.assertEqual(rust_tests.read_modules(source), ["a", "b"])
        source.write_text("mod a;\n#[test]\nfn lost() {}\n")
        self.assertRaises(Failure, rust_tests.read_modules, source)


class Durations(unittest.TestCase):
    def durations(self, threads, *pieces):
        reader = logs.Reader()
        for now, text in pieces:
            reader.feed(text, now)
        logs.assign_durations(reader.tests, threads)
        return {test.name: test.seconds for test in reader.tests}

    def test_rust_test_begins_when_another_ends(self):
        pieces = [(2, "test b ... ok\n"), (5, "test c - should panic ... ok\ntest a has been running"),
                  (6, "\ntest d ... FAILED\n"), (70, "test a ... ok\n")]
        self.assertEqual(self.durations(2, *pieces), {"a": 70, "b": 2, "c": 3, "d": 1})

    def test_python_test_ends_with_its_outcome(self):
        pieces = [(0, "test_a (__main__.One.test_a) ... "), (3, "ok\ntest_b (two.Two.test_b)\nA summary. ... "),
                  (4, "its own output\n"), (10, "FAIL\n"), (11, "FAIL: test_b (two.Two.test_b)\nok\n")]
        self.assertEqual(self.durations(1, *pieces), {"One.test_a": 3, "Two.test_b": 7})


class Advisories(unittest.TestCase):
    ADVISORY = """```toml
[advisory]
id = "RUSTSEC-2099-0001"
package = "leaky"
date = "2099-01-01"

[versions]
patched = [">= 2.0.0"]
```

# A leak

The crate leaks.
"""

    def check(self, directory, version):
        top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / ".ci", top / "root/.ci")
        lock = f'version = 4\n[[package]]\nname = "leaky"\nversion = "{version}"\n'
        for name, text in {"db/crates/leaky/RUSTSEC-2099-0001.md": self.ADVISORY,
                           f"root/{directory}/Cargo.lock": lock}.items():
            (top / name).parent.mkdir(parents=True)
            (top / name).write_text(text)

        subprocess.run("git init -q && git add .", shell=True, cwd=top / "root", check=True)
        done = subprocess.run([top / "root/.ci/check-advisories", top / "db"], capture_output=True, text=True,
                              env=os.environ | {"CARGO_HOME": str(top / "cargo")})
        return done.returncode, "RUSTSEC-2099-0001" in done.stdout + done.stderr

    def test_advisory_fails_the_check_but_is_only_listed_for_a_package(self):
        self.assertEqual(self.check("tests/tool", "2.0.0"), (0, False))
        self.assertEqual(self.check("tests/tool", "1.0.0"), (1, True))
        self.assertEqual(self.check("packages/tool", "1.0.0"), (0, True))


class Apt(unittest.TestCase):
    """Uses the real apt, with a root directory of its own and no sources."""

    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ["etc/apt", "var/lib/apt/lists", "var/lib/dpkg", "var/cache/apt/archives", "var/log/apt"]:
            (self.top / name).mkdir(parents=True)
        (self.top / "var/lib/dpkg/status").touch()
        (self.top / "settings").write_text(f'Dir "{self.top}"; Dir::State::status "{self.top}/var/lib/dpkg/status";')

    def start(self, *arguments):
        env = os.environ | {"APT_CONFIG": str(self.top / "settings"), "LANGUAGE": "de"}
        return self.enterContext(
            subprocess.Popen([ROOT / ".ci/apt", "-qq", *arguments], env=env, stderr=subprocess.PIPE, text=True))

    def test_each_held_lock_makes_it_wait(self):
        for lock, command in [("var/lib/apt/lists/lock", "update"), ("var/lib/dpkg/lock-frontend", "install"),
                              ("var/cache/apt/archives/lock", "clean")]:
            with open(self.top / lock, "w") as held:
                fcntl.lockf(held, fcntl.LOCK_EX)
                apt = self.start(command)
                self.assertIn("waiting for another process", apt.stderr.readline(), lock)
                self.assertIsNone(apt.poll())
            self.assertEqual(apt.wait(), 0, lock)

    def test_other_failure_ends_it(self):
        apt = self.start("install", "absent")
        self.assertIn("Unable to locate package absent", apt.stderr.read())
        self.assertEqual(apt.wait(), 100)


unittest.main(buffer=True)
