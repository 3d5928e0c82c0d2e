"""Pages, tables, offers, details and reports (SPEC §26.1 to §26.3)."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from builds import Archive
from documents import parse
from encoding import Rejected, array, boolean, from_base32, name, need, parse_id, parse_key, text, uint
from hashes import blake3
from misreadings import limit, misread
from statements import Statement

PAGE_BYTES_MAX = 4 << 20
TABLE_DEPTH_MAX = 8
# A name can have the value null in a table, so absence needs a value of its own.
ABSENT = object()

Json = dict[str, Any]
Reference = tuple[bytes, int]
Outputs = dict[str, Reference]
# A source returns the archive with that hash and size, or raises `Rejected`.
Source = Callable[[Reference], bytes]


def canonical(value: Any) -> str:
    """Returns a text by which JSON values can be compared. Python itself takes `true` for 1."""
    return json.dumps(value, sort_keys=True)


def record(value: Any, *required: str) -> Json:
    """Checks that a value is an object with these fields. A reader ignores the other fields."""
    need(isinstance(value, dict) and set(required) <= value.keys(), f"no object with the fields {list(required)}")
    return dict(value)


def elements(value: Any) -> list[Any]:
    return list(array(value, 0, float("inf")))


def reference(value: Any) -> Reference:
    record(value, "nar", "size")
    return parse_id(text(value["nar"]), "nar"), uint(value["size"])


def matches(archive: bytes, wanted: Reference) -> bool:
    return len(archive) == wanted[1] and blake3(archive) == wanted[0]


def page(source: Source, wanted: Reference) -> Any:
    need(wanted[1] <= PAGE_BYTES_MAX, "a page that is too long")
    archive = Archive(source(wanted))
    archive.at = 0
    archive.expect(b"nix-archive-1", b"(", b"type", b"regular")
    if archive.token() == b"executable":
        need(misread("pages that are executable"), "an executable page")
        archive.expect(b"", b"contents")
    return parse(archive.token())


def order(written: str) -> bytes:
    return written.encode("utf-16-be" if misread("texts ordered as UTF-16") else "utf-8", "surrogatepass")


def look_up(source: Source, wanted: Reference, key: str) -> Any:
    """Returns the value of a name in a table, or `ABSENT`. Raises `Rejected` if the name is withheld."""
    depth = 0
    while depth < limit("pages of a table", TABLE_DEPTH_MAX - misread("seven pages of a table")):
        depth += 1
        value = record(page(source, wanted))
        is_exact = value.keys() in ({"entries"}, {"pages"})
        need(is_exact or misread("unknown fields of a table's page"), "a table's page with other fields")
        if "entries" in value:
            return record(value["entries"]).get(key, ABSENT)
        pages = {first: reference(child) for first, child in record(value.get("pages")).items()}
        earlier = [first for first in pages if order(first) <= order(key)]
        if key in earlier and misread("the page before an equal text"):
            earlier.remove(key)
        if not earlier:
            return ABSENT
        wanted = pages[max(earlier, key=order)]
    raise Rejected("a table with more than eight levels")


@dataclass
class Offer:
    same_as: str | None
    is_package: bool
    version: str | None
    access: list[Any]


def offer(source: Source, catalogue: Reference, key: str) -> Offer:
    value = look_up(source, catalogue, key)
    need(value is not ABSENT, f"the catalogue has no `{key}`")
    checks = {"package": boolean, "built": boolean, "sameAs": text, "version": text, "description": text}
    for checked in checks.keys() & record(value).keys():
        checks[checked](value[checked])
    access = elements(value.get("access", []))
    return Offer(value.get("sameAs"), value.get("package", False), value.get("version"), access)


@dataclass
class Step:
    action: bytes
    outputs: Outputs
    is_fetch: bool


def step(value: Any) -> Step:
    name(record(value, "name", "action", "outputs")["name"])
    boolean(value.get("fetch", False))
    boolean(value.get("read", False))
    outputs = {name(output): reference(archive) for output, archive in record(value["outputs"]).items()}
    need(outputs, "a step without outputs")
    return Step(parse_id(text(value["action"]), "act"), outputs, value.get("fetch", False))


def details(source: Source, wanted: Reference) -> tuple[Json, list[Step]]:
    value = record(page(source, wanted), "package", "steps", "bill")
    package = record(value["package"], "derivation", "output", "main", "version", "description", "access")
    text(package["derivation"])
    elements(package["access"])
    for nullable, check in {"output": name, "main": text, "version": text, "description": text}.items():
        if package[nullable] is not None:
            check(package[nullable])
    return package, [step(item) for item in elements(value["steps"])]


def attested(attestation: Statement) -> Outputs:
    return {output: (nar, size) for output, nar, size in attestation.body[2]}


def signed_statement(written: Any) -> Statement:
    statement: Statement = Statement(from_base32(text(written))).verify()
    return statement


@dataclass
class Report:
    release: Statement
    keys: set[bytes]
    tables: dict[bytes, Reference]
    disputed: set[bytes] | None
    accused: set[bytes]
    statements: list[Statement]


def report(source: Source, release: Statement) -> Report:
    value = page(source, (release.body[4], release.body[5]))
    record(value, "seq", "keys", "tables", "disputed", "accused", "statements")
    need(uint(value["seq"]) == release.seq or misread("any `seq` in a report"), "a report with another `seq`")
    earlier = [signed_statement(written) for written in elements(value["statements"])]
    need(all(entry.attester == release.attester for entry in earlier), "a report with another key's statement")
    need(all(entry.seq < release.seq for entry in earlier), "a report with a later statement")
    disputed = [] if value["disputed"] is None and misread("null for no disputes") else value["disputed"]
    return Report(
        release=release,
        keys={parse_key(text(key)) for key in elements(value["keys"])},
        tables={parse_id(nar, "nar"): reference(table) for nar, table in record(value["tables"]).items()},
        disputed=None if disputed is None else {parse_id(text(action), "act") for action in elements(disputed)},
        accused={parse_key(text(key)) for key in elements(value["accused"])},
        statements=earlier,
    )
