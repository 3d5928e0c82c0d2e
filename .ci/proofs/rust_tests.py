"""Finds, compiles and runs the Rust tests of the first tier or of a check.

A test belongs to the check whose command is the reason of its attribute `ignore`, and otherwise to the first tier.
"""

import json
import re
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import logs
import process
from checks import ROOT, Check, Failure
from logs import Result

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

    # A whole program keeps its name, and a module is called `FOLDER/MODULE`.
    name: str
    # `CRATE/TEST`, `CRATE/lib` or `CRATE/bin`.
    program: str
    # The option with which Cargo compiles the program.
    option: str
    # The directory of the suite's modules. A file of the same name belongs to the suite too.
    source: Path
    # `MODULE::`, or nothing for a whole program.
    prefix: str = ""

    def has_file(self, file: Path) -> bool:
        return file.with_suffix("").is_relative_to(self.source)


@dataclass
class Program:
    executable: str
    # The directory of the program's crate.
    directory: Path


@dataclass
class Call:
    """A command that runs some tests of a suite."""

    suite: str
    command: list[str]
    directory: Path

    def run(self, env: dict[str, str], deadline: float | None) -> Result:
        variables = env | {"ASSIZE_TEST_STRICT": "1", "CARGO_MANIFEST_DIR": str(self.directory)}
        return logs.run(self.suite, self.command, deadline, variables, self.directory)


def name_program(crate: str, target: dict[str, Any]) -> str:
    """An executable and a test program can have the same name, so only test programs keep theirs."""
    [kind] = target["kind"]
    return f"{crate}/{target['name'] if kind == 'test' else kind}"


def find_suites() -> list[Suite]:
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT)
    suites = []
    for crate in json.loads(metadata)["packages"]:
        for target in (target for target in crate["targets"] if target["test"]):
            [kind] = target["kind"]
            program = name_program(crate["name"], target)
            option = "--lib" if kind == "lib" else f"--{kind}={target['name']}"
            root = Path(target["src_path"]).resolve()
            source = root.parent if root.stem in ("lib", "main") else root.with_suffix("")
            if source == ROOT / "tests" / target["name"]:
                suites += [Suite(f"{target['name']}/{module}", program, option, source / module, f"{module}::")
                           for module in read_modules(root)]
            else:
                suites.append(Suite(program, program, option, source))
    return suites


def read_modules(source: Path) -> list[str]:
    declaration = re.compile(r"^mod (\w+);$", re.M)
    code = re.sub(r"//.*", "", source.read_text())
    # A test outside the modules would belong to no suite, and would never run.
    if declaration.sub("", code).strip():
        raise Failure(f"{source} may only have lines of the form `mod NAME;`")
    return declaration.findall(code)


def find_suites_of(check: Check) -> list[Suite]:
    """Searches the sources, so that the other programs need not be compiled."""
    search = ["git", "grep", "--untracked", "-lzF", f'"{check.reason}"', "--", "*.rs"]
    found = subprocess.run(search, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if found.returncode > 1:
        raise Failure("Git cannot search the sources")

    files = [ROOT / name for name in found.stdout.split("\0") if name]
    suites = find_suites() if files else []
    if lost := [file for file in files if not any(suite.has_file(file) for suite in suites)]:
        raise Failure(f"{lost[0]} has tests of {check.name}, but belongs to no suite")
    return [suite for suite in suites if any(map(suite.has_file, files))]


def cargo(command: list[str], deadline: float | None) -> list[dict[str, Any]]:
    """Returns Cargo's messages about the executables that it has compiled."""
    with tempfile.TemporaryFile() as messages:
        if process.run([*command, "--message-format=json-render-diagnostics"], deadline, stdout=messages):
            raise Failure("the code does not compile")
        messages.seek(0)
        return [message for message in map(json.loads, messages) if message.get("executable")]


def compile_assize(deadline: float | None) -> str:
    return str(cargo(["cargo", "build", "--locked", "-p", "cli"], deadline)[0]["executable"])


def compile_programs(suites: list[Suite], deadline: float | None) -> dict[str, Program]:
    options = sorted({suite.option for suite in suites})
    programs = {}
    for message in cargo([*CARGO_TEST, "--no-run", *options], deadline) if options else []:
        if message["profile"]["test"]:
            # The id ends with `/NAME#VERSION`, or with `#NAME@VERSION`.
            crate = re.split("[/#@]", message["package_id"])[-2]
            directory = Path(message["manifest_path"]).parent
            programs[name_program(crate, message["target"])] = Program(message["executable"], directory)
    return programs


def list_tests(executable: str, prefix: str, *options: str) -> list[str]:
    listed = subprocess.check_output([executable, "--list", "--format=terse", *options], text=True)
    return re.findall(rf"^({prefix}.*): test$", listed, re.M)


def list_ignored(executable: str, prefix: str, reason: str) -> list[str]:
    """Returns the tests that are ignored for this reason. Only a run that passes over them prints the reasons."""
    ignored = list_tests(executable, prefix, "--ignored")
    if not ignored:
        return []

    reader = logs.Reader()
    reader.feed(subprocess.check_output([executable, "--exact", *ignored], text=True), 0)
    return [test.name for test in reader.tests if test.reason == reason]


def plan(checks: list[Check], deadline: float | None) -> dict[str, list[Call]]:
    """Compiles the tests of several checks in one step, and returns the calls of each check."""
    suites = {check.name: find_suites_of(check) for check in checks}
    programs = compile_programs([suite for own in suites.values() for suite in own], deadline)

    calls: dict[str, list[Call]] = {check.name: [] for check in checks}
    for check in checks:
        for suite in suites[check.name]:
            program = programs[suite.program]
            if tests := list_ignored(program.executable, suite.prefix, check.reason):
                command = [program.executable, "--ignored", "--exact", *tests]
                calls[check.name].append(Call(suite.name, command, program.directory))
    return calls


def run_first_tier(checks: list[Check], env: dict[str, str]) -> list[Result]:
    """Runs the same tests as `cargo test --workspace`, but several suites at once."""
    suites = find_suites()
    if unknown := TIMED_SUITES - {suite.name for suite in suites}:
        raise Failure(f"`TIMED_SUITES` names suites that do not exist: {' '.join(unknown)}")
    programs = compile_programs(suites, None)

    def run_examples() -> Result:
        result = logs.run(DOCS, [*CARGO_TEST, "--doc", "--no-fail-fast"], None, env)
        result.print()
        return result

    def run_suite(suite: Suite) -> Result:
        program = programs[suite.program]
        selection = ["--exact", suite.prefix, *list_tests(program.executable, suite.prefix)] if suite.prefix else []
        result = Call(suite.name, [program.executable, *selection], program.directory).run(env, None)
        refuse_forgotten(result, checks)
        result.print()
        return result

    with ThreadPoolExecutor(PARALLEL_SUITES_MAX) as pool:
        examples = pool.submit(run_examples)
        results = list(pool.map(run_suite, [suite for suite in suites if suite.name not in TIMED_SUITES]))
    return [examples.result(), *results, *(run_suite(suite) for suite in suites if suite.name in TIMED_SUITES)]


def refuse_forgotten(result: Result, checks: list[Check]) -> None:
    """Turns an ignored test into a failure if no check would run it."""
    reasons = {check.reason for check in checks}
    for test in result.tests:
        if test.outcome == "ignored" and test.reason not in reasons:
            test.outcome = "forgotten"
            result.output += (f"error: `{test.name}` is ignored, but names no check of tests/proofs.toml\n"
                              'hint: write its command, as in #[ignore = "run `.ci/test tests/groups`"]\n')
