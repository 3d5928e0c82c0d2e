#!/usr/bin/env python3
"""Compares the CPU time of two versions of Assize. docs/performance.md explains the results.

usage: versions.py NEW OLD DIRECTORY [NAME...]

Each version has stores of its own in DIRECTORY. They are kept, because clang takes minutes to compile.
"""

import contextlib
import ctypes
import os
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

from compare import ALL, GRAPH, PACKAGES, run, write_lvm_project

PR_SET_CHILD_SUBREAPER = 36
FILES = Path(PACKAGES, "stage0/seeds/files.wasm")
LARGE = """
local assize = import 'assize.libsonnet';
assize.derivation({
  name: 'large', inputs: { files: assize.source('files.wasm'), part: assize.source('part') },
  steps: [{ run: '/in/files', args: ['files', 'copy', '/in/part', '/out/' + n] } for n in std.range(1, 64)],
})
"""


def output(command):
    return subprocess.run(command, shell=True, capture_output=True, text=True, check=True).stdout.strip()


def share(assize):
    """Older versions share all builds, and have no flag for it."""
    return "--share" if "--share" in output(f"{assize} build --help") else ""


def clang(assize):
    if not Path("build.jsonnet").exists():
        write_lvm_project(assize)
    run("while pgrep -f '[w]orker optimize'; do sleep 1; done")
    command = f"{assize} build {share(assize)} --rebuild lvm"
    # Older versions may exit without waiting for their worker, whose CPU time then goes to this process.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)

    def measure():
        seconds = run(command)[0]
        with contextlib.suppress(ChildProcessError):
            while True:
                usage = os.wait3(0)[2]
                seconds += usage.ru_utime + usage.ru_stime
        return seconds

    return measure


def up_to_date(assize):
    shutil.copy(FILES, ".")
    Path("graph.jsonnet").write_text(GRAPH.format(count=1000))
    Path("build.jsonnet").write_text(ALL.format(count=1000))
    run(f"{assize} build {share(assize)}")
    return lambda: run(f"{assize} build")[0]


def statements(assize):
    """Imports 20,000 statements."""
    if not Path("feeds").exists():
        up_to_date(assize)
        keys = [output(f"{assize} key rotate && {assize} attest publish > /dev/null") for _ in range(20)]
        run(f"{assize} attest export {' '.join(keys)} -o feeds")

    def measure():
        run(f"rm -rf empty; {assize} --home empty store ls")
        return run(f"{assize} --home empty attest import feeds")[0]

    return measure


def fetch(assize):
    """Downloads 1 GiB. Counts the time of both ends."""
    if not Path("part").exists():
        Path("part").write_bytes(os.urandom(16 << 20))
    shutil.copy(FILES, ".")
    Path("build.jsonnet").write_text(LARGE)
    run(f"{assize} build {share(assize)}")
    user = f"{assize} --home user"

    def measure():
        run(f"rm -rf user; {user} trust add a $({assize} key show); {user} policy use one")
        return run(f"""set -e
            {assize} node run --no-mdns --listen /ip4/127.0.0.1/tcp/0 & trap 'kill $!; wait' EXIT
            sleep 1; {user} peer add $({assize} peer invite | grep -o 'peer:[a-z2-7]*' | head -1)
            {user} fetch""")[0]

    return measure


def main():
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    new, old, root = (Path(path).resolve() for path in sys.argv[1:4])

    def inside(directory, function, *arguments):
        directory.mkdir(parents=True, exist_ok=True)
        os.chdir(directory)
        os.environ["ASSIZE_HOME"] = os.environ["ASSIZE_CACHE"] = str(directory / "home")
        return function(*arguments)

    for prepare, pairs in ((clang, 41), (up_to_date, 101), (statements, 21), (fetch, 11)):
        name = prepare.__name__
        if name not in (sys.argv[4:] or [name]):
            continue
        versions = ((root / "new" / name, new), (root / "old" / name, old))
        sides = [(directory, inside(directory, prepare, str(assize)), []) for directory, assize in versions]
        for n in range(pairs + 1):
            for directory, measure, times in sides[:: (-1) ** n]:
                times.append(inside(directory, measure))
        after, before = (times[1:] for _, _, times in sides)
        low, ratio, high = statistics.quantiles(a / b for a, b in zip(after, before))
        medians = f"{statistics.median(after):7.3f} s {statistics.median(before):7.3f} s"
        print(f"{name:<12} {medians}  ratio {ratio:.3f} (quartiles {low:.3f}, {high:.3f})", flush=True)


if __name__ == "__main__":
    main()
