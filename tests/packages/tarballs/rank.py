"""Ranks Debian's source packages by how likely they are installed. Reads the output of `apt-cache dumpavail`."""

import re
import sys
from collections import Counter

PRIORITIES = ["required", "important", "standard", "optional", "extra"]
entries = (dict(re.findall(r"^(\S+): (.*)", it, re.M)) for it in sys.stdin.read().strip().split("\n\n"))
packages = {it["Package"]: it for it in entries}
sources = {name: it.get("Source", name).split()[0] for name, it in packages.items()}
needs = {
    name: packages.keys() & re.findall(r", ([\w.+-]+)", f", {row.get('Pre-Depends')}, {row.get('Depends')}")
    for name, row in packages.items()
}
users: Counter[str] = Counter()
priorities: dict[str, int] = {}
for name, row in packages.items():
    found = new = {name}
    while new := set().union(*(needs[it] for it in new)) - found:
        found |= new
    priority = PRIORITIES.index(row["Priority"])
    for source in {sources[it] for it in found}:
        users[source] += 1
        priorities[source] = min(priority, priorities.get(source, priority))
for source in sorted(users, key=lambda it: (priorities[it], -users[it], it)):
    print(source, PRIORITIES[priorities[source]], users[source])
