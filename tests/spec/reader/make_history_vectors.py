"""Creates the `.name` vectors in which keys, feeds and versions change (SPEC §24.6 to §24.9, §26.4).

The vectors are committed. Each result is stated here, not computed. `ASSIZE_BLESS=1` adds the messages for the
rejected vectors.

A rejected vector has only one fault, so a client that overlooks the fault accepts it.
"""

from collections.abc import Sequence
from copy import copy
from typing import Any, Self

import curve
from encoding import base32, id_text, key_text, parse_id
from feeds import file_name
from make_mirror_vectors import CLAIM, Files, Item, acknowledgement, feed, file, group_id, signed, write
from make_name_vectors import (
    EDITOR,
    INNER,
    LAST,
    LIBRARY,
    NEXT_SET,
    OFFER,
    OTHER,
    OUT,
    PACKAGE,
    SECRETS,
    SET,
    STEPS,
    TERMS,
    UNRELATED,
    Pages,
    archive,
    built,
    flat,
    retraction,
)
from pages import Json
from statements import Statement

NEXT_OUT, THIRD_SET = archive(0x27), archive(0x28)
NEXT_LAST = bytes([0x14]) * 32
# The successors of members, and the key of a thief.
ALL_SECRETS = SECRETS | {who: bytes([byte]) * 32 for byte, who in enumerate(("a2", "a3", "b2", "thief"), start=5)}


def public(who: str) -> bytes:
    return bytes(curve.public(ALL_SECRETS[who]))


class Key:
    """A feed that grows with each call. It begins with the acknowledgement of version 1."""

    def __init__(self, story: "Story", who: str) -> None:
        self.story, self.who, self.key = story, who, public(who)
        self.bodies: list[Item] = []
        self.keys = [who]
        # The last step and the vote of the entry for each set.
        self.votes: dict[str, tuple[Json, Item]] = {}
        self.acknowledge(1)

    def sign(self, context: str, data: bytes) -> bytes:
        return bytes(curve.sign(ALL_SECRETS[self.who], f"assize 2026-11 {context}\n".encode() + data))

    def entries(self) -> list[Item]:
        return feed(*self.bodies, secret=ALL_SECRETS[self.who])

    def add(self, *bodies: Item) -> Self:
        self.bodies = [*self.bodies, *bodies]
        return self

    def fork(self) -> Self:
        return copy(self)

    def pad(self) -> Self:
        """Adds claims about another action, so that no later entry is adjacent to an earlier one."""
        return self.add(CLAIM, CLAIM, CLAIM)

    def acknowledge(self, number: int) -> Self:
        return self.add(acknowledgement(number, self.story.id(number), self.story.id(1)))

    def approve(self, number: int) -> Self:
        kind, name, *fields = acknowledgement(number, self.story.id(number), self.story.id(1))
        return self.add([kind, name.replace("group-", "agree-"), *fields])

    def retract_last(self) -> Self:
        return self.add(retraction(len(self.bodies) - 1))

    def vote(self, package_set: Json = SET, action: bytes = LAST, output: Json = OUT) -> Self:
        self.add(built(INNER, out=LIBRARY), built(action, out=output))
        step = {"name": "tool", "action": id_text("act", action), "outputs": {"out": output}}
        self.votes = self.votes | {package_set["nar"]: (step, self.entries()[-1])}
        return self

    def vote_on_both_sets(self) -> Self:
        return self.vote().vote(NEXT_SET, NEXT_LAST, NEXT_OUT)

    def repeated(self) -> list[Item]:
        """Returns the entries that a report repeats: no claims, no reports, and only the last acknowledgement."""
        entries = list(zip(self.entries(), self.bodies, strict=True))
        names = [body[1] if body[0] == "release" else body[0] for _, body in entries]
        return [
            entry
            for seq, ((entry, _), name) in enumerate(zip(entries, names, strict=True))
            if name not in ("built", "failed", "assize-results")
            and not (name.startswith("group-") and name in names[seq + 1 :])
        ]

    def report(self, statements: Sequence[Item] | None = None, proofs: bool = True, **fields: Any) -> Self:
        pages, tables = self.story.pages, {}
        for nar, (step, vote) in self.votes.items():
            package = PACKAGE | {"access": self.story.access}
            details = pages.add({"package": package, "steps": [STEPS[0], step], "bill": None})
            tables[nar] = flat(pages, {"tool": {"details": details, "vote": base32(vote[1]), "proofs": proofs}})
        report = {
            "seq": len(self.bodies), "keys": [key_text(public(who)) for who in self.keys], "tables": tables,
            "disputed": [], "accused": [],
            "statements": [base32(item[1]) for item in (self.repeated() if statements is None else statements)],
        }
        page = pages.add(report | fields)
        nar_hash = parse_id(page["nar"], "nar")
        return self.add(["release", "assize-results", "1", self.story.id(1), nar_hash, page["size"], None])

    def succeed(self, who: str) -> "Key":
        """Ends this feed, and returns the successor, which has the votes of this key."""
        successor = Key(self.story, who)
        successor.keys, successor.votes = [*self.keys, who], self.votes
        self.add(["succeed", successor.key, successor.sign("succession", self.key + successor.key)])
        return successor

    def head(self) -> Item:
        length, last = len(self.bodies), Statement(self.entries()[-1][1]).id
        signature = self.sign("head", self.key + length.to_bytes(8, "big") + bytes(8) + last)
        return ["head", self.key, length, 0, last, signature]

    def revocation(self, since: int = 0) -> Item:
        """Returns a revocation, which has an anchor unless `since` is 0."""
        anchor = [Statement(self.entries()[since - 1][1]).id] if since else []
        signature = self.sign("revocation", b"".join([self.key, since.to_bytes(8, "big"), *anchor]))
        return ["revocation", self.key, since, signature, *anchor]

    def equivocation(self) -> Item:
        return ["equivocation", self.entries()[0][1], feed(CLAIM, secret=ALL_SECRETS[self.who])[0][1]]

    def tail(self) -> bytes:
        start = max(seq for seq, body in enumerate(self.bodies) if body[:2] == ["release", "assize-results"])
        return file(*self.entries()[start:])


