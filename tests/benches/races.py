#!/usr/bin/env python3
"""Races Assize against native programs, and prints the ratios. docs/performance.md has the results.

usage: races.py [NAME...]

A name selects the races that begin with it. The `assize` to measure must be on the PATH. The programs
are built in the stores of the tests, and their twins are installed as for tests/packages/twins.
A ratio is the median for pairs of runs, in CPU time.
"""

import functools
import json
import os
import random
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "packages/twins"))
import sides  # noqa: E402

# Minimum number of runs of each side, and minimum CPU time of all runs.
RUNS = 5
SECONDS = 2

RACES = tomllib.loads((HERE / "races.toml").read_text())
TWINS = tomllib.loads((HERE.parent / "packages/twins/tasks.toml").read_text())


def write_inputs():
    chance = random.Random(1)
    words = ["".join(chance.choices("abcdefghijklmnop", k=chance.randint(2, 9))) for _ in range(20_000)]
    lines = [" ".join(chance.choices(words, k=10)) + "\n" for _ in range(150_000)]
    Path("10M.txt").write_text("".join(lines))
    Path("80M.txt").write_text("".join(line for _ in range(8) for line in chance.sample(lines, len(lines))))
    rows = ({"id": f"row-{n}", "n": n, "words": line.split()} for n, line in enumerate(lines))
    Path("rows.json").write_text("\n".join(map(json.dumps, rows)))
    for n in range(10_000):
        os.makedirs(f"tree/{n % 20}/{n % 200}", exist_ok=True)
        Path(f"tree/{n % 20}/{n % 200}/{n}").write_text("".join(lines[n : n + 30]))


@functools.lru_cache(maxsize=1)
def commands(package):
    """Returns the installed command and its twin."""
    row = TWINS.get(package, {}) | RACES["twins"].get(package, {})
    ours, _ = sides.both(package, row, Path(tempfile.mkdtemp(dir=Path.cwd())))
    return sides.STORES["set"] / "bin" / ours["P"], ours["TWIN"]


@functools.cache
def unpack(name):
    Path(name).symlink_to(sides.source(name, RACES["sources"][name], Path.cwd()))


def measure(command, race):
    """Returns the CPU time and the output of one run."""
    env = {"LC_ALL": "C", "PATH": os.environ["PATH"], "HOME": Path.cwd() / "me", "ASSIZE_CACHE": sides.STORES["set"]}
    with open(race.get("stdin", os.devnull)) as stdin, open("output", "w+b") as output:
        child = subprocess.Popen([command, *shlex.split(race["args"])], stdin=stdin, stdout=output, env=env)
        _, child.returncode, usage = os.wait4(child.pid, 0)
    if child.returncode:
        sys.exit(f"`{command} {race['args']}` failed")
    return usage.ru_utime + usage.ru_stime, Path("output").read_bytes()


def ratio(name, race):
    pair = commands(name.partition("-")[0])
    if "source" in race:
        unpack(race["source"])
    subprocess.run(race.get("setup", ":"), shell=True, check=True, env=os.environ | {"ROOT": HERE.parents[1]})
    ours, native = (measure(command, race)[1] for command in pair)
    if ours != native and not race.get("differs"):
        sys.exit(f"{name}: the outputs differ")
    # Assize hashes new files at each start, until their times can prove that they are unchanged.
    time.sleep(3)
    runs = []
    while len(runs) < RUNS or sum(map(sum, runs)) < SECONDS:
        runs.append([measure(command, race)[0] for command in pair])
    ours, native = map(statistics.median, zip(*runs, strict=True))
    result = statistics.median(one / other for one, other in runs)
    print(f"{name:20} {ours * 1e3:8.1f} ms {native * 1e3:8.1f} ms  ratio {result:5.2f}", flush=True)
    return result


def llvm():
    prefix = sides.CACHE / "packages/twins/llvm-22"
    if not (prefix / "bin/llvm-ar").exists():
        packages = ["clang=22", "lld=22", "llvm-tools=22"]
        sides.run("micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", *packages)
    return [prefix / "bin" / tool for tool in ("clang", "wasm-ld", "llvm-ar")]


def main():
    assize = shutil.which("assize") or sys.exit(__doc__)
    scripts = {
        "build-graph": lambda: ["compare.py", assize, "graph"],
        "build-xz": lambda: ["c.py", assize, *llvm()],
        "build-ripgrep": lambda: ["rust.py", sides.CACHE / "rust", "empty", "ripgrep"],
    }
    groups = [RACES["large"], RACES["others"]]
    names = [name for group in [*groups, scripts] for name in group]
    wanted = tuple(sys.argv[1:] or [""])
    if not all(any(name.startswith(prefix) for name in names) for prefix in wanted):
        sys.exit(f"{__doc__}\nThe races: {' '.join(names)}")
    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        write_inputs()
        for group in groups:
            ratios = [ratio(name, race) for name, race in group.items() if name.startswith(wanted)]
            if group is RACES["large"] and len(ratios) == len(group):
                print(f"geometric mean: {statistics.geometric_mean(ratios):.2f}", flush=True)
        os.chdir(HERE)
    for name, arguments in scripts.items():
        if name.startswith(wanted):
            env = os.environ | {"ASSIZE_CACHE": sides.STORES["rust" if "ripgrep" in name else "set"]}
            subprocess.run([sys.executable, "-B", *arguments()], env=env, check=True)


main()
