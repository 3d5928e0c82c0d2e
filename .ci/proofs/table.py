"""Reads and writes tests/proved.txt, which has the last success of each proof."""

import fcntl
import os
from dataclasses import astuple, dataclass
from pathlib import Path

from checks import ROOT

PATH = ROOT / "tests/proved.txt"
HEADER = """\
# `.ci/prove` writes this table. docs/contributing/proofs.md describes it.
# `ok` holds for the commit in its row, not for later ones. `.ci/prove --list` names the rows that are outdated."""
COLUMNS = ("# name", "result", "date", "commit", "seconds", "key", "output")
# A person writes these lines, as `# why PATTERN...: REASON`.
REASON = "# why "
WIDTHS = (30, 6, 10, 8, 7, 16, 0)
# The content of a cell that has no value.
EMPTY = "-"


@dataclass
class Row:
    name: str
    # `ok`, or `failed` if the last attempt has failed. The other fields describe the last success, if there is one.
    result: str
    date: str = EMPTY
    commit: str = EMPTY
    seconds: int = 0
    key: str = EMPTY
    output: str = EMPTY

    @property
    def has_succeeded(self) -> bool:
        return self.date != EMPTY


def read(path: Path) -> dict[str, Row]:
    rows = {}
    for number, line in enumerate(path.read_text().splitlines(), 1):
        match line.split():
            case [] | ["#", *_]:
                pass
            case [name, result, date, commit, seconds, key, output] if seconds.isdigit():
                rows[name] = Row(name, result, date, commit, int(seconds), key, output)
            case _:
                raise SystemExit(f"error: {path}:{number} is not a row\nhint: delete the line, and prove it again")
    return rows


def reasons(path: Path) -> list[tuple[list[str], str]]:
    """Returns patterns for checks, each with the reason why those checks are left unproved."""
    parts = [line.removeprefix(REASON).partition(": ") for line in _reason_lines(path)]
    return [(patterns.split(), reason) for patterns, _, reason in parts]


def _reason_lines(path: Path) -> list[str]:
    return [line for line in path.read_text().splitlines() if line.startswith(REASON)]


def write(path: Path, row: Row) -> None:
    """Replaces one row. Other runs may write their own rows at the same time."""
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        rows = read(path) | {row.name: row}
        cells = [COLUMNS, *(astuple(rows[name]) for name in sorted(rows))]
        lines = [" ".join(str(cell).ljust(width) for cell, width in zip(line, WIDTHS, strict=True)) for line in cells]
        new = path.with_suffix(".new")
        new.write_text("\n".join([HEADER, *_reason_lines(path), *lines, ""]))
        new.replace(path)
    finally:
        os.close(directory)
