"""Runs the commands of a proof, and ends them with all their children when the time is up."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import IO

from claims import ROOT, Failure

# Maximum time in which a command can stop its servers, in seconds.
GRACE_SECONDS = 10


def run(
    command: Sequence[str | Path],
    deadline: float | None = None,
    env: dict[str, str] | None = None,
    cwd: Path = ROOT,
    stdout: IO[bytes] | None = None,
    stderr: IO[bytes] | None = None,
) -> int:
    """Returns the exit code. `deadline` is a time of `time.monotonic`."""
    child = subprocess.Popen(command, cwd=cwd, env=os.environ | (env or {}), stdin=subprocess.DEVNULL,
                             stdout=stdout, stderr=stderr, start_new_session=True)
    try:
        return child.wait(deadline and deadline - time.monotonic())
    except subprocess.TimeoutExpired:
        raise Failure("the time is up") from None
    finally:
        _stop(child)


def _stop(child: subprocess.Popen[bytes]) -> None:
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(child.pid, number)
            child.wait(GRACE_SECONDS)


def exit_on_signals() -> None:
    """The commands have sessions of their own, so Ctrl-C does not reach them. The exit stops them instead."""
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda it, _: sys.exit(128 + it))


def install(kits: list[str]) -> None:
    # sudo may need the terminal.
    if kits and subprocess.run([ROOT / ".ci/setup", *kits]).returncode:
        raise Failure("tools are missing")
