"""Group documents and their adoption, and the indexes of feeds (SPEC §24.1, §24.2, §25.5)."""

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import takewhile
from typing import Any

import curve
from documents import parse
from encoding import Rejected, array, from_base32, id_text, name, need, parse_id, parse_key, raw, read, text, uint
from hashes import blake3, derive
from misreadings import limit, misread
from policies import YEAR_9999, Policy, Roster, fields, voters
from statements import EVIDENCE_LINE, Statement, ticket

DOCUMENT_BYTES_MAX = 262_144
URL_BYTES_MAX = 512
LIST_ITEMS_MAX = 16
LIFETIME_SECONDS_MAX = 366 * 86_400
INDEX_BYTES_MAX = 32 << 20
BLOCK_ENTRIES_MAX = 256
REQUIRED = "format name number expires admins threshold roster policy mirrors peers packages assize".split()
URL = re.compile(r"https?://(?!/)[A-Za-z0-9\-._~%+:/\[\]]*/")


@dataclass
class Version:
    id: bytes
    number: int
    previous: bytes | None
    first: bytes | None
    expires: int
    admins: set[bytes]
    threshold: int
    signers: set[bytes]
    terms: dict[str, Any]

    def has_quorum(self, signers: set[bytes]) -> bool:
        counted = signers if misread("signatures of any key count") else signers & self.admins
        return len(counted) >= self.threshold


def sections(data: bytes) -> tuple[bytes, list[str]]:
    """Returns the body and the signature lines."""
    need(len(data) <= DOCUMENT_BYTES_MAX, "too long")
    try:
        written = data.decode()
    except UnicodeDecodeError:
        raise Rejected("no UTF-8") from None
    written = written.removeprefix("\ufeff") if misread("one byte order mark") else written.lstrip("\ufeff")
    untrimmed = written.splitlines() if misread("line breaks of Unicode") else re.split("[\r\n]", written)
    lines = [trimmed for line in untrimmed if (trimmed := line.rstrip(" \t\f"))]
    body = list(takewhile(lambda line: not line.startswith("key:"), lines))
    signatures = lines[len(body) :]
    encoded = "".join(f"{line}\n" for line in (*body, "", *signatures)).encode()
    need(len(encoded) <= limit("length of the encoder's form", DOCUMENT_BYTES_MAX), "too long when encoded")
    return "\n".join(body).encode(), signatures


def verified_signers(lines: list[str], document_id: bytes) -> set[bytes]:
    keys: set[bytes] = set()
    for line in lines:
        key_text, _, signature_text = line.partition(" ")
        key = parse_key(key_text)
        signature = raw(from_base32(signature_text), 64)
        need(curve.verify(key, b"assize 2026-12 group\n" + document_id, signature), "an invalid signature")
        need(key not in keys, "a key that signs twice")
        keys.add(key)
    return keys


def distinct_items(value: Any, least: int, parse_item: Callable[[str], bytes]) -> set[bytes]:
    items = {parse_item(text(item)) for item in array(value, least, LIST_ITEMS_MAX)}
    need(len(items) == len(value), "a duplicate item")
    return items


def mirror(url: str) -> bytes:
    need(URL.fullmatch(url) and len(url) <= URL_BYTES_MAX, "an invalid URL")
    return url.encode()


def peer(written: str) -> bytes:
    """Returns the ticket in lower case, because case does not distinguish tickets (SPEC §19)."""
    ticket(written.encode())
    return written.encode().lower()


def ancestor(value: Any, number: int) -> bytes | None:
    need((value is None) == (number == 1), "a missing or unexpected ancestor")
    return None if value is None else parse_id(text(value), "grp")


def check_policy(value: Any, roster: Roster) -> None:
    policy = Policy(value, roster, 0)
    need(policy.fresh is not None, "no `fresh`")
    rules = [policy.terms.rule]
    if not misread("`self` outside the general rule"):
        rules += [terms.rule for _, terms in policy.overrides]
        rules += [rule for _, rule, _ in policy.exemptions]
    need(all("self" not in voters(rule) for rule in rules), "the voter `self`")


def check_catalogue(value: Any) -> None:
    fields(value, ["nar", "size", "count"], [])
    parse_id(text(value["nar"]), "nar")
    uint(value["size"])
    uint(value["count"])


