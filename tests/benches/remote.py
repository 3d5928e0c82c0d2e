#!/usr/bin/env python3
"""Measures builds on other machines.

usage: remote.py ASSIZE client ACTIONS...   the client's cost for trivial actions on justbuild
       remote.py ASSIZE cluster|peers       100 C files on eight slow workers, and on one; needs root
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).resolve().parents[2]
CLUSTER = REPOSITORY / "node/cluster/local/cluster"
ASSIZE = Path(sys.argv[1]).resolve()
EXECUTOR = {"url": "grpc://127.0.0.1:" + os.environ.setdefault("PORT", "50153"), "instance": "main", "mine": True}
NETWORK = {"listen": ["/ip4/127.0.0.1/tcp/0"], "mdns": False}
WORKERS = 8
FILES = 100


def run(*words: object) -> str:
    return subprocess.check_output([str(word) for word in words], text=True).strip()


def assize(home: str, *words: str) -> str:
    return run(ASSIZE, "-q", "--home", home, *words)


def configure(home: str, **settings: object) -> None:
    Path(home).mkdir(exist_ok=True)
    Path(home, "config.jsonnet").write_text(json.dumps({"network": NETWORK, **settings}))


def build(*words: str) -> tuple[float, float, int, list[dict[str, Any]]]:
    """Returns the time, the client's CPU time and peak memory in MiB, and the events."""
    begun = time.monotonic()
    with tempfile.TemporaryFile("w+") as log:
        command = [str(ASSIZE), "--json", "--home", "client", "build", "-f", "project", *words]
        _, status, usage = os.wait4(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=log).pid, 0)
        log.seek(0)
        events = [line["data"] for line in map(json.loads, log) if line["kind"] in ("progress", "error")]
    warnings = [event for event in events if event.get("event") == "warning" or event.get("place") == "here"]
    if status or warnings:
        sys.exit(f"the build has not run elsewhere: {warnings[:3] or events[-1:]}")
    return time.monotonic() - begun, usage.ru_utime + usage.ru_stime, usage.ru_maxrss >> 10, events


def client() -> None:
    run(CLUSTER, "justbuild", "run")
    configure("client", executor=EXECUTOR | {"instance": "remote-execution"})
    shutil.copy(REPOSITORY / "packages/stage0/seeds/files.wasm", "project")
    start = "local a = import 'assize.libsonnet'; local tools = a.tools(a.source('files.wasm'), null);"
    for count in map(int, sys.argv[3:]):
        Path("project/build.jsonnet").write_text(
            f"{start} {{ ['p' + n]: tools.write({{ name: 'p', file: 'f{count}', text: '' + n }})"
            f" for n in std.range(1, {count}) }}"
        )
        seconds, cpu, memory, _ = build("--all")
        print(f"{count} actions: {seconds:.0f} s, {1000 * cpu / count:.1f} ms of CPU time each, {memory} MiB")


def compile_files(count: int, *words: str) -> float:
    """Builds a program from new files."""
    shutil.rmtree("project/src", ignore_errors=True)
    Path("project/src").mkdir()
    loop = f"for (int i = 0; i < n; i++) s += p[i] * (s >> 3) + {time.time_ns() % 10**9};"
    for n in range(count):
        functions = [f"int f{n}_{k}(int *p, int n) {{ int s = {k}; {loop} return s; }}\n" for k in range(30)]
        Path(f"project/src/f{n}.c").write_text("".join(functions) + "int main(void) {}" * (n == 0))
    Path("project/build.jsonnet").write_text(
        "local cc = (import '@packages').cc; local src = (import 'assize.libsonnet').source('src');"
        "{ p: cc.program({ name: 'p', objects: cc.units({ name: 'p', src: src, files: ['*.c'] }) }) }"
    )
    seconds, cpu, memory, events = build("p", *words)
    used = [event["cpuSeconds"] for event in events if event.get("event") == "used"]
    print(f"{count} files: {seconds:.1f} s; client: {cpu:.1f} CPU s, {memory} MiB", flush=True)
    if used:
        # The sources are split first, and the objects are linked last.
        print(f"  work: {sum(used):.1f} CPU s; critical path: {used[0] + max(used[1:-1]) + used[-1]:.2f} CPU s")
    return seconds


@contextmanager
def slowed(pid: int) -> Iterator[None]:
    """Limits a process and its later children to a fifth of a core."""
    top = Path("/sys/fs/cgroup/cpu")
    if not top.is_dir():
        top = top.parent
    group = top / f"assize-{pid}"
    group.mkdir()
    try:
        (group / ("cpu.cfs_quota_us" if top.name == "cpu" else "cpu.max")).write_text("20000")
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        for left in (group / "cgroup.procs").read_text().split():
            (top / "cgroup.procs").write_text(left)
        group.rmdir()


def cluster(stack: ExitStack) -> float:
    run("env", f"WORKERS={WORKERS}", CLUSTER, "start", "run")
    configure("client", executor=EXECUTOR)
    compile_files(3 * WORKERS)
    pids = [int(file.read_text()) for file in Path("run").glob("worker*.pid")]
    for pid in pids:
        stack.enter_context(slowed(pid))
    many = compile_files(FILES)
    run("kill", *pids[1:])
    # The server must notice that these workers are gone.
    time.sleep(20)
    return compile_files(FILES) / many


def peers(stack: ExitStack) -> float:
    def start(home: str, **settings: object) -> tuple[int, str]:
        configure(home, **settings)
        node = stack.enter_context(subprocess.Popen([ASSIZE, "-q", "--home", home, "node", "run"]))
        stack.callback(node.terminate)
        while node.poll() is None and not Path(home, "node.sock").exists():
            time.sleep(0.2)
        return node.pid, json.loads(assize(home, "--json", "node", "status"))["data"]["node"]

    _, own = start("client")
    nodes = {f"b{n}": start(f"b{n}", buildFor=[own], watch={"jobs": 2}) for n in range(WORKERS)}
    for name in nodes:
        ticket = assize(name, "peer", "invite")
        assize("client", "peer", "add", ticket)
        assize("client", "trust", "add", name, ticket)
    builders = {name: node for name, (_, node) in nodes.items()}
    configure("client", policy="one", builders=builders)
    compile_files(3 * WORKERS, "--share")
    for pid, _ in nodes.values():
        stack.enter_context(slowed(pid))
    many = compile_files(FILES, "--share")
    configure("client", policy="one", builders={"b0": builders["b0"]})
    return compile_files(FILES, "--share") / many


def main() -> None:
    with ExitStack() as stack:
        os.chdir(stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp")))
        Path().chmod(0o755)
        Path("project").mkdir()
        Path("project/build.jsonnet").write_text("{}")
        run("env", "-C", "project", ASSIZE, "-q", "--home", "../client", "add", "packages", "builtin")
        stack.callback(run, CLUSTER, "stop", "run")
        if sys.argv[2] == "client":
            client()
        else:
            ratio = {"cluster": cluster, "peers": peers}[sys.argv[2]](stack)
            print(f"{WORKERS} workers are {ratio:.1f} times as fast as one")


main()
