#!/usr/bin/env python3
"""Configures and builds cmark with CMake in a build, and with a native CMake and clang.

usage: cmake.py ASSIZE CMAKE CLANG

CMake is built, in your store, before the measurement. Assize's time is that of the whole command.
"""

import os
import statistics
import sys
import tempfile
from pathlib import Path

from compare import run

RUNS = 3
PROJECT = """local packages = import '@packages';
packages.sh.program {
  name:: 'cmark', archive:: packages.cmark.archive, buildSystem:: 'cmake', configureFlags:: ['-DCMARK_TESTS=OFF'],
  checkPhase:: '', installPhase:: '', finishPhase:: '',
}"""

if len(sys.argv) != 4:
    sys.exit(__doc__)
assize, cmake, clang = map(os.path.abspath, sys.argv[1:])
with tempfile.TemporaryDirectory() as work:
    os.chdir(work)
    Path("build.jsonnet").write_text(PROJECT)
    run(f"{assize} -q add packages builtin && {assize} -q build && {assize} -q build src -o src")
    native = f"rm -rf a && CC={clang} CXX={clang}++ {cmake} -S src -B a -DCMAKE_BUILD_TYPE=Release -DCMARK_TESTS=OFF"
    native += " -DBUILD_SHARED_LIBS=OFF -DCMAKE_RULE_MESSAGES=OFF && make -C a"
    pairs = [(run(f"{assize} -q build --rebuild")[0], run(native)[0]) for _ in range(RUNS)]
    ours, theirs = (statistics.median(side) for side in zip(*pairs, strict=True))
    print(f"CPU time: Assize {ours:.1f} s, native {theirs:.1f} s, ratio {ours / theirs:.2f}")