def check_packages(value: Any, has_catalogue: bool) -> None:
    for package_set in array(value, 1, 2):
        fields(package_set, ["nar", "size", "from", "catalogue" if has_catalogue else "attributes"], [])
        parse_id(text(package_set["nar"]), "nar")
        uint(package_set["size"])
        uint(package_set["from"], YEAR_9999)
        if has_catalogue:
            check_catalogue(package_set["catalogue"])
        for attribute in array(package_set.get("attributes", []), 0, float("inf")):
            text(attribute)
    need(value[0]["from"] <= value[-1]["from"], "package sets out of order")


def version(data: bytes) -> Version:
    body, signatures = sections(data)
    value = parse(body)
    need(not re.search("[\ud800-\udfff]", json.dumps(value, ensure_ascii=False)), "an unpaired surrogate")
    fields(value, REQUIRED, ["previous", "first", "secret"])
    need(uint(value["format"]) in ((2, 3) if "secret" in value else (1,)), "another format")
    if value.get("secret") is not None:
        raw(from_base32(text(value["secret"])), 32)
    name(value["name"])
    name(value["assize"])
    number = uint(value["number"], 2**32 - 1)
    need(number >= 1, "version 0")
    admins = distinct_items(value["admins"], 1, parse_key)
    threshold = uint(value["threshold"], len(admins))
    need(2 * threshold > len(admins), "a threshold that is no majority")
    roster = Roster(value["roster"])
    need("mine" not in roster.groups(), "a member in the group `mine`")
    check_policy(value["policy"], roster)
    distinct_items(value["mirrors"], 0 if value["format"] > 1 and value["peers"] else 1, mirror)
    distinct_items(value["peers"], 0, peer)
    check_packages(value["packages"], value["format"] == 3)
    document_id = derive("group", body, month="2026-12")
    return Version(
        id=document_id,
        number=number,
        previous=ancestor(value.get("previous"), number),
        first=ancestor(value.get("first"), number),
        expires=uint(value["expires"], YEAR_9999),
        admins=admins,
        threshold=threshold,
        signers=verified_signers(signatures, document_id),
        terms=value,
    )


def adopted_id(data: bytes, last_data: bytes | None, now: int = 0) -> str:
    """Returns the id of a version that a machine adopts at the time `now`, after `last_data` or else from a link."""
    new = version(data)
    need(new.has_quorum(new.signers), "too few admins")
    need(new.expires <= now + LIFETIME_SECONDS_MAX, "an expiry too far ahead")
    if last_data is not None:
        last = version(last_data)
        need(new.number == last.number + 1, "not the next number")
        need(new.previous == last.id, "another previous version")
        need(new.first == (last.first or last.id), "another first version")
        need(last.has_quorum(new.signers) or misread("only the new admins sign"), "too few previous admins")
    return str(id_text("grp", new.id))


def entries(feed: bytes) -> Iterator[tuple[bytes, list[Any]]]:
    """Yields the encoded item and the body of each statement in a valid evidence file."""
    start = len(EVIDENCE_LINE)
    while start < len(feed):
        item, end = read(feed, start)
        if item[0] == "statement":
            yield feed[start:end], Statement(item[1]).body
        start = end


def signs_report(body: list[Any]) -> bool:
    return body[:3] == ["release", "assize-results", "1"]


def index(feed: bytes) -> bytes:
    """Returns the index of all entries in a valid evidence file, without verifying their signatures."""
    items: list[bytes] = []
    prefixes: list[bytes] = []
    others: list[bytes] = []
    for item, body in entries(feed):
        is_claim = body[0] in ("built", "failed")
        is_checkpoint = body[:2] == ["release", "assize-feed-index"]
        items.append(item)
        prefixes.append(body[1][:4] if is_claim else bytes(4))
        is_report = signs_report(body) and not misread("reports in an index")
        if not is_claim and not is_checkpoint and not is_report:
            others.append(item)
    parts = [b"assize index 1\n", len(items).to_bytes(4, "little")]
    for first in range(0, len(items), BLOCK_ENTRIES_MAX):
        block = b"".join(items[first : first + BLOCK_ENTRIES_MAX])
        parts += [len(block).to_bytes(4, "little"), blake3(block)]
    encoded = b"".join([*parts, *prefixes, EVIDENCE_LINE, *others])
    need(len(encoded) <= INDEX_BYTES_MAX, "too long")
    return encoded
