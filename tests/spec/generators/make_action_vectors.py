#!/usr/bin/env python3
"""Creates the test vectors of SPEC §6, independently of the Rust code.

Needs the package cbor2. The vectors are committed.
"""

from pathlib import Path

import cbor2

HERE = Path(__file__).resolve().parents[2] / "vectors" / "action"
STEPS = [["/in/a/x.wasm", ["x", "-v"], None, None, None]]
NULL = [["/in/a/x.wasm", [], "/dev/null", "/dev/null", None]]
NAR = bytes([1]) * 32


def build(abi="wasi-p1/1", steps=STEPS, inputs=(["a", NAR, True],)):
    return cbor2.dumps([abi, steps, [], "{}", list(inputs), ["out"], []])


def fetch(digest):
    return cbor2.dumps(["fetch/1", "sha256", digest, True])


VECTORS = {
    "ok_build": build(),
    "ok_inputs": build(inputs=(["a", NAR, True], ["b", NAR, False])),
    "ok_fetch": fetch(bytes([3]) * 32),
    "ok_null": build(abi="wasi-p1/2", steps=NULL),
    "ok_fetch_module": cbor2.dumps(["fetch/1", "h1", bytes([3]) * 32, False]),
    "null_in_first_abi": build(steps=NULL),
    "run_null": build(abi="wasi-p1/2", steps=[["/dev/null", [], None, None, None]]),
    "abi_unknown": build(abi="wasi-p2/1"),
    "fetch_digest_long": fetch(bytes([3]) * 33),
    "input_unresolved": build(inputs=(["a", [NAR], True],)),
    "ok_two_part_inputs": build(inputs=(["a", NAR],)),
    "two_part_inputs_in_second_abi": build(inputs=(["a", NAR],), abi="wasi-p1/2"),
    "inputs_of_both_forms": build(inputs=(["a", NAR], ["b", bytes(32), True])),
    "inputs_out_of_order": build(inputs=(["b", NAR, False], ["a", NAR, True])),
    "inputs_twice": build(inputs=(["a", NAR, False], ["a", NAR, True])),
    "run_unknown_input": build(inputs=()),
    "steps_none": build(steps=[]),
    "trailing_byte": build() + b"\0",
}

for name, content in VECTORS.items():
    (HERE / f"{name}.act").write_bytes(content)
