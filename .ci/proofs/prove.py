"""Proves checks, and records the results in tests/proved.txt.

Without names, takes the checks that have changed, have failed or were never proved. After an interruption, the same
command continues the work. Groups of tests run side by side, so 'tests/*' proves all of them at once.
docs/contributing/proofs.md has the rules.
"""

import argparse
import sys
import tempfile
import textwrap
import time
from fnmatch import fnmatchcase
from pathlib import Path

import groups
import process
import table
import turns
from attempt import provide_assize
from checks import Failure
from prover import DUE, Prover, State

# With `--for` or `--list`, the maximum time for evaluating packages. In an empty store, some need long builds for that.
EVALUATION_SECONDS = 180


def matches(name: str, patterns: list[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def print_states(states: dict[str, State]) -> None:
    dates = {name: row.date for name, row in table.read(table.PATH).items() if row.has_succeeded}
    names = {state: [name for name in sorted(states) if states[name] == state] for state in State}
    for state in DUE:
        if dated := [f"{name}@{dates[name]}" if name in dates else name for name in names[state]]:
            text = f"{state} ({len(dated)}): {' '.join(dated)}"
            print(textwrap.fill(text, 120, subsequent_indent="  ", break_on_hyphens=False))
    for patterns, reason in table.reasons(table.PATH):
        if any(matches(name, patterns) for state in DUE for name in names[state]):
            print(textwrap.fill(f"why {' '.join(patterns)}: {reason}", 120, subsequent_indent="  "))
    if names[State.PASSED]:
        oldest = min(names[State.PASSED], key=lambda name: dates[name])
        print(f"oldest success without a key: {oldest}@{dates[oldest]}")
    print(f"of {len(states)} checks, {len(names[State.FRESH])} are fresh and {len(names[State.PASSED])} have passed")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=".ci/prove", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME",
                        help="a check, or a pattern like 'go/*'; it runs unless it is fresh")
    parser.add_argument("--list", action="store_true", help="only list the checks that need a proof")
    parser.add_argument("--again", action="store_true", help="also repeat all others, and packages in an empty store")
    parser.add_argument("--since", metavar="COMMIT",
                        help="like --again, but begin with the checks that the changes since this commit concern")
    parser.add_argument("--except", dest="excepted", action="append", default=[], metavar="NAME",
                        help="leave out a check, or a pattern")
    parser.add_argument("--from-store", type=Path, metavar="STORE",
                        help="check and record the packages that this store has already built")
    parser.add_argument("--for", dest="budget", type=float, metavar="SECONDS",
                        help="begin only proofs whose recorded cost fits")
    parser.add_argument("--timeout", type=float, metavar="SECONDS", help="fail if a proof still runs after this time")
    options = parser.parse_args()
    if options.from_store and (options.list or options.since or options.budget is not None):
        parser.error("--from-store cannot be combined with --list, --since or --for")
    return options


def choose(prover: Prover, names: list[str], options: argparse.Namespace) -> list[str]:
    """Returns the checks that need a proof, the cheapest first. Evaluates the packages among `names`."""
    is_hurried = options.list or options.budget is not None
    limit = time.monotonic() + EVALUATION_SECONDS if is_hurried else prover.deadline
    names = sorted(names, key=lambda name: prover.cost(name, may_estimate=True))

    # Nothing shows whether a check without a key still holds, so its name is reason enough to repeat it.
    wanted = list(State) if options.again or options.since else [*DUE, State.PASSED] if options.names else DUE
    return [name for name in names if prover.state(name, limit) in wanted]


def prove_in_turn(prover: Prover, names: list[str]) -> None:
    for name in names:
        if prover.fits(name):
            prover.prove(name, from_scratch=prover.states[name] in (State.FRESH, State.FAILED))


def prove_all(prover: Prover, names: list[str], options: argparse.Namespace) -> None:
    """The groups test Assize's own code, so they usually run before any package is evaluated or built."""
    others = [name for name in names if not prover.checks[name].group]
    tests = [prover.checks[name] for name in choose(prover, [name for name in names if name not in others], options)]
    if not options.since:
        prover.prove_groups(groups.longest_first(tests, prover.rows))
        prove_in_turn(prover, choose(prover, others, options))
        return

    tests = turns.oldest_first(tests, prover.rows)
    if turns.has_code_changed(options.since):
        prover.prove_groups(tests)
        tests = []

    others = turns.shuffled(choose(prover, others, options))
    urgent = turns.failed_or_concerned(others, prover, options.since)
    prove_in_turn(prover, urgent)
    prover.prove_groups(tests)
    prove_in_turn(prover, [name for name in others if name not in urgent])


def main(work: Path) -> bool:
    options = parse_options()
    start = time.monotonic()
    deadline = None if options.timeout is None else start + options.timeout
    provide_assize(work, deadline)
    prover = Prover(deadline, None if options.budget is None else start + options.budget)
    checks = prover.checks
    if unknown := [pattern for pattern in options.names if not any(fnmatchcase(name, pattern) for name in checks)]:
        raise Failure(f"no check matches `{unknown[0]}`\nhint: tests/proofs.toml has the names, apart from packages")
    names = [name for name in checks if matches(name, options.names or ["*"]) and not matches(name, options.excepted)]
    if options.from_store:
        return prover.record_built(names, options.from_store.resolve())

    if options.list:
        choose(prover, names, options)
    else:
        prove_all(prover, names, options)

    states = {name: prover.states[name] for name in names}
    for name, is_proved in prover.attempted.items():
        states[name] = State.FAILED if not is_proved else State.FRESH if checks[name].has_key else State.PASSED
    prover.tally.print_slowest()
    print_states(states)
    prover.tally.print_total()
    return options.list or State.FAILED not in states.values()


process.exit_on_signals()
try:
    with tempfile.TemporaryDirectory() as directory:
        sys.exit(0 if main(Path(directory)) else 1)
except Failure as error:
    sys.exit(f"error: {error}")
