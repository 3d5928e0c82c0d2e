"""Proves the claims that are not fresh, groups of tests and cheap ones first, and records them in tests/proved.txt.

After an interruption, the same command continues the work. docs/contributing/proofs.md has the rules.
"""

import argparse
import datetime
import math
import subprocess
import sys
import tempfile
import textwrap
import time
from dataclasses import replace
from fnmatch import fnmatchcase
from pathlib import Path

import package_set
import process
import table
from attempt import Tally, provide_assize
from claims import CACHE, ROOT, Claim, Claims, Failure
from package_set import Store
from table import Row

TABLE = ROOT / "tests/proved.txt"
# With `--for` or `--list`, the maximum time for evaluating packages. In an empty store, some need long builds for that.
EVALUATION_SECONDS = 180


class Prover:
    def __init__(self, deadline: float | None) -> None:
        self.deadline = deadline
        self.source = Claims()
        self.claims = self.source.all(self.store(Claim("", store="set")).names())
        self.tally = Tally()
        # The result of each claim that this run has attempted.
        self.attempted: dict[str, bool] = {}

    def store(self, claim: Claim) -> Store:
        return Store(CACHE / claim.store, CACHE / claim.store, self.deadline)

    def state(self, claim: Claim, row: Row | None, deadline: float | None) -> str:
        if not row:
            return "never proved"
        try:
            if not claim.store:
                inputs = self.source.hash_inputs(claim)
            elif deadline and time.monotonic() > deadline:
                return "not evaluated"
            else:
                inputs = replace(self.store(claim), deadline=deadline).hash_inputs(claim.name)
        except Failure:
            return "not evaluated"
        return "changed" if inputs != row.inputs else "fresh" if row.result == "ok" else "failed"

    def cost(self, name: str, rows: dict[str, Row], may_estimate: bool = False) -> float:
        """Returns the recorded seconds of a claim and of those that it needs."""
        if name in self.attempted:
            return 0
        estimate = package_set.estimate(name) if may_estimate else None
        own = rows[name].seconds if name in rows else math.inf if estimate is None else estimate
        return own + sum(self.cost(it, rows, may_estimate) for it in self.claims[name].needs)

    def prove(self, name: str, from_scratch: bool = False) -> bool:
        """A needed claim runs even if it is fresh, because this machine may lack its results."""
        if name in self.attempted:
            return self.attempted[name]
        claim = self.claims[name]
        try:
            if missing := next((it for it in claim.needs if not self.prove(it)), None):
                raise Failure(f"it needs {missing}")
            print(f"proving {name}", flush=True)
            row = self.attempt(claim, from_scratch)
            print(f"proved {name}: {row.seconds} s", flush=True)
            self.attempted[name] = True
        except Failure as failure:
            print(f"error: {name} is not proved: {failure}", flush=True)
            self.attempted[name] = False
        return self.attempted[name]

    def attempt(self, claim: Claim, from_scratch: bool) -> Row:
        """Records a success, or that the inputs of the last success have failed."""
        old = table.read(TABLE).get(claim.name)
        inputs = self.store(claim).hash_inputs(claim.name) if claim.store else self.source.hash_inputs(claim)
        same = old if old and old.inputs == inputs else None
        try:
            after, output, seconds = self.build(claim, from_scratch) if claim.store else self.execute(claim)
            if same and after == inputs and output != same.output:
                raise Failure(f"the same inputs give {output}, but have given {same.output}")
        except Failure:
            if same:
                table.write(TABLE, replace(same, result="failed"))
            raise
        commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True)[:8]
        today = datetime.datetime.now(datetime.UTC).date().isoformat()
        # A run with filled caches says nothing about one without.
        seconds = max(math.ceil(seconds), old.seconds if old else 0)
        # After an edit during the run, the date and the cost hold, but for no known inputs.
        row = Row(claim.name, "ok", today, commit, seconds, inputs if after == inputs else "unknown", output)
        table.write(TABLE, row)
        if after != inputs:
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
        return self.source.hash_inputs(claim), "-", time.monotonic() - start


def print_states(states: dict[str, str]) -> None:
    rows = table.read(TABLE)
    for state in ["failed", "changed", "not evaluated", "never proved"]:
        names = [it + (f"@{rows[it].date}" if it in rows else "") for it in sorted(states) if states[it] == state]
        if names:
            text = f"{state} ({len(names)}): {' '.join(names)}"
            print(textwrap.fill(text, 120, subsequent_indent="  ", break_on_hyphens=False))
    for patterns, reason in table.reasons(TABLE):
        if any(state != "fresh" and fnmatchcase(name, it) for name, state in states.items() for it in patterns):
            print(textwrap.fill(f"why {' '.join(patterns)}: {reason}", 120, subsequent_indent="  "))
    print(f"{list(states.values()).count('fresh')} of {len(states)} proofs are fresh")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=".ci/prove", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a claim, or a pattern like 'go/*' [default: all]")
    parser.add_argument("--list", action="store_true", help="only list the claims that are not fresh")
    parser.add_argument("--again", action="store_true", help="also repeat fresh proofs, and packages in an empty store")
    parser.add_argument("--for", dest="budget", type=float, metavar="SECONDS",
                        help="begin only proofs whose recorded cost fits")
    parser.add_argument("--timeout", type=float, metavar="SECONDS", help="fail if a proof still runs after this time")
    return parser.parse_args()


def main(work: Path) -> bool:
    options, start = parse_options(), time.monotonic()
    deadline = None if options.timeout is None else start + options.timeout
    provide_assize(work, deadline)
    prover, rows = Prover(deadline), table.read(TABLE)
    claims, patterns = prover.claims, options.names or ["*"]
    if unknown := [it for it in patterns if not any(fnmatchcase(name, it) for name in claims)]:
        raise Failure(f"no claim matches `{unknown[0]}`\nhint: tests/proofs.toml has the names, apart from packages")
    names = [name for name in claims if any(fnmatchcase(name, it) for it in patterns)]
    names.sort(key=lambda it: (not claims[it].group, prover.cost(it, rows, may_estimate=True)))
    limit = time.monotonic() + EVALUATION_SECONDS if options.list or options.budget is not None else deadline
    states = {it: prover.state(claims[it], rows.get(it), limit) for it in names}

    stale = [it for it in names if states[it] != "fresh"]
    oldest = sorted((it for it in names if states[it] == "fresh"), key=lambda it: rows[it].date)
    for name in [] if options.list else stale + oldest * options.again:
        if options.budget is None or time.monotonic() + prover.cost(name, rows) <= start + options.budget:
            prover.prove(name, from_scratch=states[name] in ("fresh", "failed"))
            if deadline and time.monotonic() > deadline:
                break
    states |= {name: "fresh" if is_proved else "failed" for name, is_proved in prover.attempted.items()}
    print_states(states)
    if prover.tally.results:
        prover.tally.print_total()
    return options.list or "failed" not in states.values()


process.exit_on_signals()
try:
    with tempfile.TemporaryDirectory() as directory:
        sys.exit(0 if main(Path(directory)) else 1)
except Failure as error:
    sys.exit(f"error: {error}")
