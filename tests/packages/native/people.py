"""Machines with their own stores, and the server from which they download the compilers."""

import functools
import http.server
import json
import os
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
KEPT = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "assize-tests"
PROCESSORS = ["x86_64", "aarch64"]


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


def compress(source, files):
    """Adds the files that a script `rebuild` has made to a release, unless an earlier run has done so."""
    rows = json.loads((source / "files.json").read_text())
    if not all((files / f"{name}.{row['archive'][4:].split('+')[0]}.gz").exists() for name, row in rows.items()):
        subprocess.run([ROOT / "cli/dist/compilers", files, source], check=True)


@functools.cache
def release_address():
    """Serves the files of `.ci/prove llvm/compiler rust/compiler` as a release does."""
    files = KEPT / "native/release"
    compress(KEPT / "llvm", files)
    compress(KEPT / "rust", files)
    subprocess.run("sha256sum -- *.gz >SHA256SUMS", shell=True, cwd=files, check=True)
    return serve(files)


def serve(files):
    """Returns the address of a directory, which is served until the tests end."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=files))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def start(processor, program):
    """Returns the command that runs a native program."""
    return program if processor == os.uname().machine else f"qemu-{processor} {program}"


class Person:
    def __init__(self, case, name, store, release):
        self.case = case
        self.name = name
        self.store = store
        self.directory = case.top / name
        self.directory.mkdir()
        # The cache has the compilers' machine code, but no results of builds.
        self.env = os.environ | {"ASSIZE_HOME": store, "ASSIZE_CACHE": KEPT / "set", "ASSIZE_RELEASE_URL": release}
        self.env |= {"XDG_CONFIG_HOME": case.top, "NO_COLOR": "1"}

    def shell(self, script, code=0):
        """Returns stdout, and also stderr if the script must fail."""
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", script],
            cwd=self.directory, env=self.env, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, errors="replace",
        )
        self.case.assertEqual(done.returncode, code, f"{script}\n{done.stdout[-4000:]}{done.stderr[-6000:]}")
        return done.stdout + done.stderr if code else done.stdout

    def run(self, command):
        return self.shell(f"cd .. && assize {command}").strip()

    def key(self):
        return self.run("key show")

    def write(self, path, text):
        (self.directory / path).parent.mkdir(parents=True, exist_ok=True)
        (self.directory / path).write_text(text)

    def check_out(self, project):
        self.shell(f"cp -R '{HERE}/projects/{project}/.' . && touch build.jsonnet && assize add packages builtin")

    def start_node(self):
        """Returns the node's ticket."""
        self.run("node start")
        self.case.addCleanup(self.run, "node stop")
        return self.run("peer invite")


class WithPeople(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.top / "assize").mkdir()
        network = {"listen": ["/ip4/127.0.0.1/tcp/0"], "mdns": False}
        (self.top / "assize/config.jsonnet").write_text(json.dumps({"network": network}))

    def builder(self, name):
        """Returns someone whose store keeps its builds between runs."""
        return Person(self, name, KEPT / "native" / name, release_address())

    def newcomer(self, name, release=""):
        return Person(self, name, self.top / f"{name}-store", release)
