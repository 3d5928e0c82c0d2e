"""Verdicts (SPEC §15), in the steps of that section."""

from collections import defaultdict
from dataclasses import dataclass

from encoding import parse_key
from hashes import derive
from misreadings import limit, misread
from policies import met, policy_case, voters

ACTION = bytes([1]) * 32
PLATFORM = ["wasmtime-48.0.8", "x86_64", "linux"]
SUFFICIENT = {
    "any": {"absent", "unchecked", "known", "verified"},
    "present": {"unchecked", "known", "verified"},
    "known": {"known", "verified"},
    "verified": {"verified"},
}


class Keys:
    """The evidence against keys (SPEC §15.1)."""

    def __init__(self, case):
        self.equivocated = {parse_key(key) for key in case.get("equivocations", [])}
        self.revoked, self.successions, self.retractions = {}, defaultdict(dict), defaultdict(list)
        self.anchors = defaultdict(set)
        for key, since, *anchor in case.get("revocations", []):
            key = parse_key(key)
            self.revoked[key] = min(since, self.revoked.get(key, since))
            self.anchors[key] |= {(since, entry) for entry in anchor}
        for statement in case["statements"]:
            by, seq = parse_key(statement["by"]), statement["seq"]
            if "succeed" in statement:
                self.successions[by][seq] = parse_key(statement["succeed"])
            if "retract" in statement:
                self.retractions[by].append((seq, *statement["retract"]))

    def revoked_from(self, key):
        if anchors := self.anchors[key]:
            conflict = len(anchors) > 1 and not misread("the earlier anchor counts")
            missing = min(anchors)[1] != "known" and not misread("anchors that are not compared")
            return 0 if conflict or missing else self.revoked[key]
        return 0 if key in self.equivocated else self.revoked.get(key, float("inf"))

    def end(self, key):
        """Returns the first entry that does not count because of a revocation or a succession."""
        successions = self.successions[key] or [float("inf")]
        last = max(successions) if misread("the later succession ends the feed") else min(successions)
        return min(self.revoked_from(key), last)

    def counts(self, key, seq):
        end = float("inf") if misread("retractions that do not count") else self.end(key)
        retracted = any(by < end and first <= seq <= last for by, first, last in self.retractions[key])
        return seq < self.end(key) and not retracted

    def successor(self, key):
        successions = self.successions[key]
        if key in self.equivocated:
            return None
        if len(set(successions.values())) != 1 or min(successions) >= self.revoked_from(key):
            return None
        return successions[min(successions)]

    def chain(self, key):
        """Returns the keys of a chain, and its end: the last key, or the set of keys in a circle."""
        keys = [key]
        while (key := self.successor(key)) and key not in keys:
            keys.append(key)
        return keys, frozenset(keys[keys.index(key) :] if key else keys[-1:])


class Voters:
    """Step 1: the keys of each voter."""

    def __init__(self, roster, own, keys, now):
        self.owner, self.ineligible = {}, set()
        first = {"self": own} | roster.keys
        chains = {voter: keys.chain(key) for voter, key in first.items()}
        silent = {voter for voter, (chain, _) in chains.items() if len(chain) > limit("length of chains", 64) + 1}
        ends = defaultdict(list)
        for voter, (chain, end) in chains.items():
            separate = voter == "self" and misread("own key under another name")
            if voter not in silent and not separate:
                ends[end].append((voter != "self", len(chain), voter))
        silent |= {voter for names in ends.values() for _, _, voter in sorted(names)[1:]}
        for voter, (chain, _) in chains.items():
            attester = roster.attesters.get(voter, {})
            expired = attester.get("until") is not None and attester["until"] <= now
            if voter in silent or expired or keys.revoked_from(chain[-1]) == 0:
                self.ineligible.add(voter)
            if voter not in silent:
                self.owner |= {key: (voter, n, expired) for n, key in enumerate(chain)}


@dataclass
class Claim:
    order: tuple
    outputs: tuple
    proof: str
    platform: list
    key: bytes | None = None


def outputs_of(value):
    return tuple(map(tuple, value))


def known_voters(case, keys, owner):
    """Returns the voters with a verified proof and no wrong one, in earlier executions."""
    results = defaultdict(set)
    for check in case.get("checked", []):
        by = parse_key(check["by"])
        if by in owner and not owner[by][2] and keys.counts(by, check["seq"]):
            results[owner[by][0]].add(check["right"])
    return {voter for voter, right in results.items() if right == {True}}


def proof_state(statement, by, own, transcript, known):
    proof = statement.get("executionProof")
    if proof is None:
        return "absent"
    if transcript and own == outputs_of(statement["built"]):
        right = derive("witness", bytes.fromhex(transcript) + by + ACTION).hex()
        return "verified" if proof == right else "wrong"
    return "known" if known else "unchecked"


def claims(case, keys, owner):
    """Step 2: the vote of each voter."""
    found, known = defaultdict(list), known_voters(case, keys, owner)
    own = outputs_of(case["own"]) if "own" in case else None
    for statement in case["statements"]:
        by, seq = parse_key(statement["by"]), statement["seq"]
        voter, position, expired = owner.get(by, (None, 0, True))
        if "built" not in statement or expired or not keys.counts(by, seq):
            continue
        outputs = outputs_of(statement["built"])
        if [output[0] for output in outputs] == case.get("outputs", ["out"]):
            state = proof_state(statement, by, own, case.get("transcript"), voter in known)
            found[voter].append(Claim((position, seq), outputs, state, statement.get("platform", PLATFORM), by))
    if own:
        found["self"].append(Claim((float("inf"), 0), own, "verified", PLATFORM))
    votes = {}
    for voter, own_claims in found.items():
        latest = (min if misread("the earliest of equal claims") else max)(own_claims, key=lambda claim: claim.order)
        if len({claim.outputs for claim in own_claims}) == 1 and latest.proof != "wrong":
            votes[voter] = latest
    signers = {parse_key(key) for key in case.get("signers", [])}
    twins = [vote.outputs for voter, vote in votes.items() if voter != "self" and vote.key in signers]
    if "self" in votes and votes["self"].outputs in twins:
        del votes["self"]
    return votes


