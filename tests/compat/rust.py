"""The public paths of the Rust crates, with their fields, variants and methods, as rustdoc lists them."""

import json
import re
import shutil
import subprocess
from pathlib import Path

MEMBER = r'id="(?:method|tymethod|structfield|variant|associatedconstant|associatedtype|reexport)\.([\w.]+)"'
OTHERS = r'id="(?:deref-methods|trait-implementations|synthetic-implementations|implementors|foreign-impls)'


def collect(source: Path) -> set[str]:
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=source)
    docs = Path(json.loads(metadata)["target_directory"], "doc")
    # rustdoc leaves the pages of removed items in place.
    shutil.rmtree(docs, ignore_errors=True)
    command = ["cargo", "doc", "--locked", "--workspace", "--lib", "--no-deps"]
    done = subprocess.run(command, cwd=source, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    paths = set()
    for crate in (index.parent for index in docs.glob("*/all.html") if index.parent.name != "tests"):
        for page in crate.rglob("*.html"):
            text = page.read_text()
            if page.name == "all.html" or 'http-equiv="refresh"' in text:
                continue
            path = "::".join([*page.parent.relative_to(docs).parts, *page.stem.split(".")[1:]])
            members = re.findall(MEMBER, re.split(OTHERS, text)[0])
            paths.update([path], (f"{path}::{member}" for member in members))
    assert "store::Store::open" in paths, "the pages of rustdoc have changed"
    return paths
