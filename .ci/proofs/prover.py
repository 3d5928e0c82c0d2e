"""Compares checks with their rows in the table, proves them, and records the results."""

import datetime
import math
import tempfile
import time
from dataclasses import replace
from enum import StrEnum
from pathlib import Path

import compilers
import groups
import package_set
import table
from attempt import Tally
from checks import CACHE, Check, Checks, Failure, git
from package_set import Store
from table import EMPTY, Row

# The number of digits of a commit in the table.
COMMIT_DIGITS = 8


class State(StrEnum):
    FRESH = "fresh"
    # The last attempt of a check without a key has succeeded.
    PASSED = "passed"
    FAILED = "failed"
    CHANGED = "changed"
    NOT_EVALUATED = "not evaluated"
    NEVER_PROVED = "never proved"


# The states that call for a proof.
DUE = [State.FAILED, State.CHANGED, State.NOT_EVALUATED, State.NEVER_PROVED]


class Prover:
    def __init__(self, deadline: float | None, budget_end: float | None) -> None:
        """A proof that runs at the `deadline` fails. No proof begins unless it should end before `budget_end`."""
        self.deadline = deadline
        self.budget_end = budget_end
        # A commit that is made during the run has not been compiled.
        self.commit = git("rev-parse", "HEAD")[:COMMIT_DIGITS]
        self.source = Checks()
        self.checks = self.source.all(self.store(Check("", store="set")).names())
        self.tally = Tally(deadline)
        # The table at the start of this run, and the states that have been derived from it.
        self.rows = table.read(table.PATH)
        self.states: dict[str, State] = {}
        # The result of each check that this run has attempted.
        self.attempted: dict[str, bool] = {}
        # The compilers that the stores have at their first use, by the checks that would build them.
        self.stored: dict[str, compilers.Compiler | None] = {}
        self.restored: set[str] = set()

    def store(self, check: Check) -> Store:
        return Store(CACHE / check.store, CACHE / check.store, self.deadline)

    def key(self, check: Check, deadline: float | None) -> str:
        """The key of a twin has the recorded outputs of its packages, so those must be fresh."""
        if check.store:
            if deadline and time.monotonic() > deadline:
                raise Failure("the time is up")
            return replace(self.store(check), deadline=deadline).hash_inputs(check.name)
        if check.twin:
            rows = table.read(table.PATH)
            return self.source.hash_twin(check, [rows[package].output for package in check.needs])
        return self.source.hash_files(check) if check.inputs else EMPTY

    def state(self, name: str, deadline: float | None) -> State:
        """Evaluates a package only once, although its twins ask for its state too."""
        if name not in self.states:
            self.states[name] = self.compare_with_row(self.checks[name], deadline)
        return self.states[name]

    def compare_with_row(self, check: Check, deadline: float | None) -> State:
        row = self.rows.get(check.name)
        if not row:
            return State.NEVER_PROVED
        if not check.has_key:
            return State.PASSED if row.result == "ok" else State.FAILED
        if check.twin and (unsure := {self.state(package, deadline) for package in check.needs} - {State.FRESH}):
            return State.NOT_EVALUATED if unsure == {State.NOT_EVALUATED} else State.CHANGED
        try:
            if self.key(check, deadline) != row.key:
                return State.CHANGED
        except Failure:
            return State.NOT_EVALUATED
        return State.FRESH if row.result == "ok" else State.FAILED

    def cost(self, name: str, may_estimate: bool = False) -> float:
        """Returns the recorded seconds of a check and of those that it needs."""
        if name in self.attempted:
            return 0
        row = self.rows.get(name)
        estimate = package_set.estimate(name) if may_estimate else None
        own = row.seconds if row and row.has_succeeded else math.inf if estimate is None else estimate
        needs = [need for need in self.checks[name].needs if not self.stored_compiler(need)]
        return own + sum(self.cost(need, may_estimate) for need in needs)

    def fits(self, name: str) -> bool:
        now = time.monotonic()
        if self.deadline and now > self.deadline:
            return False
        return self.budget_end is None or now + self.cost(name) <= self.budget_end

    def stored_compiler(self, name: str) -> compilers.Compiler | None:
        if name not in self.stored:
            self.stored[name] = compilers.find_in_store(self.checks[name])
        return self.stored[name]

    def provide(self, need: str) -> bool:
        """A needed check runs even if it is fresh, because this machine may lack its results.

        The exception is a compiler whose locked files are in the store. Its row then stays as it is.
        """
        compiler = self.stored_compiler(need)
        if not compiler or self.attempted.get(need):
            return self.prove(need)
        if need not in self.restored:
            compiler.restore_files()
            self.restored.add(need)
        return True

    def prove_groups(self, chosen: list[Check]) -> None:
        """Proves groups side by side, and begins them in this order."""
        fitting = groups.with_needs([group for group in chosen if self.fits(group.name)], self.checks)
        self.tally.prepare(fitting)
        groups.run(fitting, lambda group: self.fits(group.name) and self.prove(group.name))

    def prove(self, name: str, from_scratch: bool = False) -> bool:
        if name in self.attempted:
            return self.attempted[name]
        check = self.checks[name]
        try:
            if missing := next((need for need in check.needs if not self.provide(need)), None):
                raise Failure(f"it needs {missing}")
            report(f"proving {name}")
            start = time.monotonic()
            self.attempt(check, from_scratch)
            report(f"proved {name}: {time.monotonic() - start:.0f} s")
            self.attempted[name] = True
        except Failure as failure:
            report(f"error: {name} is not proved: {failure}")
            self.attempted[name] = False
        return self.attempted[name]

    def record_built(self, names: list[str], home: Path) -> bool:
        """Proves the packages that another run has built in the store `home`, which therefore has their compilers."""
        built = []
        for name in names:
            if self.checks[name].store and Store(home, home, self.deadline).has_built(name):
                self.checks[name] = replace(self.checks[name], store=str(home), needs=[])
                built.append(name)

        print(f"the store has built {len(built)} of {len(names)} checks", flush=True)
        results = [self.prove(name) for name in built]
        return all(results)

    def attempt(self, check: Check, from_scratch: bool) -> None:
        """Records a success. Records a failure too, unless the check has a key that differs from its row's."""
        old = table.read(table.PATH).get(check.name, Row(check.name, "failed"))
        key = self.key(check, self.deadline)
        start = time.monotonic()
        try:
            key_after, output, seconds = self.build(check, from_scratch) if check.store else self.execute(check)
            if old.key == key == key_after and output != old.output:
                raise Failure(f"the same inputs give {output}, but have given {old.output}")
        except Failure:
            # The first success will find this attempt's builds in the caches, so its own time would be too short.
            if not old.has_succeeded:
                old = replace(old, seconds=max(old.seconds, math.ceil(time.monotonic() - start)))
            if not check.has_key or key == old.key:
                table.write(table.PATH, replace(old, result="failed"))
            raise
        today = datetime.datetime.now(datetime.UTC).date().isoformat()
        # A proof is faster when it finds results in the caches, but the next machine may have none.
        seconds = max(math.ceil(seconds), old.seconds)
        # After an edit during the run, the date and the cost hold, but for no known key.
        row = Row(check.name, "ok", today, self.commit, seconds, key if key_after == key else "unknown", output)
        table.write(table.PATH, row)
        if key_after != key:
            raise Failure("its inputs have changed meanwhile")

    def build(self, check: Check, from_scratch: bool) -> tuple[str, str, float]:
        # An empty store would lack the compilers that a package needs.
        if not from_scratch or check.needs:
            return self.store(check).build(check.name)
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as empty:
            return replace(self.store(check), home=Path(empty)).build(check.name)

    def execute(self, check: Check) -> tuple[str, str, float]:
        start = time.monotonic()
        if skips := self.tally.attempt(check):
            raise Failure(f"tests are skipped: {'; '.join(skips)}")
        return self.key(check, self.deadline), EMPTY, time.monotonic() - start


def report(line: str) -> None:
    """Writes the line in one piece, because several threads prove groups."""
    print(f"{line}\n", end="", flush=True)
