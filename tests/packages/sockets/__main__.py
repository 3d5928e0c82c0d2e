"""Builds programs with sockets, using the `assize` on the PATH, and runs them against servers on this machine.

PACKAGES can name a directory to use instead of packages/.
"""

import base64
import contextlib
import gzip
import http.server
import os
import select
import shutil
import socket
import ssl
import struct
import subprocess
import tempfile
import termios
import threading
import unittest
from pathlib import Path

PACKAGES = os.environ.get("PACKAGES", Path(__file__).resolve().parents[3] / "packages")
HOST = "127.0.0.1"
DATA = os.urandom(5 << 20)
PASSED = 42
socket.setdefaulttimeout(60)


def run(line, code=0):
    done = subprocess.run(["bash", "-eo", "pipefail", "-c", line], stdin=subprocess.DEVNULL, capture_output=True)
    assert done.returncode == code, f"`{line}` exits with {done.returncode}:\n{done.stderr.decode()}"
    return done.stdout


@contextlib.contextmanager
def started(line):
    with subprocess.Popen(line.split(), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.terminate()


def free_port():
    with socket.create_server((HOST, 0)) as server:
        return server.getsockname()[1]


def setUpModule():
    work = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    os.chdir(shutil.copytree(Path(__file__).parent, work / "project"))
    shutil.copytree(PACKAGES, "packages", ignore=shutil.ignore_patterns("target"))


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, status, body=b"", headers=()):
        self.send_response(status)
        for header in ({"Content-Length": len(body)} | dict(headers)).items():
            self.send_header(*header)
        self.end_headers()
        with contextlib.suppress(ConnectionError):
            self.wfile.write(body)

    def do_GET(self):
        self.answer(*{
            "/data": (200, DATA),
            "/gzip": (200, gzip.compress(b"text"), {"Content-Encoding": "gzip"}),
            "/moved": (302, b"", {"Location": "/gzip", "Set-Cookie": "flavour=ginger"}),
            "/short": (200, b"a", {"Content-Length": 2, "Connection": "close"}),
        }.get(self.path, [404]))

    def do_PUT(self):
        self.answer(200, self.rfile.read(int(self.headers["Content-Length"])))

    do_POST = do_PUT

    def log_message(self, *_):
        pass


