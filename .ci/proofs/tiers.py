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
    options = parser.parse_args()
    process.exit_on_signals()
    claims = Claims().written
    groups = [claim for claim in claims if claim.group]
    chosen: list[Claim | None] = [None, *(groups if options.all else [])]
    tally = Tally()
    failures = []
    with tempfile.TemporaryDirectory() as work:
        for claim in chosen:
            try:
                if claim is groups[0]:
                    provide_assize(Path(work))
                tally.attempt(claim, claims)
            except Failure as failure:
                failures.append(f"error: {claim.name + ': ' if claim else ''}{failure}")

    slowest = sorted(tally.results, key=lambda result: -result.seconds)[:10]
    print("\nslowest:", ", ".join(f"{result.suite} {result.seconds:.0f} s" for result in slowest))
    if not options.all:
        print("\nleft out; `.ci/test --all` runs these groups, and `.ci/prove NAME` one of them:")
        print(*(f"  {group.name:22} {group.about}" for group in groups), sep="\n")
    print("\n`.ci/prove --list` has the larger claims: packages, compilers, twins, other systems and artefacts")
    for skip in tally.skips:
        print(f"skipped: {skip}")
    if tally.skips and os.environ.get("CI"):
        failures.append("error: CI must skip no test")
    tally.print_total()
    sys.exit("\n".join(failures) or None)


main()
