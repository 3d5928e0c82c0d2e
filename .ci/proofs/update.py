"""Moves the set to the newest sources, proves the packages that have changed, and writes a summary for review.

packages/sources/README.md describes the steps.
"""

import argparse
import json
import re
import sys
import tempfile
from fnmatch import fnmatchcase
from pathlib import Path

import process
import series
import table
from attempt import provide_assize
from checks import CACHE, ROOT, Check, Checks, Failure
from package_set import Store

PINS = ["-f", "packages/sources/pins.jsonnet", "--root", "packages"]
LOCKS = {"python": ["python/uv.lock", "python/science/uv.lock"], "js": ["js/package-lock.json"]}
# A new version of these needs work on its recipe, so it is taken only by name.
HELD = {
    **dict.fromkeys(["boolector-sys", "liblzma-sys", "rquickjs-sys"], "the recipe names the version of its C sources"),
    "duckdb": "the recipe lists its files",
    "ngspice": "the recipe lists its files",
}


def store(check: Check) -> Store:
    return Store(CACHE / check.store, CACHE / check.store)


def inputs(check: Check) -> str | None:
    try:
        return store(check).hash_inputs(check.name)
    except Failure:
        return None


def move_pins(base: Store, names: list[str]) -> list[str]:
    lines = []
    if not names:
        names = sorted({change["name"] for change in base.assize("update", "--dry-run", *PINS)})
        lines = [f"{name} has a new version, but is held: {HELD[name]}" for name in names if name in HELD]
        names = [name for name in names if name not in HELD]
    changes = base.assize("update", *names, *PINS) if names else []
    return [f"{change['name']}: `{change['before']['version']}` → `{change['after']['version']}`"
            for change in changes] + lines


def renew_lock(name: str) -> list[str]:
    def versions() -> set[tuple[str, str]]:
        text = "".join((ROOT / "packages" / path).read_text() for path in LOCKS[name])
        return set(re.findall(r'(?:name = "|"node_modules/)([^"]+)"(?:\nversion = |:\{"version":)"([^"]+)"', text))

    before = versions()
    process.install(["node", "uv"])
    if code := process.run([f"packages/{name}/lock"], None, {}):
        raise Failure(f"`packages/{name}/lock` exits with {code}")
    return [f"{package}: `{version}` ({name})" for package, version in sorted(versions() - before)]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="packages/update", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="SOURCE",
                        help="a name in a registry, or `python` or `js` for their lock files [default: all]")
    parser.add_argument("--packages", nargs="+", default=["*"], metavar="PATTERN", help="build only these packages")
    parser.add_argument("--summary", type=Path, metavar="FILE", help="also write the summary to this file")
    return parser.parse_args()


def main(work: Path) -> bool:
    options = parse_options()
    provide_assize(work)
    base = store(Check("", store="set"))
    checks = [check for check in Checks().all(base.names()).values()
              if check.store and any(fnmatchcase(check.name, pattern) for pattern in options.packages)]
    # An interrupted update has moved the pins, but must still compare with the packages before it.
    unfinished = CACHE / "update.json"
    state = json.loads(unfinished.read_text()) if unfinished.exists() else {"inputs": {}, "Sources": [], "Patches": []}
    state["inputs"] |= {check.name: inputs(check) for check in checks if check.name not in state["inputs"]}
    try:
        pins = [name for name in options.names if name not in LOCKS]
        if pins or not options.names:
            state["Sources"] += move_pins(base, pins)
        for name in LOCKS:
            if name in options.names or not options.names:
                state["Sources"] += renew_lock(name)
        state["Patches"] += series.record(base)
    finally:
        unfinished.write_text(json.dumps(state))

    base.assize("build", "catalogue", "-o", str(work / "page"))
    (ROOT / "docs/catalogue.md").write_text((work / "page/catalogue.md").read_text())
    changed = [check for check in checks if (now := inputs(check)) is None or now != state["inputs"][check.name]]
    if changed:
        process.run([".ci/prove", *(check.name for check in changed)], None, {})
    rows = table.read(table.PATH)
    passed = [check.name for check in changed
              if (row := rows.get(check.name)) and (row.result, row.key) == ("ok", inputs(check))]
    failed = [check.name for check in changed if check.name not in passed]
    sections = {"Failed": failed, "Sources": state["Sources"], "Patches": state["Patches"], "Built and checked": passed}
    summary = "\n".join(f"## {title}\n\n" + "".join(f"* {line}\n" for line in dict.fromkeys(lines))
                        for title, lines in sections.items() if lines) or "All sources are current.\n"
    print(summary, end="")
    if options.summary:
        options.summary.write_text(summary)
    if not failed:
        unfinished.unlink()
    return not failed


process.exit_on_signals()
try:
    with tempfile.TemporaryDirectory() as directory:
        sys.exit(0 if main(Path(directory)) else 1)
except Failure as error:
    sys.exit(f"error: {error}")
