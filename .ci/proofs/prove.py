"""Proves claims, and records the results in tests/proved.txt.

Without names, takes the claims that have changed, have failed or were never proved. After an interruption, the same
command continues the work. docs/contributing/proofs.md has the rules.
"""

import argparse
import datetime
import hashlib
import math
import subprocess
import sys
import tempfile
import textwrap
import time
from dataclasses import replace
from enum import StrEnum
from fnmatch import fnmatchcase
from itertools import zip_longest
from pathlib import Path

import package_set
import process
import table
from attempt import Tally, provide_assize
from claims import CACHE, ROOT, TWINS, Claim, Claims, Failure
from package_set import Store
from table import EMPTY, Row

TABLE = ROOT / "tests/proved.txt"
# With `--for` or `--list`, the maximum time for evaluating packages. In an empty store, some need long builds for that.
EVALUATION_SECONDS = 180
# The number of digits of a commit in the table.
COMMIT_DIGITS = 8


class State(StrEnum):
    FRESH = "fresh"
    # The last attempt of a claim without a key has succeeded.
    PASSED = "passed"
    FAILED = "failed"
    CHANGED = "changed"
    NOT_EVALUATED = "not evaluated"
    NEVER_PROVED = "never proved"


# The states that call for a proof.
DUE = [State.FAILED, State.CHANGED, State.NOT_EVALUATED, State.NEVER_PROVED]


