#!/usr/bin/env python3
"""Compares a member who builds a crate, and a user who fetches it, with `cargo install`.

usage: published.py CRATE PROGRAM

`assize` must be on the PATH. ASSIZE_HOME must name a store that has built another native program, but not this crate.
The store is copied, and that copy founds a group with a mirror on the loopback interface.
"""

import functools
import http.server
import os
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from typing import Any, ClassVar

from compare import run


class Counting(http.server.SimpleHTTPRequestHandler):
    sizes: ClassVar[list[int]] = []

    def send_header(self, keyword: str, value: str) -> None:
        if keyword == "Content-Length":
            self.sizes.append(int(value))
        super().send_header(keyword, value)

    def log_message(self, format: str, *args: Any) -> None:
        pass


def measure(crate: str, program: str) -> None:
    name = f"crate:{crate}:x86_64-linux"
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Counting, directory="www"))
    threading.Thread(target=server.serve_forever, daemon=True).start()

    # Archives never change, so the copy can share them.
    run("mkdir member && cp -al $ASSIZE_HOME/cas member/ && cp -a $ASSIZE_HOME/{index,journal,version} member/")
    member_cpu, _, _ = run(f"assize --home member build {name}")
    cargo_cpu, cargo_time, _ = run(f"cargo install --locked --root cargo {crate}")
    print(f"a member's CPU time: {member_cpu:.0f} s, ratio {member_cpu / cargo_cpu:.2f}")

    mirror = f"--mirror http://127.0.0.1:{server.server_port} --push www"
    run(f"assize --home member group start club --as alice --only {name} {mirror} --yes")
    run("assize --home member group build && assize --home member push www")
    link = subprocess.check_output(["assize", "--home", "member", "group", "show", "--link"], text=True).strip()

    Counting.sizes.clear()
    user = "ASSIZE_CACHE=$PWD/user assize --home user"
    _, user_time, _ = run(f"{user} join '{link}' --yes && {user} fetch {name} -o tools")
    packed = subprocess.check_output(["zstd", "-19", "-c", Path("tools/bin", program)])
    print(f"a user's download: {sum(Counting.sizes)} bytes, ratio {sum(Counting.sizes) / len(packed):.2f}")
    print(f"a user's time: {user_time:.2f} s, ratio {user_time / cargo_time:.3f}")


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(dir=Path(os.environ["ASSIZE_HOME"]).parent) as work:
        os.chdir(work)
        measure(*sys.argv[1:])


if __name__ == "__main__":
    main()
