"""Runs the tests and the commands of one check."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import logs
import process
import rust_tests
from checks import CACHE, Check, Failure
from logs import Result, Test

BASH = ["bash", "-euo", "pipefail", "-c"]
# The number of tests in the list of the slowest.
SLOWEST_TESTS = 15


class Tally:
    """The results of all tests so far, and what they have skipped. Several threads may attempt checks at once."""

    def __init__(self, deadline: float | None = None) -> None:
        self.deadline = deadline
        self.results: list[Result] = []
        self.skips: list[str] = []
        self.calls: dict[str, list[rust_tests.Call]] = {}

    def prepare(self, checks: list[Check]) -> None:
        """Installs the tools of checks and compiles their tests, so that neither disturbs a running test."""
        tool_sets = sorted({tool_set for check in checks for tool_set in check.tool_sets})
        try:
            process.install(tool_sets)
        except Failure as failure:
            print(f"warning: {failure}, so the checks that need them will fail", flush=True)
        self.calls |= rust_tests.plan(checks, self.deadline)

    def attempt(self, check: Check) -> list[str]:
        """Returns the reasons for which tests have skipped a part."""
        process.install(check.tool_sets)
        if check.name not in self.calls:
            self.calls |= rust_tests.plan([check], self.deadline)
        if not self.calls[check.name] and not check.commands:
            raise Failure(f'it has no command, and no test has #[ignore = "{check.reason}"]')

        skipped: list[str] = []
        with self.environment(skipped) as common:
            env = check.env | common
            results = []
            # The suites of a check share servers and stores, so they run in turn.
            for call in self.calls[check.name]:
                results.append(call.run(env, self.deadline))
                results[-1].print()

            with ThreadPoolExecutor() as pool:
                results += pool.map(lambda command: self.run_command(check, command, env), check.commands)
        self.add(results)
        return skipped

    def attempt_first_tier(self, checks: list[Check]) -> None:
        with self.environment([]) as env:
            self.add(rust_tests.run_first_tier(checks, env))

    @contextmanager
    def environment(self, skipped: list[str]) -> Iterator[dict[str, str]]:
        """Provides the variables of all tests. Afterwards, adds to `skipped` what the tests have skipped."""
        with tempfile.NamedTemporaryFile("r") as skips:
            try:
                yield {"ASSIZE_SKIPS": skips.name, "ASSIZE_TESTS": str(CACHE)}
            finally:
                skipped += sorted(set(skips.read().splitlines()))
                self.skips += skipped

    def run_command(self, check: Check, command: str, env: dict[str, str]) -> Result:
        # Any other check runs alone and can take hours, so it shows its progress.
        if not check.group:
            if code := process.run([*BASH, command], self.deadline, env):
                raise Failure(f"its command exits with {code}")
            return Result(check.name, 0, "", has_failed=False)

        name = check.name if len(check.commands) == 1 else f"{check.name} {command.split()[-1]}"
        result = logs.run(name, [*BASH, command], self.deadline, env)
        if not result.tests:
            outcome = "FAILED" if result.has_failed else "ok"
            result.tests.append(Test("(the whole command)", outcome, result.seconds, seconds=result.seconds))
        result.print()
        return result

    def add(self, results: list[Result]) -> None:
        self.results += results
        if failed := [result.name for result in results if result.failed]:
            raise Failure(f"tests fail in {', '.join(failed)}")

    def print_slowest(self) -> None:
        tests = [(test, result.name) for result in self.results for test in result.tests]
        tests.sort(key=lambda entry: -entry[0].seconds)
        if tests:
            print("\nslowest tests:")
        for test, suite in tests[:SLOWEST_TESTS]:
            print(f"  {test.seconds:5.0f} s  {suite:26} {test.name}")

    def print_total(self) -> None:
        passed = sum(result.passed for result in self.results)
        failed = sum(result.failed for result in self.results)
        if passed or failed:
            print(f"{passed} passed, {failed} failed")


def provide_assize(work: Path, deadline: float | None = None) -> None:
    """Puts a copy of `$ASSIZE` or of this checkout's executable on the PATH, so that Cargo can go on working."""
    source = os.environ.get("ASSIZE") or rust_tests.compile_assize(deadline)
    copy = work / "bin/assize"
    copy.parent.mkdir()
    shutil.copy2(source, copy)
    os.environ["ASSIZE"] = str(copy)
    os.environ["PATH"] = f"{copy.parent}{os.pathsep}{os.environ['PATH']}"
