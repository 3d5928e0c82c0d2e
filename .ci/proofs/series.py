"""Records the patches of Debian's revisions in packages/sources/series.json."""

import json
import re
import tempfile
from pathlib import Path
from typing import Any

from checks import ROOT, Failure
from package_set import Store

RECORD = ROOT / "packages/sources/series.json"


def advisories(text: str) -> set[str]:
    return {f"CVE-{year}-{number}" for year, number in re.findall(r"cve[-_](\d{4})[-_](\d{4,})", text, re.I)}


def read(path: Path) -> str:
    return path.read_text(errors="replace") if path.exists() else ""


def describe(directory: Path) -> dict[str, Any]:
    diff = read(directory / "patches/all.diff")
    changelog = read(directory / "changelog") or re.sub(r"(?m)^\+", "", diff.split("/debian/changelog")[2])
    entries = re.findall(r"(?ms)^\S+ \((.*?)\)(.*?)^ -- ", changelog)
    version = entries[0][0]
    patches = []
    for name in re.findall(r"(?m)^\s*([^#\s]+)", read(directory / "patches/series")):
        header = re.split(r"(?m)^(?:--- |diff )", read(directory / "patches" / name))[0]
        # A description may also mention related faults, so a name that has an advisory decides.
        fixes = set() if "revert" in name.lower() else advisories(name) or advisories(header)
        patches.append(" ".join([name, *sorted(fixes)]))
    # Only the updates of a stable release are sure to speak of fixes.
    upstream = version.rpartition("-")[0]
    updates = [text for revision, text in entries if "deb" in revision and revision.rpartition("-")[0] == upstream]
    others = sorted(advisories(" ".join(updates)) - advisories(" ".join(patches)))
    optional = {"changelog": others, "creates": re.findall(r"(?m)^\+\+\+ [^/]*/(.*)\n@@ -0,0 ", diff)}
    return {"version": version, "patches": patches} | {field: value for field, value in optional.items() if value}


def record(store: Store) -> list[str]:
    """Returns a line for each patch that is new or gone."""
    old = {(row["source"], patch) for row in json.loads(RECORD.read_text()).values() for patch in row["patches"]}
    recipes = "".join(map(read, (ROOT / "packages").rglob("*.libsonnet")))
    rows, lines = {}, []
    with tempfile.TemporaryDirectory() as work:
        top = Path(work, "debian")
        store.assize("build", "sources.directories", "-o", str(top))
        for name, revision in json.loads(read(top / "revisions.json")).items():
            release = revision["debian"].rpartition("-")[0]
            if f"{release}.orig" not in recipes:
                raise Failure(f"no recipe names the release of `{revision['debian']}`\nhint: update its `archive`")
            if "unapplied" in revision:
                continue
            row = rows[revision["hash"]] = {"source": name} | describe(top / name)
            for patch in row["patches"]:
                if (name, patch) not in old:
                    text = read(top / name / "patches" / patch.split()[0])
                    is_grammar = re.search(r"(?m)^\+\+\+ \S+\.(y|l|yy|ll|gperf|rl)\s", text)
                    warning = "; **check that the recipe regenerates its parser**" if is_grammar else ""
                    lines.append(f"{name} has gained `{patch}`{warning}")
                old.discard((name, patch))
    RECORD.write_text(json.dumps(rows, indent=1) + "\n")
    return lines + [f"{name} has lost `{patch}`" for name, patch in sorted(old)]
