"""Pages, reports and tails, and the acceptance of a name (SPEC §26.1 to §26.5)."""

import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any

import curve
from builds import Archive
from documents import parse
from encoding import (
    Rejected,
    array,
    base32,
    boolean,
    from_base32,
    id_text,
    key_text,
    name,
    need,
    parse_id,
    parse_key,
    text,
    uint,
)
from groups import Version, adopted_id, signs_report, version
from hashes import blake3
from mirrors import is_stale, items, unpack
from misreadings import limit, misread
from policies import Policy, Roster
from statements import Statement
from verdicts import verdict

PAGE_BYTES_MAX = 4 << 20
TABLE_DEPTH_MAX = 8
TAIL_ENTRIES_MAX = 1024
# A verdict needs a key for `self`. This client is no member and executes nothing, so that key never votes.
OWN_KEY = key_text(curve.public(bytes([255]) * 32))
# A name can have the value null in a table, so absence needs a value of its own.
ABSENT = object()

Json = dict[str, Any]
Reference = tuple[bytes, int]
Outputs = dict[str, Reference]
# A source returns the archive with that hash and size, or raises `Rejected`.
Source = Callable[[Reference], bytes]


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


def consecutive(file: bytes, key: bytes) -> list[Statement]:
    """Returns the statements of an evidence file, which must be consecutive entries of one feed."""
    entries = [Statement(item[1]) for item in items(file) if item[0] == "statement"]
    need(all(entry.attester == key for entry in entries), "an entry of another key")
    need(all((later.seq, later.prev) == (entry.seq + 1, entry.id) for entry, later in pairwise(entries)), "a gap")
    return entries


def tail(file: bytes, key: bytes) -> list[Statement]:
    entries = consecutive(file, key)
    need(len(entries) <= TAIL_ENTRIES_MAX, "a tail that is too long")
    need(entries and signs_report(entries[0].body), "a tail that does not begin with a report")
    return entries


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


@dataclass
class Member:
    """A voter whose chain has one key, with the known entries of its feed and its verified signed heads."""

    key: bytes
    feed: list[Statement]
    heads: list[list[Any]] = field(default_factory=list)
    report: Report | None = None

    def read_report(self, source: Source) -> None:
        releases = [entry for entry in self.feed if signs_report(entry.body) and self.counts(entry)]
        if releases:
            self.report = report(source, releases[0 if misread("the first report of a tail") else -1])
        need(all(entry.body[0] != "succeed" for entry in self.known()), "a succession, which is not implemented")

    def known(self) -> list[Statement]:
        repeated = self.report.statements if self.report and not misread("`statements` are not applied") else []
        return [*repeated, *self.feed]

    def retractions(self) -> list[Statement]:
        return [entry for entry in self.known() if entry.body[0] == "retract"]

    def counts(self, statement: Statement) -> bool:
        return not any(entry.body[1] <= statement.seq <= entry.body[2] for entry in self.retractions())

    def head_case(self, head: list[Any]) -> list[Any]:
        _, _, length, time, last, _ = head
        return [key_text(self.key), length, time, "known" if self.feed and last == self.feed[-1].id else "other"]


@dataclass
class Entry:
    details: Reference
    # The vote is `None` unless the entry belongs to its member.
    vote: Statement | None
    has_proofs: bool
    stands: bool


def member_entry(source: Source, member: Member, package_set: bytes, key: str) -> Entry | None:
    if not member.report or package_set not in member.report.tables:
        return None
    try:
        value = look_up(source, member.report.tables[package_set], key)
    except Rejected as reason:
        need(misread("withheld names are absent"), f"`{key}` is withheld: {reason}")
        return None
    if value is ABSENT:
        return None
    text(record(value, "details", "vote", "proofs")["vote"])
    boolean(value["proofs"])
    vote = None
    with suppress(Rejected):
        statement = signed_statement(value["vote"])
        is_own = {statement.attester, *member.report.keys} == {member.key} or misread("votes of any member")
        vote = statement if is_own and statement.body[0] == "built" else None
    is_overtaken = any(entry.seq > member.report.release.seq for entry in member.retractions())
    stands = not is_overtaken or misread("retractions of the vote only")
    return Entry(reference(value["details"]), vote, value["proofs"], stands)


