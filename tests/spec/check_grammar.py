"""Checks the test vectors against the grammar in SPEC.md.

Usage: check_grammar.py SPEC.md VECTORS

Every valid vector must match its type. Invalid vectors may match: many break a rule that a grammar
cannot express. Prints the number of valid values, and the number of vectors that do not match.
"""

import base64
import json
import re
import sys
from pathlib import Path

from cddl_verifier import Validator
from cddl_verifier.cbor import decode_sequence, encode

TYPES = {
    ".drv": "derivation",
    ".act": "action",
    ".action": "action",
    ".request": "query-request",
    ".answer": "query-response",
    ".gossip": "gossip-message",
    ".swarm": "swarm-message",
    ".heads": "heads-response",
    ".range": "piece-request",
    ".of": "piece-request",
    ".offer": "piece-response",
    ".ask": "compressed-request",
    ".reply": "compressed-response",
    ".rebuild": "rebuild-request",
}
CASES = {"roster": "roster", "policy": "policy-case", "verdict": "verdict-case"}
EVIDENCE_MAGIC = b"assize evidence 1\n"


def values(path):
    """Yields the type and the encoding of each value in a vector."""
    data = path.read_bytes()
    if path.suffix in TYPES:
        yield TYPES[path.suffix], data
    elif path.suffix == ".stm":
        yield "statement", data[64:]
    elif path.suffix == ".evidence" and data.startswith(EVIDENCE_MAGIC):
        for item in decode_sequence(data[len(EVIDENCE_MAGIC):]):
            yield "evidence-item", encode(item)
    elif path.suffix == ".ticket":
        text = data.decode().upper().removeprefix("PEER:")
        yield "ticket", base64.b32decode(text + "=" * (-len(text) % 8))[:-4]
    elif path.suffix == ".sigstore":
        bundle = json.loads(data)
        yield "sigstore-bundle", encode(bundle)
        yield "in-toto-statement", encode(json.loads(base64.b64decode(bundle["dsseEnvelope"]["payload"])))
    elif path.suffix == ".json":
        yield CASES[path.parent.name], encode(json.loads(data))


def is_valid(path):
    """Returns `True` if a reader accepts a vector. All verdicts are results of valid cases."""
    if path.suffix == ".of" or path.parent.name == "verdict":
        return True
    return path.with_suffix(".expect").read_text().startswith("ok")


def main(spec, vectors):
    blocks = re.findall(r"^```cddl\n(.*?)^```", Path(spec).read_text(), re.MULTILINE | re.DOTALL)
    grammar = Validator("\n".join(blocks))
    valid = rejected = 0
    for path in sorted(Path(vectors).glob("*/*")):
        if path.suffix == ".expect" or path.parent.name == "group":
            continue
        if is_valid(path):
            for name, data in values(path):
                result = grammar.validate(data, root_type=name)
                if not result:
                    sys.exit(f"{path} is no {name}: {result.errors[0]}")
                valid += 1
            continue
        try:
            rejected += not all(grammar.validate(data, root_type=name) for name, data in values(path))
        except Exception:  # Neither CBOR nor JSON.
            rejected += 1
    print(valid, rejected)


main(*sys.argv[1:])
