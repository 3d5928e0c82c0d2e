#!/usr/bin/env python3
"""Builds the newest versions of 100 popular crates, and prints the table in docs/crates.md.

usage: crates.py DIRECTORY [NAME...]

`assize` must be on the PATH, with the Rust compiler in its store. The tests of each NAME are also run, with the lock
file in the published crate. DIRECTORY keeps the versions for later runs.
"""

import base64
import json
import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

CRATES = """
aho-corasick ahash anstream anstyle anyhow async-trait autocfg base64 bitflags block-buffer byteorder bytes cc cfg-if
chrono clap clap_lex crc32fast crossbeam-utils crypto-common digest either equivalent errno fastrand flate2 fnv
form_urlencoded futures futures-channel futures-core futures-util generic-array getrandom h2 hashbrown heck hex http
http-body httparse hyper idna indexmap itertools itoa lazy_static libc linux-raw-sys lock_api log memchr memoffset
miniz_oxide mio nom num-traits once_cell parking_lot parking_lot_core percent-encoding pin-project-lite ppv-lite86
proc-macro2 quote rand rand_chacha rand_core regex regex-automata regex-syntax ring rustix ryu scopeguard semver serde
serde_derive serde_json sha2 slab smallvec socket2 strsim syn tempfile thiserror time tokio tokio-util toml tracing
tracing-core typenum unicode-ident unicode-width url uuid version_check zerocopy
""".split()
assert len(CRATES) == 100

BUILD = """
local assize = import 'assize.libsonnet', packages = import '@packages';
{
  use: {
    [name]: packages.rust.workspace({ src: assize.source('use'), packages: ['use-' + name], profile: 'dev' }).lib
    for name in %s
  },
  test: {
    [it.name]: packages.rust { rustflags:: ['--cap-lints=allow', '-Cdebuginfo=0'] }.workspace({
      src: packages.tools.unpack({ name: it.name, archive: assize.fetch(it), strip: 1 }),
      profile: 'test',
      limits: { seconds: 120 },
    }).checks
    for it in %s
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
    digests = {name: base64.b64encode(bytes.fromhex(locked[name]["checksum"])).decode() for name in CRATES}
    fetches = [{"name": n, "crate": f"{n}@{locked[n]['version']}", "hash": f"sha256-{digests[n]}"} for n in CRATES]
    Path("build.jsonnet").write_text(BUILD % (CRATES, fetches))
    Path("assize.lock").unlink(missing_ok=True)
    assize("add", "packages", "builtin").check_returncode()
    return locked


def reason(result):
    """Returns the failed build, and the first error in its log."""
    print(result.stderr, file=sys.stderr)
    failed = re.search(r"cannot build (`.*?`).*log (act:\w+)", result.stderr, re.DOTALL)
    log = re.sub(r"\x1b\[.*?m", "", assize("log", failed[2]).stdout) if failed else ""
    message = re.search(r"(?:^error.*?: |panicked at .*\n)(.*)", log + "\n" + result.stderr, re.MULTILINE)[1]
    return f"No: {failed[1]}: {message}" if failed else f"No: {message}"


def test(name):
    result = assize("build", "--json", f'test."{name}"')
    if result.returncode:
        return reason(assize("build", f'test."{name}"'))
    logs = "".join(assize("log", output["action"]).stdout for output in json.loads(result.stdout)["data"])
    return f"{sum(map(int, re.findall('ok. ([0-9]+) passed', logs)))} pass"


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    os.makedirs(sys.argv[1], exist_ok=True)
    os.chdir(sys.argv[1])
    locked = write_project()
    assize("build", "--keep-going", "use")
    print("| Crate | Version | Builds | Tests |\n|---|---|---|---|")
    for name in sorted(CRATES):
        result = assize("build", f'use."{name}"')
        tests = test(name) if name in sys.argv[2:] else ""
        print(f"| {name} | {locked[name]['version']} | {reason(result) if result.returncode else 'Yes'} | {tests} |", flush=True)


if __name__ == "__main__":
    main()
