"""Divides the workspace's tests among the claims, and runs those of one."""

import json
import re
import subprocess
import tempfile
import time
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import process
from claims import ROOT, Claim, Failure

# With `--workspace`, all crates keep the features of `cargo run -p cli`, so none is compiled again.
CARGO_TEST = ["cargo", "test", "--locked", "--workspace"]
# The examples in the doc comments of all crates.
DOCS = "workspace/docs"


@dataclass
class Result:
    program: str
    seconds: float
    passed: int
    failed: int


def programs() -> dict[str, str]:
    """Returns the option with which Cargo compiles each test program. Its name is `CRATE/TEST` or `CRATE/lib`."""
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT)
    found = {DOCS: "--lib"}
    for crate in json.loads(metadata)["packages"]:
        for target in filter(lambda it: it["test"], crate["targets"]):
            [kind] = target["kind"]
            name = f"{crate['name']}/{'lib' if kind == 'lib' else target['name']}"
            found[name] = "--lib" if kind == "lib" else f"--{kind}={target['name']}"
    return found


def cargo(command: list[str], deadline: float | None) -> list[dict[str, Any]]:
    """Returns Cargo's messages about the executables that it has compiled."""
    with tempfile.TemporaryFile() as messages:
        if process.run([*command, "--message-format=json-render-diagnostics"], deadline, stdout=messages):
            raise Failure("the code does not compile")
        messages.seek(0)
        return [it for it in map(json.loads, messages) if it.get("executable")]


def compile_assize(deadline: float | None) -> str:
    return str(cargo(["cargo", "build", "--locked", "-p", "cli"], deadline)[0]["executable"])


def compile_programs(options: list[str], deadline: float | None) -> dict[str, tuple[list[str], Path]]:
    """Returns the command and the directory of each program."""
    compiled = {DOCS: ([*CARGO_TEST, "--doc", "--no-fail-fast"], ROOT)}
    for message in cargo([*CARGO_TEST, "--no-run", *options], deadline):
        if message["profile"]["test"]:
            # The id ends with `/NAME#VERSION`, or with `#NAME@VERSION`.
            crate = re.split("[/#@]", message["package_id"])[-2]
            target = "lib" if message["target"]["kind"] == ["lib"] else message["target"]["name"]
            compiled[f"{crate}/{target}"] = [message["executable"]], Path(message["manifest_path"]).parent
    return compiled


def select(program: str, tests: list[str], owner: Claim | None, claims: list[Claim]) -> tuple[list[str], list[str]]:
    """Returns the tests that `owner` names with patterns, and those that it has as the rest of the program.

    The rest belongs to the claim that names the whole program, and otherwise to the first tier, which is `None`.
    """
    named, taken = set(), set()
    for claim in claims:
        for pattern in (it for it in claim.tests if it.startswith(f"{program}::")):
            matches = {it for it in tests if fnmatchcase(f"{program}::{it}", pattern)}
            if not matches:
                raise Failure(f"no test matches `{pattern}` of {claim.name}")
            taken |= matches
            named |= matches if claim is owner else set()
    return sorted(named), sorted(set(tests) - taken) * has_rest(program, owner, claims)


def has_rest(program: str, owner: Claim | None, claims: list[Claim]) -> bool:
    return program in owner.tests if owner else not any(program in it.tests for it in claims)


def run(owner: Claim | None, claims: list[Claim], env: dict[str, str], deadline: float | None = None) -> list[Result]:
    """Runs the tests of `owner`. Prints one line for each program, and the whole output of those that fail."""
    known = programs()
    if unknown := {it.partition("::")[0] for claim in claims for it in claim.tests} - known.keys():
        raise Failure(f"tests/proofs.toml names test programs that do not exist: {' '.join(unknown)}")
    named = {it.partition("::")[0] for it in owner.tests} if owner else set()
    chosen = [it for it in known if it in named or has_rest(it, owner, claims)]
    compiled = compile_programs(sorted({known[it] for it in chosen}), deadline)

    def run_program(program: str) -> Result:
        command, directory = compiled[program]
        calls = [command]
        # Programs with a harness of their own cannot list their tests, and no pattern divides them.
        if any(it.startswith(f"{program}::") for claim in claims for it in claim.tests):
            listed = subprocess.check_output([*command, "--list", "--format=terse"], text=True)
            own, rest = select(program, re.findall(r"^(.*): test$", listed, re.M), owner, claims)
            calls = [[*command, "--include-ignored", "--exact", *own]] * bool(own)
            calls += [[*command, "--exact", *rest]] * bool(rest)
        variables = env | {"CARGO_MANIFEST_DIR": str(directory), "ASSIZE_TEST_STRICT": "1"}
        start = time.monotonic()
        with tempfile.TemporaryFile() as log:
            codes = [process.run(it, deadline, variables, directory, log, log) for it in calls]
            log.seek(0)
            return report(program, time.monotonic() - start, any(codes), log.read().decode(errors="replace"))

    return list(map(run_program, chosen))


def report(program: str, seconds: float, has_failed: bool, output: str) -> Result:
    totals = re.findall(r"^test result: \w+\. (\d+) passed; (\d+) failed", output, re.M)
    passed = sum(int(it) for it, _ in totals) if totals else len(re.findall(r"^test .* \.\.\. ok", output, re.M))
    forgotten = re.findall(r"^test (.*) \.\.\. ignored", output, re.M) * (program != DOCS)
    failed = max(sum(int(it) for _, it in totals), has_failed) + len(forgotten)
    lines = [output] * has_failed + [f"error: `{it}` is ignored, and tests/proofs.toml lacks it" for it in forgotten]
    lines.append(f"{'FAILED' if failed else 'ok':6} {program:26} {passed:4} tests {seconds:6.1f} s")
    print("\n".join(lines), flush=True)
    return Result(program, seconds, passed, failed)
