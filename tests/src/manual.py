"""Compares the output of a command with what a page of the manual shows."""

import re


def output_pattern(shown):
    """Returns a regular expression in which `…` is any text. A line with only `…` may also be missing."""
    pieces = [
        "(?:.*\n)?" if line == "…\n" else re.escape(line).replace("…", ".*")
        for line in shown.splitlines(keepends=True)
    ]
    return "(?s)^" + "".join(pieces) + "$"
