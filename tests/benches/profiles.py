#!/usr/bin/env python3
"""Compares the default profile with that of releases, and prints the ratios of their CPU times.

usage: profiles.py DEFAULT RELEASED [NAME...]

Both are executables, such as target/debug/assize and that of `cli/dist/make`. A name selects the tasks that begin with
it. Run `.ci/prove lua minigzip sqlite xz` first.
"""

import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from compare import ALL, GRAPH

ROOT = Path(__file__).resolve().parents[2]
STORE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "assize-tests/set")
# Minimum number of runs of each side, and minimum CPU time of all runs.
RUNS = 3
SECONDS = 4

RUN = f"$A -q run -f {ROOT}/packages"
ZLIB = "echo \"(import 'packages/build.jsonnet').zlib { flags+:: ['-DRUN=$RANDOM$RANDOM'] }\" >zlib.jsonnet"
# Each task has a preparation, which is not measured, and a command.
TASKS = {
    "build-zlib": (ZLIB, "$A -q build -f zlib.jsonnet"),
    "build-1000": ("rm -rf empty", "$A -q --home empty build -f 1000"),
    "build-machine-code": ("rm -rf cache", f"ASSIZE_CACHE=$PWD/cache {RUN} sqlite -- :memory: 'select 1'"),
    "evaluate-10000": ("rm -rf cache", "ASSIZE_CACHE=$PWD/cache $A -q eval -f 10000"),
    "evaluate-lua": ("rm -rf $ASSIZE_CACHE/evaluations", f"$A -q build -f {ROOT}/packages lua"),
    "run-start": (":", "$ASSIZE_HOME/bin/lua -e 'print(1)'"),
    "run-lua": (":", "$ASSIZE_HOME/bin/lua -e 'local t = {} for i = 1, 2e7 do t[i % 1000] = i end'"),
    "run-xz": (":", f"$ASSIZE_HOME/bin/xz -c {ROOT}/SPEC.md {ROOT}/Cargo.lock"),
    "run-files": (":", "$ASSIZE_HOME/bin/lua -e 'for i = 1, 10000 do io.open(\"file\", \"w\"):write(i):close() end'"),
}


def cpu_time(command, env):
    child = subprocess.Popen(["bash", "-c", command], env=env, stdout=subprocess.DEVNULL)
    _, child.returncode, usage = os.wait4(child.pid, 0)
    if child.returncode:
        sys.exit(f"`{command}` failed")
    return usage.ru_utime + usage.ru_stime


def prepare(name, executable):
    """Returns the variables of one side, which has its own copy of the store."""
    home = Path(name).resolve()
    ignore = shutil.ignore_patterns("bin", "cas", "evaluations", "modules", "profile", "tmp", "trees", "*.sock")
    shutil.copytree(STORE, home, symlinks=True, ignore=ignore)
    # The archives and the machine code of the whole set would fill the disk.
    for large in ["cas", "modules"]:
        shutil.copytree(STORE / large, home / large, copy_function=os.link)
    env = os.environ | {"A": executable, "ASSIZE_HOME": home, "ASSIZE_CACHE": home, "XDG_CONFIG_HOME": Path.cwd()}
    cpu_time(f"$A -q install --yes -f {ROOT}/packages lua xz && $ASSIZE_HOME/bin/lua -v && $ASSIZE_HOME/bin/xz -V", env)
    return env


def main():
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    executables, wanted = [Path(path).resolve() for path in sys.argv[1:3]], tuple(sys.argv[3:] or [""])
    with tempfile.TemporaryDirectory(dir=STORE.parent) as work:
        os.chdir(work)
        shutil.copytree(ROOT / "packages", "packages", ignore=shutil.ignore_patterns("target"))
        os.mkdir("assize")
        Path("assize/config.jsonnet").write_text("{ baselineCompiler: false, share: [] }")
        for count in ["1000", "10000"]:
            os.mkdir(count)
            shutil.copy("packages/stage0/seeds/files.wasm", count)
            Path(count, "graph.jsonnet").write_text(GRAPH.format(count=count))
            Path(count, "build.jsonnet").write_text(ALL.format(count=count))
        sides = [prepare(*side) for side in zip(["default", "released"], executables, strict=True)]
        for name, (preparation, command) in TASKS.items():
            runs = []
            while name.startswith(wanted) and (len(runs) < RUNS or sum(map(sum, runs)) < SECONDS):
                runs.append([[cpu_time(line, env) for line in (preparation, command)][1] for env in sides])
            if runs:
                default, released = map(statistics.median, zip(*runs, strict=True))
                ratio = statistics.median(one / other for one, other in runs)
                print(f"{name:20} {default * 1e3:9.1f} ms {released * 1e3:9.1f} ms  ratio {ratio:5.2f}", flush=True)


main()
