"""Creates the test vectors of SPEC §26, and those of format 3 (§24.1, §25.5). The vectors are committed.

Each result is stated here, not computed. `ASSIZE_BLESS=1` adds the messages for the rejected vectors.

A rejected vector has only one fault. Unless it tests the verdict, its votes meet the rule, so a client that overlooks
the fault accepts it.
"""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

import curve
import groups
from encoding import base32, encode, id_text, key_text, parse_id
from feeds import file_name
from hashes import blake3, derive
from make_mirror_vectors import CLAIM, FIRST, VECTORS, Files, Item, acknowledgement, feed, file, forged, signed, write
from pages import Json
from statements import EVIDENCE_LINE

SECRETS = {who: bytes([byte]) * 32 for byte, who in enumerate("abc", start=2)}
KEYS = {who: key_text(curve.public(secret)) for who, secret in SECRETS.items()}
STRANGER = key_text(curve.public(bytes([9]) * 32))
INNER, LAST, UNRELATED = (bytes([byte]) * 32 for byte in (0x11, 0x12, 0x13))
EDITOR, PAGER = ({"kind": "env", "value": variable} for variable in ("EDITOR", "PAGER"))
OFFER = {"package": True, "built": True, "version": "1.0"}


def archive(byte: int) -> Json:
    """Returns a reference to an archive that no vector contains."""
    return {"nar": id_text("nar", bytes([byte]) * 32), "size": 8 * byte}


OUT, LIBRARY, OTHER, SET, NEXT_SET, MISSING = map(archive, range(0x21, 0x27))
TERMS = json.loads(groups.sections(FIRST)[0]) | {"format": 3, "secret": None}
STEPS: list[Json] = [
    {"name": "library", "action": id_text("act", INNER), "outputs": {"out": LIBRARY}},
    {"name": "tool", "action": id_text("act", LAST), "outputs": {"out": OUT}},
]
PACKAGE: Json = {
    "derivation": id_text("drv", LAST), "output": None, "main": "main.wasm", "version": "1.0", "description": None,
    "access": [],
}


class Pages:
    def __init__(self) -> None:
        self.files: Files = {}

    def add(self, value: Any, is_executable: bool = False) -> Json:
        """Stores a page, and returns its reference. Bytes stand for the content of the file."""
        content = value if isinstance(value, bytes) else json.dumps(value, separators=(",", ":")).encode()
        mark = [b"executable", b""] if is_executable else []
        tokens = [b"nix-archive-1", b"(", b"type", b"regular", *mark, b"contents", content, b")"]
        nar = b"".join(len(token).to_bytes(8, "little") + token + bytes(-len(token) % 8) for token in tokens)
        self.files[f"archives/{base32(blake3(nar))}"] = nar
        return {"nar": id_text("nar", blake3(nar)), "size": len(nar)}

    def withhold(self, page: Json) -> Json:
        del self.files[f"archives/{page['nar'][4:]}"]
        return page


# A layout stores the entries of a table, and returns the reference of the first page.
Layout = Callable[[Pages, Json], Json]


def flat(pages: Pages, entries: Json) -> Json:
    return pages.add({"entries": entries})


def nested(depth: int) -> Layout:
    return flat if depth == 1 else lambda pages, entries: pages.add({"pages": {"": nested(depth - 1)(pages, entries)}})


def split(own: str, *others: str) -> Layout:
    """Puts the entries under the text `own`. No source has the pages of the other texts."""
    return lambda pages, entries: pages.add({"pages": dict.fromkeys(others, MISSING) | {own: flat(pages, entries)}})


def withheld(pages: Pages, entries: Json) -> Json:
    return pages.withhold(flat(pages, entries))


def empty(pages: Pages, _: Json) -> Json:
    return flat(pages, {})


def built(action: bytes, has_proof: bool = True, **outputs: Json) -> Item:
    listed = [[name, parse_id(each["nar"], "nar"), each["size"]] for name, each in sorted(outputs.items())]
    return ["built", action, listed, bytes([5]) * 32 if has_proof else None, ["e", "a", "o"]]


def retraction(seq: int) -> Item:
    return ["retract", seq, seq]


