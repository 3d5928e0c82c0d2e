#!/usr/bin/env python3
"""Times the hook beside that of mise, a fresh clone's first tool, and a builder without work.

`assize` and `mise` must be on the PATH. The group has one member, a tiny program and a mirror on loopback.
"""

import functools
import http.server
import os
import statistics
import subprocess
import tempfile
import threading
import time


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


def run(command):
    start = time.perf_counter()
    subprocess.run(["sh", "-ec", command], check=True, stdout=subprocess.DEVNULL)
    return time.perf_counter() - start


with tempfile.TemporaryDirectory() as work:
    os.chdir(work)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=f"{work}/www"))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    path = os.environ["PATH"]
    os.environ.clear()
    os.environ.update(PATH=path, HOME=work, MISE_OFFLINE="1", MISE_TRUSTED_CONFIG_PATHS=work)
    run(f"""assize -q group start club --as a --only numbers \
            --mirror http://127.0.0.1:{server.server_port} --push www -y
        assize -q group build --push www; mkdir -p project tool/bin; cd project; assize -q use numbers.numbers
        printf '[tools]\\nnode = "path:{work}/tool"' >mise.toml""")
    os.chdir("project")
    tasks = {
        "hook": "assize hook bash --seen ''",
        "hook of mise": "mise hook-env -s bash",
        "first tool": "HOME=$(mktemp -dp $HOME); assize -q use -y; assize -q shell -- numbers cubes",
        "idle build": "assize -q group build",
        "idle push": "assize -q push ../www",
    }
    times = [[run(command) for command in tasks.values()] for _ in range(9)]
    for name, own in zip(tasks, zip(*times, strict=True), strict=True):
        print(f"{name:14}{statistics.median(own) * 1000:7.1f} ms")
