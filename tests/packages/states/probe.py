"""Prints what this run sees. The test appends a line that sets `EARLY`."""

import json
import logging
import os
import random
import sys
import time

OUTPUT = sys.stdout
WHILE_SAVING = any(frame.f_globals.get("__name__") == "_saving" for frame, _ in logging.traceback.walk_stack(None))
EARLY = None


def main():
    seen = {
        "saved": WHILE_SAVING,
        "early": EARLY,
        "args": sys.argv[1:],
        "variable": os.environ.get("PROBE_A"),
        "cwd": os.getcwd(),
        "time": time.time(),
        "start": time.time() - logging.makeLogRecord({}).relativeCreated / 1e3,
        "zone": time.timezone,
        "random": [random.random(), os.urandom(8).hex(), os.getpid()],
        "input": sys.stdin.read(),
    }
    print(json.dumps(seen), file=OUTPUT)
