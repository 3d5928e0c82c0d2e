"""Acknowledgements, clients, homes, excerpts and pushed actions (SPEC §24.3, §25.2, §25.3, §25.5, §25.8)."""

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import curve
from encoding import Rejected, base32, decode, encode, key_text, need, parse_id, read
from groups import BLOCK_ENTRIES_MAX, Version, adopted_id, version
from hashes import blake3, derive
from misreadings import misread
from statements import EVIDENCE_LINE, ZEROS, Statement, evidence_item, response

SECRET = bytes([2]) * 32
MEMBER = curve.public(SECRET)
FEED = "feeds/" + key_text(MEMBER).removeprefix("key:")
INDEX_LINE = b"assize index 1\n"
FEED_BYTES_MAX = 1 << 30
CLOCK_SKEW_SECONDS_MAX = 3600


def unpack(data: bytes) -> dict[str, bytes]:
    return {path: bytes.fromhex(content) for path, content in map(str.split, data.decode().splitlines())}


def items(file: bytes) -> Iterator[list[Any]]:
    """Yields the items of an evidence file, and fails at the first invalid one."""
    need(file.startswith(EVIDENCE_LINE), "another first line")
    at = len(EVIDENCE_LINE)
    while at < len(file):
        item, at = read(file, at)
        evidence_item(item)()
        yield item


def statements(file: bytes) -> Iterator[Statement]:
    for item in items(file):
        if item[0] == "statement":
            entry = Statement(item[1])
            need(entry.attester == MEMBER, "another key")
            yield entry


def extend(feed: list[Statement], file: bytes) -> list[Statement]:
    for entry in statements(file):
        if entry.seq >= len(feed):
            need((entry.seq, entry.prev) == (len(feed), feed[-1].id if feed else ZEROS), "a gap")
            feed.append(entry)
    return feed


def covers(feed: list[Statement], file: bytes) -> bool:
    """Returns `True` if the feed has each entry that an evidence file proves."""
    proven = {entry.id for entry in statements(file)} | {item[4] for item in items(file) if item[0] == "head"}
    return proven <= {ZEROS, *(entry.id for entry in feed)}


def named_version(body: list[Any], prefix: str, group: Version) -> tuple[int, bytes] | None:
    """Returns the number and the id in an acknowledgement (`group`) or an approval (`agree`)."""
    if body[:2] == ["release", f"{prefix}-{base32(group.first or group.id)[:16]}"]:
        number, description = body[2:4]
        if re.fullmatch("[0-9]+", number) and int(number) < 2**64:
            with suppress(Rejected):
                return int(number), parse_id(description, "grp")
    return None


def acknowledgements(feed: list[Statement], group: Version) -> Iterator[tuple[int, bytes]]:
    ranges = [entry.body[1:] for entry in feed if entry.body[0] == "retract"]
    for entry in feed:
        is_retracted = any(first <= entry.seq <= last for first, last in ranges)
        named = named_version(entry.body, "group", group)
        if named and not (is_retracted and misread("retracted acknowledgements")):
            yield named


def is_stale(feed: list[Statement], chain: list[Version]) -> bool:
    found = list(acknowledgements(feed, chain[0]))
    if not found:
        return not feed
    as_text = len(found) > 1 and misread("ids ordered as text")
    highest = max(found, key=lambda version: (version[0], base32(version[1]) if as_text else version[1]))
    return highest[0] >= chain[0].number and highest not in [(document.number, document.id) for document in chain]


def decompressed(frame: bytes) -> bytes:
    """Returns the content of a Zstandard frame with one raw block. The vectors have no other frames."""
    need(frame[:5] == b"\x28\xb5\x2f\xfd\x20" and int.from_bytes(frame[6:9], "little") == frame[5] << 3 | 1, "no frame")
    return frame[9:]


