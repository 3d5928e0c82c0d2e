"""Approvals, and the nodes of members (SPEC §24.4, §24.6)."""

import json
from typing import Any

from encoding import base32, id_text
from groups import sections, version
from hashes import derive
from mirrors import items, unpack
from misreadings import misread
from policies import Policy, Roster, met
from statements import Statement

NODE = bytes([3]) * 32


def node_tag(first: bytes, node: bytes) -> str:
    return str(base32(derive("group secret", first + node, month="2027-01")))


def releases(known: bytes, name: str) -> list[tuple[bytes, str, str]]:
    """Returns the signer, the version and the description of the releases with a name that are not retracted."""
    entries = [Statement(item[1]) for item in items(known) if item[0] == "statement"]
    ranges = [(entry.attester, *entry.body[1:]) for entry in entries if entry.body[0] == "retract"]
    return [
        (entry.attester, entry.body[2], entry.body[3])
        for entry in entries
        if entry.body[:2] == ["release", name]
        and not any(key == entry.attester and first <= entry.seq <= last for key, first, last in ranges)
    ]


def is_quorum(terms: dict[str, Any], keys: set[bytes]) -> bool:
    roster = Roster(terms["roster"])
    policy = Policy(terms["policy"], roster, 0)
    approvers = {name for name, key in roster.keys.items() if key in keys}
    rules = [policy.terms.rule, *(override.rule for _, override in policy.overrides)]
    return all(met(rule, approvers, lambda voter, _: roster.operator(voter)) for rule in rules)


def result(data: bytes) -> list[str]:
    """Returns the agreed version, and the number of members that have named `NODE` as their node."""
    files = unpack(data)
    documents = [files["chosen"], *(files[path] for path in sorted(files) if path.startswith("group/"))]
    ids = [version(document).id for document in documents]
    terms = [json.loads(sections(document)[0]) for document in documents]
    rules = [(fields["roster"], fields["policy"]) for fields in terms]
    suffix = base32(ids[0])[:16]

    agreed = 0
    approvers: set[bytes] = set()
    for index in range(1, len(documents)):
        if rules[index] != rules[index - 1]:
            approvers = set()
        named = (str(terms[index]["number"]), id_text("grp", ids[index]))
        approvers |= {key for key, *other in releases(files["known"], f"agree-{suffix}") if tuple(other) == named}
        judges = terms[index if misread("approvals of the new members") else agreed]
        if rules[index] == rules[agreed] or is_quorum(judges, approvers):
            agreed = index

    tags = {key: tag for key, _, tag in releases(files["known"], f"node-{suffix}")}
    nodes = sum(tags.get(key) == node_tag(ids[0], NODE) for key in Roster(terms[-1]["roster"]).keys.values())
    return ["ok", f"agreed {terms[agreed]['number']}", f"nodes {nodes}"]
