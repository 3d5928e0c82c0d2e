"""Reads what is to be proved from tests/proofs.toml, and hashes the files on which a claim depends."""

import hashlib
import os
import subprocess
import tomllib
from dataclasses import dataclass, field, replace
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "assize-tests")
# Proofs write these files, so they are no inputs.
RECORDS = ["tests/proved.txt", "packages/costs.json", "packages/contents.json"]


class Failure(Exception):
    """The reason why a claim is not proved."""


@dataclass
class Claim:
    """tests/proofs.toml describes the fields. A package has only its name, `store` and `needs`."""

    name: str
    about: str = ""
    group: bool = False
    tests: list[str] = field(default_factory=list)
    run: str = ""
    env: dict[str, str] = field(default_factory=dict)
    kits: list[str] = field(default_factory=list)
    needs: list[str] = field(default_factory=list)
    inputs: list[str] = field(default_factory=lambda: ["."])
    store: str = ""

    def patterns(self, suite: str) -> list[str]:
        """Returns the entries of `tests` that name single tests of a suite."""
        return [entry for entry in self.tests if entry.startswith(f"{suite}::")]


class Claims:
    def __init__(self, root: Path = ROOT) -> None:
        self.root = root
        self.file = tomllib.loads((root / "tests/proofs.toml").read_text())
        self.written = [Claim(name, **fields) for name, fields in self.file["proofs"].items()]

    def all(self, listed: list[str]) -> dict[str, Claim]:
        """Adds a claim for each package and each twin. `listed` has the packages that are not hidden."""
        claims = list(self.written)
        for store, row in self.file["stores"].items():
            names = listed * (store == "set") + row["packages"]
            claims += [Claim(it, needs=row.get("needs", []), store=row["directory"]) for it in names]
        whole_set = [it.name for it in claims if it.store == self.file["stores"]["set"]["directory"]]
        claims = [replace(it, needs=whole_set) if it.needs == ["@set"] else it for it in claims]
        for name, row in tomllib.loads((self.root / "tests/packages/twins/tasks.toml").read_text()).items():
            if "twin" in row:
                packages = [name, *row.get("with", [])]
                claims.append(Claim(f"twins/{name}", run=f"python3 -B tests/packages/twins {name}", needs=packages,
                                    **self.file["twins"]))
        return {claim.name: claim for claim in claims}

    def hash_inputs(self, claim: Claim) -> str:
        """Covers the claim's definition, and the files that Git has or would add."""
        paths = [path for it in claim.inputs for path in self.file["inputs"].get(it, [it])]
        command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *paths]
        names = set(subprocess.check_output(command, cwd=self.root, text=True).split("\0")) - {"", *RECORDS}
        if not names:
            raise Failure(f"no file matches the inputs of {claim.name}")
        digest = hashlib.sha256(repr(claim).encode())
        for name in sorted(names):
            path = self.root / name
            if path.is_symlink() or path.is_file():
                content = os.fsencode(os.readlink(path)) if path.is_symlink() else path.read_bytes()
                digest.update(f"{name}\0{len(content)}\0".encode() + content)
        return digest.hexdigest()[:16]
