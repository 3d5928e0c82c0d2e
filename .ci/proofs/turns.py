"""Decides which checks get CI's time first. CI commits no table, so each run sees the same rows."""

import hashlib
import math

from checks import TWINS, Check, git
from prover import COMMIT_DIGITS, Prover, State
from table import Row

# Git's pathspecs for Rust, and for all other files of Assize and its tests. A change must match one of the lists.
CODE = [["*.rs", "*Cargo.toml", "*Cargo.lock"], [":!packages", ":!docs", ":!*.md", ":!tests/proved.txt"]]


def has_changed(base: str, paths: list[str]) -> bool:
    return bool(paths and git("diff", "--name-only", base, "--", *paths))


def has_code_changed(base: str) -> bool:
    return any(has_changed(base, paths) for paths in CODE)


def shuffled(names: list[str]) -> list[str]:
    """Lets successive commits cover different checks."""
    head = git("rev-parse", "HEAD")
    return sorted(names, key=lambda name: hashlib.sha256(f"{head}{name}".encode()).digest())


def oldest_first(groups: list[Check], rows: dict[str, Row]) -> list[Check]:
    """Sorts by the number of commits since a group's last pass. Failed groups come first, and ties are shuffled."""
    ages = {commit[:COMMIT_DIGITS]: age for age, commit in enumerate(git("rev-list", "HEAD").split())}

    def age(name: str) -> tuple[bool, float]:
        row = rows.get(name)
        # A rebase or a shallow clone can drop the recorded commit.
        return bool(row and row.result != "ok"), ages.get(row.commit, math.inf) if row else math.inf

    by_name = {group.name: group for group in groups}
    return [by_name[name] for name in sorted(shuffled(list(by_name)), key=age, reverse=True)]


def failed_or_concerned(names: list[str], prover: Prover, base: str) -> list[str]:
    """Returns the failed checks, and then those that the changes since the commit `base` may have broken."""
    def is_concerned(check: Check) -> bool:
        # The key of a package is more exact than any list of its files.
        if (check.store or check.twin) and prover.states[check.name] == State.CHANGED:
            return has_changed(base, ["packages", TWINS] if check.twin else ["packages"])
        return has_changed(base, check.paths + check.inputs)

    failed = [name for name in names if prover.states[name] == State.FAILED]
    return failed + [name for name in names if name not in failed and is_concerned(prover.checks[name])]