class Set(unittest.TestCase):
    @classmethod
    def install(cls, name):
        """Other tests share the store, so the command gets a name of its own."""
        run(f"assize install --yes -f . {name} --as test-{name}")
        cls.addClassCleanup(run, f"assize remove test-{name}")
        return f"{os.environ['ASSIZE_HOME']}/bin/test-{name}"

    @classmethod
    def setUpClass(cls):
        cls.curl = cls.install("curl") + " -sS -m 60 --noproxy '*'"
        run("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout ../key -out ../certificate")

    def serve(self, tls=None):
        server = self.enterContext(http.server.ThreadingHTTPServer((HOST, 0), Handler))
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.minimum_version = context.maximum_version = tls
            context.load_cert_chain("../certificate", "../key")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        self.addCleanup(server.shutdown)
        return f"https://localhost:{server.server_port}" if tls else f"http://{HOST}:{server.server_port}"

    def full_queue(self):
        server = self.enterContext(socket.create_server((HOST, 0), backlog=0))
        self.enterContext(socket.create_connection(server.getsockname()))
        return server.getsockname()[1]

    def test_connecting_socket_has_address(self):
        run(f"assize run c --net connect:{HOST} -- connecting {self.full_queue()}", PASSED)

    def test_reset_before_accept_keeps_server(self):
        port = free_port()
        with started(f"assize run c --net {HOST}:{port} -- reset {port}") as server:
            self.assertEqual(server.stdout.readline(), b"ready\n")
            with socket.create_connection((HOST, port)) as client:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            server.communicate(b"\n", 60)
            self.assertEqual(server.returncode, PASSED)

    def test_datagram_arrives(self):
        run(f"assize run c --net connect:{HOST} -- datagram", PASSED)

    def test_lookups_follow_hints(self):
        run("assize run c -- names", PASSED)

    def test_cxx_reads_file(self):
        run("assize run c --program bin/streams --dir c -- c/Makefile | cmp - c/Makefile")

    def test_installation_asks_for_network(self):
        said = run("assize install -f . curl --as unapproved 2>&1", 1)
        self.assertRegex(said, rb"(?s)needs your permission.*connect")

    def test_https_needs_matching_certificate(self):
        for version in [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]:
            url = self.serve(version)
            trusting = f"{self.curl} --cacert ../certificate"
            self.assertTrue(run(f"{trusting} {url}/data | tee data") == DATA)
            run(f"{trusting} -T data {url} | cmp - data")
            run(f"{self.curl} {url}", 60)
            run(f"SSL_CERT_DIR=/etc/ssl/certs {self.curl} {url}", 60)
            run(f"{self.curl} --insecure {url}")
            run(f"{trusting} {url.replace('localhost', HOST)}", 60)
            run(f"{trusting} --connect-to ::{HOST}: {url.replace('localhost', 'other.localhost')}", 60)

    def test_embedded_roots_are_used(self):
        self.assertGreater(run(f"{self.curl} --dump-ca-embed").count(b"BEGIN CERTIFICATE"), 100)
        url = self.serve(ssl.TLSVersion.TLSv1_3)
        said = run(f"env -u SSL_CERT_DIR -u SSL_CERT_FILE {self.curl} -v --no-silent {url} 2>&1", 60)
        self.assertIn(b"embedded CA bundle", said)

    def test_refused_socket_has_address(self):
        self.assertIn(b"(7) Failed to connect", run(f"{self.curl} {HOST}:{free_port()} 2>&1", 7))

    def test_failures_have_their_codes(self):
        url = self.serve()
        # Without a rule, the lookup fails before it sends a query.
        run("assize run curl -- http://unknown.invalid", 6)
        run(f"assize run curl -- {url}", 7)
        for code, arguments in {
            2: "--unknown",
            7: f"{HOST}:{free_port()}",
            18: f"{url}/short",
            22: f"--fail {url}/none",
            23: f"-o none/file {url}/gzip",
            28: f"--connect-timeout 0.2 {HOST}:{self.full_queue()}",
        }.items():
            run(f"{self.curl} {arguments}", code)

    def test_named_files_are_read_and_written(self):
        url = self.serve()
        for path in ["here", "../above", os.path.abspath("../absolute")]:
            run(f"{self.curl} -o {path} {url}/data; {self.curl} -T {path} {url} | cmp - {path}")
            self.assertTrue(Path(path).read_bytes() == DATA)
        run(f"{self.curl} --data-binary @- {url} <here | cmp - here")
        run(f"{self.curl} --data-binary @here -o /dev/null {url}")
        for _ in range(2):
            self.assertEqual(run(f"{self.curl} -L --compressed -c ../jar {url}/moved"), b"text")
            self.assertIn("ginger", Path("../jar").read_text())
        run(f"umask 022; chmod 600 ../jar; {self.curl} -L --compressed -c ../jar {url}/moved")
        self.assertEqual(Path("../jar").stat().st_mode & 0o777, 0o600)

    def test_form_names_its_file(self):
        Path("../part").write_text("ginger")
        self.assertIn(b"ginger", run(f"{self.curl} -F 'file=@../part;type=text/plain' {self.serve()}"))

    def test_typed_password_is_hidden(self):
        screen, terminal = os.openpty()
        self.addCleanup(os.close, screen)
        self.addCleanup(os.close, terminal)
        line = f"{self.curl} -v -u ann {self.serve()}/gzip -o /dev/null"
        with subprocess.Popen(["setsid", "-cw", "sh", "-c", line], stdin=terminal, stdout=terminal, stderr=terminal):
            shown = b""
            for awaited, typed in [(b"'ann':", b"ginger\n"), (base64.b64encode(b"ann:ginger"), b"")]:
                while awaited not in shown:
                    self.assertTrue(select.select([screen], [], [], 60)[0], shown)
                    shown += os.read(screen, 4096)
                os.write(screen, typed)
        self.assertNotIn(b"ginger", shown)
        self.assertTrue(termios.tcgetattr(terminal)[3] & termios.ECHO)

    def test_server_answers_parallel_requests(self):
        webfsd = self.install("webfsd")
        port = free_port()
        run(f"mkdir ../site; assize allow test-webfsd --listen {HOST}:{port}")
        Path("../site/large").write_bytes(DATA)
        with started(f"{webfsd} -r ../site -p {port}"):
            get = f"{self.curl} --fail {HOST}:{port}"
            self.assertIn(b"large", run(f"{get}/ --retry 6 --retry-connrefused"))
            run(f"{get}/'large?[1-8]' --parallel --parallel-immediate -o 'part#1'")
            self.assertEqual([part.read_bytes() == DATA for part in Path().glob("part?")], [True] * 8)
            run(f"{get}/large | head -c 1", 23)
            run(f"truncate -s 1000 part1; {get}/large -C - -o part1; cmp part1 part2")
            self.assertIn(DATA[50:60], run(f"{get}/large -r 0-9,50-59"))
            run(f"{get}/none", 22)


class Rust(unittest.TestCase):
    def test_program_listens_and_connects(self):
        port = free_port()
        server = self.enterContext(socket.create_server((HOST, 0)))
        rules = f"--dir . --net {HOST}:{port} --net connect:localhost"
        with started(f"assize run rust {rules} -- {HOST}:{port} localhost:{server.getsockname()[1]}") as relay:
            self.assertEqual(relay.stdout.readline(), b"ready\n")
            with socket.create_connection((HOST, port)) as client:
                client.sendall(b"text")
            self.assertEqual(self.enterContext(server.accept()[0]).recv(9), b"text")
            self.assertEqual(relay.wait(60), PASSED)
        run("cmp copy build.jsonnet")


unittest.main()