class Story:
    """A group that offers `tool`. Each version repeats the members, the rule and the sets of the one before."""

    def __init__(self, members: str = "a", quorum: int = 1, access: Sequence[Json] = (), **changes: Any) -> None:
        self.pages, self.access = Pages(), list(access)
        self.documents: list[bytes] = []
        self.settings: Json = {"sets": [SET]}
        self.version(members=members, quorum=quorum, **changes)

    def id(self, number: int) -> str:
        return group_id(self.documents[number - 1])

    def version(self, note: str | None = None, policy: Json | None = None, offer: Json = OFFER, **changes: Any) -> Self:
        self.settings |= changes
        names = list(self.settings["members"])
        attesters = {who: {"key": key_text(public(who))} for who in names}
        if note:
            attesters[names[-1]]["note"] = note
        catalogue = flat(self.pages, {"tool": offer}) | {"count": 1}
        terms = TERMS | {
            "roster": {"version": 1, "attesters": attesters},
            "policy": {"rule": {"atLeast": self.settings["quorum"], "of": names}, "fresh": "7 days"} | (policy or {}),
            "packages": [{"from": 0, "catalogue": catalogue} | each for each in self.settings["sets"]],
        }
        if number := len(self.documents):
            terms |= {"number": number + 1, "previous": self.id(number), "first": self.id(1)}
        self.documents.append(signed(terms))
        return self

    def key(self, who: str) -> Key:
        return Key(self, who)

    def honest(self, who: str) -> Key:
        """Returns a feed with an acknowledgement (entry 0), a vote on each step (1 and 2), and a report (3)."""
        return self.key(who).vote().report()

    def case(
        self, name: str, *tails: Key, feeds: Sequence[Key] = (), heads: Sequence[Item] = (), output: Json = OUT
    ) -> None:
        """Writes a vector. Tails of one key arrive in the given order."""
        files: Files = {"chosen": self.documents[0], "wanted": b"tool"}
        files |= {f"group/{number}": document for number, document in enumerate(self.documents[1:], start=2)}
        if heads:
            files["heads"] = file(*heads)
        for position, key in enumerate(tails):
            earlier = sum(other.key == key.key for other in tails[:position])
            files[f"tails/{file_name(key.key)}" + (f".{earlier}" if earlier else "")] = key.tail()
        files |= {f"feeds/{file_name(key.key)}": file(*key.entries()) for key in feeds}
        result = f"output {output['nar']} {output['size']}\naccess {len(self.access)}\n"
        write(f"name/{name}.name", files | self.reachable(files), result)

    def reachable(self, files: Files) -> Files:
        """Returns the pages to which the files lead. The cases of one story share their pages."""
        found: Files = {}
        while True:
            content = b"".join((files | found).values())
            named = {
                path: page
                for path, page in self.pages.files.items()
                for text in [path.removeprefix("archives/")]
                if text.encode() in content or parse_id(f"nar:{text}", "nar") in content
            }
            if named == found:
                return found
            found = named


