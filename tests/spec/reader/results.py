"""The acceptance of a name (SPEC §26.5)."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from agreement import OWN_KEY, History, lists, rule
from encoding import Rejected, boolean, id_text, key_text, need, text
from feeds import Feed, Sources, evidence, file_name, follow
from groups import Version
from mirrors import is_stale
from misreadings import misread
from pages import (
    ABSENT,
    Json,
    Reference,
    Report,
    Source,
    Step,
    attested,
    canonical,
    details,
    look_up,
    offer,
    record,
    reference,
    signed_statement,
)
from policies import Policy, Roster
from statements import Statement
from verdicts import times, verdict


@dataclass
class Entry:
    details: Reference
    # The vote is `None` unless the entry belongs to its member.
    vote: Statement | None
    has_proofs: bool
    stands: bool


class Member:
    """A voter, with the feed of each key in its chain."""

    def __init__(self, chain: list[Feed]) -> None:
        self.feeds = {feed.key: feed for feed in chain}
        reporting = [feed for feed in chain if feed.last_release(feed.copy)]
        if misread("the report of the last key only"):
            reporting = chain[-1:]
        position = 0 if misread("the report of the first key") else -1
        self.report: Report | None = reporting[position].report if reporting else None

    def counts(self, statement: Statement) -> bool:
        feed = self.feeds.get(statement.attester)
        return feed is None or feed.counts(statement)

    def follows_report(self, statement: Statement) -> bool:
        if not self.report:
            return False
        keys, release = list(self.feeds), self.report.release
        return (keys.index(statement.attester), statement.seq) > (keys.index(release.attester), release.seq)

    def entry(self, source: Source, package_set: bytes, key: str) -> Entry | None:
        if not self.report or package_set not in self.report.tables:
            return None
        try:
            value = look_up(source, self.report.tables[package_set], key)
        except Rejected as reason:
            need(misread("withheld names are absent"), f"`{key}` is withheld: {reason}")
            return None
        if value is ABSENT:
            return None
        text(record(value, "details", "vote", "proofs")["vote"])
        boolean(value["proofs"])

        vote, release = None, self.report.release
        own = {release.attester} if misread("votes of the report's key only") else self.feeds.keys()
        with suppress(Rejected):
            statement = signed_statement(value["vote"])
            is_own = {statement.attester, *self.report.keys} <= own or misread("votes of any member")
            vote = statement if is_own and statement.body[0] == "built" else None
        is_overtaken = any(entry.seq > release.seq for entry in self.feeds[release.attester].remembered("retract"))
        stands = not is_overtaken or misread("retractions of the vote only")
        return Entry(reference(value["details"]), vote, value["proofs"], stands)


def distinctions(vote_rule: Any) -> Iterator[str]:
    if not isinstance(vote_rule, str):
        yield from vote_rule.distinct
        for element in vote_rule.of:
            yield from distinctions(element)


def case_vote(vote: Statement, has_proofs: bool) -> Json:
    """Returns an attestation in the form of a `verdict-case`."""
    _, _, outputs, proof, _ = vote.body
    has_proof = proof and (has_proofs or misread("proofs of the vote only"))
    return {
        "by": key_text(vote.attester),
        "seq": vote.seq,
        "time": vote.time,
        "built": [[output, id_text("nar", nar), size] for output, nar, size in outputs],
        "executionProof": proof.hex() if has_proof else None,
    }


@dataclass
class Accepted:
    archive: Reference
    package: Json


class Client:
    """A client without a roster or a policy of its own, which has adopted the versions in `chain`."""

    def __init__(self, chain: list[Version], sources: Sources, now: int = 0) -> None:
        self.group, self.source, self.now = chain[-1], sources.archive, now
        need(self.group.terms["format"] == 3, "the group's last version does not have format 3")

        # Former members can have approved the version that removes them.
        versions = chain[-1:] if misread("feeds of the last members only") else chain
        keys = [key for group in versions for key in Roster(group.terms["roster"]).keys.values()]
        self.history = History(chain, follow(keys, sources), now)
        # A report repeats only the last acknowledgement, and an earlier one can confirm such a set.
        if not all(lists(self.group, package_set) for package_set in self.history.current()[1]):
            self.history = History(chain, follow(keys, sources, wants_whole=True), now)

        self.agreed = self.group if misread("the last version is agreed") else self.history.agreed()
        self.package_set, self.skipped = self.history.current()
        feeds = self.history.feeds
        self.members = {
            who: Member([feeds[each] for each in self.history.keys.chain(key)[0] if each in feeds])
            for who, key in Roster(self.group.terms["roster"]).keys.items()
        }

    def policies(self) -> list[Policy]:
        """Returns the current policy and the agreed one."""
        both = (self.group.terms, self.agreed.terms)
        return [Policy(terms["policy"], Roster(terms["roster"]), self.now) for terms in both]

    def voting_keys(self, group: Version) -> set[bytes]:
        owners = self.history.voters(group).owner
        return {key for key, (_, _, is_expired) in owners.items() if not is_expired and self.history.keys.end(key) > 0}

    def check_policies(self) -> None:
        """Checks conditions 1 and 2."""
        for policy in self.policies()[: 1 if misread("conditions on the current policy only") else 2]:
            is_exempt = any(self.now < until for _, _, until in policy.exemptions)
            need(not policy.overrides and not is_exempt, "a policy with an override or an exemption")
            need(policy.terms.proof in ("any", "present"), "a policy that checks execution proofs")
            need(set(distinctions(policy.terms.rule)) <= {"operator"}, "a policy that asks for distinct platforms")
        removed = self.voting_keys(self.agreed) - self.voting_keys(self.group)
        need(not removed or misread("removed members cannot dissent"), "the removal of a member is not agreed")

    def check_reports(self) -> None:
        """Checks conditions 3 and 4."""
        keys = {key for member in self.members.values() for key in member.feeds}
        for who, member in self.members.items():
            for feed in member.feeds.values():
                need(not feed.fault, f"the results of `{who}` are unavailable: key {file_name(feed.key)}: {feed.fault}")
            if member.report:
                need(member.report.disputed is not None, f"`{who}` knows too many disputes")
                accused = member.report.accused if misread("accusations of any key") else member.report.accused & keys
                need(not accused, f"`{who}` accuses a member")

    def check_disputes(self, steps: list[Step]) -> None:
        """Checks condition 8."""
        feeds = [feed for member in self.members.values() for feed in member.feeds.values()]
        watched = {each.action for each in (steps[-1:] if misread("disputes about the last step only") else steps)}
        need(not any(watched & feed.disputed() for feed in feeds), "a step is disputed")

    def check_attestations(self, entries: dict[str, Entry], steps: list[Step]) -> None:
        """Checks condition 9."""
        needs_proofs = any(policy.terms.proof == "present" for policy in self.policies())
        for who, member in self.members.items():
            known = [claim for feed in member.feeds.values() for claim in feed.remembered("built")]
            later = [claim for claim in known if member.follows_report(claim)] if who in entries else []
            if who in entries and (vote := entries[who].vote) and member.counts(vote):
                need(any(vote.body[1] == each.action for each in steps), f"the vote of `{who}` is about no step")
                known.append(vote)
            for each in steps[-1:] if misread("dissent on the last step only") else steps:
                claims = [claim for claim in known if claim.body[1] == each.action and member.counts(claim)]
                need(all(attested(claim) == each.outputs for claim in claims), f"`{who}` dissents")
                has_proofs = all(claim.body[3] for claim in claims if claim in later)
                need(has_proofs or not needs_proofs, f"the last vote of `{who}` has no proof")

    def outdated(self) -> list[str]:
        """Returns the members that are stale by their acknowledgements (SPEC §24.3)."""
        return [
            who
            for who, member in self.members.items()
            if is_stale([entry for feed in member.feeds.values() for entry in feed.entries()], self.history.chain)
        ]

    def stale(self) -> list[str]:
        """Returns the members that are stale for any reason (SPEC §15.7)."""
        case, fresh = evidence(self.history.feeds.values()) | {"now": self.now}, self.policies()[0].fresh
        return [
            who
            for who, member in self.members.items()
            if who in self.outdated()
            or all(self.now - time > fresh for key in member.feeds for time in times(case, self.history.keys, key))
        ]

    def check_verdict(self, entries: dict[str, Entry], last: Step) -> None:
        """Checks condition 10. Condition 9 has shown that all votes have the step's outputs."""
        attesters = {
            who: attester | {"until": self.group.expires if until is None else min(until, self.group.expires)}
            for who, attester in self.group.terms["roster"]["attesters"].items()
            for until in [attester.get("until")]
        }
        case: Json = evidence(self.history.feeds.values())
        case |= {
            "now": self.now,
            "roster": {"version": 1, "attesters": attesters},
            "policy": self.group.terms["policy"],
            "package": "any",
            "self": key_text(OWN_KEY),
            "outputs": sorted(last.outputs),
            "outdated": self.outdated(),
        }
        for entry in entries.values():
            if entry.vote and entry.stands and entry.vote.body[1] == last.action:
                case["statements"].append(case_vote(entry.vote, entry.has_proofs))
        if rule(self.agreed) != rule(self.group):
            case["agreed"] = {field: self.agreed.terms[field] for field in ("roster", "policy")}
        word = verdict(case)[0]
        need(word == "accepted", f"the verdict is `{word}`")

    def accept(self, key: str) -> Accepted:
        self.check_policies()
        self.check_reports()
        if self.package_set is None or "catalogue" not in self.package_set:
            raise Rejected("no set with a catalogue is confirmed and not withdrawn")

        catalogue, package_set = reference(self.package_set["catalogue"]), reference(self.package_set)[0]
        offered = offer(self.source, catalogue, key)
        if offered.same_as is not None and misread("aliases are followed"):
            key = offered.same_as
            offered = offer(self.source, catalogue, key)
        need(offered.same_as is None or misread("`sameAs` is ignored"), f"`{key}` is an alias")
        need(offered.is_package, f"`{key}` is no package")

        found = {who: member.entry(self.source, package_set, key) for who, member in self.members.items()}
        entries = {who: entry for who, entry in found.items() if entry}
        pages = {entry.details for entry in entries.values()}
        need(pages, f"no member has an entry for `{key}`")
        need(len(pages) == 1, "the entries have different details")
        package, steps = details(self.source, pages.pop())
        need(steps and not steps[-1].is_fetch, "the last step is missing, or is a fetch")
        need(offered.version in (None, package["version"]), "the package has another version than its offer")
        is_offered = set(map(canonical, package["access"])) <= set(map(canonical, offered.access))
        need(is_offered, "the package has more access than its offer")

        self.check_disputes(steps)
        self.check_attestations(entries, steps)
        self.check_verdict(entries, steps[-1])

        outputs = steps[-1].outputs
        chosen = package["output"] or (min(outputs) if misread("the least output by default") else "out")
        if misread("access of the offer"):
            package["access"] = offered.access
        return Accepted(outputs.get(chosen, outputs[min(outputs)]), package)
