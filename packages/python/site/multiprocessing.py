"""The part of `multiprocessing` that one process can provide."""

from os import cpu_count
from threading import Lock, RLock
from types import SimpleNamespace


def freeze_support():
    pass


def current_process():
    return SimpleNamespace(name="MainProcess", daemon=False)


def Manager():
    return SimpleNamespace(Lock=Lock, RLock=RLock, dict=dict, list=list, shutdown=lambda: None)


def Pool(*args, **kwargs):
    # Programs expect this error on systems without semaphores, and then work alone.
    raise NotImplementedError("WASI cannot start processes")


Process = get_context = Pool