def successions() -> None:
    story = Story()
    old = story.key("a").report()
    new = old.succeed("a2")
    story.case("ok_vote_of_successor", old, new.fork().vote().report())
    story.case("vote_of_key_without_succession", story.key("a").report(), story.honest("a2"))
    last = new.report().succeed("a3").vote().report()
    story.case("ok_vote_after_two_successions", old, new, last)

    old = story.key("a")
    new = old.succeed("a2").vote().report()
    story.case("ok_succession_in_feed_without_report", new, feeds=[old])

    old = story.honest("a")
    new = old.succeed("a2")
    story.case("ok_entry_of_retired_key", old, feeds=[new])
    story.case("ok_entry_of_retired_key_before_empty_feed", old)
    story.case("ok_successor_relies_on_both_keys", old, new.fork().report())
    story.case("successor_without_table", old, new.fork().report(tables={}))
    story.case("successor_dissents_without_report", old, feeds=[new.fork().add(built(INNER, out=OTHER))])
    story.case("successor_with_withheld_tail", old, heads=[new.fork().report().head()])
    story.case("accused_successor", old, new.fork().report(accused=[key_text(new.key)]))

    old = story.honest("a").add(retraction(2))
    story.case("successor_relies_on_retracted_vote", old, old.succeed("a2").report())

    story = Story("ab", 2)
    old = story.honest("a")
    story.case("both_keys_are_one_voter", old, old.succeed("a2").vote().report())


def retired_keys() -> None:
    """Covers a thief who has a retired key, and signs entries far beyond its succession."""
    story = Story()
    old = story.key("a").report()
    fork = old.fork().pad()
    new = old.succeed("a2").vote().report()
    succession = old.entries()[-1]
    far = fork.fork().vote(output=OTHER).report()
    story.case("ok_retired_tail_first", far, old, new)
    story.case("ok_retired_tail_last", old, far, new)
    story.case("succession_only_in_heads", far, new, heads=[succession])
    story.case("ok_succession_in_heads_and_tail", far, old, new, heads=[succession])
    story.case("ok_succession_in_heads_and_feed", new, feeds=[old], heads=[succession])
    story.case("ok_head_beyond_succession", old, new, heads=[far.head()])
    story.case("ok_statement_beyond_succession", old, new, heads=[far.entries()[-1]])

    telling = fork.fork().vote(output=OTHER).report([*fork.repeated(), succession])
    story.case("succession_only_in_statements", telling, new)
    story.case("ok_succession_in_statements_and_tail", telling, old, new)

    rival = fork.fork().report()
    thief = rival.succeed("thief").vote(output=OTHER).report()
    story.case("two_successions", old, rival, new, thief)
    story.case("two_successions_in_other_order", rival, old, new, thief)
    story.case("second_succession_in_heads", old, new, thief, heads=rival.entries()[-1:])
    story.case("ok_feed_decides_between_successions", new, thief, feeds=[old], heads=rival.entries()[-1:])

    early = story.honest("a")
    old = early.fork().pad()
    new = old.succeed("a2").report()
    story.case("tail_ends_before_succession", early, new, heads=old.entries()[-1:])


