"""Adapts the standard library to WASI, which has no users, permissions, threads or socket pairs."""

import os
import sys

# The C library ignores `PWD`, which is the `cwd` of a step.
if "PWD" in os.environ and os.path.isdir(os.environ["PWD"]):
    os.chdir(os.environ["PWD"])

for name in ("getuid", "geteuid", "getgid", "getegid"):
    vars(os).setdefault(name, lambda: 0)
vars(os).setdefault("umask", lambda mask: 0o022)
# A prebuilt interpreter lacks the system layer.
if not hasattr(os, "lockf"):
    os.chmod = lambda path, mode, **options: os.stat(path, **options) and None
os.cpu_count = lambda: 1
# A command has a name, but no fixed path.
sys.executable = sys.executable or "python"


def omit_threads(module):
    # Only threads and signals need to wake the loop.
    loop = module.BaseSelectorEventLoop
    loop._make_self_pipe = loop._close_self_pipe = loop._write_to_self = lambda self: None
    loop.shutdown_default_executor = lambda self, timeout=None: module.base_events.tasks.sleep(0)
    select = module.selectors.DefaultSelector.select

    def select_or_sleep(self, timeout=None):
        if self.get_map() or timeout is None:
            return select(self, timeout)
        module.base_events.time.sleep(max(timeout, 0))
        return []

    module.selectors.DefaultSelector.select = select_or_sleep


def refuse_signals(module):
    loop = module._UnixSelectorEventLoop
    loop.add_signal_handler = module.events.AbstractEventLoop.add_signal_handler


def omit_own_libc(module):
    # `sys.executable` is no file in which a version could be found.
    search = module.libc_ver

    def libc_ver(executable=None, lib="", version="", *more, **named):
        return search(executable, lib, version, *more, **named) if executable else (lib, version)

    module.libc_ver = libc_ver


class Adapter:
    """Changes modules when they are first imported. Importing them here would slow down every start."""

    executors = ("concurrent.futures.process", "concurrent.futures.thread")
    changes = {
        "asyncio.selector_events": omit_threads,
        "asyncio.unix_events": refuse_signals,
        "platform": omit_own_libc,
    }

    @classmethod
    def find_spec(cls, name, path, target=None):
        if name not in cls.executors and name not in cls.changes:
            return None
        import importlib.util

        if name in cls.executors:
            return importlib.util.spec_from_file_location(name, os.path.dirname(__file__) + "/_executors.py")
        change = cls.changes.pop(name)
        spec = importlib.util.find_spec(name)
        loader = spec.loader

        class Loader:
            def create_module(self, spec):
                return None

            def exec_module(self, module):
                module.__loader__ = spec.loader = loader
                loader.exec_module(module)
                change(module)

        spec.loader = Loader()
        return spec


sys.meta_path.insert(0, Adapter)
