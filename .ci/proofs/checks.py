"""Reads what is to be proved from tests/proofs.toml, and computes the keys of compilers and twins."""

import hashlib
import json
import os
import subprocess
import tomllib
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "assize-tests")
TWINS = "tests/packages/twins"


class Failure(Exception):
    """The reason why a check is not proved."""


@dataclass
class Check:
    """docs/contributing/proofs.md describes the fields that tests/proofs.toml can set."""

    name: str
    about: str = ""
    group: bool = False
    run: str | list[str] = field(default_factory=list)
    env: dict[str, str] = field(default_factory=dict)
    tool_sets: list[str] = field(default_factory=list)
    needs: list[str] = field(default_factory=list)
    inputs: list[str] = field(default_factory=list)
    paths: list[str] = field(default_factory=list)
    compiler: dict[str, str] = field(default_factory=dict)
    # For a package, the directory of the store in which it is built.
    store: str = ""
    # For a twin, the name of its row in `tasks.toml`.
    twin: str = ""

    @property
    def has_key(self) -> bool:
        return bool(self.store or self.twin or self.inputs)

    @property
    def commands(self) -> list[str]:
        return [self.run] if isinstance(self.run, str) else self.run

    @property
    def reason(self) -> str:
        """The text with which the check's Rust tests are ignored."""
        return f"run `.ci/{'test' if self.group else 'prove'} {self.name}`"


class Checks:
    def __init__(self, root: Path = ROOT) -> None:
        self.root = root
        self.file = self.read("tests/proofs.toml")
        self.written = [Check(name, **fields) for name, fields in self.file["proofs"].items()]

    def read(self, path: str) -> dict[str, Any]:
        return tomllib.loads((self.root / path).read_text())

    def all(self, listed: list[str]) -> dict[str, Check]:
        """Adds a check for each package and each twin. `listed` has the packages that are not hidden."""
        checks = list(self.written)
        for store, row in self.file["stores"].items():
            names = [*(listed if store == "set" else []), *row["packages"]]
            checks += [Check(name, needs=row.get("needs", []), store=row["directory"]) for name in names]
        whole_set = [*listed, *self.file["stores"]["set"]["packages"]]
        checks = [replace(check, needs=whole_set) if check.needs == ["@set"] else check for check in checks]
        for name, row in self.read(f"{TWINS}/tasks.toml").items():
            if "twin" in row:
                checks.append(Check(f"twins/{name}", twin=name, run=f"python3 -B {TWINS} {name}",
                                    needs=[name, *row.get("with", [])], **self.file["twins"]))
        return {check.name: check for check in checks}

    def hash_files(self, check: Check) -> str:
        """Covers the files among the check's `inputs` that Git has or would add."""
        command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *check.inputs]
        names = set(subprocess.check_output(command, cwd=self.root, text=True).split("\0")) - {""}
        if not names:
            raise Failure(f"no file matches the inputs of {check.name}")
        digest = hashlib.sha256()
        for name in sorted(names):
            path = self.root / name
            if path.is_symlink() or path.is_file():
                content = os.fsencode(os.readlink(path)) if path.is_symlink() else path.read_bytes()
                digest.update(f"{name}\0{len(content)}\0".encode() + content)
        return digest.hexdigest()[:16]

    def hash_twin(self, check: Check, outputs: list[str]) -> str:
        """Covers the twin's tasks, its suite, and the `outputs` of the packages that it needs."""
        tasks = self.read(f"{TWINS}/tasks.toml")
        row = tasks[check.twin]
        shared = [tasks["kinds"][kind] for kind in row.get("kinds", [])]
        suite = self.read(f"{TWINS}/suites.toml").get(check.twin)
        return hashlib.sha256(json.dumps([outputs, row, shared, suite], sort_keys=True).encode()).hexdigest()[:16]


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True)
