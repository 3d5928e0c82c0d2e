"""Records what a release offers and stores, and checks that later versions still serve it.

usage: python3 -B tests/compat add NAME ASSIZE SOURCE   record a release, from its executable and its checkout
       python3 -B tests/compat formats ASSIZE           record the formats that no release has written yet
       python3 -B tests/compat check ASSIZE             compare an executable with all releases
       python3 -B tests/compat rust                     compare the public Rust items with all releases
"""

import re
import sys
from pathlib import Path

import answers
import data
import further
import interface
import marks
import rust
from machine import workplace

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
RELEASES = sorted((HERE / "releases").glob("*"))


def write(path: Path, lines: set[str]) -> None:
    path.write_text("".join(f"{line}\n" for line in sorted(lines)))


def read(path: Path) -> set[str]:
    return {line for line in path.read_text().splitlines() if line and not line.startswith("#")}


def add(name: str, assize: Path, source: Path) -> None:
    release = HERE / "releases" / name
    release.mkdir(parents=True)
    with workplace(assize) as place:
        lines = interface.collect(place, source)
    write(release / "interface.txt", lines)
    data.create(assize, source, release / "data.tar.xz", lines, ROOT / "cli/sets")
    # A value that differs between two runs is no promise.
    first, second = (answers.collect(assize, release / "data.tar.xz") for _ in range(2))
    write(release / "answers.txt", first & second)
    # The promise about Rust items begins with the second release.
    if name != "9ad8e62":
        write(release / "rust.txt", rust.collect(source))


def check(assize: Path) -> list[str]:
    lost = []
    with workplace(assize) as place:
        shown = interface.collect(place, ROOT)
        for release in RELEASES:
            hidden = read(release / "interface.txt") - shown
            lines = {line for line in hidden if not interface.is_accepted(place, line)}
            lines |= read(release / "answers.txt") - answers.collect(assize, release / "data.tar.xz")
            lost += [f"{release.name}: {line}" for line in sorted(lines)]
            data.use(assize, release / "data.tar.xz")
    further.use(assize)
    marks.use(assize)
    return lost


def report(lost: list[str]) -> None:
    accepted = read(HERE / "accepted.txt")
    lost = [line for line in lost if not any(re.fullmatch(pattern, line) for pattern in accepted)]
    if lost:
        sys.exit("\n".join(["error: these promises of earlier releases are broken:", *lost]))
    print("kept the promises of", *(release.name for release in RELEASES))


match sys.argv[1:]:
    case ["add", name, assize, source]:
        add(name, Path(assize).resolve(), Path(source).resolve())
    case ["formats", assize]:
        further.create(Path(assize).resolve(), ROOT)
        marks.create(Path(assize).resolve(), ROOT)
    case ["check", assize]:
        report(check(Path(assize).resolve()))
    case ["rust"]:
        items = rust.collect(ROOT)
        promised = sorted(HERE.glob("releases/*/rust.txt"))
        assert promised, "no release lists its Rust items"
        report([f"{path.parent.name}: {line}" for path in promised for line in sorted(read(path))
                if not {line, rust.respelt(line)} & items])
    case _:
        sys.exit(__doc__)
