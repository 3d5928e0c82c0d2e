"""Runs a test program, and learns from its output which tests have passed and how long each has taken."""

import os
import re
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

import process
from checks import ROOT

# The number of tests that a Rust program runs at once.
THREADS = int(os.environ.get("RUST_TEST_THREADS") or len(os.sched_getaffinity(0)))

RUST_OUTCOME = re.compile(r"test (.+?)(?: - should panic)? \.\.\. (ok|FAILED|ignored)(?:, (.*))?")
# With `-v`, unittest names a test when it begins. The test's own output can stand between that and the outcome.
PYTHON_NAME = re.compile(r"(test\w+) \((?:\w+\.)*(\w+)\.\1\)")
PYTHON_OUTCOME = re.compile(r"(?:^|\.\.\. )(ok|FAIL|ERROR)$")


@dataclass
class Test:
    name: str
    # `ok`, `ignored`, or a word for a failure.
    outcome: str
    # The seconds from the start of the program to the end of the test.
    end: float
    # The reason why the test is ignored.
    reason: str = ""
    seconds: float = 0


@dataclass
class Result:
    """The outcome of a suite or a command."""

    name: str
    seconds: float
    output: str
    has_failed: bool
    tests: list[Test] = field(default_factory=list)

    @property
    def passed(self) -> int:
        return sum(test.outcome == "ok" for test in self.tests)

    @property
    def failed(self) -> int:
        return max(sum(test.outcome not in ("ok", "ignored") for test in self.tests), self.has_failed)

    def print(self) -> None:
        """Prints one line, after the whole output of a failure. Other threads cannot print in between."""
        line = f"{'FAILED' if self.failed else 'ok':6} {self.name:26} {self.passed:4} tests {self.seconds:6.1f} s"
        print(f"{self.output if self.failed else ''}{line}\n", end="", flush=True)


class Reader:
    """Finds the tests in an output while it grows."""

    def __init__(self) -> None:
        self.tests: list[Test] = []
        self.unfinished_line = ""
        self.python_test = ""

    def feed(self, text: str, now: float) -> None:
        *lines, self.unfinished_line = (self.unfinished_line + text).split("\n")
        for line in lines:
            if rust := RUST_OUTCOME.match(line):
                self.tests.append(Test(rust[1], rust[2], now, rust[3] or ""))
            if name := PYTHON_NAME.match(line):
                self.python_test = f"{name[2]}.{name[1]}"
            if self.python_test and (outcome := PYTHON_OUTCOME.search(line)):
                self.tests.append(Test(self.python_test, outcome[1], now))
                self.python_test = ""


def assign_durations(tests: list[Test], threads: int) -> None:
    """Stable Rust prints no times. However, its tests begin in the order of their names, each when a thread is free.

    `tests` are in the order of their ends.
    """
    starts = [0.0] * threads + [test.end for test in tests]
    begun = sorted(tests, key=lambda test: test.name) if threads > 1 else tests
    for test, start in zip(begun, starts, strict=False):
        test.seconds = test.end - start


def run(name: str, command: list[str], deadline: float | None, env: dict[str, str], cwd: Path = ROOT) -> Result:
    reader = Reader()
    start = time.monotonic()
    # A pipe would stay open as long as any server that outlives its test.
    with tempfile.NamedTemporaryFile() as log, open(log.name, errors="replace") as growing:
        def read() -> None:
            reader.feed(growing.read(), time.monotonic() - start)

        code = process.run(command, deadline, env | {"RUST_TEST_THREADS": str(THREADS)}, cwd, log.file, log.file, read)
        read()
        output = Path(log.name).read_text(errors="replace")

    is_rust_harness = re.search(r"^test result: ", output, re.M)
    assign_durations(reader.tests, THREADS if is_rust_harness else 1)
    return Result(name, time.monotonic() - start, output, code != 0, reader.tests)
