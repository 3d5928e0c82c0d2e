"""Misreadings of SPEC.md that somebody could make, each of which a vector must expose.

Where a rule can be misread, the reader asks `misread(NAME)`, or `limit(NAME, MAXIMUM)` for a limit. Both do nothing
special unless `active` is that name.

Three misreadings cannot change any result, so they are not listed. No valid statement or rebuild request is as long as
its limit in SPEC §2. A vote with a verified execution proof counts whether or not that proof makes its voter known.
"""

MISREADINGS = {
    # §2: without a limit.
    "length of paths": "2",
    "length of patterns": "2",
    "length of locations": "2",
    "number of steps": "2",
    "number of inputs": "2",
    "outputs of derivations": "2",
    "outputs of statements": "2",
    "length of derivations": "2",
    "length of actions": "2",
    "length of responses": "2",
    "length of gossip messages": "2",
    "nodes of an archive": "2",
    "heads of a response": "2",
    "context of derivations": "3",
    "context of actions": "3",
    "unused bits of base32": "3",
    "order of encoded keys": "4",
    "length of components": "5.1",
    "cwd of any form": "5.2",
    "fields found in the text": "5.2",
    "NaN in documents": "5.2",
    "any text is a location": "5.3",
    "types of limits": "5",
    "/out-out": "7.2",
    "context of secret keys": "10.1",
    "scalars not canonical": "10.1",
    "R of small order": "10.1",
    "keys of small order": "10.1",
    "points not canonical": "10.1",
    "equation with cofactor": "10.1",
    "steps of failures": "10.2",
    "steps of failures up to 4096": "10.2",
    "exit codes": "10.2",
    "exit codes up to 255": "10.2",
    "signal 0": "10.2",
    "characters in releases": "10.9",
    "numbers of traps": "10.2",
    "numbers of unstable": "10.2",
    "words of a platform": "10.2",
    "marks of a trace": "11.4",
    "fingerprint of the bare key": "12.3",
    "any type of payload": "25.2",
    "any subjects": "25.2",
    "the signer is the builder": "25.2",
    "any vote": "25.2",
    "length of rosters": "13",
    "number of attesters": "13",
    "operators with reserved names": "13",
    "operators of any form": "13",
    "control characters after U+007F": "13",
    "distinct with two values": "14.1",
    "two thirds rounded down, plus one": "14.1",
    "spelling of days": "14.2",
    "dissent of an override's preset": "14.2",
    "proofs of an override's preset": "14.2",
    "terms of exemptions": "14.2",
    "last exemption": "14.2",
    "exemptions end before `until`": "14.2",
    "`local-only` with any voter": "14.3",
    "dissent of `one`": "14.3",
    "dissent of `majority`": "14.3",
    "`majority` with all": "14.3",
    "`two-thirds` with a majority": "14.3",
    "`strict` without conditions": "14.3",
    "15 levels": "14.4",
    "levels of named rules": "14.4",
    "nodes of rules": "14.4",
    "number of named rules": "14.4",
    "length of reasons": "14.4",
    "the later succession ends the feed": "15.1",
    "retractions that do not count": "15.1",
    "length of chains": "15.2",
    "own key under another name": "15.2",
    "the earliest of equal claims": "15.2",
    "proofs of `self`": "15.3",
    "dissent without a proof": "15.3",
    "several sides under `hold`": "15.3",
    "anchors without a signature": "10.1",
    "anchors of entry 0": "10.6",
    "the earlier anchor counts": "10.6",
    "anchors that are not compared": "15.1",
    "dissent of stale voters": "15.3",
    "heads of other entries": "15.7",
    "times in the future": "15.7",
    "times of revoked keys": "15.7",
    "stale at the exact age": "15.7",
    "items of a gossip message": "17.2",
    "tickets in mixed case": "19",
    "one byte order mark": "24.1",
    "line breaks of Unicode": "24.1",
    "length of the encoder's form": "24.1",
    "`self` outside the general rule": "24.1",
    "signatures of any key count": "24.2",
    "only the new admins sign": "24.2",
    "retracted acknowledgements": "24.3",
    "ids ordered as text": "24.3",
    "versions of checkpoints": "25.5",
    "agreed members by their names": "24.6",
    "approvals of the new members": "24.6",
}

active = None
# The misreadings that could have changed something since the set was last cleared.
consulted = set()


def misread(name):
    """Returns `True` if the reader shall make this mistake."""
    assert name in MISREADINGS, name
    consulted.add(name)
    return name == active


def limit(name, maximum):
    return float("inf") if misread(name) else maximum