def signed_heads() -> None:
    story = Story("ab")
    a, b = story.honest("a"), story.honest("b")
    story.case("ok_heads_of_tails", a, b, heads=[a.head(), b.head()])
    story.case("ok_head_before_tail_ends", a, b.fork().pad(), heads=[b.head()])
    story.case("head_proves_withheld_entries", a, b, heads=[b.fork().pad().head()])
    story.case("head_proves_withheld_feed", a, heads=[b.head()])
    story.case("head_beyond_whole_feed", a, feeds=[b], heads=[b.fork().pad().head()])
    story.case("ok_head_of_feed_without_report", a, feeds=[story.key("b")], heads=[story.key("b").head()])
    story.case("ok_head_of_unknown_key", a, b, heads=[story.honest("c").head()])
    story.case("dissent_in_whole_feed", a, feeds=[story.key("b").add(built(INNER, out=OTHER)).report()])


def revocations() -> None:
    story = Story("ab", 2)
    a, b = story.honest("a"), story.honest("b")
    story.case("ok_vote_in_whole_feed", a, feeds=[b])
    story.case("revoked_from_0", a, feeds=[b], heads=[b.revocation()])
    # The entries before the anchor count, but a revoked key has no age, so its voter is stale.
    story.case("revoked_after_report", a, feeds=[b], heads=[b.revocation(4)])
    story.case("equivocation", a, feeds=[b], heads=[b.equivocation()])
    fork = b.fork().add(CLAIM)
    new = b.succeed("b2")
    story.case("ok_anchor_after_succession", a, feeds=[b, new], heads=[b.revocation(5)])
    story.case("anchor_of_other_entry", a, feeds=[b, new], heads=[fork.revocation(5)])
    story.case("succession_revoked", a, new.fork().report(), feeds=[b], heads=[b.revocation(4)])
    story.case("successor_of_equivocated_key", a, new.fork().vote().report(), feeds=[b], heads=[b.equivocation()])

    story = Story("ab")
    a, b = story.honest("a"), story.honest("b")
    story.case("ok_quorum_despite_revoked_from_0", a, feeds=[b], heads=[b.revocation()])
    story.case("ok_quorum_despite_equivocation", a, feeds=[b], heads=[b.equivocation()])
    story.case("ok_revoked_key_without_entries", a, heads=[b.revocation()])
    story.case("revoked_key_with_tail_only", a, b, heads=[b.revocation()])
    story.case("equivocated_key_with_tail_only", a, b, heads=[b.equivocation()])
    story.case("ok_head_beyond_revocation", a, feeds=[b], heads=[b.revocation(4), b.fork().pad().head()])
    stolen = b.fork().add(built(LAST, out=OTHER))
    story.case("ok_dissent_after_anchor", a, feeds=[stolen], heads=[stolen.revocation(4)])
    story.case("dissent_before_anchor", a, feeds=[stolen], heads=[stolen.revocation(5)])
    story.case("tails_contradict", a, b.fork().add(CLAIM), b.fork().add(built(UNRELATED, out=OTHER), CLAIM))
    rewritten = b.fork().add(retraction(0)).pad().report()
    story.case("statements_contradict_earlier_tail", a, b.fork().add(CLAIM), rewritten)


