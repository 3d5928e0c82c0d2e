"""Imports an application before its state is saved, and watches what the imports depend on."""

import _locale
import gettext
import os
import sys
import time

import _resuming

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# If the application cannot be saved, the first run lists its modules of the standard library here for the second.
FALLBACK = "/tmp/standard-modules"

# The package's own directories are the same in each run. Those of the build stand for unknown places.
OWN = ("/.app/", os.path.dirname(os.__file__) + "/")
UNKNOWN = ("/build/", "/tmp/")

TIME_ZONE = ("altzone", "daylight", "timezone", "tzname")

# The modules whose import is in progress.
importing = ["the script"]
obstacles: dict[str, None] = {}
# The module `random`, with its first state. It needs no further call to the host.
generators: "list[tuple[Any, object]]" = []


def refuse(use: str) -> None:
    obstacles[f"{importing[-1]} uses {use} during its import"] = None


def ask(function: "Callable[[Any], Any]", argument: object) -> "Any":
    if argument == b"LANG":
        # Almost every run has this variable, so the state would never be valid.
        refuse("the locale")
    return _resuming.answers.setdefault((function, argument), function(argument))


def judge(take_seen: "Callable[[], bytes]") -> None:
    """Turns the calls of the C library into conditions or obstacles."""
    words = os.fsdecode(take_seen()).split("\0")
    for kind, name in zip(words[:-1:2], words[1::2], strict=True):
        if kind == "variable":
            ask(_resuming.variables.get, os.fsencode(name))
        elif importing[-1] in _resuming.REPAIRS:
            continue
        elif kind == "path":
            place = os.path.normpath(name) + "/"
            is_own = place.startswith(OWN) or place != "/" and OWN[1].startswith(place)
            if not is_own and (place.startswith(UNKNOWN) or ask(os.path.lexists, name)):
                refuse(name)
        else:
            refuse(kind)
    take_seen()


class Variables(dict[bytes, bytes]):
    def __getitem__(self, name: bytes) -> bytes:
        ask(_resuming.variables.get, name)
        return super().__getitem__(name)


class Arguments(list[str]):
    pass


def forbid(owner: object, methods: str, use: str) -> "list[tuple[object, str, object]]":
    def watched(method: "Any") -> "Any":
        def call(*args: object, **options: object) -> object:
            refuse(use)
            return method(*args, **options)

        return call

    return [(owner, name, watched(getattr(owner, name))) for name in methods.split()]


def replacements(take_seen: "Callable[[], bytes]") -> "list[tuple[object, str, object]]":
    """Returns the attributes that are replaced during the imports."""
    bootstrap = sys.modules["_frozen_importlib"]
    load, find = bootstrap._load_unlocked, gettext.find
    zone = {name: vars(time).pop(name) for name in TIME_ZONE}

    def load_module(spec: "Any") -> object:
        judge(take_seen)
        importing.append(spec.name)
        try:
            module = load(spec)
            if spec.name == "random":
                generators.append((module, module.getstate()))
            return module
        finally:
            judge(take_seen)
            importing.pop()

    def find_translation(domain: str, localedir: "Any" = None, languages: "Any" = None, all: bool = False) -> object:
        # Without translations, the user's language makes no difference.
        exists = os.path.exists(localedir or vars(gettext)["_default_localedir"])
        return find(domain, localedir, languages if exists else [], all)

    def read_zone(name: str) -> object:
        if name == "__all__":
            return [*zone, *(it for it in vars(time) if not it.startswith("_"))]
        if name not in zone:
            raise AttributeError(name)
        return _resuming.answers.setdefault((vars(time).get, name), zone[name])

    variables = Variables(_resuming.variables)
    shared = "__delitem__ __iter__ __len__ __repr__ __setitem__ copy pop "
    return [
        (bootstrap, "_load_unlocked", load_module),
        (gettext, "find", find_translation),
        (sys.modules["__main__"], "__file__", sys.orig_argv[-1]),
        (time, "__getattr__", read_zone),
        (os.environ, "_data", variables),
        (os.environb, "_data", variables),
        (sys, "orig_argv", Arguments(sys.orig_argv)),
        (Arguments, "__radd__", lambda self, other: [*other, *self]),
        *(it for stream in _resuming.streams for it in forbid(stream, "reconfigure", "a standard stream")),
        *forbid(Variables, shared + "items", "all variables, or changes one"),
        *forbid(Arguments, shared + "__add__ __contains__ __eq__ __getitem__ __ne__ __reversed__", "the arguments"),
        *forbid(Arguments, "__iadd__ append clear count extend index insert remove", "the arguments"),
    ]


def settings() -> dict[str, object]:
    """Returns the parts of the process that a state cannot keep."""
    return {
        "the standard streams": (sys.stdin, sys.stdout, sys.stderr),
        "the locale": _locale.setlocale(_locale.LC_ALL),
        "the open files": [fd for fd in range(1024) if os.path.exists(fd)],
        "the current directory": os.getcwd(),
        "the random generator": any(it.getstate() != first for it, first in generators),
        "the arguments": (id(sys.argv), sys.getrefcount(sys.orig_argv)),
    }


def run_watched(source: str, take_seen: "Callable[[], bytes]") -> None:
    sys.argv = Arguments(sys.argv)
    references = sys.getrefcount(sys.argv)
    changes = [(owner, name, new, vars(owner).get(name)) for owner, name, new in replacements(take_seen)]
    for owner, name, new, _ in changes:
        setattr(owner, name, new)
    before = settings()
    take_seen()
    try:
        exec(source, {})
        sys.stdout.flush()
        sys.stderr.flush()
        judge(take_seen)
        changed = (it for it, now in settings().items() if now != before[it])
        obstacles.update((f"an import changes or keeps {it}", None) for it in changed)
    except BaseException as error:
        obstacles[f"an import raises {error!r}"] = None
    for owner, name, _, old in changes:
        delattr(owner, name) if old is None else setattr(owner, name, old)
    if sys.getrefcount(sys.argv) > references:
        # For example, a function has `args=sys.argv`.
        _resuming.arguments = sys.argv


def prepare(take_seen: "Callable[[], bytes]") -> bool:
    """Returns whether the state can be saved."""
    if os.path.exists(FALLBACK):
        with open(FALLBACK) as file:
            run_watched(file.read(), take_seen)
    else:
        # The interpreter puts the script's directory here in each run. The script's last line calls the program.
        sys.path.insert(0, os.path.dirname(sys.argv[0]))
        with open(sys.argv[0]) as file:
            source = "".join(file.readlines()[:-1])
        run_watched(source, take_seen)
        if sys.path.pop(0) != "/.app/lib":
            obstacles["an import changes the start of sys.path"] = None
    if obstacles:
        os.write(2, "".join(f"not saved: {it}\n" for it in obstacles).encode())
        names = [name for name, it in sys.modules.items() if str(getattr(it, "__file__", "")).startswith(OWN[1])]
        with open(FALLBACK, "w") as file:
            file.writelines(f"import {it}\n" for it in names if it.partition(".")[0] in sys.stdlib_module_names)
    return not obstacles