@dataclass
class Member:
    """The deviations of a member from an honest one.

    Its feed has an acknowledgement (entry 0), a vote on each step (1 and 2), `before`, the report, and `after`. Among
    these, a number stands for the acknowledgement of that unknown version.
    """

    vote: Item | None = None
    before: Sequence[Item | int] = ()
    after: Sequence[Item | int] = ()
    # The feed has an earlier report with these fields, directly before the last one. The tail begins there.
    earlier_report: Json | None = None
    voter: str | None = None
    shown_vote: Callable[[list[Item]], Item] = lambda entries: entries[2]
    shown_statements: Callable[[list[Item]], list[Item]] = list
    shown_tail: Callable[[list[Item]], list[Item]] = list
    package: Json = field(default_factory=dict)
    entry: Json = field(default_factory=dict)
    report: Json = field(default_factory=dict)
    table: Layout = flat
    package_set: Json = field(default_factory=lambda: SET)
    withholds: str = ""


HONEST = Member()


@dataclass
class Group:
    """The deviations from a group that offers `tool`. A member that is `None` has no report."""

    members: Sequence[Member | None] = (HONEST,)
    quorum: int = 1
    wanted: str = "tool"
    listed: str = "tool"
    rule: Json = field(default_factory=dict)
    policy: Json = field(default_factory=dict)
    offer: Json = field(default_factory=lambda: OFFER)
    other_offers: Json = field(default_factory=dict)
    catalogue: Layout = flat
    package: Json = field(default_factory=dict)
    steps: Sequence[Json] = tuple(STEPS)
    details: Json = field(default_factory=dict)
    next_set_from: int | None = None

    def document(self, pages: Pages) -> bytes:
        names = list(SECRETS)[: len(self.members)]
        offers = {self.listed: self.offer} | self.other_offers
        count = sum(offer.get("built", False) for offer in offers.values())
        sets = [SET | {"from": 0, "catalogue": self.catalogue(pages, offers) | {"count": count}}]
        if self.next_set_from is not None:
            sets.append(sets[0] | NEXT_SET | {"from": self.next_set_from})
        roster = {"version": 1, "attesters": {who: {"key": KEYS[who]} for who in names}}
        policy = {"rule": {"atLeast": self.quorum, "of": names} | self.rule, "fresh": "7 days"} | self.policy
        return signed(TERMS | {"roster": roster, "policy": policy, "packages": sets})

    def tail(self, pages: Pages, group: str, who: str, member: Member) -> bytes:
        def expanded(bodies: Sequence[Item | int]) -> list[Item]:
            unknown = id_text("grp", UNRELATED)
            return [acknowledgement(body, unknown, group) if isinstance(body, int) else body for body in bodies]

        def release(fields: Json) -> Item:
            page = pages.add(report | {"seq": len(bodies)} | fields)
            if member.withholds == "report":
                pages.withhold(page)
            return ["release", "assize-results", "1", group, parse_id(page["nar"], "nar"), page["size"], None]

        vote = member.vote or built(LAST, **(self.steps or STEPS)[-1]["outputs"])
        bodies = [acknowledgement(1, group, group), built(INNER, out=LIBRARY), vote, *expanded(member.before)]
        entries = feed(*bodies, secret=SECRETS[who])
        package = PACKAGE | self.package | member.package
        details = pages.add({"package": package, "steps": self.steps, "bill": None} | self.details)
        shown = member.shown_vote(feed(*bodies, secret=SECRETS[member.voter or who]))
        entry = {"details": details, "vote": base32(shown[1]), "proofs": True} | member.entry
        table = member.table(pages, {self.listed: entry})
        if member.withholds == "details":
            pages.withhold(details)
        # A report repeats only the acknowledgement with the highest number.
        first = int(any(isinstance(body, int) for body in member.before))
        repeated = [item for item, body in zip(entries, bodies, strict=True) if body[0] != "built"][first:]
        report = {
            "keys": [KEYS[who]], "tables": {member.package_set["nar"]: table}, "disputed": [], "accused": [],
            "statements": [base32(item[1]) for item in member.shown_statements(repeated)],
        }
        if member.earlier_report is not None:
            bodies.append(release(member.earlier_report))
        bodies += [release(member.report), *expanded(member.after)]
        return file(*member.shown_tail(feed(*bodies, secret=SECRETS[who])[len(entries) :]))


def case(name: str, *members: Member | None, output: Json = OUT, access: int = 0, **deviations: Any) -> None:
    group, pages = Group(members or (HONEST,), **deviations), Pages()
    files = {"chosen": group.document(pages), "wanted": group.wanted.encode()}
    group_id = id_text("grp", groups.version(files["chosen"]).id)
    for who, member in zip(SECRETS, group.members, strict=False):
        if member:
            files[f"tails/{file_name(curve.public(SECRETS[who]))}"] = group.tail(pages, group_id, who, member)
    write(f"name/{name}.name", files | pages.files, f"output {output['nar']} {output['size']}\naccess {access}\n")


