#!/usr/bin/env python3
"""Compares the CPU time and the memory of two executables of Assize, such as the two kinds of a release.

usage: executables.py FIRST SECOND

The executables take turns. Each figure is the median ratio of the first one to the second. The memory is the largest
resident size of one process.
"""

import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from compare import run

RUNS = 3
USERS = 20
SETTINGS = "{ network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }"


@dataclass
class Cost:
    seconds: float
    mebibytes: float


def cost_of(script: str) -> Cost:
    seconds, _, mebibytes = run(f"set -e; {script}")
    return Cost(seconds, mebibytes)


def evaluate(assize: str) -> Cost:
    return cost_of(f"rm -rf cache/evaluations; {assize} --home sources eval --builtin")


def build(assize: str) -> Cost:
    run("rm -rf member cache; cp -a sources member")
    return cost_of(f"{assize} --home member install --yes lua; member/bin/lua -v")


def serve(assize: str) -> Cost:
    """Users download the sources and the results of the last build. They all have the same executable."""
    run(f"{assize} --home member build --builtin lua --share")
    node = subprocess.Popen([assize, "--home", "member", "node", "run"], stderr=subprocess.DEVNULL)
    try:
        while subprocess.run([assize, "--home", "member", "node", "status"], capture_output=True).returncode:
            time.sleep(0.1)
        member, user = f"{assize} --home member", f"{sys.argv[2]} --home user"
        run(f"""set -e; ticket=$({member} peer invite); key=$({member} key show)
            for _ in $(seq {USERS}); do
              rm -rf user; {user} trust add member $key; {user} peer add $ticket
              {user} fetch --builtin --policy one --wait 60 lua clang
            done""")
    finally:
        node.send_signal(signal.SIGTERM)
        _, node.returncode, usage = os.wait4(node.pid, 0)
    return Cost(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


TASKS: dict[str, Callable[[str], Cost]] = {"evaluate the set": evaluate, "build and install Lua": build, "serve": serve}


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    sys.argv[1:] = [str(Path(path).resolve()) for path in sys.argv[1:]]

    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        os.environ |= {"ASSIZE_CACHE": f"{work}/cache", "XDG_CONFIG_HOME": work}
        Path("assize").mkdir()
        Path("assize/config.jsonnet").write_text(SETTINGS)
        # The downloads, and the builds that the evaluation reads, are not measured.
        evaluate(sys.argv[2])

        for name, task in TASKS.items():
            pairs = [(task(sys.argv[1]), task(sys.argv[2])) for _ in range(RUNS)]
            cpu = statistics.median(first.seconds / second.seconds for first, second in pairs)
            memory = statistics.median(first.mebibytes / second.mebibytes for first, second in pairs)
            print(f"{name:24} CPU time {cpu:5.2f}  memory {memory:5.2f}  {pairs[-1]}", flush=True)


if __name__ == "__main__":
    main()
