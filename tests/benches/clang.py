"""Compares `packages.clang` with `packages.originalClang`, with the `assize` on the PATH.

usage: clang.py equal|race|first PACKAGE...

equal   builds with both in your store, and compares the hashes
race    builds with both at once in empty stores, with the machine code in your cache
first   builds with one after the other, without any machine code
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SIDES = ["prebuilt", "fast"]
BUILD = "local set = import 'packages/build.jsonnet'; { prebuilt: set { clang: self.originalClang }, fast: set }"


def build(*arguments, **variables):
    """Returns the hash of the output, and the CPU time of the executed builds."""
    done = subprocess.run(["assize", "--json", "build", "-f", work, *arguments], env=os.environ | variables,
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr[-4000:]
    seconds = sum(json.loads(line)["data"]["cpuSeconds"] for line in done.stderr.splitlines() if '"cpuSeconds"' in line)
    return json.loads(done.stdout)["data"][0]["nar"], seconds


def equal(package):
    assert build(f"fast.{package}")[0] == build(f"prebuilt.{package}")[0], f"{package} differs"
    return "equal"


def race(package):
    with ThreadPoolExecutor() as pool:
        def on_both(*names):
            return list(pool.map(lambda side: build("-j1", *(f"{side}.{name}" for name in names),
                                                    ASSIZE_HOME=str(work / side)), SIDES))

        on_both("hello", f"{package}.src")
        (old_hash, old), (new_hash, new) = on_both(package)
    assert old_hash == new_hash, f"{package} differs"
    return f"{old:.1f} s and {new:.1f} s of CPU time, {new / old:.2f}"


def first(package):
    times = []
    for side in SIDES:
        with tempfile.TemporaryDirectory() as home:
            empty = {"ASSIZE_HOME": home, "ASSIZE_CACHE": home, "XDG_CONFIG_HOME": home}
            build("prebuilt.clang", "prebuilt.sysroot", f"prebuilt.{package}.src", **empty)
            begun = time.monotonic()
            build(f"{side}.{package}", **empty)
            times.append(f"{time.monotonic() - begun:.0f} s")
            # The background optimizer of this cache would slow the other side.
            subprocess.run(["pkill", "-f", f"worker optimize {home} "], check=False)
    return " and ".join(times)


with tempfile.TemporaryDirectory() as directory:
    work = Path(directory)
    shutil.copytree(ROOT / "packages", work / "packages", ignore=shutil.ignore_patterns("target"))
    (work / "build.jsonnet").write_text(BUILD)
    for name in sys.argv[2:]:
        print(f"{name}:", {"equal": equal, "race": race, "first": first}[sys.argv[1]](name), flush=True)