def memory() -> None:
    """Covers the statements that a later tail omits."""
    story = Story()
    early = story.key("a").report()
    late = early.fork().vote().report()
    story.case("ok_later_tail_last", early, late)
    story.case("ok_later_tail_first", late, early)

    early = story.honest("a").add(retraction(2))
    omitted = early.entries()[:1]
    story.case("retraction_in_earlier_tail", early, early.fork().pad().report(omitted))
    story.case("ok_vote_after_remembered_retraction", early, early.fork().pad().vote().report(omitted))
    late = early.fork().pad().report(omitted)
    story.case("retraction_only_in_heads", late, heads=early.entries()[-1:])
    early.report()
    story.case("retraction_in_earlier_statements", early, early.fork().pad().report(omitted))

    for name, action in {"disputed_in_earlier_report": INNER, "ok_other_action_in_earlier_report": UNRELATED}.items():
        early = story.key("a").vote().report(disputed=[id_text("act", action)])
        story.case(name, early, early.fork().pad().report())

    story = Story("ab")
    a, early = story.honest("a"), story.key("b").report().add(built(INNER, out=OTHER))
    story.case("dissent_in_earlier_tail", a, early, early.fork().pad().report())
    story.case("ok_earlier_dissent_retracted", a, early, early.fork().retract_last().pad().report())


def acknowledging(story: Story, **numbers: int) -> list[Key]:
    """Returns members that have entries for both sets, and have acknowledged these versions."""
    return [story.key(who).acknowledge(number).vote_on_both_sets().report() for who, number in numbers.items()]


def confirmed_sets() -> None:
    story = Story("abc", 2).version(sets=[NEXT_SET])
    story.case("ok_new_set_unacknowledged", *acknowledging(story, a=1, b=1, c=1))
    story.case("ok_new_set_acknowledged_by_too_few", *acknowledging(story, a=2, b=1, c=1))
    a, b, c = acknowledging(story, a=2, b=1, c=2)
    story.case("ok_new_set_acknowledged", a, b, c, output=NEXT_OUT)
    story.case("ok_new_set_acknowledged_by_revoked_key", a, b, feeds=[c], heads=[c.revocation()])
    retracting = story.key("c").acknowledge(2).retract_last().report()
    story.case("ok_new_set_with_retracted_acknowledgement", a, b, retracting, output=NEXT_OUT)
    new = b.succeed("b2").acknowledge(2).report()
    story.case("ok_new_set_acknowledged_by_successor", a, b, new, output=NEXT_OUT)
    only_new = [story.key(who).vote(NEXT_SET, NEXT_LAST, NEXT_OUT).report() for who in "ab"]
    story.case("entries_only_for_unacknowledged_set", *only_new)

    story = Story("ab", 2).version(sets=[SET, NEXT_SET])
    story.case("ok_second_set_unacknowledged", *acknowledging(story, a=2, b=1))
    story.version(sets=[NEXT_SET])
    story.case("ok_new_set_acknowledged_in_different_versions", *acknowledging(story, a=2, b=3), output=NEXT_OUT)

    story = Story("ab", 2).version().version(sets=[NEXT_SET])
    story.case("ok_acknowledged_version_lacks_new_set", *acknowledging(story, a=2, b=3))

    story = Story("ab", 2).version(sets=[NEXT_SET]).version(sets=[THIRD_SET])
    a, b = acknowledging(story, a=2, b=2)
    story.case("ok_set_of_middle_version", a, b, output=NEXT_OUT)
    story.case("ok_earlier_acknowledgement_in_whole_feed", a, feeds=[b.acknowledge(3).report()], output=NEXT_OUT)

    story = Story("ab", 2).version(sets=[NEXT_SET]).version(sets=[SET])
    story.case("ok_returning_set_unacknowledged", *acknowledging(story, a=2, b=2), output=NEXT_OUT)
    story.case("ok_returning_set_acknowledged", *acknowledging(story, a=3, b=3))

    story = Story(sets=[SET, NEXT_SET | {"from": 1}]).version(sets=[THIRD_SET])
    story.case("ok_earlier_second_set_never_due", *acknowledging(story, a=1))

    story = Story("ab", 2).version(sets=[NEXT_SET], quorum=1)
    story.case("ok_new_set_acknowledged_under_unagreed_rule", *acknowledging(story, a=2, b=1))

    story = Story(access=[EDITOR]).version(offer=OFFER | {"access": [EDITOR]})
    story.case("changed_catalogue_unacknowledged", story.honest("a"))
    story.case("ok_changed_catalogue_acknowledged", story.honest("a").acknowledge(2))
    story = Story().version(offer=OFFER | {"version": "2.0"})
    story.case("ok_earlier_catalogue_while_unacknowledged", story.honest("a"))


