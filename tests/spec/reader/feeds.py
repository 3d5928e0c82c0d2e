"""A client's knowledge of one key: its tails or its whole feed, and the evidence about it (SPEC §26.4)."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import pairwise
from typing import Any, Protocol

from encoding import Rejected, key_text, need
from groups import signs_report
from mirrors import items
from misreadings import misread
from pages import Json, Reference, Report, report
from statements import ZEROS, Statement
from verdicts import Keys

TAIL_ENTRIES_MAX = 1024
CHAIN_KEYS_MAX = 65

Item = list[Any]
# Consecutive entries of one feed: a tail, or the whole feed.
Copy = list[Statement]


class Sources(Protocol):
    """The files of all mirrors. Items are verified, and so are the chains of tails and feeds."""

    def archive(self, wanted: Reference) -> bytes: ...

    def heads(self) -> list[Item]: ...

    def tails(self, key: bytes) -> list[Copy]: ...

    def feeds(self, key: bytes, length: int) -> list[tuple[Copy, list[Item]]]:
        """Returns each copy of a feed whose announced length is `length`, with the other items of its file."""


def file_name(key: bytes) -> str:
    return str(key_text(key).removeprefix("key:"))


def consecutive(found: Iterable[Item], key: bytes) -> Copy:
    entries = [Statement(item[1]) for item in found if item[0] == "statement"]
    need(all(entry.attester == key for entry in entries), "an entry of another key")
    need(all((later.seq, later.prev) == (entry.seq + 1, entry.id) for entry, later in pairwise(entries)), "a gap")
    return entries


def tail(file: bytes, key: bytes) -> Copy:
    entries = consecutive(items(file), key)
    need(len(entries) <= TAIL_ENTRIES_MAX, "a tail that is too long")
    need(entries and signs_report(entries[0].body), "a tail that does not begin with a report")
    return entries


def whole_feed(file: bytes, key: bytes) -> tuple[Copy, list[Item]]:
    found = list(items(file))
    entries = consecutive(found, key)
    need(not entries or entries[0].prev == ZEROS, "a feed without its first entry")
    return entries, [item for item in found if item[0] != "statement"]


def end(entries: Copy) -> int:
    return int(entries[-1].seq) + 1 if entries else 0


def signer(item: Item) -> bytes | None:
    if item[0] in ("statement", "equivocation"):
        return bytes(Statement(item[1]).attester)
    return item[1] if item[0] in ("head", "revocation") else None


def with_kind(entries: Iterable[Statement], kind: str) -> list[Statement]:
    return [entry for entry in entries if entry.body[0] == kind]


def contradict(entries: Iterable[Statement]) -> bool:
    """Returns `True` if two of the statements are an equivocation (SPEC §10.6)."""
    ids: dict[int, bytes] = {}
    claimed = (pair for entry in entries for pair in ((entry.seq - 1, entry.prev), (entry.seq, entry.id)))
    return any(ids.setdefault(seq, entry_id) != entry_id for seq, entry_id in claimed)


class Feed:
    """The result of asking all sources about a key.

    `copy` is the tail or the whole feed in use, and `report` is its last report. If `fault` is set, the client cannot
    judge the key, and nothing that the key has signed may support anything.
    """

    def __init__(self, key: bytes, sources: Sources, heads: list[Item], wants_whole: bool = False) -> None:
        self.key, self.sources = key, sources
        self.proofs = [item for item in heads if signer(item) == key]
        self.tails = sources.tails(key)
        self.wholes: list[Copy] = []
        self.reports: dict[bytes, Report] = {}
        self.report: Report | None = None
        self.fault: str | None = None
        for copy in self.tails:
            self.read_report(copy)

        self.choose_copy()
        if wants_whole or self.needs_whole() or not self.copy or end(self.copy) < self.announced():
            for copy, proofs in sources.feeds(key, self.announced()):
                last = next((entry.seq for entry in with_kind(copy, "succeed")), len(copy))
                self.wholes.append(copy[: last + 1])
                self.proofs += [item for item in proofs if signer(item) == key]
            self.choose_copy()
            self.read_report(self.copy)
            self.choose_copy()

        try:
            self.check()
        except Rejected as reason:
            self.fault = str(reason)

    def items(self, kind: str) -> list[Item]:
        return [item for item in self.proofs if item[0] == kind]

    def last_release(self, copy: Copy) -> Statement | None:
        releases = [entry for entry in copy if signs_report(entry.body)]
        return releases[0 if misread("the first report of a tail") else -1] if releases else None

    def read_report(self, copy: Copy) -> None:
        if (release := self.last_release(copy)) and release.id not in self.reports:
            with suppress(Rejected):
                self.reports[release.id] = report(self.sources.archive, release)

    def verified(self) -> Iterator[Statement]:
        """Yields every statement that any source has shown."""
        if not misread("statements in `heads` are not applied"):
            yield from (Statement(item[1]) for item in self.items("statement"))
        for copy in (*self.tails, *self.wholes):
            yield from copy
        for each in self.reports.values() if not misread("`statements` are not applied") else ():
            yield from each.statements

    def choose_copy(self) -> None:
        """Finds the succession, the statements before it, and the copy to use."""
        seen = {entry.id: entry for entry in self.verified()}.values()
        self.successions = with_kind(seen, "succeed")
        decided = [entry for copy in self.wholes for entry in with_kind(copy, "succeed")]
        self.succession = min(decided or self.successions, key=lambda entry: entry.seq, default=None)
        if self.succession and misread("a later tail replaces a succession"):
            is_last = all(end(copy) <= self.succession.seq + 1 for copy in self.tails)
            self.succession = self.succession if is_last else None
        self.seen = [entry for entry in seen if not self.succession or entry.seq <= self.succession.seq]
        self.has_equivocated = bool(self.items("equivocation")) or (
            contradict(self.seen) and not misread("tails that contradict each other")
        )

        # Among the branches of a forked feed, the owner's is the one with the anchor.
        anchors = {item[4] for item in self.items("revocation") if len(item) == 5}
        tails = [copy for copy in self.tails if not self.succession or copy[-1].id == self.succession.id]
        if self.needs_whole() and not misread("tails of keys with evidence against them"):
            tails = []
        self.copy: Copy = max(
            (*self.wholes, *(tails[-1:] if misread("the tail that arrives last") else tails)),
            key=lambda copy: (any(entry.id in anchors for entry in copy), end(copy)),
            default=[],
        )
        self.keys = Keys(evidence([self]))

    def needs_whole(self) -> bool:
        has_rivals = len(self.successions) > 1 and not misread("the earlier of two successions")
        return self.has_equivocated or has_rivals or bool(self.items("revocation"))

    def announced(self) -> int:
        """Returns the number of entries that a source has proved, up to the succession."""
        lengths = [entry.seq + 1 for entry in self.seen]
        if not misread("heads prove no entries"):
            lengths += [head[2] for head in self.heads()]
        return int(max(lengths, default=0))

    def heads(self) -> list[Item]:
        is_open = not self.succession or misread("heads beyond a succession")
        return self.items("head") if is_open else []

    def check(self) -> None:
        """Checks condition 3 of SPEC §26.5, and sets `report`."""
        need(self.copy or not self.announced(), "no source has a usable tail or the whole feed")
        need(end(self.copy) >= min(self.announced(), self.keys.revoked_from(self.key)), "its last entries are missing")
        if release := self.last_release(self.copy):
            is_void = release.seq >= self.keys.end(self.key)
            need(is_void or release.id in self.reports, "its report is unavailable")
            self.report = None if is_void else self.reports[release.id]

    def counts(self, statement: Statement) -> bool:
        return bool(self.keys.counts(self.key, statement.seq))

    def entries(self) -> list[Statement]:
        """Returns the copy in use, with the statements that its report repeats."""
        is_applied = self.report and not misread("`statements` are not applied")
        return [*self.report.statements, *self.copy] if self.report and is_applied else self.copy

    def remembered(self, kind: str) -> list[Statement]:
        """Returns the claims or the retractions from all sources, even if the copy in use omits them."""
        is_forgotten = misread(f"earlier {'claims' if kind == 'built' else 'retractions'} are forgotten")
        release = self.last_release(self.copy)
        repeated = self.reports[release.id].statements if release and release.id in self.reports else []
        return with_kind([*repeated, *self.copy] if is_forgotten else self.seen, kind)

    def disputed(self) -> set[bytes]:
        """Returns the actions that any report has had in `disputed`."""
        seen = {entry.id for entry in self.seen}
        found = [each for each in self.reports.values() if each.release.id in seen]
        if misread("earlier disputes are forgotten"):
            found = [self.report] if self.report else []
        return {action for each in found for action in each.disputed or ()}

    def case_entry(self, seq: int, entry_id: bytes) -> str:
        return "known" if any((entry.seq, entry.id) == (seq, entry_id) for entry in self.copy) else "other"

    def case_statements(self) -> Iterator[Json]:
        """Yields the succession, the retractions and the last entry, in the form of a `verdict-case`."""
        for entry in (*filter(None, [self.succession]), *self.remembered("retract"), *self.copy[-1:]):
            statement = {"by": key_text(self.key), "seq": entry.seq, "time": entry.time}
            if entry.body[0] == "succeed" and not misread("successions are not followed"):
                statement["succeed"] = key_text(entry.body[1])
            if entry.body[0] == "retract":
                statement["retract"] = entry.body[1:]
            yield statement


def evidence(feeds: Iterable[Feed]) -> Json:
    """Returns the fields of a `verdict-case` that describe these keys (SPEC §0.6)."""
    case: Json = {"statements": [], "revocations": [], "equivocations": [], "heads": []}
    for feed in feeds:
        key = key_text(feed.key)
        case["statements"] += feed.case_statements()
        case["equivocations"] += [key] if feed.has_equivocated else []
        for _, _, since, _, *anchor in feed.items("revocation"):
            known = [feed.case_entry(since - 1, entry_id) for entry_id in anchor]
            case["revocations"].append([key, since, *known])
        for _, _, length, time, last, _ in feed.heads():
            case["heads"].append([key, length, time, feed.case_entry(length - 1, last)])
    return case


def follow(keys: Iterable[bytes], sources: Sources, wants_whole: bool = False) -> dict[bytes, Feed]:
    """Returns the feeds of these keys and of their successors."""
    heads, feeds = sources.heads(), {}
    for first in keys:
        key = first
        # One more key than a chain may have shows that the chain is too long (SPEC §15.2).
        for _ in range(CHAIN_KEYS_MAX + 1):
            if key is None or key in feeds:
                break
            feeds[key] = Feed(key, sources, heads, wants_whole)
            key = feeds[key].keys.successor(key)
    return feeds
