"""The agreed version and the current set (SPEC §24.6 to §24.9)."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby, pairwise

import curve
from feeds import Feed, evidence
from groups import Version
from mirrors import named_version
from misreadings import misread
from pages import Json, canonical, reference
from policies import Policy, Roster, met
from verdicts import Keys, Voters

# A verdict needs a key for `self`. This client is no member and executes nothing, so that key never votes.
OWN_KEY = curve.public(bytes([255]) * 32)


def rule(group: Version) -> str:
    """Returns a text that is equal for versions with the same rule."""
    entries = {
        who: [entry["key"], sorted(entry.get("groups", [])), entry.get("operator"), entry.get("until")]
        + ([entry.get("note")] if misread("notes are part of the rule") else [])
        for who, entry in group.terms["roster"].get("attesters", {}).items()
    }
    return canonical([entries, group.terms["policy"]])


def identity(package_set: Json) -> tuple[bytes, ...]:
    has_catalogue = "catalogue" in package_set and not misread("sets are the same by their `nar`")
    return (reference(package_set)[0], *([reference(package_set["catalogue"])[0]] if has_catalogue else []))


def lists(group: Version, package_set: Json) -> bool:
    return identity(package_set) in map(identity, group.terms["packages"])


@dataclass
class History:
    """The versions from the user's link on, and the feeds of all their members."""

    chain: list[Version]
    feeds: dict[bytes, Feed]
    now: int

    def __post_init__(self) -> None:
        self.keys = Keys(evidence(self.feeds.values()))

    def voters(self, group: Version) -> Voters:
        return Voters(Roster(group.terms["roster"]), OWN_KEY, self.keys, self.now)

    def signers(self, prefix: str, versions: list[Version]) -> set[bytes]:
        """Returns the keys that have acknowledged (`group`) or approved (`agree`) one of the versions."""
        wanted = {(group.number, group.id) for group in versions}
        ignores_retractions = prefix == "group" and not misread("retracted acknowledgements do not confirm")
        return {
            key
            for key, feed in self.feeds.items()
            if not feed.fault
            for entry in feed.entries()
            if named_version(entry.body, prefix, self.chain[0]) in wanted
            and (entry.seq < self.keys.end(key) if ignores_retractions else feed.counts(entry))
        }

    def is_quorum(self, group: Version, keys: set[bytes]) -> bool:
        roster, voters = Roster(group.terms["roster"]), self.voters(group)
        policy = Policy(group.terms["policy"], roster, self.now)
        names = {voters.owner[key][0] for key in keys & voters.owner.keys()} - voters.ineligible

        def value(voter: str, attribute: str) -> str:
            return str(roster.operator(voter)) if attribute == "operator" else voter

        rules = [policy.terms.rule, *(terms.rule for _, terms in policy.overrides)]
        return all(met(each, names, value) for each in rules)

    def agreed(self) -> Version:
        agreed = self.chain[0]
        for each_rule, versions in groupby(self.chain, rule):
            run = list(versions)
            approvers = self.signers("group" if misread("acknowledgements approve") else "agree", run)
            if each_rule == rule(agreed) or self.is_quorum(agreed, approvers):
                agreed = run[-1]
        return agreed

    def listing(self, package_set: Json) -> list[Version]:
        """Returns the consecutive versions that list a set, around the one from which `package_set` is taken."""
        runs = [list(run) for has, run in groupby(self.chain, lambda group: lists(group, package_set)) if has]
        if misread("a set that returns stays confirmed"):
            return [group for run in runs for group in run]
        return next(run for run in runs if any(own is package_set for group in run for own in group.terms["packages"]))

    def is_confirmed(self, package_set: Json) -> bool:
        listing = self.listing(package_set)
        if listing[0] is self.chain[0] or misread("sets need no confirmation"):
            return True
        if misread("acknowledgements of any version confirm"):
            listing = self.chain[1:]
        judge = self.chain[-1] if misread("the current members confirm") else self.agreed()
        choices = [[group] for group in listing] if misread("acknowledgements of one version") else [listing]
        return any(self.is_quorum(judge, self.signers("group", versions)) for versions in choices)

    def unconfirming(self, package_set: Json) -> list[str]:
        """Returns the agreed members that have acknowledged no version of that set's listing."""
        agreed = self.agreed()
        keys = self.signers("group", self.listing(package_set))
        confirming = {owner[0] for key, owner in self.voters(agreed).owner.items() if key in keys}
        return sorted(Roster(agreed.terms["roster"]).keys.keys() - confirming)

    def withdrawn(self) -> set[str]:
        """Returns the `nar` of each withdrawn set."""
        found: set[str] = set()
        for group in self.chain[-1:] if misread("withdrawals of the last version only") else self.chain:
            notes = [entry.get("note") or "" for entry in group.terms["roster"].get("attesters", {}).values()]
            words = [word for note in notes for word in note.split(" ") if word.startswith("withdrawn:")]
            found |= {"nar:" + word.removeprefix("withdrawn:") for word in words}
            if not misread("withdrawals are final"):
                found -= {package_set["nar"] for package_set in group.terms["packages"]}
        return found

    def candidates(self) -> Iterator[Json]:
        """Yields the sets in the order of SPEC §24.8. The first is the due set."""
        latest = self.now
        for group in reversed(self.chain):
            first, *second = group.terms["packages"]
            yield from (package_set for package_set in second if package_set["from"] <= latest)
            yield first
            latest = min(self.now, first["from"])

    def current(self) -> tuple[Json | None, list[Json]]:
        """Returns the current set, and the sets that the machine passes over."""
        skipped: list[Json] = []
        withdrawn = self.withdrawn()
        for package_set in self.candidates():
            if package_set["nar"] not in withdrawn and self.is_confirmed(package_set):
                return package_set, skipped
            skipped.append(package_set)
        return None, skipped

    def needs_consent(self, skipped: Json) -> bool:
        """Returns `True` if a set is hurried, or too old to be skipped without a question (SPEC §24.7)."""
        terms = self.chain[-1].terms
        is_hurried = lists(self.chain[0], skipped)
        for before, after in pairwise(self.chain):
            announced = {each["nar"]: each["from"] for each in before.terms["packages"]}.get(skipped["nar"])
            first, *second = after.terms["packages"]
            is_hurried |= first["nar"] == skipped["nar"] and announced != first["from"]
            is_hurried |= any(each["nar"] == skipped["nar"] and (announced or 0) > each["from"] for each in second)
        fresh = Policy(terms["policy"], Roster(terms["roster"]), self.now).fresh
        return bool(is_hurried or self.now - skipped["from"] > fresh)
