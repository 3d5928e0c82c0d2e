"""Runs the tests that need no further tools. With --all, also installs the tools of all groups, and runs those."""

import argparse
import os
import sys
import tempfile
from pathlib import Path

import process
from attempt import Tally, provide_assize
from claims import Claim, Claims, Failure


def main() -> None:
    parser = argparse.ArgumentParser(prog=".ci/test", description=__doc__)
    parser.add_argument("--all", action="store_true", help="add the groups, whose tools may need sudo")
    parser.add_argument("names", nargs="*", metavar="GROUP", help="run only these groups")
    options = parser.parse_args()
    process.exit_on_signals()
    claims = Claims().written
    groups = [claim for claim in claims if claim.group]
    if unknown := set(options.names) - {group.name for group in groups}:
        parser.error(f"unknown group `{min(unknown)}`; choose from {' '.join(group.name for group in groups)}")

    wanted = [group for group in groups if options.all or group.name in options.names]
    chosen: list[Claim | None] = [*wanted] if options.names else [None, *wanted]
    tally = Tally()
    failures = []
    with tempfile.TemporaryDirectory() as work:
        for claim in chosen:
            try:
                if claim in wanted[:1]:
                    provide_assize(Path(work))
                tally.attempt(claim, claims)
            except Failure as failure:
                failures.append(f"error: {claim.name + ': ' if claim else ''}{failure}")

    if slowest := sorted(tally.results, key=lambda result: -result.seconds)[:10]:
        print("\nslowest:", ", ".join(f"{result.suite} {result.seconds:.0f} s" for result in slowest))
    if not wanted:
        print("\nleft out; `.ci/test --all` runs these groups, and `.ci/test NAME` one of them:")
        print(*(f"  {group.name:22} {group.about}" for group in groups), sep="\n")
        print("\n`.ci/prove --list` has the larger claims: packages, compilers, twins, other systems and artefacts")
    for skip in tally.skips:
        print(f"skipped: {skip}")
    if tally.skips and os.environ.get("CI"):
        failures.append("error: CI must skip no test")
    if tally.results:
        tally.print_total()
    sys.exit("\n".join(failures) or None)


main()
