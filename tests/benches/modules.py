#!/usr/bin/env python3
"""Builds one wasm-pack project with Assize and with Cargo, and prints the ratios of their costs.

`assize`, Cargo and Node.js must be on the PATH. Run `.ci/prove rust/modules` first.
"""

import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

PROJECT = Path(__file__).resolve().parents[1] / "packages/modules/projects/app"
STORE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "assize-tests/rust/home")
# Beside an `rlib`, Cargo would leave out LTO.
BUILDS = ["assize -q build module", "cargo rustc -q --crate-type=cdylib --release --target wasm32-unknown-unknown"]
# The variable gives each crate a new derivation. Both modules pass through the same wasm-bindgen and wasm-opt.
BUILD_FILE = """
local assize = import 'assize.libsonnet', rust = (import '@packages').rust;
local args = { src: assize.source('.', exclude=['target']), env: { RUN: '%s' } };
local foreign = { build: assize.source('target/wasm32-unknown-unknown/release/app.wasm'), path: '/in/module' };
{
  module: rust.modules(args { imports: ['*'] }),
  ours: rust.wasmPack(args { host: 'nodejs' }),
  theirs: rust { linkedModules(it):: [super.linkedModules(it)[0] + foreign] }.wasmPack(args { host: 'nodejs' }),
}"""
CALLS = """const { total } = require('../%s'), order = JSON.stringify({ prices: [...Array(9999).keys()] });
for (let n = 0; n < 3000; n++) total(order)"""


def cpu_time(command):
    child = subprocess.Popen(command, shell=True, stdout=subprocess.DEVNULL)
    _, child.returncode, usage = os.wait4(child.pid, 0)
    if child.returncode:
        sys.exit(f"`{command}` failed")
    return usage.ru_utime + usage.ru_stime


def race(name, commands, runs, before=":"):
    times = [[cpu_time(command) for command in [before, *commands]][1:] for _ in range(runs)]
    show(name, *map(statistics.median, zip(*times, strict=True)))


def show(name, ours, theirs):
    print(f"{name:12} {ours:9.2f} {theirs:9.2f}  ratio {ours / theirs:5.2f}", flush=True)


with tempfile.TemporaryDirectory() as work:
    os.environ.update(ASSIZE_HOME=str(STORE), ASSIZE_CACHE=str(STORE), CARGO_TARGET_DIR="target")
    os.chdir(shutil.copytree(PROJECT, Path(work, "app")))
    Path("build.jsonnet").write_text(BUILD_FILE % work)
    cpu_time("assize -q add packages builtin && cargo fetch -q")
    race("first build", BUILDS, 1)
    race("rebuild", BUILDS, 3, before="sed -i s/EUR/EURO/ src/lib.rs")
    sides = ["ours", "theirs"]
    cpu_time(" && ".join(f"assize -q build {side} -o ../{side}" for side in sides))
    show("size", *(Path(work, side, "app_bg.wasm").stat().st_size for side in sides))
    race("V8", [f'node -e "{CALLS % side}"' for side in sides], 7)
