"""An independent reader for all formats and verdicts, written from SPEC.md alone.

Usage: python3 tests/spec/reader [VECTORS]

Reads all test vectors (SPEC §0.6) and compares the results with the `.expect` files. Then repeats this with one
deliberate misreading of the text at a time, and checks that at least one vector exposes it. Prints the number of
vectors and the number of exposed misreadings.

Needs only the standard library of Python 3.10 or later.
"""

import json
import sys
from functools import cache
from pathlib import Path

import branches
import builds
import curve
import envelopes
import groups
import members
import mirrors
import misreadings
import names
import statements
import swarm
from encoding import Rejected, id_text, parse_id, parse_key
from hashes import blake3, derive
from policies import policy_case, roster
from verdicts import verdict


def derivation_id(data):
    context = "action" if misreadings.misread("context of derivations") else "derivation"
    return id_text("drv", derive(context, data))


def action_id(data):
    context = "derivation" if misreadings.misread("context of actions") else "action"
    return id_text("act", derive(context, data))


IDS = {
    "nar": lambda data: id_text("nar", blake3(data)),
    "drv": derivation_id,
    "act": action_id,
    "stm": lambda data: id_text("att", derive("statement", data[64:])),
}


def execution(encoding, lines):
    """Returns the transcript of a list of calls, and the execution proof of one attester (SPEC §11)."""
    builds.action(encoding)
    action = derive("action", encoding)
    calls = b"".join(bytes.fromhex(line.split()[0]) for line in lines.splitlines())
    transcript = derive("transcript", action + calls)
    return ["ok", transcript.hex(), derive("witness", transcript + ATTESTER + action).hex()]


ATTESTER = curve.public(bytes([1]) * 32)
COMPANIONS = (".expect", ".of", ".action", ".calls")
READERS = {
    "nar": builds.Archive,
    "drv": builds.derivation,
    "act": builds.action,
    "stm": lambda data: statements.Statement(data).verify(),
    "trace": statements.trace,
    "evidence": statements.evidence,
    "request": statements.request,
    "answer": statements.response,
    "gossip": statements.gossip,
    "swarm": swarm.message,
    "heads": swarm.digest,
    "pass": swarm.passes,
    "link": swarm.link,
    "range": statements.piece_request,
    "offer": statements.piece_response,
    "ask": statements.compressed_request,
    "reply": statements.compressed_response,
    "patch": statements.patch,
    "ticket": statements.ticket,
    "rebuild": statements.rebuild_request,
    "id": lambda data: parse_id(data.decode(), "nar"),
    "key": lambda data: parse_key(data.decode()),
    "secret": lambda data: parse_key(data.decode(), "secret"),
    "public": envelopes.public,
    "sigstore": envelopes.bundle,
    "location": builds.location,
    "wrapper": builds.wrapper,
    "graph": builds.graph,
    "feed": lambda data: ["ok", blake3(groups.index(data)).hex()],
    "mirror": lambda data: mirrors.Client(data).result(),
    "members": members.result,
    "branches": branches.result,
    "home": mirrors.home,
    "excerpt": mirrors.excerpt,
    "pushed": mirrors.pushed,
    "name": names.result,
    "roster": roster,
    "policy": lambda data: policy_case(json.loads(data)),
    "verdict": lambda data: verdict(json.loads(data)),
}


@cache
def content(path):
    """Returns the type and the bytes of a vector."""
    if path.suffix == ".json":
        return path.parent.name, path.read_bytes()
    if path.suffix != ".parts":
        return path.suffix[1:], path.read_bytes()
    kind, *lines = path.read_text().splitlines()
    return kind, b"".join(part(*line.split()) for line in lines)


@cache
def part(times, pattern):
    """Returns a part of a long vector (SPEC §0.6)."""
    if "#" not in pattern:
        return bytes.fromhex(pattern) * int(times)
    return b"".join(bytes.fromhex(pattern.replace("#", f"{n:05}".encode().hex())) for n in range(int(times)))


def result(path):
    """Returns the lines that this reader expects in the `.expect` file."""
    kind, data = content(path)
    try:
        if kind == "body":
            statements.body(data, path.with_suffix(".of").read_bytes())
            return ["ok"]
        if kind == "group":
            last = path.with_suffix(".of")
            return ["ok", groups.adopted_id(data, last.read_bytes() if last.exists() else None)]
        if kind == "wasm":
            return execution(path.with_suffix(".action").read_bytes(), path.with_suffix(".calls").read_text())
        lines = READERS[kind](data)
        return lines if isinstance(lines, list) else ["ok"]
    except Rejected:
        return ["rejected"]


def agrees(path):
    expected = path.with_suffix(".expect").read_text().splitlines()
    lines = result(path)
    kind, data = content(path)
    if lines == ["rejected"]:
        return kind != "verdict" and expected[0] != "ok" and not expected[0].startswith("after ")
    if expected[0] == "ok" and kind in IDS:
        lines = ["ok", IDS[kind](data)]
    return expected[0].startswith(lines[0]) and expected[1 : len(lines)] == lines[1:]


def main(vectors):
    affected = {name: [] for name in misreadings.MISREADINGS}
    paths = [path for path in vectors.glob("*/*") if path.suffix not in COMPANIONS]
    paths.sort(key=lambda path: len(content(path)[1]))
    for path in paths:
        misreadings.consulted.clear()
        if not agrees(path):
            sys.exit(f"{path}: {result(path)}")
        for name in misreadings.consulted:
            affected[name].append(path)
    unexposed = []
    for misreadings.active, consulting in affected.items():
        if all(map(agrees, consulting)):
            unexposed.append(misreadings.active)
    if unexposed:
        sys.exit("\n".join(["no vector exposes these misreadings:", *unexposed]))
    print(len(paths), len(affected))


main(Path(sys.argv[1]) if len(sys.argv) > 1 else Path(__file__).resolve().parents[2] / "vectors")
