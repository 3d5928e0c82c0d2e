#!/usr/bin/env python3
"""Builds the newest versions of popular crates, and prints the tables in tests/benches/crates.md.

usage: crates.py DIRECTORY [NAME...]

`assize` must be on the PATH, with the Rust compiler in its store. The unit and integration tests of each NAME are also
run; the default is all crates. DIRECTORY keeps the versions for later runs.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

# The crates that most programs in Debian unstable link to, by `Static-Built-Using`, in December 2026.
MOST_USED = """
adler2 aho-corasick anstream anstyle anstyle-parse anstyle-query anyhow atomic-waker base64 bitflags block-buffer bytes
cfg-if chrono clap clap_builder clap_lex colorchoice cpufeatures crc32fast crossbeam-epoch crossbeam-utils crypto-common
digest either equivalent errno fastrand flate2 foldhash form_urlencoded futures-channel futures-core futures-io
futures-sink futures-task futures-util getrandom hashbrown http iana-time-zone idna idna_adapter idna_mapping indexmap
is_terminal_polyfill itertools itoa jiff lazy_static libc linux-raw-sys lock_api log memchr miniz_oxide mio nix
num-traits once_cell parking_lot parking_lot_core percent-encoding pin-project-lite rand rand_core regex regex-automata
regex-syntax rustix scopeguard serde serde_core serde_json serde_spanned signal-hook-registry slab smallvec socket2
strsim subtle tempfile thiserror tinyvec tokio toml toml_datetime tracing tracing-core typenum unicode-bidi
unicode-joining-type unicode-normalization unicode-width url utf8_iter utf8parse winnow zeroize zmij
""".split()
assert len(MOST_USED) == 100

# Other popular crates. Debian's field omits macros and the dependencies of build scripts.
CRATES = MOST_USED + """
ahash async-trait autocfg byteorder cc fnv futures generic-array h2 heck hex http-body httparse hyper memoffset nom
ppv-lite86 proc-macro2 quote rand_chacha ring ryu semver serde_derive sha2 syn time tokio-util unicode-ident uuid
version_check zerocopy
""".split()

BUILD = """
local assize = import 'assize.libsonnet', packages = import '@packages', names = %s;
{
  use: {
    [name]: packages.rust.workspace({ src: assize.source('use'), packages: ['use-' + name], profile: 'dev' }).lib
    for name in names
  },
  test: {
    [name]: packages.rust.workspace({
      src: assize.source('test/' + name),
      overrides: { [name]: { flags: ['--cap-lints=allow'] } },
      profile: 'test',
      limits: { seconds: 300 },
    }).checks
    for name in names
  },
}
"""


def assize(*arguments):
    return subprocess.run(["assize", "-q", *arguments], capture_output=True, text=True, check=False)


def write_project():
    """Writes a package that depends on each crate. Returns the lock file's entry for each crate."""
    for name in CRATES:
        Path(f"use/{name}/src").mkdir(parents=True, exist_ok=True)
        Path(f"use/{name}/src/lib.rs").touch()
        Path(f"use/{name}/Cargo.toml").write_text(f"package.name = 'use-{name}'\ndependencies.{name} = '*'\n")
    Path("use/Cargo.toml").write_text("workspace = { resolver = '3', members = ['*'] }\nprofile.dev.debug = false\n")
    subprocess.run(["cargo", "fetch", "-q", "--target", "wasm32-wasip1"], cwd="use", check=True)
    lock = tomllib.loads(Path("use/Cargo.lock").read_text())["package"]
    entries = {key: entry for entry in lock for key in (entry["name"], f"{entry['name']} {entry['version']}")}
    locked = {name: entries[entries[f"use-{name}"]["dependencies"][0]] for name in CRATES}
    Path("build.jsonnet").write_text(BUILD % CRATES)
    Path("assize.lock").unlink(missing_ok=True)
    assize("add", "packages", "builtin").check_returncode()
    return locked


def reason(result):
    """Returns the failed build, and the first error in its log."""
    print(result.stderr, file=sys.stderr)
    failed = re.search(r"cannot build (`.*?`).*log (act:\w+)", result.stderr, re.DOTALL)
    log = re.sub(r"\x1b\[.*?m", "", assize("log", failed[2]).stdout) if failed else ""
    message = re.search(r"(?:^error.*?: |panicked at .*\n)(.*)", log + "\n" + result.stderr, re.MULTILINE)[1]
    message = re.sub(r"cannot build `.*?`: step \d+ \(.*?\) |build.jsonnet:\S+ rust: |: Os \{.*", "", message)
    return f"{failed[1]} fails: {message}" if failed else message


def copy_for_tests(name, version):
    """Copies a crate, without the dependencies that only its benchmarks and examples need."""
    registry = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"), "registry/src")
    directory = shutil.copytree(next(registry.glob(f"*/{name}-{version}")), Path("test", name))
    files = [file for file in directory.rglob("*.rs") if not {"benches", "examples"} & set(file.parts)]
    code = re.sub("//.*", "", "".join(file.read_text(errors="replace") for file in files))
    manifest = (directory / "Cargo.toml").read_text()

    def is_needed(table):
        found = re.match(r".*dev-dependencies\.([\w-]+)\]", table)
        return not found or f'"{found[1]}/' in manifest or re.search(rf"\b{found[1].replace('-', '_')}(::|;| as )", code)

    tables = [it for it in re.split(r"(?m)^(?=\[)", manifest) if is_needed(it) and not it.startswith("[profile")]
    (directory / "Cargo.toml").write_text("".join(tables) + "\n[profile.dev]\ndebug = false\n")
    # With the newest versions, crates share the builds of their dependencies.
    subprocess.run(["cargo", "-q", "generate-lockfile"], cwd=directory, check=False)


def test(name, version):
    if not Path("test", name).exists():
        copy_for_tests(name, version)
    attribute = f'test."{name}"'
    if assize("eval", attribute).stdout.split() in (["{}"], ["{", "}"]):
        return "None published"
    result = assize("build", "--keep-going", attribute)
    passing = [line.split()[1] for line in result.stdout.splitlines()]
    logs = "".join(assize("log", it).stdout for it in passing)
    passed = sum(map(int, re.findall("ok. ([0-9]+) passed", logs)))
    return "; ".join([f"{passed} pass"] * bool(passed) + ([reason(result)] if result.returncode else [])) or "None published"


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    os.makedirs(sys.argv[1], exist_ok=True)
    os.chdir(sys.argv[1])
    locked = write_project()
    assize("build", "--keep-going", "use")
    for name in CRATES:
        if name in (CRATES[0], CRATES[100]):
            print("\n| Crate | Version | Builds | Tests |\n|---|---|---|---|")
        result = assize("build", f'use."{name}"')
        tests = test(name, locked[name]["version"]) if name in (sys.argv[2:] or CRATES) and not result.returncode else ""
        print(f"| {name} | {locked[name]['version']} | {reason(result) if result.returncode else 'Yes'} | {tests} |", flush=True)


if __name__ == "__main__":
    main()
