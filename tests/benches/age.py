"""Measures how the nodes of a group age. Needs what tests/network/year needs.

usage: age.py idle|memory
"""

import os
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "network/year"))

from world import DAY, MIB, World, enter_namespaces  # noqa: E402

# isort: split
from network import until  # noqa: E402

IDLE_SECONDS = 120


def cpu_seconds(process):
    fields = (process / "stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def idle(world):
    ben = world.members["ben"]
    # The moving clock would wake each thread every second.
    del ben.variables["LD_PRELOAD"]
    (ben.store / "config.jsonnet").unlink()

    for versions in (2, 260):
        world.stop(ben)
        while len(world.documents(world.ann)) < versions:
            assert world.change()
        world.start(ben)
        until(lambda: world.documents(ben) == world.documents(world.ann) and world.uma.can("fetch a b"), pause=2)
        time.sleep(20)

        before = cpu_seconds(world.process(ben))
        time.sleep(IDLE_SECONDS)
        share = (cpu_seconds(world.process(ben)) - before) / IDLE_SECONDS
        print(f"an idle member after {versions} versions: {share:.2%} of a core", flush=True)


def memory(world):
    for week in range(1, 53):
        assert world.publish()
        world.skip(7 * DAY)
        time.sleep(3)
        until(lambda: world.uma.can("fetch a b"), pause=2)

        if week == 1 or week % 13 == 0:
            resident = int((world.process(world.ann) / "statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE")
            heap = world.memory(world.ann)
            print(f"the server in week {week}: {resident / MIB:.0f} MiB, with {heap / MIB:.0f} of heap", flush=True)


enter_namespaces()
with World() as world:
    {"idle": idle, "memory": memory}[sys.argv[1]](world.begin(["ben"]))