def distinctions(rule: Any) -> Iterator[str]:
    if not isinstance(rule, str):
        yield from rule.distinct
        for element in rule.of:
            yield from distinctions(element)


@dataclass
class Accepted:
    archive: Reference
    package: Json


@dataclass
class Client:
    """A client that has adopted the versions in `chain`. `members` has each member of the last one, by its name."""

    chain: list[Version]
    members: dict[str, Member]
    source: Source
    now: int = 0

    def check_policy(self) -> None:
        """Checks condition 1. Condition 2 cannot hold, because this client has no roster of its own."""
        terms = self.chain[-1].terms
        need(terms["format"] == 3, "the group's last version does not have format 3")
        has_one_rule = all(rule(group) == rule(self.chain[0]) for group in self.chain)
        need(has_one_rule, "a changed rule, which is not implemented")
        policy = Policy(terms["policy"], Roster(terms["roster"]), self.now)
        need(not policy.overrides and not policy.exemptions, "a policy with an override or an exemption")
        need(policy.terms.proof in ("any", "present"), "a policy that checks execution proofs")
        need(set(distinctions(policy.terms.rule)) <= {"operator"}, "a policy that asks for distinct platforms")

    def disputed_actions(self) -> set[bytes]:
        """Reads the reports, and checks conditions 3 and 4."""
        disputed: set[bytes] = set()
        keys = {member.key for member in self.members.values()}
        for who, member in self.members.items():
            try:
                member.read_report(self.source)
            except Rejected as reason:
                raise Rejected(f"the results of `{who}` are unavailable: {reason}") from None
            length = member.feed[-1].seq + 1 if member.feed else 0
            need(all(head[2] <= length for head in member.heads), f"entries of `{who}` are missing")
            if member.report:
                need(member.report.disputed is not None, f"`{who}` knows too many disputes")
                accused = member.report.accused if misread("accusations of any key") else member.report.accused & keys
                need(not accused, f"`{who}` accuses a member")
                disputed |= member.report.disputed or set()
        return disputed

    def check_attestations(self, entries: dict[str, Entry], steps: list[Step]) -> None:
        """Checks condition 9."""
        needs_proofs = self.chain[-1].terms["policy"].get("executionProof") == "present"
        for who, member in self.members.items():
            known = [statement for statement in member.known() if statement.body[0] == "built"]
            if who in entries and (vote := entries[who].vote) and member.counts(vote):
                need(any(vote.body[1] == each.action for each in steps), f"the vote of `{who}` is about no step")
                known.append(vote)
            for each in steps[-1:] if misread("dissent on the last step only") else steps:
                claims = [claim for claim in known if claim.body[1] == each.action and member.counts(claim)]
                need(all(attested(claim) == each.outputs for claim in claims), f"`{who}` dissents")
                if needs_proofs and who in entries and member.report:
                    later = [claim for claim in claims if claim.seq > member.report.release.seq]
                    need(all(claim.body[3] for claim in later), f"the last vote of `{who}` has no proof")

    def case_statements(self, entries: dict[str, Entry], last: Step) -> Iterator[Json]:
        """Yields the votes, with the retractions and the end of each feed, which decide whether those count."""
        for who, member in self.members.items():
            by = key_text(member.key)
            for retraction in member.retractions():
                yield {"by": by, "seq": retraction.seq, "time": retraction.time, "retract": retraction.body[1:]}
            for end in member.feed[-1:]:
                yield {"by": by, "seq": end.seq, "time": end.time}
            entry = entries.get(who)
            if entry and entry.vote and entry.stands and entry.vote.body[1] == last.action:
                _, _, outputs, proof, _ = entry.vote.body
                built = [[output, id_text("nar", nar), size] for output, nar, size in outputs]
                has_proof = proof and (entry.has_proofs or misread("proofs of the vote only"))
                vote = {"by": key_text(entry.vote.attester), "seq": entry.vote.seq, "time": entry.vote.time}
                yield vote | {"built": built, "executionProof": proof.hex() if has_proof else None}

    def check_verdict(self, entries: dict[str, Entry], last: Step) -> None:
        """Checks condition 10. Condition 9 has shown that all votes have the step's outputs."""
        group = self.chain[-1]
        attesters = {
            who: attester | {"until": group.expires if until is None else min(until, group.expires)}
            for who, attester in group.terms["roster"]["attesters"].items()
            for until in [attester.get("until")]
        }
        outdated = [who for who, member in self.members.items() if is_stale(member.known(), self.chain)]
        case = {
            "now": self.now,
            "roster": {"version": 1, "attesters": attesters},
            "policy": group.terms["policy"],
            "package": "any",
            "self": OWN_KEY,
            "statements": list(self.case_statements(entries, last)),
            "heads": [member.head_case(head) for member in self.members.values() for head in member.heads],
            "outputs": sorted(last.outputs),
            "outdated": outdated,
        }
        word = verdict(case)[0]
        need(word == "accepted", f"the verdict is `{word}`")

    def accept(self, key: str) -> Accepted:
        self.check_policy()
        disputed = self.disputed_actions()
        sets = self.chain[-1].terms["packages"]
        current = sets[-1] if sets[-1]["from"] <= self.now else sets[0]
        catalogue, package_set = reference(current["catalogue"]), reference(current)[0]
        offered = offer(self.source, catalogue, key)
        for _ in range(2 if misread("aliases of aliases") else 1):
            if offered.same_as is not None:
                key = offered.same_as
                offered = offer(self.source, catalogue, key)
        need(offered.is_package, f"`{key}` is no package")
        found = {who: member_entry(self.source, member, package_set, key) for who, member in self.members.items()}
        entries = {who: entry for who, entry in found.items() if entry}
        pages = {entry.details for entry in entries.values()}
        need(pages, f"no member has an entry for `{key}`")
        need(len(pages) == 1, "the entries have different details")
        package, steps = details(self.source, pages.pop())
        need(steps and not steps[-1].is_fetch, "the last step is missing, or is a fetch")
        need(offered.version in (None, package["version"]), "the package has another version than its offer")
        need(canonical(package["access"]) <= canonical(offered.access), "the package has more access than its offer")
        watched = steps[-1:] if misread("disputes about the last step only") else steps
        need(all(each.action not in disputed for each in watched), "a step is disputed")
        self.check_attestations(entries, steps)
        self.check_verdict(entries, steps[-1])
        outputs = steps[-1].outputs
        chosen = package["output"] or (min(outputs) if misread("the least output by default") else "out")
        if misread("access of the offer"):
            package["access"] = offered.access
        return Accepted(outputs.get(chosen, outputs[min(outputs)]), package)


