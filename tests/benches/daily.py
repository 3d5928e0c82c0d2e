#!/usr/bin/env python3
"""Measures the waiting times of everyday use. docs/performance.md explains the results.

usage: daily.py ASSIZE [NAME...]

`first` must run before `start`, `peers` and `busy`. `start` needs `wasmtime` on the PATH.
"""

import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from compare import ALL, GRAPH, PACKAGES, compare, run

PROGRAMS = {"lua": "lua -e 'print(1)'", "jq": "jq -n 1"}
STOP_OPTIMIZER = 'pkill -f "[w]orker optimize $ASSIZE_CACHE" || true'


def first():
    """Builds and installs a program in a store that contains only its source and the compiler."""
    for name, command in PROGRAMS.items():
        run(f"rm -rf $ASSIZE_HOME $ASSIZE_CACHE; assize build clang sysroot {name}.src")
        cpu, wall, _ = run(f"assize install {name} && {command}")
        print(f"{name} from source to first output: {wall:.1f} s, {cpu:.1f} s of CPU time", flush=True)
        run(STOP_OPTIMIZER)


def start():
    run("assize build jq -o jq")
    compare("second start: assize / wasmtime run", PROGRAMS["jq"], "wasmtime run jq/bin/jq.wasm -n 1", "wall", 101)


def peers():
    """Installs jq from another node, with an empty store and an empty cache."""
    run("assize build --share jq; assize node start --no-mdns --listen /ip4/127.0.0.1/tcp/0; assize peer invite > ticket")
    user = "export ASSIZE_HOME=$PWD/user ASSIZE_CACHE=$PWD/user XDG_CONFIG_HOME=$PWD/user; set -e;"
    times = []
    for _ in range(5):
        run(f"rm -rf user; {user} assize peer add $(<ticket); assize trust add a $(<ticket); assize policy use one")
        times.append(run(f"{user} assize install jq; user/bin/jq -n 1")[1])
    run("assize node stop")
    print(f"jq from a peer to first output: {statistics.median(times):.1f} s", flush=True)


def busy():
    """Times commands without and with a build of SQLite in another process."""
    reading = "list, generations, status, search jq, eval jq, show jq, log jq, why jq, who-can-fool-me, store ls, store df"
    reading += ", store pins, attest list, audit list, trust list, policy show, peer list, key show, run jq -- -n 1"
    # Processors share caches, so busy ones also slow down a program that has nothing to do with Assize.
    native = "perl -MPOSIX -e 1"
    commands = {PROGRAMS["jq"]: 100, native: 100} | {f"assize {command}": 40 for command in reading.split(", ")}

    def measure(command, runs):
        """Returns the median times while the workers are suspended, and while they run."""
        pattern = "[w]orker (compile|build|optimize)"
        times = {signal.SIGSTOP: [], signal.SIGCONT: []}
        # The two cases alternate, because the speed of a shared machine drifts.
        for _ in range(runs // 5):
            workers = subprocess.run(["pgrep", f"-s{build.pid}", "-f", pattern], capture_output=True).stdout.split()
            assert workers, "the build ended too early"
            for sent, samples in times.items():
                subprocess.run(["kill", f"-{sent.value}", *workers], stderr=subprocess.DEVNULL)
                samples += [run(command)[1] for _ in range(5)]
        return [statistics.median(samples) for samples in times.values()]

    # One build of SQLite ends on a single processor, which would make most of the test too easy.
    os.mkdir("copies")
    copy = "(import '@packages').sqlite { flags+:: ['-DCOPY=' + n] }"
    Path("copies/build.jsonnet").write_text(f"{{ ['copy' + n]: {copy} for n in std.range(1, {os.cpu_count()}) }}")
    run("cd copies; assize add packages builtin")
    alone = [statistics.median(run(command)[1] for _ in range(runs)) for command, runs in commands.items()]
    # Linux ignores priorities between sessions, so a build in another terminal is the harder case.
    with subprocess.Popen(["assize", "-q", "build"], cwd="copies", start_new_session=True) as build:
        run("until assize status | grep -q sqlite-sqlite3; do sleep 1; done; sleep 2")
        compiling = [measure(*it) for it in commands.items()]
        run('while pgrep -P %d -f "[w]orker compile"; do sleep 1; done' % build.pid)
        executing = [measure(*it) for it in commands.items()]
        build.kill()
    print(f"{'milliseconds':<24}no build" + "".join(f"{'stopped':>8}{it:>8}   ratio" for it in ("compile", "execute")))
    for command, before, *phases in zip(commands, alone, compiling, executing):
        pairs = "".join(f"{a * 1000:8.1f}{b * 1000:8.1f}{b / a:8.2f}" for a, b in phases)
        print(f"{command:<24}{before * 1000:8.1f}{pairs}", flush=True)


def repeat():
    """Repeats commands in an unchanged project."""
    os.mkdir("graph")
    shutil.copy(Path(PACKAGES, "stage0/seeds/files.wasm"), "graph")
    Path("graph/graph.jsonnet").write_text(GRAPH.format(count=10000))
    Path("graph/build.jsonnet").write_text(ALL.format(count=10000))
    for command in ("eval", "build", "build --dry-run", "show .", "why"):
        compare(f"{command} with 10,000 derivations", f"assize -q {command} -f graph", None, "wall")
    run("assize build --share -f graph; assize attest export -o votes; assize store export -f graph . -o root")
    user = "XDG_CONFIG_HOME=$PWD/voter assize --home voter -q"
    run(f"{user} trust add a $(assize key show | grep -om1 'key:[a-z2-7]*'); {user} policy use one")
    run(f"{user} attest import votes; {user} store import root")
    for command in ("build", "why"):
        compare(f"{command} with 10,000 derivations that others built", f"{user} {command} -f graph", None, "wall")


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as work:
        Path(work, "bin").mkdir()
        Path(work, "bin/assize").symlink_to(Path(sys.argv[1]).resolve())
        os.chdir(work)
        path = f"{work}/bin:{work}/home/bin:{os.environ['PATH']}"
        os.environ.update(ASSIZE_HOME=f"{work}/home", ASSIZE_CACHE=f"{work}/cache", XDG_CONFIG_HOME=work, PATH=path)
        for bench in (first, start, peers, busy, repeat):
            if bench.__name__ in (sys.argv[2:] or [bench.__name__]):
                bench()
                run(STOP_OPTIMIZER)


if __name__ == "__main__":
    main()