class Client:
    def __init__(self, data: bytes) -> None:
        self.files = unpack(data)
        self.mirrors = sorted({path[0] for path in self.files if "/" in path})
        self.named: set[str] = set()

    @contextmanager
    def asking(self, mirror: str) -> Iterator[None]:
        try:
            yield
        except Rejected:
            self.named.add(mirror)

    def copies(self, path: str) -> list[tuple[str, bytes]]:
        return [(mirror, self.files[f"{mirror}/{path}"]) for mirror in self.mirrors if f"{mirror}/{path}" in self.files]

    def chain(self, document: bytes) -> list[Version]:
        last = version(document)
        offers = {}
        for mirror, offer in self.copies(f"group/{last.number + 1}"):
            with self.asking(mirror):
                offers[adopted_id(offer, document)] = offer
        need(len(offers) <= 1, "a split")
        return [last, *(later for offer in offers.values() for later in self.chain(offer))]

    def feed(self) -> list[Statement]:
        feed = extend([], self.files.get("known", EVIDENCE_LINE))
        for mirror in self.mirrors:
            heads = self.files.get(f"{mirror}/heads")
            with self.asking(mirror):
                if heads is None or not covers(feed, heads):
                    extend(feed, self.files.get(f"{mirror}/{FEED}", b""))
                    need(heads is None or covers(feed, heads), "a short feed")
        return feed

    def gets(self, archive: bytes) -> bool:
        for suffix in (".zst", ""):
            for mirror, file in self.copies(f"archives/{base32(blake3(archive))}{suffix}"):
                with self.asking(mirror):
                    need((decompressed(file) if suffix else file) == archive, "another archive")
                    return True
        return False

    def result(self) -> list[str]:
        chain = self.chain(self.files["chosen"])
        feed = self.feed()
        has_archive = "wanted" in self.files and self.gets(self.files["wanted"])
        return [
            "ok",
            f"version {chain[-1].number}",
            f"entries {len(feed)}",
            f"stale {is_stale(feed, chain):d}",
            f"archives {has_archive:d}",
            " ".join(["named", *sorted(self.named)]),
        ]


def home(data: bytes) -> list[str]:
    files = unpack(data)
    need(f"a/{FEED}.home" in files and f"a/{FEED}" in files, "no home")
    feed = extend([], files[f"a/{FEED}"])
    sources = [files[path] for path in (f"a/{FEED}", "a/heads", "known") if path in files]
    need(all(covers(feed, file) for file in sources), "a feed that was rolled back")
    known = [item for file in sources for item in items(file)]
    need(all(item[0] != "revocation" for item in known), "a revoked key")
    is_ahead = any(item[0] == "head" and item[2] == len(feed) and item[3] > CLOCK_SKEW_SECONDS_MAX for item in known)
    group = version(files["chosen"])
    is_due = is_ahead or (group.number, group.id) not in acknowledgements(feed, group)
    return ["ok", f"entries {len(feed) + is_due}"]


def pushed(data: bytes) -> None:
    files = unpack(data)
    file = files[f"a/actions/{base32(files['wanted'])}"]
    response(file)
    kind, *fields = decode(file, len(file))
    need(kind == "action" and derive("action", encode(fields[0])) == files["wanted"], "another action")


def excerpt(data: bytes) -> None:
    files = unpack(data)
    index = files["index"]
    need(index.startswith(INDEX_LINE), "another first line")
    blocks = len(INDEX_LINE) + 4
    count = int.from_bytes(index[len(INDEX_LINE) : blocks], "little")
    prefixes = blocks + 36 * -(-count // BLOCK_ENTRIES_MAX)
    others = index[prefixes + 4 * count :]
    need(len(list(items(others))) == len(list(statements(others))), "an item that is no statement")
    length = sum(int.from_bytes(index[at : at + 4], "little") for at in range(blocks, prefixes, 36))
    need(len(EVIDENCE_LINE) + length <= FEED_BYTES_MAX, "blocks beyond the longest feed")
    last, *later = statements(EVIDENCE_LINE + files["tail"])
    need(last.body[:2] == ["release", "assize-feed-index"], "no checkpoint")
    need((last.seq, last.body[4]) == (count, blake3(index)), "another index")
    need(last.body[2] == str(count) or not misread("versions of checkpoints"), "another version")
    for entry in later:
        need((entry.seq, entry.prev) == (last.seq + 1, last.id), "a gap")
        last = entry