class Prover:
    def __init__(self, deadline: float | None) -> None:
        self.deadline = deadline
        self.source = Claims()
        self.claims = self.source.all(self.store(Claim("", store="set")).names())
        self.tally = Tally()
        # The table at the start of this run, and the states that have been derived from it.
        self.rows = table.read(TABLE)
        self.states: dict[str, State] = {}
        # The result of each claim that this run has attempted.
        self.attempted: dict[str, bool] = {}

    def store(self, claim: Claim) -> Store:
        return Store(CACHE / claim.store, CACHE / claim.store, self.deadline)

    def key(self, claim: Claim, deadline: float | None) -> str:
        """The key of a twin has the recorded outputs of its packages, so those must be fresh."""
        if claim.store:
            if deadline and time.monotonic() > deadline:
                raise Failure("the time is up")
            return replace(self.store(claim), deadline=deadline).hash_inputs(claim.name)
        if claim.twin:
            rows = table.read(TABLE)
            return self.source.hash_twin(claim, [rows[package].output for package in claim.needs])
        return self.source.hash_files(claim) if claim.inputs else EMPTY

    def state(self, name: str, deadline: float | None) -> State:
        """Evaluates a package only once, although its twins ask for its state too."""
        if name not in self.states:
            self.states[name] = self.compare_with_row(self.claims[name], deadline)
        return self.states[name]

    def compare_with_row(self, claim: Claim, deadline: float | None) -> State:
        row = self.rows.get(claim.name)
        if not row:
            return State.NEVER_PROVED
        if not claim.has_key:
            return State.PASSED if row.result == "ok" else State.FAILED
        if claim.twin and (unsure := {self.state(package, deadline) for package in claim.needs} - {State.FRESH}):
            return State.NOT_EVALUATED if unsure == {State.NOT_EVALUATED} else State.CHANGED
        try:
            if self.key(claim, deadline) != row.key:
                return State.CHANGED
        except Failure:
            return State.NOT_EVALUATED
        return State.FRESH if row.result == "ok" else State.FAILED

    def cost(self, name: str, may_estimate: bool = False) -> float:
        """Returns the recorded seconds of a claim and of those that it needs."""
        if name in self.attempted:
            return 0
        row = self.rows.get(name)
        estimate = package_set.estimate(name) if may_estimate else None
        own = row.seconds if row and row.has_succeeded else math.inf if estimate is None else estimate
        return own + sum(self.cost(need, may_estimate) for need in self.claims[name].needs)

    def is_concerned(self, claim: Claim, base: str) -> bool:
        """Returns whether the changes since the commit `base` may have broken a claim."""
        paths = claim.paths + claim.inputs
        # The key of a package is more exact than any list of its files.
        if (claim.store or claim.twin) and self.states[claim.name] == State.CHANGED:
            paths = ["packages", TWINS] if claim.twin else ["packages"]
        return bool(paths and git("diff", "--name-only", base, "--", *paths))

    def in_turn(self, names: list[str], base: str) -> list[str]:
        """Puts the failed and the concerned claims first.

        CI commits no table, so the dates in it would select the same claims each time. The commit's hash shuffles
        them instead.
        """
        head = git("rev-parse", "HEAD")
        shuffled = sorted(names, key=lambda name: hashlib.sha256(f"{head}{name}".encode()).digest())

        # The few groups of tests would otherwise drown among hundreds of packages.
        groups = [name for name in shuffled if self.claims[name].group]
        others = [name for name in shuffled if name not in groups]
        turns = [name for pair in zip_longest(groups, others) for name in pair if name]

        failed = [name for name in turns if self.states[name] == State.FAILED]
        concerned = [name for name in turns if self.is_concerned(self.claims[name], base)]
        return list(dict.fromkeys(failed + concerned + turns))

    def prove(self, name: str, from_scratch: bool = False) -> bool:
        """A needed claim runs even if it is fresh, because this machine may lack its results."""
        if name in self.attempted:
            return self.attempted[name]
        claim = self.claims[name]
        try:
            if missing := next((need for need in claim.needs if not self.prove(need)), None):
                raise Failure(f"it needs {missing}")
            print(f"proving {name}", flush=True)
            row = self.attempt(claim, from_scratch)
            print(f"proved {name}: {row.seconds} s", flush=True)
            self.attempted[name] = True
        except Failure as failure:
            print(f"error: {name} is not proved: {failure}", flush=True)
            self.attempted[name] = False
        return self.attempted[name]

    def record_built(self, names: list[str], home: Path) -> bool:
        """Proves the packages that another run has built in the store `home`, which therefore has their compilers."""
        built = []
        for name in names:
            if self.claims[name].store and Store(home, home, self.deadline).has_built(name):
                self.claims[name] = replace(self.claims[name], store=str(home), needs=[])
                built.append(name)

        print(f"the store has built {len(built)} of {len(names)} claims", flush=True)
        results = [self.prove(name) for name in built]
        return all(results)

    def attempt(self, claim: Claim, from_scratch: bool) -> Row:
        """Records a success. Records a failure too, unless the claim has a key that differs from its row's."""
        old = table.read(TABLE).get(claim.name, Row(claim.name, "failed"))
        key = self.key(claim, self.deadline)
        try:
            key_after, output, seconds = self.build(claim, from_scratch) if claim.store else self.execute(claim)
            if old.key == key == key_after and output != old.output:
                raise Failure(f"the same inputs give {output}, but have given {old.output}")
        except Failure:
            if not claim.has_key or key == old.key:
                table.write(TABLE, replace(old, result="failed"))
            raise
        commit = git("rev-parse", "HEAD")[:COMMIT_DIGITS]
        today = datetime.datetime.now(datetime.UTC).date().isoformat()
        # A proof is faster when it finds results in the caches, but the next machine may have none.
        seconds = max(math.ceil(seconds), old.seconds)
        # After an edit during the run, the date and the cost hold, but for no known key.
        row = Row(claim.name, "ok", today, commit, seconds, key if key_after == key else "unknown", output)
        table.write(TABLE, row)
        if key_after != key:
            raise Failure("its inputs have changed meanwhile")
        return row

    def build(self, claim: Claim, from_scratch: bool) -> tuple[str, str, float]:
        # An empty store would lack the compilers that a package needs.
        if not from_scratch or claim.needs:
            return self.store(claim).build(claim.name)
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as empty:
            return replace(self.store(claim), home=Path(empty)).build(claim.name)

    def execute(self, claim: Claim) -> tuple[str, str, float]:
        start = time.monotonic()
        if skips := self.tally.attempt(claim, self.source.written, self.deadline):
            raise Failure(f"tests are skipped: {'; '.join(skips)}")
        return self.key(claim, self.deadline), EMPTY, time.monotonic() - start


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True)


