"""Compares installed programs with their native twins, using the `assize` on the PATH.

docs/contributing/testing.md describes the tables in this directory.
"""

import argparse
import hashlib
import os
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
import time
import tomllib
from difflib import unified_diff
from pathlib import Path

import data
import sides

HERE = Path(__file__).resolve().parent
TASKS, SUITES = (tomllib.loads((HERE / name).read_text()) for name in ["tasks.toml", "suites.toml"])
KINDS = TASKS.pop("kinds")
WITHOUT_SUITE = " ".join(SUITES.pop("none").values()).split()
SECONDS_MAX = 300


def shell(script, side, directory, **variables):
    """Returns the exit code, stdout and stderr. The command under test is the first on the PATH."""
    temporary = directory.with_name("tmp")
    temporary.mkdir(exist_ok=True)
    env = {"LANG": "C.UTF-8", "TZ": "America/New_York", "HOME": directory.with_name("home"), "TMPDIR": temporary}
    # `rustc` would look for its toolchain in the new home.
    env |= {"RUSTUP_HOME": Path.home() / ".rustup"} | {k: v for k, v in os.environ.items() if k.startswith("RUSTUP_")}
    # Node.js would leave compiled modules in `TMPDIR`, where they look like files of the program.
    env["NODE_DISABLE_COMPILE_CACHE"] = "1"
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        child = subprocess.Popen(
            ["bash", "-c", f". '{HERE}/helpers.sh'\n{script}"], cwd=directory, env=env | side | variables,
            stdin=subprocess.DEVNULL, stdout=out, stderr=err, umask=0o022, start_new_session=True,
        )
        try:
            child.wait(SECONDS_MAX)
        finally:
            if child.returncode is None:
                os.killpg(child.pid, signal.SIGKILL)
        return child.returncode, *(file.seek(0) or file.read().decode(errors="backslashreplace") for file in [out, err])


def files(top):
    for path in sorted(top.rglob("*")):
        status = path.lstat()
        content = os.readlink(path) if path.is_symlink() else ""
        if stat.S_ISREG(status.st_mode):
            content = f"{status.st_nlink} {status.st_size} {hashlib.sha256(path.read_bytes()).hexdigest()[:12]}"
        yield f"{stat.filemode(status.st_mode)} {path.relative_to(top)!s} {content}"


def attempt(task, side):
    """Returns all that a user could notice, and stderr, whose words differ between versions."""
    top = work / "task"
    shutil.rmtree(top, ignore_errors=True)
    for name in ["here", "there"]:
        (top / name).mkdir(parents=True)
    code, out, err = shell("set -eo pipefail\n" + task, side, top / "here", DATA=inputs)
    shutil.rmtree(top / "home", ignore_errors=True)
    hints = [line for line in err.splitlines() if line.startswith("hint: ")]
    return [f"exit code {code}", *hints, *files(top), *out.splitlines()], err


def compare_tasks(name, ours, native):
    row = TASKS[name]
    tasks = [task for kind in row.get("kinds", []) for task in KINDS[kind]] + row.get("tasks", [])
    failures = 0
    for task in tasks:
        script = f"{row.get('before', '')}\n{task}"
        (expected, native_err), (found, err) = attempt(script, native), attempt(script, ours)
        if expected[0] != "exit code 0":
            problem = f"the twin fails: {native_err[-600:]}"
        elif found != expected:
            first = next((n for n, (a, b) in enumerate(zip(found, expected, strict=False)) if a != b), -1)
            lines = unified_diff(expected[first:][:200], found[first:][:200], "native", "installed", n=0, lineterm="")
            problem = "\n".join([ascii(line)[1:-1][:200] for line in lines][2:12] + [err[-600:]])
        else:
            continue
        failures += 1
        print(f"{name}: {task.strip()[:200]}\n{problem}", flush=True)
    print(f"{name}: {len(tasks) - failures} of {len(tasks)} tasks agree", flush=True)
    return failures == 0


def run_suite(name, ours, native):
    suite = SUITES[name]
    directory = sides.source(name, suite, work) / suite["directory"]
    for pattern in ["*.sh", "*/*.sh", *suite.get("executables", [])]:
        for path in directory.glob(pattern):
            path.chmod(0o755)
    code, out, err = shell(suite["list"], native, directory)
    assert code == 0 and out.split(), f"{name} has no tests: {err}"
    known = {test for tests in suite.get("known", {}).values() for test in tests.split()}
    passed, failed, surprises = 0, 0, []
    for test in out.split():
        code, *texts = shell(suite["run"], ours, directory, TEST=test)
        if code == 0:
            passed += 1
            surprises += [f"{test} passes, but is listed as known"] * (test in known)
        # The twin may be another version, or lack something on this machine.
        elif test in known or suite.get("all") or shell(suite["run"], native, directory, TEST=test)[0] == 0:
            failed += 1
            surprises += [f"{test} exits with {code}: {''.join(texts)[-options.tail:]}"] * (test not in known)
    print(*surprises, f"{name}: passes {passed} upstream tests; {failed} more pass natively", sep="\n", flush=True)
    return passed > 0 and not surprises


parser = argparse.ArgumentParser(prog="twins", description=__doc__)
parser.add_argument("names", nargs="*", help="[default: all of one store; each day begins with another]")
parser.add_argument("--store", choices=sides.STORES, default="set", help="the store whose programs are compared")
parser.add_argument("--only", choices=["tasks", "suites"])
parser.add_argument("--tail", type=int, default=1000, help="the number of characters to show of a failed test")
options = parser.parse_args()
listed = [*SUITES, *WITHOUT_SUITE]
if unclear := [name for name in TASKS if listed.count(name) != 1]:
    sys.exit(f"these need either a suite or one reason under `none` in suites.toml: {' '.join(unclear)}")
if unknown := [name for name in listed if name not in TASKS]:
    sys.exit(f"these are in suites.toml, but not in tasks.toml: {' '.join(unknown)}")
names = [name for name, row in TASKS.items() if row.get("store", "set") == options.store]
first = int(time.time() // 86400) * 7 % len(names)
wrong = []
# `timeout` must end the current task too.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
signal.signal(signal.SIGINT, signal.default_int_handler)
with tempfile.TemporaryDirectory() as name:
    work = Path(name).resolve()
    inputs = data.make(work / "data")
    for name in options.names or names[first:] + names[:first]:
        pair = sides.both(name, TASKS[name], work)
        if options.only != "suites" and not compare_tasks(name, *pair):
            wrong.append(name)
        if options.only != "tasks" and name in SUITES and not run_suite(name, *pair):
            wrong.append(name)
        # A later timeout would hide the failure.
        if wrong and not options.names:
            break
sys.exit(f"these differ from their twins: {' '.join(wrong)}" if wrong else 0)
