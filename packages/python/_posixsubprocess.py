"""Starts the children of `subprocess` with `posix_spawn`, which also works in a build."""

import errno
import os
import signal
from collections.abc import Sequence
from contextlib import chdir, nullcontext
from typing import Any


def runs_in_turn() -> bool:
    """Returns `True` in a build, where a child runs only when its input is complete."""
    return os.path.exists("/in/shell/busybox.wasm")


def fork_exec(
    args: list[Any], executables: Sequence[bytes], _close_fds: bool, kept: Sequence[int], cwd: Any,
    env: Sequence[bytes] | None, stdin: int, _to_stdin: int, _from_stdout: int, stdout: int, _from_stderr: int,
    stderr: int, _from_errors: int, errors: int, restore_signals: bool, new_session: bool, group: int, gid: Any,
    groups: Any, uid: Any, umask: int, preexec_fn: Any, _allow_vfork: bool,
) -> int:
    if any(it is not None for it in (gid, groups, uid, preexec_fn)) or umask >= 0 or group > 0:
        raise OSError(errno.ENOTSUP, "a child cannot get another user, umask or existing group, or a preexec_fn")
    pairs = [(stdin, 0), (stdout, 1), (stderr, 2), *((fd, fd) for fd in kept if fd != errors)]
    options: dict[str, Any] = {
        "file_actions": [(os.POSIX_SPAWN_DUP2, fd, to) for fd, to in pairs if fd >= 0],
        "setsid": new_session,
        "setsigdef": [signal.SIGPIPE] if restore_signals else [],
    }
    if group == 0:
        options["setpgroup"] = 0
    variables = os.environb if env is None else dict(it.split(b"=", 1) for it in env)
    code = errno.ENOENT
    with nullcontext() if cwd is None else chdir(cwd):
        for path in executables:
            try:
                return os.posix_spawn(path, args, variables, **options)
            except OSError as error:
                if code in (errno.ENOENT, errno.ENOTDIR):
                    code = error.errno or code
    raise OSError(code, os.strerror(code), args[0])
