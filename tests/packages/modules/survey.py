"""Builds published `cdylib` crates with Cargo and with Assize, and prints the rows of survey.md.

usage: survey.py DIRECTORY [CRATE]...
`assize` must be on the PATH, and its store must have the Rust compiler.
"""

import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path

from interface import differences

WASI = {"target": "wasm32-wasip1"}
WASM = {"features": ["wasm"]}
CRATES = {
    "blurhash-wasm@0.2.0": {},
    "brotli-ffi@3.1.0": {},
    "cpc@5.0.0": {},
    "crc-fast@1.10.0": {},
    "crc64fast-nvme@1.2.1": {},
    "cw1-whitelist@2.0.0": {},
    "cw20-base@2.0.0": {},
    "cw4-group@2.0.0": {},
    "dprint-plugin-json@0.25.2": WASM,
    "dprint-plugin-toml@0.9.0": WASM,
    "fast_qr@0.14.0": {"features": ["svg", "wasm-bindgen"]},
    "grex@1.4.6": {"noDefaultFeatures": True},
    "hello-wasm@0.1.1": {},
    "jsonlogic-rs@0.5.0": WASM,
    "kalk@3.2.3": {"noDefaultFeatures": True},
    "libbz2-rs-sys-cdylib@0.2.6": WASI,
    "libz-rs-sys-cdylib@0.6.8": WASI,
    "polylabel@3.3.1": WASI,
    "polyline-ffi@0.6.5": WASI,
    "rure@0.2.5": WASI,
}


def run(directory, *line):
    """Returns the first error of a command, or None."""
    done = subprocess.run(line, cwd=directory, capture_output=True, text=True)
    (directory.parent / f"{directory.name}.{line[0]}.log").write_text(done.stderr)
    errors = [message for message in done.stderr.splitlines() if message.startswith("error")]
    return (errors or ["failed"])[0] if done.returncode else None


def row(top, crate, fields):
    project = top / crate.replace("@", "-")
    if not project.exists():
        subprocess.run(["cargo", "info", crate], cwd=top, check=True, capture_output=True)
        home = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"))
        with tarfile.open(next(home.glob(f"registry/cache/*/{project.name}.crate"))) as archive:
            archive.extractall(top, filter="data")
        # Not all crates publish a lock file, and old ones have versions that Rust 1.95 refuses.
        run(project, "cargo", "generate-lockfile")
    target = fields.get("target", "wasm32-unknown-unknown")
    options = ["--features", ",".join(fields.get("features", []))]
    options += ["--no-default-features"] * ("noDefaultFeatures" in fields)
    call = f"(import '@packages').rust.modules({json.dumps(fields)} + {{ src: assize.source('.'), imports: ['*'] }})"
    (project / "build.jsonnet").write_text(f"local assize = import 'assize.libsonnet'; {call}")
    result = top / f"{project.name}.out"
    ours = run(project, "assize", "add", "packages", "builtin") or run(project, "assize", "build", "-o", result)
    theirs = run(project, "cargo", "rustc", "--lib", "--crate-type=cdylib", "--release", "--target", target,
                 "--target-dir", top / "target", *options)
    if ours or theirs:
        return f"{target} | Assize: {ours or 'builds'}. Cargo: {theirs or 'builds'} | "
    [module] = result.glob("*.wasm")
    ours, theirs = module.read_bytes(), (top / "target" / target / "release" / module.name).read_bytes()
    return f"{target} | {', '.join(differences(ours, theirs)) or 'Equal'} | {len(ours) / len(theirs):.2f}"


if __name__ == "__main__":
    top = Path(sys.argv[1]).resolve()
    top.mkdir(exist_ok=True)
    # Both sides use one version of Rust, whichever a crate asks for.
    os.environ["RUSTUP_TOOLCHAIN"] = subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip()
    for crate, fields in CRATES.items():
        if len(sys.argv) == 2 or crate.split("@")[0] in sys.argv[2:]:
            print(f"| {crate.replace('@', ' ')} | {row(top, crate, fields)} |", flush=True)
