"""Fails if foreign code can reach a key in one of the workflows that the arguments name.

`permissions` does not limit the cache, so any job of a repository can write to it, also one with foreign code.
A job that sees a key, or whose results such a job signs, must therefore restore nothing.
A job with a secret downloads no artifact either.
"""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]

Fields = dict[str, Any]

# Any other action may use the cache by itself, as those that set up a language do.
WITHOUT_CACHE = {"actions/attest-build-provenance", "actions/checkout", "actions/download-artifact",
                 "actions/upload-artifact"}


def has_secret(workflow: Fields, job: Fields) -> bool:
    return "secrets" in job or bool(re.search(r"\$\{\{[^}]*\bsecrets\b", json.dumps([workflow.get("env"), job])))


def rights(workflow: Fields, job: Fields) -> set[str]:
    """Returns what the job's token may write. Without `permissions`, the repository's settings may allow all."""
    permissions: Any = job.get("permissions", workflow.get("permissions", "write-all"))
    if isinstance(permissions, str):
        return {"contents", "id-token"} if permissions == "write-all" else set()
    return {name for name, level in permissions.items() if level == "write"}


def with_suppliers(jobs: Fields, name: str) -> set[str]:
    needs = jobs[name].get("needs", [])
    return {name}.union(*(with_suppliers(jobs, other) for other in ([needs] if isinstance(needs, str) else needs)))


def actions(job: Fields) -> set[str]:
    return {part["uses"].split("@")[0] for part in [job, *job.get("steps", [])] if "uses" in part}


def faults(workflow: Fields) -> Iterator[str]:
    jobs = workflow["jobs"]
    for name, job in jobs.items():
        is_secret, writable = has_secret(workflow, job), rights(workflow, job)
        signs = is_secret or "id-token" in writable
        for other in sorted(with_suppliers(jobs, name) if signs else {name} if writable else set()):
            for action in sorted(actions(jobs[other]) - WITHOUT_CACHE):
                yield f"`{name}` has a key, and `{action}` in `{other}` may restore a cache"
        if is_secret and "actions/download-artifact" in actions(job):
            yield f"`{name}` has a secret, and downloads an artifact"


def main() -> None:
    lines = [f"{file}: {fault}" for file in sys.argv[1:] for fault in faults(yaml.safe_load(Path(file).read_text()))]
    sys.exit("\n".join(lines) or 0)


if __name__ == "__main__":
    main()
