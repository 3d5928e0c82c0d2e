"""A project with its own store, and a web server on loopback."""

import http.server
import json
import os
import subprocess
import tempfile
import threading
import unittest
import urllib.parse
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
# `program(NAME, COMPONENTS)` can be installed. `fetch` is for packages that are never built.
PRELUDE = """
local assize = import 'assize.libsonnet', packages = import '@packages', tools = packages.tools;
local fetch(location) = assize.fetch(location { hash: 'sha256:' + std.repeat('0', 64) });
local program(name, components) = assize.run({
  name: name, version: '1', tool: tools.files, inputs: { it: tools.files }, mainProgram: 'it.wasm',
  args: ['copy', '/in/it', '/out/it.wasm'],
}) { billOfMaterials:: { components: components } };
"""


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        path = urllib.parse.unquote(self.path)
        self.server.asked.append(path)
        body = self.server.files.get(path, 404)
        if callable(body):
            body = body(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        status, body = (body, b"") if isinstance(body, int) else (200, body)
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


class Project(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.work = self.top / "work"
        directories = ["ASSIZE_HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME"]
        self.env = os.environ | {name: str(self.top / name) for name in directories}
        self.env |= {"ASSIZE_CACHE": str(self.top / "cache"), "ASSIZE_NO_FALLBACK": "1"}
        self.server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        self.server.files, self.server.asked = {}, []
        threading.Thread(target=self.server.serve_forever).start()
        self.addCleanup(self.server.shutdown)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.define("{}")
        self.run_("assize add packages builtin")

    def write(self, path, content):
        (self.work / path).parent.mkdir(parents=True, exist_ok=True)
        (self.work / path).write_bytes(content if isinstance(content, bytes) else content.encode())

    def define(self, text):
        self.write("build.jsonnet", PRELUDE + text)

    def run_(self, command, code=0):
        """Returns stdout. `self.said` also has stderr."""
        done = subprocess.run(["bash", "-ec", command], cwd=self.work, env=self.env, capture_output=True, text=True)
        self.said = done.stdout + done.stderr
        self.assertEqual(done.returncode, code, f"{command}\n{self.said}")
        return done.stdout

    def data(self, arguments, code=0):
        return json.loads(self.run_(f"assize --json {arguments}", code))["data"]
