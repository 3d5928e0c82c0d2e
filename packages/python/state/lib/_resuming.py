"""Adapts a saved state to the current run. main.c calls these functions."""

import _signal  # type: ignore[import-not-found]
import atexit
import gc
import io
import os
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# The state is valid only if each question, a function with one argument, still has this answer.
answers: "dict[tuple[Any, Any], object]" = {}

# Modules may have kept references to these objects, so they are changed in place.
arguments: list[str] = []
variables: dict[bytes, bytes] = vars(os.environ)["_data"]
streams: "list[Any]" = [sys.stdin, sys.stdout, sys.stderr]

# The modules of the standard library whose import depends on the run, with a repair for each.
REPAIRS: "dict[str, Any]" = {
    "logging": lambda module: setattr(module, "_startTime", time.time_ns()),
    "random": lambda module: module.seed(),
    # It only tests whether `poll` works.
    "selectors": lambda module: None,
    "sysconfig": lambda module: module.__dict__.update(
        _PROJECT_BASE=os.getcwd(), _CONFIG_VARS=None, _CONFIG_VARS_INITIALIZED=False
    ),
}

# The attributes of `sys`, some of which main.c resets along with the arguments.
attributes: dict[str, object] = {}
has_saved_finalizers = False


def has_finalizers() -> bool:
    """Returns whether freeing an object that is not frozen could have an effect, such as flushing a file."""
    objects = gc.get_objects()
    kinds = {it for it in set(map(type, objects)) if hasattr(it, "__del__")}
    standard = {id(it) for stream in streams for it in (stream, stream.buffer, stream.buffer.raw)}
    return bool(kinds) and any(type(it) in kinds and id(it) not in standard for it in objects)


def suspend() -> None:
    global has_saved_finalizers
    attributes.update(it for it in vars(sys).items() if it[0] not in ("argv", "orig_argv"))
    gc.collect()
    has_saved_finalizers = has_finalizers()
    # A collection would write to each saved page, and thereby copy it.
    gc.freeze()


def resume(environment: list[bytes], ignored_signals: list[int], errors: str) -> bool:
    """Returns False if the state is not valid for this run."""
    vars(sys).update(attributes)
    variables.clear()
    for entry in environment:
        name, _, value = entry.partition(b"=")
        variables.setdefault(name, value)
    if os.path.isdir(os.environ.get("PWD", "")):
        os.chdir(os.environ["PWD"])
    time.tzset()
    if any(function(argument) != answer for (function, argument), answer in answers.items()):
        return False
    arguments[:] = sys.argv
    sys.argv = arguments
    for fd, stream in enumerate(streams):
        buffer = stream.buffer
        raw: Any = io.FileIO(fd, stream.mode, closefd=False)
        raw.name = stream.name
        buffer.__init__(raw, raw._blksize if raw._blksize > 1 else io.DEFAULT_BUFFER_SIZE)
        stream.__init__(buffer, "utf-8", stream.errors if fd == 2 else errors, "\n", fd == 2 or raw.isatty())
    for number in ignored_signals:
        _signal.signal(number, _signal.SIG_IGN)
    for module, repair in REPAIRS.items():
        if module in sys.modules:
            repair(sys.modules[module])
    return True


def finish() -> bool:
    """Returns True if the process can end without freeing its objects, which often takes longer than the run."""
    try:
        if "threading" in sys.modules:
            sys.modules["threading"]._shutdown()
        atexit._run_exitfuncs()
        if has_saved_finalizers or has_finalizers():
            return False
        for stream in (sys.stdout, sys.stderr, *streams[1:]):
            stream.flush()
        return True
    finally:
        gc.unfreeze()
