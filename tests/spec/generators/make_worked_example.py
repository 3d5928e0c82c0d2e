#!/usr/bin/env python3
"""Computes the worked example of SPEC.md from the text alone, with third-party CBOR, BLAKE3 and Ed25519.

Usage: make_worked_example.py [--check SPEC.md] [VECTORS]

Prints the lines `name = value` of the example. With --check, compares them with those in SPEC.md instead.
VECTORS is the directory `tests/vectors`, by default the one of this repository. The functions below must
reproduce several existing vectors before anything is printed.

Needs the packages cbor2, blake3 and cryptography.
"""

import json
import re
import sys
from base64 import b32decode, b32encode
from pathlib import Path
from struct import pack

import cbor2
from blake3 import blake3
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

# SPEC §11.1: the numbers of the two functions that the program calls.
FD_WRITE, PROC_EXIT = 26, 38
PLATFORM = ["wasmtime-48.0.8", "x86_64", "linux"]


def derive(context, material):
    """SPEC §0.5."""
    return blake3(material, derive_key_context=f"assize 2026-11 {context}").digest()


def base32(data):
    """SPEC §0.4."""
    return b32encode(data).decode().rstrip("=").lower()


def key_text(key):
    return "key:" + base32(key + derive("key check", key)[:3])


def secret_text(secret):
    return "secret:" + base32(secret + derive("secret key check", secret)[:3])


def token(data):
    """SPEC §8.1."""
    return pack("<Q", len(data)) + data + bytes(-len(data) % 8)


def file_archive(content):
    return b"".join(map(token, (b"nix-archive-1", b"(", b"type", b"regular", b"contents", content, b")")))


def empty_directory_archive():
    return b"".join(map(token, (b"nix-archive-1", b"(", b"type", b"directory", b")")))


def step(number):
    """SPEC §11.1: the beginning of a step in a transcript."""
    return b"\xff" + pack("<I", number)


def call(function, arguments, errno=0, regions=()):
    """SPEC §11.1: a call in a transcript."""
    parts = [bytes([function]), *(pack("<Q", argument) for argument in arguments), pack("<H", errno)]
    for region in regions:
        parts += [pack("<Q", len(region)), region]
    return b"".join([*parts, b"\xff" * 8])


def execution_proof(transcript, attester, action):
    """SPEC §11.2."""
    return derive("witness", transcript + attester + action)


def sign(private, context, data):
    """SPEC §10.1."""
    return private.sign(f"assize 2026-11 {context}\n".encode() + data)


def public(secret):
    private = Ed25519PrivateKey.from_private_bytes(secret)
    return private, private.public_key().public_bytes_raw()


def leb(n):
    out = b""
    while n > 0x7F:
        out, n = out + bytes([n & 0x7F | 0x80]), n >> 7
    return out + bytes([n])


def module():
    """A WebAssembly module that writes `hi` and a newline to its stdout and exits with code 0."""
    i32 = 0x7F

    def vector(items):
        return leb(len(items)) + b"".join(items)

    def name(text):
        return leb(len(text)) + text.encode()

    def section(number, content):
        return bytes([number]) + leb(len(content)) + content

    def function_type(parameters, results):
        return b"\x60" + vector([bytes([i32])] * parameters) + vector([bytes([i32])] * results)

    wasi = name("wasi_snapshot_preview1")
    types = [function_type(4, 1), function_type(1, 0), function_type(0, 0)]
    imports = [wasi + name("fd_write") + b"\x00\x00", wasi + name("proc_exit") + b"\x00\x01"]
    exports = [name("memory") + b"\x02\x00", name("_start") + b"\x00\x02"]
    # fd_write(1, 0, 1, 8); drop; proc_exit(0)
    body = b"\x00" + b"\x41\x01\x41\x00\x41\x01\x41\x08\x10\x00\x1a" + b"\x41\x00\x10\x01" + b"\x0b"
    # One buffer: 3 bytes at address 12. The number of bytes written goes to address 8.
    memory = pack("<III", 12, 3, 0) + b"hi\n"
    return b"".join([
        b"\0asm\x01\0\0\0",
        section(1, vector(types)),
        section(2, vector(imports)),
        section(3, vector([b"\x02"])),
        section(5, vector([b"\x00\x01"])),
        section(7, vector(exports)),
        section(10, vector([leb(len(body)) + body])),
        section(11, vector([b"\x00\x41\x00\x0b" + leb(len(memory)) + memory])),
    ])


