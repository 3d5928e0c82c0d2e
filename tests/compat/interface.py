"""The names that programs can use: commands, options, settings, Jsonnet fields, routes and metrics."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from machine import Place

LIBRARY = """
local assize = import 'assize.libsonnet';
local objects = {
  std: std, assize: assize, 'assize.c': assize.c, 'assize.tools': assize.tools(null, null),
  packages: import 'packages/build.jsonnet',
} + { ['assize.' + it]: assize[it] for it in std.objectFieldsAll(assize) if std.isObject(assize[it]) };
['jsonnet %s.%s' % [name, it] for name in std.objectFields(objects) for it in std.objectFieldsAll(objects[name])]
"""


def commands(place: Place, command: str) -> Iterator[str]:
    text = place.ok("me", f"{command} --help")
    if "assize help --all" in text:
        text = place.ok("me", "help --all")
    yield from (f"exit {code}" for code in re.findall(r"^ +(\d+)  ", text.partition("Exit codes")[2], re.M))
    for entry in re.split(r"\n(?= {2,6}-[-\w])", text.partition("\nOptions:")[2])[1:]:
        head = re.split(r"  |\n", entry.strip())[0]
        values = re.findall(r"^ +- ([\w-]+):", entry, re.M)
        values += ", ".join(re.findall(r"\[possible\s+values:([^]]*)", entry)).replace(",", " ").split()
        for option in re.findall(r"(?:^| )(--?\w[\w-]*)", head):
            if not command or option not in ("--json", "-q", "--quiet", "--color", "--home", "-h", "--help"):
                yield from (f"assize{command} {option} {value}".strip() for value in ["", *values])
    if "<COMMAND>" in text:
        listed = text.partition("Usage:")[2].partition("\nOptions:")[0]
        for name in set(re.findall(r"^  ([a-z-]+)  ", listed, re.M)) - {"help"}:
            yield f"assize{command} {name}"
            yield from commands(place, f"{command} {name}")


def complaint(place: Place, path: list[str]) -> str:
    """Returns the error for a configuration that has an unknown key below `path`."""
    value: dict[str, Any] = {"?": 0}
    for key in reversed(path):
        value = {key: value}
    place.configure(value)
    try:
        return place.run("me", "policy show").stderr
    finally:
        place.configure({})


def settings(place: Place, path: list[str]) -> Iterator[str]:
    for known in re.findall(r"unknown field `\?`, expected (.*)", complaint(place, path)):
        for key in re.findall(r"`(\w+)`", known):
            yield "setting " + ".".join([*path, key])
            yield from settings(place, [*path, key])


def collect(place: Place, source: Path) -> set[str]:
    lines = {*commands(place, ""), *settings(place, [])}
    shutil.copytree(source / "packages", place.files / "packages", ignore=shutil.ignore_patterns("target"))
    (place.files / "names.jsonnet").write_text(LIBRARY)
    lines.update(place.data("me", "eval -f names.jsonnet"))
    code = "".join(path.read_text() for path in (source / "node").rglob("*.rs"))
    routes = {"/metrics", "/health", "/ready", *re.findall(r'"(/v1/[a-z-]+)"', code)}
    with place.node("me"):
        lines.update(f"route {route}" for route in routes if place.get("me", route)[0] != 404)
        lines.update(f"metric {metric}" for metric in re.findall(r"# TYPE (assize_.*)", place.get("me", "/metrics")[1]))
    assert {line.split()[0] for line in lines} >= {"assize", "setting", "jsonnet", "route", "metric"}
    return lines


def is_accepted(place: Place, line: str) -> bool:
    """Returns whether a name that no help text or error lists still works as a hidden alias."""
    kind, rest = line.split(" ", 1)
    if kind == "assize":
        done = place.run("me", f"{rest} --quiet --help")
        return done.returncode == 0 or "a value is required" in done.stderr
    return kind == "setting" and not re.search(r"unknown field `\w", complaint(place, rest.split(".")))
