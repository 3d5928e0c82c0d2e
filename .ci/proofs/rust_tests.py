"""Divides the workspace's tests among the claims, and runs those of one."""

import json
import re
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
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
# Maximum number of suites that the first tier runs at once. The second one uses the cores while the tests of the
# first wait for nodes, servers and disks. More would slow every test, and bring some near their timeouts.
PARALLEL_SUITES_MAX = 2
# These suites test time limits of a few seconds, so no other suite runs beside them.
TIMED_SUITES = {"cli/hostile", "eval/hostile_jsonnet"}


@dataclass
class Suite:
    """Tests that run in one process: a whole test program, or one module of a program `tests/FOLDER/main.rs`."""

    # `CRATE/TEST` or `CRATE/lib`.
    program: str
    # The option with which Cargo compiles the program.
    option: str
    # `MODULE::`, or nothing for a whole program.
    prefix: str = ""


@dataclass
class Result:
    suite: str
    seconds: float
    passed: int
    failed: int


def find_suites() -> dict[str, Suite]:
    """A whole program keeps its name, and a module is called `FOLDER/MODULE`."""
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT)
    suites = {DOCS: Suite(DOCS, "--lib")}
    for crate in json.loads(metadata)["packages"]:
        for target in (target for target in crate["targets"] if target["test"]):
            [kind] = target["kind"]
            program = f"{crate['name']}/{'lib' if kind == 'lib' else target['name']}"
            option = "--lib" if kind == "lib" else f"--{kind}={target['name']}"
            source = Path(target["src_path"]).resolve()
            if source == ROOT / "tests" / target["name"] / "main.rs":
                for module in read_modules(source):
                    suites[f"{target['name']}/{module}"] = Suite(program, option, f"{module}::")
            else:
                suites[program] = Suite(program, option)
    return suites


def read_modules(source: Path) -> list[str]:
    declaration = re.compile(r"^mod (\w+);$", re.M)
    code = re.sub(r"//.*", "", source.read_text())
    # A test outside the modules would belong to no suite, and would never run.
    if declaration.sub("", code).strip():
        raise Failure(f"{source} may only have lines of the form `mod NAME;`")
    return declaration.findall(code)


def cargo(command: list[str], deadline: float | None) -> list[dict[str, Any]]:
    """Returns Cargo's messages about the executables that it has compiled."""
    with tempfile.TemporaryFile() as messages:
        if process.run([*command, "--message-format=json-render-diagnostics"], deadline, stdout=messages):
            raise Failure("the code does not compile")
        messages.seek(0)
        return [message for message in map(json.loads, messages) if message.get("executable")]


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


def select(suite: str, tests: list[str], owner: Claim | None, claims: list[Claim]) -> tuple[list[str], list[str]]:
    """Returns the tests that `owner` names with patterns, and those that it has as the rest of the suite.

    The rest belongs to the claim that names the whole suite, and otherwise to the first tier, which is `None`.
    """
    named, taken = set(), set()
    for claim in claims:
        for pattern in claim.patterns(suite):
            matches = {test for test in tests if fnmatchcase(f"{suite}::{test}", pattern)}
            if not matches:
                raise Failure(f"no test matches `{pattern}` of {claim.name}")
            taken |= matches
            named |= matches if claim is owner else set()
    return sorted(named), sorted(set(tests) - taken) if has_rest(suite, owner, claims) else []


def has_rest(suite: str, owner: Claim | None, claims: list[Claim]) -> bool:
    return suite in owner.tests if owner else not any(suite in claim.tests for claim in claims)


def plan_calls(name: str, prefix: str, command: list[str], owner: Claim | None, claims: list[Claim]) -> list[list[str]]:
    """Returns the calls of a test program that run the tests which `owner` has in the suite `name`."""
    # Programs with a harness of their own cannot list their tests, and no pattern divides them.
    if not prefix and not any(claim.patterns(name) for claim in claims):
        return [command]
    listed = subprocess.check_output([*command, "--list", "--format=terse"], text=True)
    named, rest = select(name, re.findall(rf"^{prefix}(.*): test$", listed, re.M), owner, claims)
    parts = [(["--include-ignored"], named), ([], rest)]
    return [[*command, *options, "--exact", *(prefix + test for test in tests)] for options, tests in parts if tests]


def run(owner: Claim | None, claims: list[Claim], env: dict[str, str], deadline: float | None = None) -> list[Result]:
    """Runs the tests of `owner`. Prints one line for each suite, and the whole output of those that fail."""
    suites = find_suites()
    if unknown := {entry.partition("::")[0] for claim in claims for entry in claim.tests} - suites.keys():
        raise Failure(f"tests/proofs.toml names suites that do not exist: {' '.join(unknown)}")
    if unknown := TIMED_SUITES - suites.keys():
        raise Failure(f"`TIMED_SUITES` names suites that do not exist: {' '.join(unknown)}")
    chosen = [name for name in suites if has_rest(name, owner, claims) or (owner and owner.patterns(name))]
    compiled = compile_programs(sorted({suites[name].option for name in chosen}), deadline)

    def run_suite(name: str) -> Result:
        command, directory = compiled[suites[name].program]
        calls = plan_calls(name, suites[name].prefix, command, owner, claims)
        variables = env | {"ASSIZE_TEST_STRICT": "1"}
        # Cargo runs the examples itself. With this variable, it would compile ring and all its users again.
        if name != DOCS:
            variables["CARGO_MANIFEST_DIR"] = str(directory)

        start = time.monotonic()
        with tempfile.TemporaryFile() as log:
            codes = [process.run(call, deadline, variables, directory, log, log) for call in calls]
            log.seek(0)
            return report(name, time.monotonic() - start, any(codes), log.read().decode(errors="replace"))

    # The suites of a claim share servers and persistent stores, so they run in turn.
    parallel = [] if owner else [name for name in chosen if name not in TIMED_SUITES]
    with ThreadPoolExecutor(PARALLEL_SUITES_MAX) as pool:
        results = list(pool.map(run_suite, parallel))
    return results + [run_suite(name) for name in chosen if name not in parallel]


def report(suite: str, seconds: float, has_failed: bool, output: str) -> Result:
    totals = re.findall(r"^test result: \w+\. (\d+) passed; (\d+) failed", output, re.M)
    passed = sum(int(n) for n, _ in totals) if totals else len(re.findall(r"^test .* \.\.\. ok", output, re.M))
    forgotten = [] if suite == DOCS else re.findall(r"^test (.*) \.\.\. ignored", output, re.M)
    failed = max(sum(int(n) for _, n in totals), has_failed) + len(forgotten)
    lines = [output] if has_failed else []
    lines += [f"error: `{test}` is ignored, and tests/proofs.toml lacks it" for test in forgotten]
    lines.append(f"{'FAILED' if failed else 'ok':6} {suite:26} {passed:4} tests {seconds:6.1f} s")
    print("".join(f"{line}\n" for line in lines), end="", flush=True)
    return Result(suite, seconds, passed, failed)