def matches(name: str, patterns: list[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def print_states(states: dict[str, State]) -> None:
    dates = {name: row.date for name, row in table.read(TABLE).items() if row.has_succeeded}
    names = {state: [name for name in sorted(states) if states[name] == state] for state in State}
    for state in DUE:
        if dated := [f"{name}@{dates[name]}" if name in dates else name for name in names[state]]:
            text = f"{state} ({len(dated)}): {' '.join(dated)}"
            print(textwrap.fill(text, 120, subsequent_indent="  ", break_on_hyphens=False))
    for patterns, reason in table.reasons(TABLE):
        if any(matches(name, patterns) for state in DUE for name in names[state]):
            print(textwrap.fill(f"why {' '.join(patterns)}: {reason}", 120, subsequent_indent="  "))
    if names[State.PASSED]:
        oldest = min(names[State.PASSED], key=lambda name: dates[name])
        print(f"oldest success without a key: {oldest}@{dates[oldest]}")
    print(f"of {len(states)} claims, {len(names[State.FRESH])} are fresh and {len(names[State.PASSED])} have passed")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=".ci/prove", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME",
                        help="a claim, or a pattern like 'go/*'; it runs unless it is fresh")
    parser.add_argument("--list", action="store_true", help="only list the claims that need a proof")
    parser.add_argument("--again", action="store_true", help="also repeat all others, and packages in an empty store")
    parser.add_argument("--since", metavar="COMMIT",
                        help="like --again, but begin with the claims that the changes since this commit concern")
    parser.add_argument("--except", dest="excepted", action="append", default=[], metavar="NAME",
                        help="leave out a claim, or a pattern")
    parser.add_argument("--from-store", type=Path, metavar="STORE",
                        help="check and record the packages that this store has already built")
    parser.add_argument("--for", dest="budget", type=float, metavar="SECONDS",
                        help="begin only proofs whose recorded cost fits")
    parser.add_argument("--timeout", type=float, metavar="SECONDS", help="fail if a proof still runs after this time")
    options = parser.parse_args()
    if options.from_store and (options.list or options.since or options.budget is not None):
        parser.error("--from-store cannot be combined with --list, --since or --for")
    return options


def main(work: Path) -> bool:
    options = parse_options()
    start = time.monotonic()
    deadline = None if options.timeout is None else start + options.timeout
    provide_assize(work, deadline)
    prover = Prover(deadline)
    claims = prover.claims
    if unknown := [pattern for pattern in options.names if not any(fnmatchcase(name, pattern) for name in claims)]:
        raise Failure(f"no claim matches `{unknown[0]}`\nhint: tests/proofs.toml has the names, apart from packages")
    names = [name for name in claims if matches(name, options.names or ["*"]) and not matches(name, options.excepted)]
    if options.from_store:
        return prover.record_built(names, options.from_store.resolve())

    names.sort(key=lambda name: prover.cost(name, may_estimate=True))
    limit = time.monotonic() + EVALUATION_SECONDS if options.list or options.budget is not None else deadline
    states = {name: prover.state(name, limit) for name in names}

    # Nothing shows whether a claim without a key still holds, so its name is reason enough to repeat it.
    wanted = list(State) if options.again else [*DUE, State.PASSED] if options.names else DUE
    chosen = [name for name in names if states[name] in wanted]
    if options.since:
        chosen = prover.in_turn(names, options.since)

    for name in [] if options.list else chosen:
        if options.budget is None or time.monotonic() + prover.cost(name) <= start + options.budget:
            prover.prove(name, from_scratch=states[name] in (State.FRESH, State.FAILED))
            if deadline and time.monotonic() > deadline:
                break
    for name, is_proved in prover.attempted.items():
        states[name] = State.FAILED if not is_proved else State.FRESH if claims[name].has_key else State.PASSED
    print_states(states)
    if prover.tally.results:
        prover.tally.print_total()
    return options.list or State.FAILED not in states.values()


process.exit_on_signals()
try:
    with tempfile.TemporaryDirectory() as directory:
        sys.exit(0 if main(Path(directory)) else 1)
except Failure as error:
    sys.exit(f"error: {error}")
