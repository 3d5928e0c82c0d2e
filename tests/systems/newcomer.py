"""A newcomer without Rust uses the release that `rehearse` has made, with an empty home directory.

usage: python3 -B tests/systems/newcomer.py DIRECTORY
"""

import functools
import http.server
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FILES = Path(sys.argv.pop(1)).resolve()
(INSTALL_LINE,) = re.findall("```sh\n(.*)\n", (FILES / "INSTALL.md").read_text())


def environment_without_rust(home):
    """Keeps the machine's settings for certificates and proxies, which a newcomer there would have too."""
    own = ("ASSIZE", "CARGO", "RUST", "XDG_")
    env = {name: value for name, value in os.environ.items() if not name.startswith(own)}
    path = [
        directory for directory in os.get_exec_path()
        if not any(shutil.which(tool, path=directory) for tool in ["assize", "cargo"])
    ]
    return env | {"HOME": home, "PATH": os.pathsep.join([f"{home}/.local/bin", *path]), "NO_COLOR": "1"}


def write_project(directory):
    """Writes a project as a colleague would have committed it, with a dependency from the registry."""
    locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    itoa = next(package for package in locked if package["name"] == "itoa")
    pinned = "".join(f'{field} = "{itoa[field]}"\n' for field in ["name", "version", "source", "checksum"])
    package = 'name = "answer"\nversion = "0.1.0"\n'

    (directory / "src").mkdir(parents=True)
    (directory / "src/main.rs").write_text('fn main() { println!("{}", itoa::Buffer::new().format(6 * 7)); }\n')
    (directory / "Cargo.toml").write_text(f'[package]\n{package}edition = "2024"\n[dependencies]\nitoa = "1"\n')
    (directory / "Cargo.lock").write_text(
        f'version = 4\n[[package]]\n{package}dependencies = ["itoa"]\n[[package]]\n{pinned}')


class Newcomer(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.requests = requests = []

        class Handler(http.server.SimpleHTTPRequestHandler):
            def log_request(self, *_):
                requests.append(self.path)

        # The executable has this address, so the port is fixed.
        port = int(re.search(r"http://127\.0\.0\.1:(\d+)/", INSTALL_LINE)[1])
        server = http.server.ThreadingHTTPServer(("127.0.0.1", port), functools.partial(Handler, directory=FILES))
        threading.Thread(target=self.enterContext(server).serve_forever).start()
        self.addCleanup(server.shutdown)

    def shell(self, script):
        done = subprocess.run(
            ["sh", "-ec", script], cwd=self.home, env=environment_without_rust(self.home),
            stdin=subprocess.DEVNULL, capture_output=True, text=True,
        )
        self.assertEqual(done.returncode, 0, f"{script}\n{done.stdout}{done.stderr}")
        return done.stdout

    def test_one_line_is_enough_for_the_demo_and_a_rust_program(self):
        self.assertEqual(self.shell("for tool in assize cargo rustc rustup; do command -v $tool || true; done"), "")
        self.assertIn("installed assize", self.shell(INSTALL_LINE))
        self.assertIn("alice and bob got the same bytes", self.shell("assize demo lua"))

        write_project(self.home / "answer")
        self.assertEqual(self.shell("cd answer && assize init >&2 && assize run answer"), "42\n")
        self.assertRegex(" ".join(self.requests), r"/rustc-[\d.]+\.wasm\.\w+\.gz")


unittest.main()