def tables() -> None:
    case("ok_depth_8", Member(table=nested(8)))
    case("depth_9", HONEST, Member(table=nested(9)))
    case("ok_page_of_greatest_text", Member(table=split("t", "", "tool.", "s")), catalogue=split("tool", "a", "u"))
    # U+FF5E precedes U+10000 in UTF-8, and follows it in UTF-16.
    case("ok_order_of_utf8", wanted="\uff5e", listed="\uff5e", catalogue=split("a", "\U00010000"))
    case("ok_absent_in_one_table", HONEST, Member(table=empty))
    case("ok_absent_before_all_pages", HONEST, Member(table=lambda pages, _: pages.add({"pages": {"u": MISSING}})))
    case("withheld_table", HONEST, Member(table=withheld))
    case("withheld_inner_page", HONEST, Member(table=split("a", "t")))
    case("executable_page", Member(table=lambda pages, entries: pages.add({"entries": entries}, is_executable=True)))
    case("table_with_unknown_field", Member(table=lambda pages, entries: pages.add({"entries": entries, "x": 1})))
    case("table_with_both_fields", Member(table=lambda pages, entries: pages.add({"entries": entries, "pages": {}})))
    twice = f'{{"entries":{{"tool":{json.dumps(OFFER)},"tool":{json.dumps(OFFER)}}}}}'.encode()
    case("repeated_name", catalogue=lambda pages, _: pages.add(twice))

    def replaced(pages: Pages, entries: Json) -> Json:
        page = flat(pages, entries)
        path = f"archives/{page['nar'][4:]}"
        pages.files[path] = pages.files[path].replace(b"built", b"guilt")
        return page

    case("page_with_other_hash", catalogue=replaced)
    extra = {"x": 1}
    steps = [step | extra for step in STEPS]
    member = Member(entry=extra, report=extra)
    case("ok_unknown_fields", member, offer=OFFER | extra, package=extra, steps=steps, details=extra)


def tails() -> None:
    case("ok_member_without_report", HONEST, HONEST, None, quorum=2)
    case("withheld_report", HONEST, Member(withholds="report"))
    case("report_with_other_seq", HONEST, Member(report={"seq": 2}))
    case("report_with_malformed_field", HONEST, Member(report={"accused": None}))
    case("forged_statement", HONEST, Member(shown_statements=lambda items: [forged(items[0])]))
    foreign = feed(CLAIM, retraction(0), secret=SECRETS["c"])[-1]
    case("statement_of_other_key", HONEST, Member(shown_statements=lambda items: [*items, foreign]))
    late = feed(CLAIM, CLAIM, CLAIM, CLAIM, retraction(0))[-1]
    case("statement_after_report", Member(shown_statements=lambda items: [*items, late]))
    case("forged_tail", Member(shown_tail=lambda items: [forged(items[0])]))
    case("tail_with_gap", Member(after=[CLAIM, CLAIM], shown_tail=lambda items: items[::2]))
    case("tail_with_other_key", Member(shown_tail=lambda items: [*items, *feed(CLAIM, secret=SECRETS["b"])]))
    case("ok_later_report", Member(earlier_report={"tables": {}}))
    case("later_report_without_table", Member(earlier_report={}, report={"tables": {}}))
    case("ok_one_member_stale", HONEST, Member(before=[2]))
    case("stale_by_statements", HONEST, Member(before=[2]), quorum=2)
    case("stale_by_tail", HONEST, Member(after=[2]), quorum=2)


def policies() -> None:
    """Covers condition 1."""
    other = {"package": "other", "rule": "a"}
    case("override", policy={"overrides": [other]})
    case("exemption", policy={"exemptions": [other | {"until": "1970-01-02", "why": "x"}]})
    case("proofs_known", policy={"executionProof": "known"})
    case("proofs_verified", policy={"executionProof": "verified"})
    case("distinct_arch", rule={"distinct": ["operator", "arch"]})
    case("distinct_os_in_inner_rule", rule={"of": [{"atLeast": 1, "of": ["a"], "distinct": "os"}]})
    case("ok_distinct_operator", HONEST, HONEST, quorum=2, rule={"distinct": "operator"})


def accusations() -> None:
    """Covers conditions 4 and 8."""
    case("too_many_disputes", HONEST, Member(report={"disputed": None}))
    case("accused_member", HONEST, Member(report={"accused": [KEYS["c"]]}), None)
    case("ok_accused_stranger", Member(report={"accused": [STRANGER]}))
    case("disputed_last_step", Member(report={"disputed": [id_text("act", LAST)]}))
    case("disputed_inner_step", HONEST, Member(table=empty, report={"disputed": [id_text("act", INNER)]}))
    case("ok_disputed_other_action", Member(report={"disputed": [id_text("act", UNRELATED)]}))


