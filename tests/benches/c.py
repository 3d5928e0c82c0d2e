#!/usr/bin/env python3
"""Builds xz with Assize, and with `make -j2` and a native clang that get the same files and flags.

usage: c.py ASSIZE CLANG WASM-LD LLVM-AR

The downloads and clang's machine code are there before the measurement. Assize's time includes the
evaluation, the unpacking and the store's server.
"""

import base64
import json
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from compare import PACKAGES, run

RUNS = 3


def assize(*args):
    return subprocess.run([ASSIZE, "-q", *args], stdout=subprocess.PIPE, check=True).stdout


def server_seconds():
    """Returns the CPU time of the store's server, which is no child of the command."""
    found = subprocess.run(["pgrep", "-f", os.environ["ASSIZE_HOME"]], capture_output=True, text=True)
    fields = [Path(f"/proc/{pid}/stat").read_text().rsplit(")")[1].split() for pid in found.stdout.split()]
    return sum(int(it[11]) + int(it[12]) for it in fields) / os.sysconf("SC_CLK_TCK")


def build(store):
    """Builds xz in a new store. Returns the CPU time and the actions."""
    os.environ["ASSIZE_HOME"] = os.path.abspath(store)
    assize("build", "-f", PACKAGES, "clang", "sysroot", "xz.src")
    before = server_seconds()
    cpu, _, _ = run(f"{ASSIZE} --json build -j2 -f {PACKAGES} xz 2> events")
    lines = map(json.loads, Path("events").read_text().splitlines())
    events = [line["data"] for line in lines if line["kind"] == "progress"]
    return cpu + server_seconds() - before, [it["action"] for it in events if it["event"] == "began"]


def makefile(actions):
    """Returns a rule for each call of LLVM. Each has the inputs that the call had in Assize."""
    rules = []
    for action in actions:
        what = json.loads(assize("--json", "show", action))["data"]["what"]
        if "clang" not in what.get("inputs", {}):
            continue
        _, tool, *args = what["steps"][-1]["args"]
        for nar in set(what["inputs"].values()) - set(os.listdir()):
            digits = base64.b32decode(nar[4:].upper() + "====").hex()
            assize("nar", "restore", f"{os.environ['ASSIZE_HOME']}/cas/{digits[:2]}/{digits[2:]}.nar", f"./{nar}")
        for name, nar in sorted(what["inputs"].items(), reverse=True):
            args = [arg.replace(f"/in/{name}", f"./{nar}") for arg in args]
        out = f"out/{len(rules)}"
        command = shlex.join([TOOLS[tool]] + [arg.replace("/out/", f"{out}/") for arg in args])
        rules.append(f"all: {out}\n{out}:\n\tmkdir -p {out}/bin {out}/lib\n\t{command.replace('$', '$$')}\n")
    return rules


if len(sys.argv) != 5:
    sys.exit(__doc__)
ASSIZE = os.path.abspath(sys.argv[1])
TOOLS = dict(zip(["clang", "wasm-ld", "ar"], sys.argv[2:]))
with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as work:
    os.chdir(work)
    os.mkdir("assize")
    Path("assize/config.jsonnet").write_text("{ baselineCompiler: false }")
    os.environ["XDG_CONFIG_HOME"] = work
    rules = makefile(build("first")[1])
    Path("Makefile").write_text("".join(rules))
    pairs = [(build(f"store{n}")[0], run("rm -rf out; make -j2")[0]) for n in range(RUNS)]
    ours, native = (statistics.median(side) for side in zip(*pairs))
    print(f"{len(rules)} calls of LLVM: Assize {ours:.1f} s, native {native:.1f} s, ratio {ours / native:.2f}")
