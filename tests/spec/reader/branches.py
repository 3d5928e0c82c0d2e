"""The end of a split, and hurried package sets (SPEC §24.2, §24.7)."""

import json
from itertools import pairwise

from groups import sections, version
from mirrors import unpack


def terms(document):
    return json.loads(sections(document)[0])


def rule(document):
    return terms(document)["roster"], terms(document)["policy"]


def agreed_after_move(own, rival):
    last = version(own[-1])
    if not any(later.number > last.number and last.has_quorum(later.signers) for later in map(version, rival)):
        return 0
    common = sum(document in own for document in rival)
    return max((version(other).number for other in rival[common - 1:] if rule(other) == rule(own[-1])), default=0)


def hurries(before, after):
    sets = terms(after)["packages"]
    announced = {old["nar"]: old["from"] for old in terms(before)["packages"]}.get(sets[-1]["nar"])
    if len(sets) == 1:
        return announced != sets[0]["from"]
    return announced is not None and announced > sets[1]["from"]


def result(data):
    files = unpack(data)
    own, rival = (
        [files["chosen"], *(files[path] for path in sorted(files) if path.startswith(directory))]
        for directory in ("group/", "rival/")
    )
    hurried = sum(hurries(before, after) for before, after in pairwise(own))
    return ["ok", f"agreed {agreed_after_move(own, rival)}", f"hurried {hurried}"]
