"""Takes a compiler's locked files from a store, for the checks that only use the compiler."""

import json
import os
import shutil
import subprocess
from dataclasses import dataclass
from typing import IO

from checks import CACHE, ROOT, Check, Failure


@dataclass
class Compiler:
    """The field `compiler` of the check that runs a recipe."""

    # The file with the locked hashes, relative to the repository.
    locked: str
    # The store to which the recipe adds its files, and the directory in which it leaves them. Both are in `CACHE`.
    store: str
    directory: str

    def archives(self) -> dict[str, str]:
        rows = json.loads((ROOT / self.locked).read_text())
        return {name: row["archive"].partition("+")[0] for name, row in rows.items()}

    def read_store(self, *arguments: str, to: IO[bytes] | int) -> bool:
        env = os.environ | dict.fromkeys(["ASSIZE_HOME", "ASSIZE_CACHE", "XDG_CONFIG_HOME"], str(CACHE / self.store))
        done = subprocess.run(["assize", "nar", *arguments], env=env, stdout=to, stderr=subprocess.DEVNULL)
        return done.returncode == 0

    def is_in_store(self) -> bool:
        return (CACHE / self.store).is_dir() and all(
            self.read_store("ls", archive, to=subprocess.DEVNULL) for archive in self.archives().values())

    def restore_files(self) -> None:
        """Fills the directory as the recipe would, because some tests serve its files as a release."""
        directory = CACHE / self.directory
        directory.mkdir(parents=True, exist_ok=True)
        for name, archive in self.archives().items():
            with (directory / name).open("wb") as file:
                if not self.read_store("cat", archive, "/", to=file):
                    raise Failure(f"cannot read `{name}` from the store {CACHE / self.store}")
        shutil.copy(ROOT / self.locked, directory / "files.json")


def find_in_store(check: Check) -> Compiler | None:
    """Returns the compiler that a check builds, if a store already has all its locked files."""
    compiler = Compiler(**check.compiler) if check.compiler else None
    return compiler if compiler and compiler.is_in_store() else None
