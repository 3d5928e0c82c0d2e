#!/usr/bin/env python3
"""Runs the `configure` of pkgconf in a build, and with the system's shell and a native clang.

usage: configure.py ASSIZE CLANG

The shell is built, in your store, before the measurement. Assize's time is that of the whole command.
"""

import os
import statistics
import sys
import tempfile
from pathlib import Path

from compare import run

RUNS = 5
PROJECT = """(import '@packages').sh.pkgconf {
  buildPhase:: '', installPhase:: '', finishPhase:: '',
}"""

if len(sys.argv) != 3:
    sys.exit(__doc__)
assize = os.path.abspath(sys.argv[1])
with tempfile.TemporaryDirectory() as work:
    os.chdir(work)
    Path("build.jsonnet").write_text(PROJECT)
    run(f"{assize} -q add packages builtin && {assize} -q build && {assize} -q build src -o src")
    native = f"rm -rf a && cp -R src a && cd a && chmod -R +x . && ./configure CC={sys.argv[2]} CFLAGS=-O2"
    native += " --disable-shared --disable-dependency-tracking"
    pairs = [(run(f"{assize} -q build --rebuild")[0], run(native)[0]) for _ in range(RUNS)]
    ours, theirs = (statistics.median(side) for side in zip(*pairs, strict=True))
    print(f"CPU time: Assize {ours:.1f} s, native {theirs:.1f} s, ratio {ours / theirs:.2f}")
