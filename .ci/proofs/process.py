"""Runs the commands of a proof, and ends them with all their children when the time is up."""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO

from checks import ROOT, Failure

# Maximum time in which a command can stop its servers, in seconds.
GRACE_SECONDS = 10
# Interval at which a thread that waits for a command checks the time and `_interrupted`, in seconds.
POLL_SECONDS = 0.1

# Signals reach only the main thread, which tells the others through this event.
_interrupted = threading.Event()


def run(
    command: Sequence[str | Path],
    deadline: float | None = None,
    env: dict[str, str] | None = None,
    cwd: Path = ROOT,
    stdout: IO[bytes] | None = None,
    stderr: IO[bytes] | None = None,
    meanwhile: Callable[[], None] = lambda: None,
) -> int:
    """Returns the exit code. `deadline` is a time of `time.monotonic`. Calls `meanwhile` regularly until then."""
    child = subprocess.Popen(command, cwd=cwd, env=os.environ | (env or {}), stdin=subprocess.DEVNULL,
                             stdout=stdout, stderr=stderr, start_new_session=True)
    try:
        while not _interrupted.is_set():
            with contextlib.suppress(subprocess.TimeoutExpired):
                return child.wait(POLL_SECONDS)
            meanwhile()
            if deadline and time.monotonic() > deadline:
                raise Failure("the time is up")
        # An interruption is no failure of the check, so it must leave the table as it is.
        raise SystemExit(1)
    finally:
        _stop(child)


def _stop(child: subprocess.Popen[bytes]) -> None:
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(child.pid, number)
            child.wait(GRACE_SECONDS)


def exit_on_signals() -> None:
    """The commands have sessions of their own, so Ctrl-C does not reach them. The exit stops them instead."""
    def interrupt(number: int, _frame: object) -> None:
        _interrupted.set()
        sys.exit(128 + number)

    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, interrupt)


def install(tool_sets: list[str]) -> None:
    # sudo may need the terminal.
    if tool_sets and subprocess.run([ROOT / ".ci/setup", *tool_sets]).returncode:
        raise Failure("tools are missing")
