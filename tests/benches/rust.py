#!/usr/bin/env python3
"""Compares Rust builds with those of Cargo for the same target. docs/performance.md has the results.

usage: rust.py FILES [NAME...]

FILES is the directory in which packages/rust/rebuild has made the compiler. `assize` must be on the PATH. `first`
switches to an empty store and cache, and `empty` only to an empty store. Without them, the other benchmarks use your store.
"""

import os
import statistics
import sys
import tempfile
from pathlib import Path

from compare import PACKAGES, compare, run

CARGO = "cargo -q build --release --target wasm32-wasip1"

# Makes each build differ from all earlier ones.
EDIT = 'echo "// $(date +%s%N)" >> '


def project(fields=""):
    Path("build.jsonnet").write_text(
        f"(import 'packages/build.jsonnet').rust.workspace({{ src: (import 'assize.libsonnet').source('.', exclude=['packages']), {fields} }})"
    )
    run(f"cp -r '{PACKAGES}' packages; cargo -q fetch --target wasm32-wasip1")


def imports():
    return f"for file in '{FILES}'/rust{{c-*.wasm,-std-1*.tar}}; do assize nar dump \"$file\" | assize store import -; done"


def empty():
    os.environ.update(dict.fromkeys(["ASSIZE_HOME", "XDG_CONFIG_HOME"], os.path.abspath("../empty-home")))
    run("cargo -q init; mkdir -p $ASSIZE_HOME/assize; echo '{ baselineCompiler: false }' >$ASSIZE_HOME/assize/config.jsonnet")
    project()
    run(f"{imports()}; assize build")


def first():
    os.environ.update(dict.fromkeys(["ASSIZE_HOME", "ASSIZE_CACHE", "XDG_CONFIG_HOME"], os.path.abspath("../home")))
    run("cargo -q init")
    project()
    cpu, wall, memory = run(f"{imports()}; assize run first")
    print(f"first program: {wall:.0f} s, {cpu:.0f} s of CPU time, {memory:.0f} MiB", flush=True)
    run('while pgrep -f "[w]orker optimize $ASSIZE_CACHE"; do sleep 1; done')


def hello():
    run("cargo -q init")
    project()
    compare("hello", f"{EDIT} src/main.rs; assize build", f"{EDIT} src/main.rs; {CARGO}", "wall")


def macros():
    """Stops both compilers after the expansion, and subtracts the time that they need to start."""
    run("cargo -q init --lib; cargo -q add serde --features derive")
    item = "#[derive(serde::Serialize, serde::Deserialize)] struct S{} {{ a: u32, b: String, c: Option<bool> }}\n"
    project("overrides: { macros: { flags: ['-Zno-analysis'], env: { RUSTC_BOOTSTRAP: '1' } } }")
    cargo = f"RUSTC_BOOTSTRAP=1 {CARGO.replace('build', 'rustc')} -- -Zno-analysis"
    # clang then finds no input.
    commands = ["assize build lib 2>&1 | grep 'cannot build .macros.*step 2'", cargo]

    def seconds(command, count):
        Path("src/lib.rs").write_text("".join(map(item.format, range(count))))
        return run(command)[0]

    rounds = [[seconds(command, 1001) - seconds(command, 1) for command in commands] for _ in range(6)]
    ours, native = map(statistics.median, zip(*rounds[1:]))
    print(f"2,000 derives: {ours:.1f} s; Cargo: {native:.1f} s", flush=True)


def ripgrep():
    run("cargo -q info ripgrep@15.2.0; cp -r ${CARGO_HOME:-~/.cargo}/registry/src/*/ripgrep-15.2.0/. .")
    run("sed -i 's/^debug = 1/codegen-units = 1/' Cargo.toml")
    project()
    for title in ("ripgrep", "ripgrep after a change of its last crate"):
        ours, native = run("assize build"), run(CARGO)
        print(f"{title}: {ours[0]:.0f} s, {ours[2]:.0f} MiB; Cargo: {native[0]:.0f} s, {native[2]:.0f} MiB;",
              f"ratio {ours[0] / native[0]:.2f}", flush=True)
        run(f"{EDIT} crates/core/main.rs")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    FILES = os.path.abspath(sys.argv[1])
    os.environ.pop("CARGO_TARGET_DIR", None)
    with tempfile.TemporaryDirectory() as work:
        for bench in (first, empty, hello, macros, ripgrep):
            if bench.__name__ in (sys.argv[2:] or [bench.__name__]):
                Path(work, bench.__name__).mkdir()
                os.chdir(Path(work, bench.__name__))
                bench()