def example():
    """The example, in the order in which its values depend on each other."""
    secret = bytes([1]) * 32
    private, key = public(secret)
    program = module()
    source = file_archive(program)
    source_hash = blake3(source).digest()
    steps = [["/in/program", ["hi"], None, None, None]]
    derivation = cbor2.dumps(
        ["wasi-p1/1", "hi", steps, [], "{}", [["program", [source_hash]]], ["out"], [], [None, None, None]]
    )
    action = cbor2.dumps(["wasi-p1/1", steps, [], "{}", [["program", source_hash, True]], ["out"], []])
    action_id = derive("action", action)
    begin = step(0)
    first = call(FD_WRITE, [1, 0, 1, 8], regions=[b"hi\n", pack("<I", 3)])
    second = call(PROC_EXIT, [0])
    transcript = derive("transcript", action_id + begin + first + second)
    proof = execution_proof(transcript, key, action_id)
    output = empty_directory_archive()
    output_hash = blake3(output).digest()
    body = ["built", action_id, [["out", output_hash, len(output)]], proof, PLATFORM]
    statement = cbor2.dumps([1, key, 0, bytes(32), 1_800_000_000, body])
    return {
        "secret_key": secret.hex(),
        "secret_key_text": secret_text(secret),
        "key": key.hex(),
        "key_text": key_text(key),
        "module": program.hex(),
        "input_archive": source.hex(),
        "input_id": "nar:" + base32(source_hash),
        "derivation": derivation.hex(),
        "derivation_id": "drv:" + base32(derive("derivation", derivation)),
        "action": action.hex(),
        "action_id": "act:" + base32(action_id),
        "transcript_step": begin.hex(),
        "transcript_call_1": first.hex(),
        "transcript_call_2": second.hex(),
        "transcript": transcript.hex(),
        "execution_proof": proof.hex(),
        "output_archive": output.hex(),
        "output_id": "nar:" + base32(output_hash),
        "statement": statement.hex(),
        "statement_id": "att:" + base32(derive("statement", statement)),
        "signature": sign(private, "statement", statement).hex(),
    }


def check(vectors):
    """Reproduces existing vectors with the functions above."""
    alice, a = public(bytes([1]) * 32)
    signed = (vectors / "statement/ok_built.stm").read_bytes()
    first = signed[64:]
    assert signed == sign(alice, "statement", first) + first, "a signed statement"
    later = cbor2.loads((vectors / "statement/ok_retract.stm").read_bytes()[64:])
    assert later[3] == derive("statement", first), "the id of a statement"
    assert (vectors / "nar/ok_file.nar").read_bytes() == file_archive(b"hello"), "a file"
    assert (vectors / "nar/ok_empty_directory.nar").read_bytes() == empty_directory_archive(), "a directory"
    case = json.loads((vectors / "verdict/proof_verified.json").read_text())
    keys = {key_text(public(bytes([n]) * 32)[1]): public(bytes([n]) * 32)[1] for n in range(1, 256)}
    proofs = [(said["by"], said.get("executionProof")) for said in case["statements"]]
    transcript, action = bytes.fromhex(case["transcript"]), b32decode(case["action"][4:].upper() + "====")
    right = [by for by, proof in proofs if proof == execution_proof(transcript, keys[by], action).hex()]
    assert right, "an execution proof"
    assert case["self"] in keys and key_text(a) in keys, "the text of a key"


def main():
    arguments = sys.argv[1:]
    spec = None
    if arguments[:1] == ["--check"]:
        spec, arguments = Path(arguments[1]), arguments[2:]
    check(Path(arguments[0]) if arguments else Path(__file__).resolve().parents[2] / "vectors")
    lines = [f"{name} = {value}" for name, value in example().items()]
    if spec is None:
        print("\n".join(lines))
        return 0
    found = re.findall(r"^[a-z_0-9]+ = \S+$", spec.read_text().split("\n## 22 Worked example\n")[1], re.MULTILINE)
    if found != lines:
        print(f"{spec}: the worked example differs", file=sys.stderr)
        return 1
    return 0


sys.exit(main())
