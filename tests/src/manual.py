"""Compares the output of a command with what a page of the manual shows, by the rule of manual.rs."""

import re


def output_pattern(shown):
    """Returns a regular expression in which `…` is any text within a line, or any lines if it stands alone."""
    pieces = [
        "(?:.*\n)*" if line.rstrip("\n") == "…" else re.escape(line).replace("…", ".*")
        for line in shown.splitlines(keepends=True)
    ]
    return "^" + "".join(pieces) + "$"