def offers() -> None:
    """Covers condition 5, aliases and the choice of the set."""
    case("no_offer", catalogue=empty)
    case("withheld_offer", catalogue=withheld)
    case("offer_is_no_package", offer={"built": True})
    case("ok_offer_not_built", offer={"package": True})
    case("ok_offer_with_facts_for_people", offer=OFFER | {"about": {"license": "MIT"}}, other_offers={".": {}})
    alias = {"package": True, "sameAs": "tool"}
    case("alias", wanted="t", other_offers={"t": alias})
    case("alias_with_own_entry", offer=OFFER | {"sameAs": "t"}, other_offers={"t": OFFER})
    case("ok_alias_with_own_offer", wanted="t", listed="t", offer={"package": True}, other_offers={"tool": OFFER})
    case("ok_next_set_waits", next_set_from=1)
    case("ok_next_set_has_come", Member(package_set=NEXT_SET), next_set_from=0)
    case("entry_for_earlier_set", next_set_from=0)


def details() -> None:
    """Covers conditions 6 and 7, and the choice of the output."""
    case("no_entry", Member(table=empty))
    case("malformed_entry", HONEST, Member(entry={"proofs": 1}))
    case("different_details", HONEST, HONEST, Member(package={"main": "other.wasm"}), quorum=2)
    case("different_details_of_stale_member", HONEST, Member(before=[2], package={"main": "other.wasm"}))
    case("withheld_details", Member(withholds="details"))
    case("malformed_details", package={"main": 1})
    case("no_steps", steps=[])
    case("last_step_is_fetch", steps=[STEPS[0], STEPS[1] | {"fetch": True}])
    case("ok_inner_step_is_fetch", steps=[STEPS[0] | {"fetch": True, "read": True}, STEPS[1]])
    case("other_version", package={"version": "1.1"})
    case("no_version", package={"version": None})
    case("ok_offer_without_version", offer={"package": True, "built": True})
    both = OFFER | {"access": [EDITOR, PAGER]}
    case("ok_same_access", offer=both, package={"access": [PAGER, dict(reversed(EDITOR.items()))]}, access=2)
    case("ok_narrower_access", offer=both, package={"access": [PAGER]}, access=1)
    case("ok_unknown_permission_only_in_offer", offer=OFFER | {"access": [{"kind": "camera"}]})
    case("wider_access", offer=OFFER | {"access": [EDITOR]}, package={"access": [EDITOR, PAGER]})

    def choice(name: str, output: str | None, **outputs: Json) -> None:
        case(name, package={"output": output}, steps=[STEPS[0], STEPS[1] | {"outputs": outputs}])

    choice("ok_output_named", "run", out=OTHER, run=OUT)
    choice("ok_output_out", None, doc=OTHER, out=OUT)
    choice("ok_output_least", None, doc=OTHER, binary=OUT)
    choice("ok_output_least_for_unknown_name", "run", doc=OUT, out=OTHER)


def dissent() -> None:
    """Covers condition 9. The policy ignores dissent, which must not matter."""

    def rival(name: str, member: Member) -> None:
        case(name, HONEST, member, policy={"dissent": "ignore"})

    rival("dissent_on_last_step", Member(table=empty, after=[built(LAST, out=OTHER)]))
    rival("dissent_on_inner_step", Member(table=empty, after=[built(INNER, out=OTHER)]))
    rival("dissent_on_size", Member(table=empty, after=[built(INNER, out=LIBRARY | {"size": 8})]))
    rival("dissent_with_more_outputs", Member(table=empty, after=[built(INNER, doc=OTHER, out=LIBRARY)]))
    rival("dissent_of_stale_member", Member(table=empty, after=[2, built(INNER, out=OTHER)]))
    rival("ok_dissent_retracted", Member(table=empty, after=[built(INNER, out=OTHER), retraction(4)]))
    failure = ["failed", LAST, *CLAIM[2:]]
    case("ok_no_dissent_in_tail", Member(after=[built(INNER, out=LIBRARY), built(UNRELATED, out=OTHER), failure]))
    rival("vote_with_other_outputs", Member(vote=built(LAST, out=OTHER)))
    rival("vote_on_other_action", Member(vote=built(UNRELATED, out=OUT)))
    rival("ok_vote_with_other_outputs_retracted", Member(vote=built(LAST, out=OTHER), before=[retraction(2)]))
    rival("ok_forged_vote_is_no_dissent", Member(vote=built(LAST, out=OTHER), shown_vote=lambda own: forged(own[2])))


