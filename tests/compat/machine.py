"""Runs one version of Assize in a temporary directory, with a store for each name."""

import http.client
import json
import os
import shlex
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any


@dataclass
class Place:
    assize: Path
    top: Path
    # The words before each command.
    prefix: list[str] = field(default_factory=list)

    @property
    def files(self) -> Path:
        """The directory with the stores and the projects, in which commands run."""
        return self.top / "files"

    def configure(self, settings: dict[str, Any]) -> None:
        network = {"listen": ["/ip4/127.0.0.1/tcp/0"], "mdns": False}
        (self.top / "assize/config.jsonnet").write_text(json.dumps({"network": network} | settings))

    def environment(self, who: str) -> dict[str, str]:
        paths = {"ASSIZE_HOME": self.files / who, "ASSIZE_CACHE": self.top / "cache", "XDG_CONFIG_HOME": self.top}
        return os.environ | {name: str(path) for name, path in paths.items()} | {"NO_COLOR": "1"}

    def execute(self, who: str, *words: str | Path) -> subprocess.CompletedProcess[str]:
        line, env = [*self.prefix, *words], self.environment(who)
        return subprocess.run(line, cwd=self.files, env=env, input="", capture_output=True, text=True, timeout=300)

    def run(self, who: str, command: str) -> subprocess.CompletedProcess[str]:
        return self.execute(who, self.assize, *shlex.split(command))

    def ok(self, who: str, command: str) -> str:
        done = self.run(who, command)
        assert done.returncode == 0, f"{who}$ assize {command}\n{done.stdout}{done.stderr}"
        return done.stdout

    def data(self, who: str, command: str) -> Any:
        return json.loads(self.ok(who, f"--json {command}").splitlines()[-1])["data"]

    @contextmanager
    def node(self, who: str, options: str = "") -> Iterator[None]:
        self.ok(who, f"node start {options}")
        try:
            yield
        finally:
            self.run(who, "node stop")

    def get(self, who: str, route: str) -> tuple[int, str]:
        connection = http.client.HTTPConnection("node")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(60)
            connection.sock.connect(str(self.files / who / "node.sock"))
            connection.request("GET", route)
            response = connection.getresponse()
            return response.status, response.read().decode()


@contextmanager
def workplace(assize: Path) -> Iterator[Place]:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as top:
        place = Place(assize, Path(top).resolve())
        place.files.mkdir()
        (place.top / "assize").mkdir()
        place.configure({})
        yield place
