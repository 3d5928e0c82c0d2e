"""Ranks Debian's source packages by how likely they are installed. Reads the output of `apt-cache dumpavail`."""

import re
import sys
from collections import Counter

PRIORITIES = ["required", "important", "standard", "optional", "extra"]
entries = (dict(re.findall(r"^(\S+): (.*)", paragraph, re.M)) for paragraph in sys.stdin.read().strip().split("\n\n"))
packages = {entry["Package"]: entry for entry in entries}
sources = {name: entry.get("Source", name).split()[0] for name, entry in packages.items()}
needs = {
    name: packages.keys() & re.findall(r", ([\w.+-]+)", f", {row.get('Pre-Depends')}, {row.get('Depends')}")
    for name, row in packages.items()
}
users: Counter[str] = Counter()
priorities: dict[str, int] = {}
for name, row in packages.items():
    found = new = {name}
    while new := set().union(*(needs[package] for package in new)) - found:
        found |= new
    priority = PRIORITIES.index(row["Priority"])
    for source in {sources[package] for package in found}:
        users[source] += 1
        priorities[source] = min(priority, priorities.get(source, priority))
for source in sorted(users, key=lambda name: (priorities[name], -users[name], name)):
    print(source, PRIORITIES[priorities[source]], users[source])
