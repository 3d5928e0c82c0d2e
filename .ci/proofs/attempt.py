"""Runs the tests and the command of one claim."""

import os
import shutil
import tempfile
from pathlib import Path

import process
import rust_tests
from claims import CACHE, Claim, Failure


class Tally:
    """The results of all test programs so far, and what they have skipped."""

    def __init__(self) -> None:
        self.results: list[rust_tests.Result] = []
        self.skips: list[str] = []

    def attempt(self, claim: Claim | None, claims: list[Claim], deadline: float | None = None) -> list[str]:
        """Returns the reasons for which tests have skipped a part. `None` stands for the first tier."""
        with tempfile.NamedTemporaryFile("r") as skips:
            env = (claim.env if claim else {}) | {"ASSIZE_SKIPS": skips.name, "ASSIZE_TESTS": str(CACHE)}
            process.install(claim.kits if claim else [])
            results = rust_tests.run(claim, claims, env, deadline) if not claim or claim.tests else []
            self.results += results
            skipped = sorted(set(skips.read().splitlines()))
            self.skips += skipped
            if failed := [result.suite for result in results if result.failed]:
                raise Failure(f"tests fail in {', '.join(failed)}")
            bash = ["bash", "-euo", "pipefail", "-c"]
            if claim and claim.run and (code := process.run([*bash, claim.run], deadline, env)):
                raise Failure(f"its command exits with {code}")
            return skipped

    def print_total(self) -> None:
        passed = sum(result.passed for result in self.results)
        failed = sum(result.failed for result in self.results)
        print(f"{passed} passed, {failed} failed")


def provide_assize(work: Path, deadline: float | None = None) -> None:
    """Puts a copy of `$ASSIZE` or of this checkout's executable on the PATH, so that Cargo can go on working."""
    source = os.environ.get("ASSIZE") or rust_tests.compile_assize(deadline)
    copy = work / "bin/assize"
    copy.parent.mkdir()
    shutil.copy2(source, copy)
    os.environ["ASSIZE"] = str(copy)
    os.environ["PATH"] = f"{copy.parent}{os.pathsep}{os.environ['PATH']}"