def canonical(values: list[Any]) -> set[str]:
    """Returns texts by which JSON values can be compared. Python itself takes `true` for 1."""
    return {json.dumps(value, sort_keys=True) for value in values}


def rule(group: Version) -> tuple[Json, Json]:
    attesters = group.terms["roster"].get("attesters", {})
    return {who: attester | {"note": None} for who, attester in attesters.items()}, group.terms["policy"]


def file_name(key: bytes) -> str:
    return str(key_text(key).removeprefix("key:"))


def result(data: bytes) -> list[str]:
    files = unpack(data)

    def source(wanted: Reference) -> bytes:
        archive = files.get(f"archives/{base32(wanted[0])}", b"")
        need(matches(archive, wanted), "no source has the page")
        return archive

    adopted_id(files["chosen"], None)
    group = version(files["chosen"])
    members = {}
    for who, key in Roster(group.terms["roster"]).keys.items():
        members[who] = Member(key, [])
        # A rejected tail is treated as if it had not arrived (SPEC §0.1).
        with suppress(Rejected):
            members[who].feed = tail(files.get(f"tails/{file_name(key)}", b""), key)
    accepted = Client([group], members, source).accept(files["wanted"].decode())
    nar, size = accepted.archive
    return ["ok", f"output {id_text('nar', nar)} {size}", f"access {len(accepted.package['access'])}"]
