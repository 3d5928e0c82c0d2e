#!/usr/bin/env python3
"""Creates the test vectors of SPEC §20, independently of the Rust code.

Needs the packages cbor2 and cryptography. The vectors are committed.
"""

from pathlib import Path

import cbor2
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

HERE = Path(__file__).resolve().parents[2] / "vectors" / "rebuild_request"
KEY = Ed25519PrivateKey.from_private_bytes(bytes([7] * 32))
ALICE = KEY.public_key().public_bytes_raw()
WEAK = bytes([1]) + bytes(31)
A, B = bytes([1] * 32), bytes([2] * 32)
FETCH = ["fetch/1", "sha256", bytes([1] * 32), False]
BUILD = [
    "wasi-p1/1", [["/in/a", ["a"], None, None, None]], [], "{}", [["a", A, True], ["b", B, False]], ["out"], [],
]


def request(actions, number=1, attester=ALICE, context=b"assize 2026-11 wish\n", signed=None):
    signature = KEY.sign(context + cbor2.dumps([attester, number, actions if signed is None else signed]))
    return cbor2.dumps([attester, number, actions, signature])


MANY = [n.to_bytes(32, "big") for n in range(257)]
VECTORS = {
    "ok_actions.rebuild": request([A, B]),
    "ok_withdrawn.rebuild": request([]),
    "ok_longest.rebuild": request(MANY[:256], number=2**64 - 1),
    "too_many.rebuild": request(MANY),
    "out_of_order.rebuild": request([B, A]),
    "twice.rebuild": request([A, A]),
    "other_actions_signed.rebuild": request([A], signed=[B]),
    "signed_as_statement.rebuild": request([A], context=b"assize 2026-11 statement\n"),
    "weak_key.rebuild": request([A], attester=WEAK),
    "number_negative.rebuild": request([A], number=-1),
    "action_short.rebuild": request([A[:31]]),
    "trailing.rebuild": request([A]) + b"\0",
    "signature_missing.rebuild": cbor2.dumps([ALICE, 1, [A]]),
    "number_long.rebuild": request([A]).replace(ALICE + b"\x01", ALICE + b"\x18\x01", 1),
    "ok_request.request": cbor2.dumps(["action", A]),
    "request_short.request": cbor2.dumps(["action", A[:31]]),
    "request_more.request": cbor2.dumps(["action", A, 1]),
    "ok_fetch.answer": cbor2.dumps(["action", FETCH, None, []]),
    "ok_build.answer": cbor2.dumps(["action", BUILD, "lua", [96, 0]]),
    "ok_absent.answer": cbor2.dumps(["absent"]),
    "lengths_fewer.answer": cbor2.dumps(["action", BUILD, "lua", [96]]),
    "lengths_of_a_fetch.answer": cbor2.dumps(["action", FETCH, None, [96]]),
    "name_bad.answer": cbor2.dumps(["action", FETCH, "-", []]),
    "name_missing.answer": cbor2.dumps(["action", FETCH, []]),
    "absent_more.answer": cbor2.dumps(["absent", 1]),
}

HERE.mkdir(parents=True, exist_ok=True)
for name, content in VECTORS.items():
    (HERE / name).write_bytes(content)
