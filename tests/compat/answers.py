"""The exit codes and the JSON with which a version answers questions about the data of a release."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import group
from data import unpacked

# Each line has a store and a command. After `~`, only the types of the answer count, not its values.
QUESTIONS = """
alice key show
alice store ls
alice store pins
alice store verify
alice ~ store df
alice store export {two} {nar} -o again
alice nar hash again
alice nar ls {nar}
alice nar diff {nar} bundle
alice nar restore bundle restored
alice show {two}
alice log {two}
alice why {two}
alice fetch --offline {two}
alice fetch --offline --dry-run {two}
alice attest list
alice attest list self
alice policy show
alice list
alice generations
alice search self/
alice ~ doctor
bob trust list
bob attest list
bob attest list dave
bob why {disputed}
bob why {retracted}
bob policy test {disputed} --policy one
bob policy diff local-only
bob who-can-fool-me
bob audit list
bob audit show {disputed}
bob audit report -o -
bob verify ./tool.assize
bob attest import revocation
bob trust remove carol
frank peer list
gina policy show
empty store import bundle
empty attest verify evidence
empty attest import evidence
empty key restore backup
empty build -f pinned --offline note
empty build -f pinned --offline --dry-run set.lua set.hello set.sqlite
alice attest publish --force
alice audit settle {two} --offline --trace trace
alice audit reproduce {two} --offline --trace trace
alice attest rebuild {two} --offline
alice build two
alice ~ build --dry-run two
alice ~ why --all two
alice eval --list
alice ~ attest retract 1
alice ~ attest export -o exported
alice store pin other {nar}
alice store unpin other
alice ~ store gc --dry-run
alice remove tool
alice rollback
alice ~ key backup saved
alice ~ key rotate
"""
# The same for a release with a group.
GROUP_QUESTIONS = """
ivan ~ group show
ivan trust list
ivan list
ivan allow tool
ivan why --builtin two
ivan fetch --builtin two
"""
RULE = {"atLeast": 1, "of": ["self"]}
SETTINGS: list[dict[str, Any]] = [
    *({"policy": {"rule": RULE, field: "known", "overrides": [{"package": "a*", "rule": RULE, field: "verified"}]}}
      for field in ["witness", "executionProof"]),
    *({"watch": {field: "nobody"}} for field in ["wishes", "acceptRequests"]),
    *({"policy": preset} for preset in ["local-only", "solo", "one", "majority", "two-thirds", "strict"]),
    {"policy": {"preset": "one", "fresh": "7 days"}},
    {"policy": {"preset": "one", "exemptions": [{"package": "a", "rule": RULE, "until": "2999-01-01", "why": "x"}]}},
]
# These hold wording, or depend on the time or the machine.
UNSTABLE = {"notes", "proofs", "asOf"}
VOLATILE = {"time", "last", "engine", "arch", "rule", "of", "evidence", "signed", "facts"}


def flatten(path: str, value: Any, exact: bool) -> Iterator[str]:
    if isinstance(value, dict):
        for name, inner in value.items():
            is_id = ":" in name and not exact
            yield from [f"{path}.{name}"] if name in UNSTABLE or is_id else flatten(f"{path}.{name}", inner, exact)
    elif isinstance(value, list):
        yield f"{path}[]"
        for inner in value:
            yield from flatten(f"{path}[]", inner, exact)
    else:
        name = path.rpartition(".")[2]
        is_exact = (exact or path in (".kind", ".v")) and name not in VOLATILE and "/" not in str(value)[:1]
        yield f"{path} = {json.dumps(value) if is_exact else type(value).__name__}"


def collect(assize: Path, archive: Path) -> set[str]:
    lines = set()
    with unpacked(assize, archive) as (place, ids):

        def ask(question: str, label: str = "") -> None:
            who, command = question.replace(" ~", "").format(**ids).split(" ", 1)
            done = place.run(who, f"--json {command}")
            # A release that lacks the command or the setting prints no result.
            for result in done.stdout.splitlines():
                found = [f"exit {done.returncode}", *flatten("", json.loads(result), "~" not in question)]
                lines.update(f"{question}{label}: {line}" for line in found)

        for number, settings in enumerate(SETTINGS):
            place.configure(settings)
            ask("bob policy show", f" with settings {number}")
        place.configure({})
        for question in QUESTIONS.strip().splitlines():
            ask(question)
        if (place.files / "mirror").exists():
            with group.served(place):
                for question in GROUP_QUESTIONS.strip().splitlines():
                    ask(question)
        with place.node("bob"):
            ask("bob ~ node status")
            lines.update(flatten("/v1/status: ", json.loads(place.get("bob", "/v1/status")[1]), False))
    return lines
