"""Founds a group with a release, and goes on using its mirror and its stores in a later version."""

import functools
import http.server
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from machine import Place

# The signed document cannot name a port that is free in every later run, so a proxy serves this host.
MIRROR = "http://mirror.example/mirror/"
MEMBERS = ["gwen", "hank"]
TRACER = Path(__file__).resolve().parents[1] / "calendar/tracer.c"


class Proxy(http.server.SimpleHTTPRequestHandler):
    def translate_path(self, path: str) -> str:
        return super().translate_path(urlsplit(path).path)

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def served(place: Place) -> Iterator[None]:
    """Serves the mirror. Documents and votes expire, so the clock goes back to a minute after their creation."""
    created = place.files / "created"
    if created.exists():
        offset = int(created.read_text()) + 60 - int(time.time())
        tracer = place.top / "tracer"
        if not tracer.exists():
            subprocess.run(["cc", TRACER, "-o", tracer], check=True)
        place.prefix = [str(tracer), str(offset)]
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Proxy, directory=place.files)) as server:
        threading.Thread(target=server.serve_forever).start()
        place.prefix += ["env", f"http_proxy=http://127.0.0.1:{server.server_port}", "no_proxy=localhost"]
        try:
            yield
        finally:
            place.prefix = []
            server.shutdown()


def adopt(place: Place, draft: str) -> str:
    """Makes a draft the group's newest version, and returns the link."""
    (place.files / "club.group").write_text(draft)
    place.ok("gwen", "group sign club.group --yes")
    place.ok("gwen", "join club.group --yes")
    return place.ok("gwen", "push mirror").split("'")[-2]


def create(place: Place) -> None:
    """Adds the stores of two members, their mirror, and the store of Ivan, who has joined and installed a program."""
    (place.files / "set").mkdir()
    for name in ["build.jsonnet", "files.wasm"]:
        shutil.copy(place.files / name, place.files / "set")
    hank = place.data("hank", "key show")["key"]
    with served(place):
        options = f"--as gwen --member hank={hank} --packages set --mirror {MIRROR}"
        link = adopt(place, place.ok("gwen", f"group draft club {options}"))
        (place.files / "link").write_text(link)
        place.ok("hank", f"join {link} --yes")
        for member in MEMBERS:
            place.ok(member, "group build one two tool")
            place.ok(member, "push mirror")
        for command in [f"join {link} --yes", "install tool", "allow tool --env KEPT"]:
            place.ok("ivan", command)


def note_time(place: Place) -> None:
    """Records the time to which `served` goes back from now on."""
    (place.files / "created").write_text(str(int(time.time())))


def use(place: Place, nar: str) -> None:
    """`nar` is the output of the package `two`."""
    with served(place):
        place.ok("ivan", "upgrade")
        done = place.execute("ivan", place.files / "ivan/bin/tool", "copy", "link", "link.copy")
        assert done.returncode == 0, done.stderr
        assert "KEPT" in place.ok("ivan", "--json allow tool")
        place.ok("judy", f"join {(place.files / 'link').read_text()} --yes")
        # `fetch` builds nothing, so only the old votes and archives can satisfy it.
        for user in ["ivan", "judy"]:
            assert place.data(user, "fetch --builtin two")[0]["nar"] == nar
        # The members extend their old feeds, and the admin the old document.
        for member in MEMBERS:
            place.ok(member, "attest publish --force")
            place.ok(member, "group build later")
            place.ok(member, "push mirror")
        adopt(place, place.ok("gwen", "group draft"))
        place.ok("ivan", "fetch --builtin later")
        assert "version 2" in place.ok("ivan", "group show")