def withdrawal(package_set: Json) -> str:
    return f"laptop withdrawn:{package_set['nar'][4:]} withdrawn:{base32(UNRELATED)}"


def withdrawn_sets() -> None:
    story = Story().version(sets=[NEXT_SET], note=withdrawal(SET))
    story.case("withdrawn_set", *acknowledging(story, a=1))
    story.case("ok_withdrawn_set_replaced", *acknowledging(story, a=2), output=NEXT_OUT)
    story.version()
    story.case("withdrawal_not_repeated", *acknowledging(story, a=1))
    story.version(sets=[SET])
    story.case("ok_withdrawn_set_listed_again", *acknowledging(story, a=1))

    story = Story().version(note=withdrawal(SET))
    story.case("ok_withdrawing_version_lists_set", story.honest("a"))
    story = Story().version(sets=[NEXT_SET], note=withdrawal(SET).replace("laptop ", "not-"))
    story.case("ok_withdrawal_inside_other_word", *acknowledging(story, a=1))
    story = Story().version(sets=[NEXT_SET]).version(sets=[THIRD_SET], note=withdrawal(NEXT_SET))
    story.case("ok_set_before_withdrawn_one", *acknowledging(story, a=2))


def changed_rules() -> None:
    story = Story("ab", 2).version(quorum=1)
    a, b = story.key("a").approve(2).vote().report(), story.key("b").acknowledge(2)
    story.case("lower_quorum_unapproved", story.honest("a").acknowledge(2), b.fork().report())
    story.case("lower_quorum_approved_by_too_few", a, b.fork().report())
    story.case("ok_lower_quorum_approved", a, b.fork().approve(2).report())
    story.case("ok_lower_quorum_approved_in_tail", a, b.fork().report().approve(2))
    story.case("ok_unapproved_rule_with_agreed_quorum", story.honest("a"), story.honest("b"))
    story.case("approval_retracted", a, b.fork().approve(2).retract_last().report())
    story.case("approval_of_other_version", a, b.fork().approve(1).report())
    story.case("approval_of_revoked_key", a, feeds=[b.fork().approve(2).report()], heads=[b.revocation()])
    new = b.report().succeed("b2").approve(2).report()
    story.case("ok_approval_of_successor", a, b, new)

    story = Story("ab", 2).version(quorum=1).version(note="laptop")
    a, b = story.key("a").approve(2).vote().report(), story.key("b").approve(3).report()
    story.case("ok_approvals_of_one_run", a, b)

    story = Story("ab", 2).version(members="abc")
    a, c = story.key("a").approve(2).vote().report(), story.key("c").approve(2).vote().report()
    story.case("added_member_unapproved", a, story.key("b").report(), c)
    story.case("ok_added_member_approved", a, story.key("b").approve(2).report(), c)

    story = Story("abc", 2).version(members="ab")
    a, b, c = (story.honest(who) for who in "abc")
    story.case("removed_member_unapproved", a, b, c)
    story.case("ok_removed_member_approved", a.approve(2), b.fork().approve(2), c)
    story.case("ok_removal_approved_by_removed_member", a, b, c.approve(2))

    story = Story(policy={"overrides": [{"package": "other", "rule": "a"}]}).version()
    story.case("override_in_agreed_policy", story.honest("a"))
    story.case("ok_override_removed_with_approval", story.honest("a").approve(2))

    story = Story(policy={"executionProof": "present"}).version()
    a = story.key("a").vote().report(proofs=False)
    story.case("proofs_missing_under_agreed_policy", a)
    story.case("ok_proofs_dropped_with_approval", a.approve(2))


if __name__ == "__main__":
    for make in (
        successions, retired_keys, signed_heads, revocations, memory, confirmed_sets, withdrawn_sets, changed_rules
    ):
        make()