def votes() -> None:
    """Covers condition 10."""
    case("ok_one_member")
    case("ok_three_members", HONEST, HONEST, HONEST, quorum=3)
    case("too_few_entries", HONEST, Member(table=empty), None, quorum=2)
    case("vote_only_in_tail", HONEST, Member(table=empty, after=[built(LAST, out=OUT)]), quorum=2)
    # Each of these members loses only its own vote.
    without_vote = {
        "vote_on_inner_step": Member(shown_vote=lambda own: own[1]),
        "vote_is_no_attestation": Member(shown_vote=lambda own: own[0]),
        "foreign_key_in_keys": Member(report={"keys": [KEYS["b"], STRANGER]}),
        "retraction_after_report": Member(after=[retraction(1)]),
        "retraction_in_statements": Member(before=[retraction(2)]),
    }
    for name, member in without_vote.items():
        case(name, HONEST, member, quorum=2)
        case(f"ok_quorum_despite_{name}", HONEST, member)
    case("forged_vote", Member(shown_vote=lambda own: forged(own[2])))
    case("vote_of_other_member", Member(voter="b"), Member(table=empty))
    case("ok_quorum_despite_vote_of_other_member", HONEST, Member(voter="a"))
    case("ok_other_retraction_in_statements", Member(before=[built(UNRELATED, out=OTHER), retraction(3)]))
    present = {"executionProof": "present"}
    case("ok_proofs_present", policy=present)
    case("ok_proofs_not_required", Member(vote=built(LAST, False, out=OUT), entry={"proofs": False}))
    case("proofs_missing_in_inner_step", Member(entry={"proofs": False}), policy=present)
    case("proof_missing_in_tail", Member(after=[built(LAST, False, out=OUT)]), policy=present)
    case("proof_missing_in_vote", Member(vote=built(LAST, False, out=OUT)), policy=present)


def documents() -> None:
    catalogue = OTHER | {"count": 1}
    old, new = SET | {"from": 0, "attributes": []}, SET | {"from": 0, "catalogue": catalogue}
    terms = TERMS | {"packages": [new]}
    only_nodes = groups.version((VECTORS / "group/ok_only_nodes.group").read_bytes()).terms
    cases = {
        "ok_format_3": terms,
        "ok_format_3_private": terms | {"secret": base32(UNRELATED)},
        "ok_format_3_only_nodes": terms | {"mirrors": [], "peers": only_nodes["peers"]},
        "ok_format_3_two_sets": terms | {"packages": [new, new | NEXT_SET | {"from": 1}]},
        "format_4": terms | {"format": 4},
        "format_3_without_secret": {key: value for key, value in terms.items() if key != "secret"},
        "format_3_with_attributes": terms | {"packages": [old]},
        "format_3_with_attributes_and_catalogue": terms | {"packages": [old | new]},
        "format_3_with_both_kinds_of_set": terms | {"packages": [new, old | NEXT_SET]},
        "format_2_with_both_kinds_of_set": terms | {"format": 2, "packages": [old, new | NEXT_SET]},
        "catalogue_in_format_2": terms | {"format": 2},
        "catalogue_null": terms | {"packages": [new | {"catalogue": None}]},
        "catalogue_without_count": terms | {"packages": [new | {"catalogue": OTHER}]},
        "catalogue_with_unknown_field": terms | {"packages": [new | {"catalogue": catalogue | {"x": 1}}]},
    }
    for name, fields in cases.items():
        document = signed(fields)
        (VECTORS / f"group/{name}.group").write_bytes(document)
        if name.startswith("ok_"):
            document_id = derive("group", document.split(b"\n")[0], month="2026-12")
            (VECTORS / f"group/{name}.expect").write_text(f"ok\n{id_text('grp', document_id)}\n")


def index() -> None:
    release = ["release", "assize-results", "1", "", UNRELATED, 1, None]
    entries = feed(built(LAST, out=OUT), release, retraction(0))
    block = b"".join(map(encode, entries))
    start = b"assize index 1\n" + (3).to_bytes(4, "little") + len(block).to_bytes(4, "little") + blake3(block)
    expected = start + LAST[:4] + bytes(8) + EVIDENCE_LINE + encode(entries[2])
    (VECTORS / "index/ok_report.feed").write_bytes(file(*entries))
    (VECTORS / "index/ok_report.expect").write_text(f"ok\n{blake3(expected).hex()}\n")


if __name__ == "__main__":
    for make in (tables, tails, policies, accusations, offers, details, dissent, votes, documents, index):
        make()