def times(case, keys, key):
    """Returns the times that a key supplies (SPEC §15.7)."""
    if key in keys.equivocated or (key in keys.revoked and not misread("times of revoked keys")):
        return []
    feed = [statement for statement in case["statements"] if parse_key(statement["by"]) == key]
    last = max(feed, key=lambda statement: statement["seq"], default={"seq": -1})
    found = [last.get("time", 0)] if feed else []
    if heads := [head[1:] for head in case.get("heads", []) if parse_key(head[0]) == key]:
        length, time, entry = max(heads)
        matches = (length, entry) == (last["seq"] + 1, "known") or misread("heads of other entries")
        found += [time] if matches and not keys.successions[key] else []
    return [time for time in found if time - case["now"] <= limit("times in the future", 3600)]


def meets_agreed_rule(case, keys, votes, outputs, is_fresh):
    """Returns whether the votes for some outputs meet the last agreed rule (SPEC §24.6)."""
    policy = policy_case(case["agreed"] | {"now": case["now"]})
    terms = policy.for_package(case["package"])
    earlier = Voters(policy.roster, parse_key(case["self"]), keys, case["now"])
    support = {}
    for voter, vote in votes.items():
        name = earlier.owner.get(vote.key, [None])[0] if vote.key else "self"
        if misread("agreed members by their names"):
            name = voter
        counts = voter == "self" or vote.proof in SUFFICIENT[terms.proof] and (not policy.fresh or is_fresh(voter, policy.fresh))
        if vote.outputs == outputs and counts and name not in earlier.ineligible:
            support[name] = vote

    def value_of(voter, attribute):
        if attribute == "operator":
            return policy.roster.operator(voter)
        return support[voter].platform[("engine", "arch", "os").index(attribute)]

    return met(terms.rule, support.keys(), value_of)


def has_agreed_dissent(case, keys, outputs):
    """Returns whether a member of the last agreed version holds back some outputs (SPEC §24.6)."""
    policy = policy_case(case["agreed"] | {"now": case["now"]})
    votes = claims(case, keys, Voters(policy.roster, parse_key(case["self"]), keys, case["now"]).owner)
    holds = policy.for_package(case["package"]).dissent == "hold"
    return holds and any(vote.outputs != outputs for vote in votes.values())


def verdict(case):
    """Returns the word, and the accepted outputs.

    Besides the fields of a `verdict-case`, the case can have the names of the action's `outputs`, and the voters that
    are `outdated` by their acknowledgements (SPEC §24.3).
    """
    policy = policy_case(case)
    roster, terms, keys = policy.roster, policy.for_package(case["package"]), Keys(case)
    who = Voters(roster, parse_key(case["self"]), keys, case["now"])
    votes = claims(case, keys, who.owner)

    def value_of(voter, attribute):
        if attribute == "operator":
            return roster.operator(voter)
        return votes[voter].platform[("engine", "arch", "os").index(attribute)] if voter in votes else voter + "?"

    def supports(voter):
        exempt = voter == "self" and not misread("proofs of `self`")
        return exempt or votes[voter].proof in SUFFICIENT[terms.proof]

    def is_fresh(voter, fresh=policy.fresh):
        chain = [key for key, owner in who.owner.items() if owner[0] == voter]
        maximum = fresh - misread("stale at the exact age")
        return any(case["now"] - time <= maximum for key in chain for time in times(case, keys, key))

    stale = {voter for voter in votes if policy.fresh and voter != "self" and not is_fresh(voter)}
    stale |= set(case.get("outdated", []))
    if stale and misread("dissent of stale voters"):
        votes = {voter: vote for voter, vote in votes.items() if voter not in stale}
    # Step 3: the sides, each with its supporters.
    sides = defaultdict(set)
    for voter, vote in votes.items():
        if supports(voter):
            sides[vote.outputs].add(voter)
        elif not misread("dissent without a proof"):
            sides[vote.outputs] |= set()
    # Step 4: the winners.
    winners = [outputs for outputs, support in sides.items() if met(terms.rule, support - stale, value_of)]
    # Step 5: the word.
    if sum(met(terms.rule, support, value_of) for support in sides.values()) > 1:
        return ["disputed"]
    if len(winners) == 1 and (len(sides) == 1 or terms.dissent != "hold"):
        if "agreed" in case and has_agreed_dissent(case, keys, winners[0]):
            return ["disputed"]
        if "agreed" in case and not meets_agreed_rule(case, keys, votes, winners[0], is_fresh):
            return ["pending"]
        return ["accepted", *(f"{name} {nar} {size}" for name, nar, size in winners[0])]
    if winners:
        return ["disputed"]
    if not voters(terms.rule) & votes.keys():
        return ["untrusted"]
    possible = {"self", *roster.attesters} - votes.keys() - who.ineligible
    hopeless = not any(met(terms.rule, support | possible, value_of) for support in sides.values())
    holds = terms.dissent == "hold" and not misread("several sides under `hold`")
    return ["disputed" if len(sides) > 1 and (holds or hopeless) else "pending"]
