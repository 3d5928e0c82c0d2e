"""Runs the tests that need no further tools. With --all, also installs the tools of all groups, and runs those.

Groups run side by side. To record their results, run `.ci/prove 'tests/*'` instead.
"""

import argparse
import os
import sys
import tempfile
from pathlib import Path

import groups
import process
import table
from attempt import Tally, provide_assize
from checks import Check, Checks, Failure


def run_groups(wanted: list[Check], checks: list[Check], tally: Tally) -> list[str]:
    """Returns the failures."""
    failures: dict[str, str] = {}

    def attempt(group: Check) -> None:
        try:
            if missing := failures.keys() & group.needs:
                raise Failure(f"it needs {min(missing)}")
            tally.attempt(group)
        except Failure as failure:
            failures[group.name] = str(failure)

    ordered = groups.longest_first(wanted, table.read(table.PATH))
    ordered = groups.with_needs(ordered, {check.name: check for check in checks})
    with tempfile.TemporaryDirectory() as work:
        provide_assize(Path(work))
        tally.prepare(ordered)
        groups.run(ordered, attempt)
    return [f"{name}: {failure}" for name, failure in failures.items()]


def main() -> None:
    parser = argparse.ArgumentParser(prog=".ci/test", description=__doc__)
    parser.add_argument("--all", action="store_true", help="add the groups, whose tools may need sudo")
    parser.add_argument("names", nargs="*", metavar="GROUP", help="run only these groups")
    options = parser.parse_args()
    process.exit_on_signals()
    checks = Checks().written
    known = {check.name: check for check in checks if check.group}
    if unknown := set(options.names) - known.keys():
        parser.error(f"unknown group `{min(unknown)}`; choose from {' '.join(known)}")

    wanted = [group for group in known.values() if options.all or group.name in options.names]
    tally = Tally()
    failures = []
    try:
        if not options.names:
            tally.attempt_first_tier(checks)
    except Failure as failure:
        failures.append(str(failure))
    try:
        if wanted:
            failures += run_groups(wanted, checks, tally)
    except Failure as failure:
        failures.append(str(failure))

    tally.print_slowest()
    if not wanted:
        print("\nleft out; `.ci/test --all` runs these groups, and `.ci/test NAME` one of them:")
        print(*(f"  {group.name:22} {group.about}" for group in known.values()), sep="\n")
        print("\n`.ci/prove --list` has the larger checks: packages, compilers, twins, other systems and artefacts")
    for skip in tally.skips:
        print(f"skipped: {skip}")
    if tally.skips and os.environ.get("CI"):
        failures.append("CI must skip no test")
    tally.print_total()
    sys.exit("\n".join(f"error: {failure}" for failure in failures) or None)


main()
