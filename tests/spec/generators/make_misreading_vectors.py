#!/usr/bin/env python3
"""Creates the test vectors that expose misreadings of SPEC.md (tests/spec/reader/misreadings.py), with the encoder of that
reader. The vectors are committed.
"""

import json
import sys
from itertools import count
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "reader"))

import curve
from encoding import base32, encode, id_text, key_text
from hashes import derive

HERE = Path(__file__).resolve().parents[2] / "vectors"
SECRETS = [bytes([n]) * 32 for n in range(256)]
ZEROS, HASH = bytes(32), bytes([1]) * 32
# The place of the number in a repeated part.
COUNTER = b"#####"


def write(name, data):
    path = HERE / name
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(data)


def write_long(name, data, times, pattern):
    """Writes a vector that contains `pattern` many times, with a number in place of `COUNTER`."""
    repeated = b"".join(pattern.replace(COUNTER, f"{n:05}".encode()) for n in range(times))
    before, after = data.split(repeated)
    condition, kind = name.rsplit(".", 1)
    lines = [kind, f"1 {before.hex()}", f"{times} {pattern.hex().replace(COUNTER.hex(), '#')}", f"1 {after.hex()}"]
    write(f"{condition}.parts", "\n".join(line for line in lines if line != "1 ").encode() + b"\n")


def numbered(pattern, times):
    return [pattern.replace("#####", f"{n:05}") for n in range(times)]


# SPEC §3, §5.3 and §10.1: texts.
def not_canonical_key():
    """Returns a key that is a valid point, except that its number is not below 2^255 - 19."""
    for y in count(2):
        point = curve.decode(y.to_bytes(32, "little"))
        if point and not curve.small(point):
            return (curve.P + y).to_bytes(32, "little")


TEXTS = {
    "ok_id.id": id_text("nar", HASH),
    "id_unused_bits.id": id_text("nar", HASH)[:-1] + "r",
    "id_upper_case.id": "nar:" + base32(HASH).upper(),
    "id_other_kind.id": id_text("act", HASH),
    "id_short.id": id_text("nar", HASH[1:]),
    "ok_key.key": key_text(curve.public(SECRETS[1])),
    "key_not_canonical.key": key_text(not_canonical_key()),
    "key_small_order.key": key_text(curve.encode(curve.IDENTITY)),
    "key_check_wrong.key": key_text(curve.public(SECRETS[1]))[:-1] + "a",
    "ok_secret.secret": key_text(SECRETS[1], "secret"),
    "secret_check_of_key.secret": "secret:" + key_text(SECRETS[1])[4:],
    "ok_url.location": "https://[2001:db8::1]:8080/a%20b?c=[d]",
    "ok_npm.location": "npm:@scope/package@1.2.3-beta.1+build",
    "ok_pypi.location": "pypi:zope.interface@1!2.0rc1#zope.interface-2.0rc1.tar.gz",
    "ok_crate.location": "crate:serde_json@1.0.0",
    "url_with_user.location": "https://user@example.org/",
    "url_with_fragment.location": "https://example.org/#a",
    "url_port_0.location": "https://example.org:0/",
    "npm_without_version.location": "npm:lodash",
    "ok_archive.location": f"nar:{'a' * 52}+120",
    "archive_size_with_zero.location": f"nar:{'a' * 52}+0120",
    "crate_range.location": "crate:serde@^1.0.0",
    "scheme_unknown.location": "file:///etc/passwd",
}
for name, text in TEXTS.items():
    write(f"text/{name}", text.encode())


# SPEC §2 to §7.2: derivations and actions.
def step(run="/in/a/x", args=(), stdin=None, stdout=None, cwd=None):
    return [run, list(args), stdin, stdout, cwd]


def derivation(
    steps=(step(),), stdin="{}", inputs=(["a", [HASH]],), outputs=("out",), executable=(), limits=(None, None, None)
):
    lists = [list(value) for value in (inputs, outputs, executable, limits)]
    return encode(["wasi-p1/1", "x", list(steps), [], stdin, *lists])


def fetch(location):
    return encode(["fetch/1", "x", [location], "sha256", HASH, False])


def action(*args):
    return ["wasi-p1/1", [step(args=args)], [], "{}", [["a", HASH, True]], ["out"], []]


DERIVATIONS = {
    "ok_path_4096": derivation([step("/in/a" + "/1234567" * 511 + "/12")]),
    "path_4097": derivation([step("/in/a" + "/1234567" * 511 + "/123")]),
    "component_256": derivation([step("/in/a/" + "x" * 256)]),
    "pattern_1025": derivation(executable=["x" * 1025]),
    "ok_location_of_any_form": fetch("not a location"),
    "location_4097": fetch("https://example.org/" + "x" * 4077),
    "cwd_relative": derivation([step(cwd="build")]),
    "limit_text": derivation(limits=["1", None, None]),
    "stdout_out_out": derivation([step(stdout="/out-out/x")]),
    "ok_outputs_by_bytes": derivation(outputs=["aaaa", "out"]),
    "outputs_by_length": derivation(outputs=["out", "aaaa"]),
    "ok_stdin_inputs_inside": derivation(stdin='{"a":{"inputs":["outputs"]}}'),
    "ok_stdin_duplicates_and_numbers": derivation(stdin='{"a":1e999,"a":-0.0E+1}'),
    "ok_stdin_deep": derivation(stdin='{"a":' + "[" * 5000 + "]" * 5000 + "}"),
    "stdin_inputs_escaped": derivation(stdin='{"\\u0069nputs":1}'),
    "stdin_nan": derivation(stdin='{"a":NaN}'),
    "stdin_tab_in_string": derivation(stdin='{"a":"\t"}'),
    "stdin_byte_order_mark": derivation(stdin="\ufeff{}"),
    "stdin_comma_at_end": derivation(stdin='{"a":1,}'),
    "stdin_name_with_surrogate": derivation(stdin='{"\\ud800":1}'),
    "ok_stdin_surrogate_inside": derivation(stdin='{"a":"\\ud800"}'),
}
for name, data in DERIVATIONS.items():
    write(f"derivation/{name}.drv", data)
write_long("derivation/steps_4097.drv", derivation([step()] * 4097), 4097, encode(step()))
names = numbered("a#####", 16385)
inputs = derivation([step("/build/x")], inputs=[[name, [HASH]] for name in names])
write_long("derivation/inputs_16385.drv", inputs, 16385, encode(["a#####", [HASH]]))
write_long("derivation/outputs_1025.drv", derivation(outputs=names[:1025]), 1025, encode("a#####"))
write_long("derivation/too_long.drv", derivation([step(args=["a" * (4 << 20)])]), 4 << 20, b"a")
write_long("action/too_long.act", encode(action("a" * (4 << 20))), 4 << 20, b"a")

# SPEC §10: statements.
PLATFORM = ["wasmtime-48.0.8", "x86_64", "linux"]
ALICE = curve.public(SECRETS[1])
CONTEXT = b"assize 2026-11 statement\n"


def statement(body, attester=ALICE, time=1_800_000_000):
    return encode([1, attester, 0, ZEROS, time, body])


def built(outputs=(["out", HASH, 96],)):
    return ["built", HASH, list(outputs), None, PLATFORM]


def signed(data):
    return curve.sign(SECRETS[1], CONTEXT + data) + data


def failed(step, *reason, platform=PLATFORM):
    return signed(statement(["failed", HASH, step, list(reason), platform]))


def release(version="1.0", description="", package=None):
    return signed(statement(["release", "tally", version, description, HASH, 96, package]))


STATEMENTS = {
    "ok_release_of_set": release(),
    "ok_release_with_longest_texts": release(description="é" * 128, package=["a" * 256, HASH, 96]),
    "release_with_long_description": release(description="é" * 128 + "a"),
    "release_with_long_attribute": release(package=["a" * 257, HASH, 96]),
    "release_without_version": release(version=""),
    "release_without_size": release(package=["a", HASH]),
    "ok_step_4097": failed(4097, "exit", 1),
    "step_2_32": failed(2**32, "exit", 1),
    "ok_exit_256": failed(1, "exit", 256),
    "exit_2_32": failed(1, "exit", 2**32),
    "signal_0": failed(1, "signal", 0),
    "trap_1": failed(1, "trap", 1),
    "ok_unstable": failed(0, "unstable", 0),
    "unstable_1": failed(0, "unstable", 1),
    "platform_with_space": failed(1, "trap", 0, platform=["my engine", "x86_64", "linux"]),
}
outputs = [[name, HASH, 96] for name in names[:1025]]
write_long("statement/outputs_1025.stm", signed(statement(built(outputs))), 1025, encode(["a#####", HASH, 96]))


# Signatures that libraries judge differently.
def signature_with(key, scalar, nonce, data):
    r = curve.encode(curve.multiply(nonce, curve.BASE))
    s = (nonce + curve.challenge(r, key, CONTEXT + data) * scalar) % curve.L
    return r + s.to_bytes(32, "little")


def point_of_order_8():
    for y in count(2):
        point = curve.decode(y.to_bytes(32, "little"))
        point = point and curve.multiply(curve.L, point)
        if point and curve.multiply(4, point) != curve.IDENTITY:
            return point


def mixed_key(valid_without_cofactor):
    """Signs with a key that has a part of small order. The equation then depends on the hash."""
    scalar = curve.secret_scalar(SECRETS[1])[0]
    key = curve.encode(curve.plus(curve.decode(ALICE), point_of_order_8()))
    for time in count():
        data = statement(built(), key, time)
        signature = signature_with(key, scalar, 7, data)
        if (curve.challenge(signature[:32], key, CONTEXT + data) % 8 == 0) == valid_without_cofactor:
            return signature + data


plain = signed(statement(built()))
scalar = int.from_bytes(plain[32:64], "little") + curve.L
weak = curve.encode(curve.IDENTITY)
STATEMENTS |= {
    "signature_scalar_plus_l": plain[:32] + scalar.to_bytes(32, "little") + plain[64:],
    "signature_r_small": signature_with(ALICE, curve.secret_scalar(SECRETS[1])[0], 0, plain[64:]) + plain[64:],
    "signature_key_small": signature_with(weak, 0, 7, statement(built(), weak)) + statement(built(), weak),
    "signature_only_with_cofactor": mixed_key(False),
    "ok_signature_of_mixed_key": mixed_key(True),
}
for name, data in STATEMENTS.items():
    write(f"statement/{name}.stm", data)

# SPEC §11.4: traces.
mark = b"\0" * 8
trace = b"assize trace 1\n" + HASH + b"\xff" + b"\1" * 7 + mark * (8 << 20)
write("trace/too_many_marks.parts", f"trace\n1 {trace[:55].hex()}\n{8 << 20} {mark.hex()}\n".encode())

# SPEC §17 and §19: messages and tickets.
revocations = [["revocation", ALICE, n, bytes(64)] for n in range(65)]
write("message/ok_gossip_65.gossip", encode(revocations))
write("message/ok_gossip_not_signed.gossip", encode([["statement", bytes(64) + statement(built())]]))
write("message/gossip_statement_malformed.gossip", encode([["statement", bytes(64) + encode([1])]]))
item = ["statement", bytes(64) + statement(built(outputs[:800]))]
write_long("message/gossip_too_long.gossip", encode([item]), 800, encode(["a#####", HASH, 96]))
attester = b"#####" + bytes(27)
heads = [[f"{n:05}".encode() + bytes(27), 0, ZEROS, ZEROS] for n in range(4097)]
write_long("message/heads_4097.answer", encode(["heads", heads, False]), 4097, encode([attester, 0, ZEROS, ZEROS]))
long_action = encode(["action", action("a" * (1 << 20)), None, [0]])
write_long("message/response_too_long.answer", long_action, 1 << 20, b"a")
ticket = (HERE / "ticket/ok_ticket.ticket").read_text()
write("ticket/ok_mixed_case.ticket", (ticket[:30].upper() + ticket[30:]).encode())


# SPEC §13 to §15: rosters, policies and verdicts.
def key(n):
    return key_text(curve.public(SECRETS[n]))


def write_json(name, value, **layout):
    write(f"{name}.json", json.dumps(value, ensure_ascii=False, **(layout or {"indent": 2})).encode() + b"\n")


def roster(**attesters):
    entries = {name: {"key": key(n), **fields} for n, (name, fields) in enumerate(attesters.items(), 1)}
    return {"version": 1, "attesters": entries}


def many_attesters(number):
    encodings = (y.to_bytes(32, "little") for y in count(2))
    points = ((data, curve.decode(data)) for data in encodings)
    valid = (key_text(data) for data, point in points if point and not curve.small(point))
    return {f"a{n}": {"key": next(valid)} for n in range(number)}


write_json("roster/ok_operator_reserved", roster(alice={"operator": "self"}))
write_json("roster/operator_with_space", roster(alice={"operator": "a b"}))
write_json("roster/note_with_c1_control", roster(alice={"note": "a\u0085b"}))
write_json("roster/attesters_1025", {"version": 1, "attesters": many_attesters(1025)}, separators=(",", ":"))
write_long("roster/too_long.roster", b'{"version":1' + b" " * (8 << 20) + b"}", 8 << 20, b" ")

THREE = roster(alice={}, bob={}, carol={})
NOW = 1_800_000_000  # 2027-01-15


def nested(levels, innermost):
    rule = innermost
    for _ in range(levels - 1):
        rule = {"atLeast": 1, "of": [rule]}
    return rule


def exemption(rule, until="2999-12-31", why="x"):
    return {"package": "lua", "rule": rule, "until": until, "why": why}


POLICIES = {
    "ok_levels_16": {"rule": nested(16, "alice")},
    "levels_with_named_rule": {"rules": {"a": "alice"}, "rule": nested(16, "a")},
    "nodes_too_many": {
        "rules": {"a": {"atLeast": 1, "of": ["alice"] * 256}},
        "rule": {"atLeast": 1, "of": ["a"] * 256},
    },
    "rules_257": {"rules": {f"r{n}": "alice" for n in range(257)}},
    "exemption_day_short": {"exemptions": [exemption("alice", until="2999-1-1")]},
    "exemption_reason_empty": {"exemptions": [exemption("alice", why="")]},
    "exemption_reason_1025": {"exemptions": [exemption("alice", why="x" * 1025)]},
    "ok_fresh": {"fresh": "9999 days"},
    "fresh_zero": {"fresh": "0 days"},
    "fresh_too_long": {"fresh": "10000 days"},
    "fresh_with_sign": {"fresh": "+1 day"},
    "fresh_number": {"fresh": 7},
    "distinct_nothing": {"rule": {"atLeast": 1, "of": ["alice"], "distinct": []}},
}
for name, policy in POLICIES.items():
    write_json(f"policy/{name}", {"now": NOW, "roster": THREE, "policy": policy})
grouped = {"now": NOW, "roster": roster(alice={"groups": ["friends"]}), "policy": {"rule": nested(16, "friends")}}
write_json("policy/ok_levels_16_with_group", grouped)

SELF = 200
TRANSCRIPT = bytes([9]) * 32


def outputs_number(n):
    return [["out", id_text("nar", bytes([n]) * 32), 96]]


def says(who, side=1, seq=0, **fields):
    return {"by": key(who), "seq": seq, "built": outputs_number(side), **fields}


def succeeds(who, successor, seq):
    return {"by": key(who), "seq": seq, "succeed": key(successor)}


def proof(who, transcript=TRANSCRIPT):
    return derive("witness", transcript + curve.public(SECRETS[who]) + HASH).hex()


ACTION = "act:aeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaq"


def verdict(name, policy, *statements, roster=THREE, **fields):
    case = {"now": NOW, "roster": roster, "policy": policy, "action": ACTION, "package": "lua", "self": key(SELF)}
    write_json(f"verdict/{name}", case | {"statements": list(statements)} | fields)


def chain(successions):
    """Alice has this many successors, and the last one votes."""
    keys = [1, *range(10, 10 + successions)]
    return [*(succeeds(a, b, 0) for a, b in zip(keys, keys[1:])), says(keys[-1])]


def rule(number, *of, **fields):
    return {"atLeast": number, "of": list(of), **fields}


ALL = ("alice", "bob", "carol")
TWO = rule(2, *ALL)
ARM, OTHER = ["wasmtime-48.0.8", "aarch64", "linux"], ["other-1", "aarch64", "linux"]
OWN = {"own": outputs_number(1)}
FOUR = roster(alice={}, bob={}, carol={}, dave={})

verdict("distinct_wants_three", {"rule": rule(3, *ALL, distinct="arch")}, says(1), says(2, platform=ARM), says(3))
verdict("two_thirds_of_three", {"rule": rule("two-thirds", *ALL)}, says(1), says(2))
override = {"package": "lua", "rule": "two-thirds"}
verdict("override_preset_holds", {"overrides": [override]}, says(1), says(2), says(3, 2), **OWN)
override = {"package": "lua", "rule": "strict"}
verdict("override_preset_wants_proofs", {"overrides": [override]}, says(1), says(2, platform=OTHER), says(3))
override = {"package": "lua", "rule": "bob", "dissent": "hold"}
exempt = {"overrides": [override], "exemptions": [exemption("alice")]}
verdict("exemption_keeps_dissent_of_override", exempt, says(1), says(2, 2))
verdict("exemption_first_applies", {"exemptions": [exemption("alice"), exemption("bob")]}, says(1))
verdict("exemption_on_last_day", {"rule": TWO, "exemptions": [exemption("alice", "2027-01-15")]}, says(1))
verdict("local_only_needs_self", "local-only", says(1), says(2), says(3))
one = {"preset": "one", "executionProof": "present"}
verdict("one_holds", one, says(1, executionProof=proof(1)), says(2, 2))
verdict("majority_raises_alarm", "majority", says(1), says(2), says(3, 2), **OWN)
verdict("majority_without_all", "majority", says(1), says(2), says(3))
verdict("two_thirds_of_five", "two-thirds", says(1), says(2), says(3), roster=FOUR)
alike = [says(n, executionProof=proof(n)) for n in (1, 2, 3)]
verdict("strict_on_one_platform", "strict", *alike)
differing = [*alike[:2], says(3, executionProof=proof(3), platform=OTHER)]
verdict("strict_on_two_platforms", "strict", *differing)

verdict(
    "succession_repeated_later", {"rule": "alice"}, succeeds(1, 5, 3), says(1, seq=5), succeeds(1, 5, 7)
)
retraction = {"by": key(1), "seq": 6, "retract": [0, 0]}
verdict("retraction_revoked", {"rule": "alice"}, says(1), retraction, revocations=[[key(1), 5]])
verdict("successions_64", {"rule": "alice"}, *chain(64))
verdict("successions_65", {"rule": "alice"}, *chain(65))
named_self = {"version": 1, "attesters": {"alice": {"key": key(SELF)}}}
expired = roster(alice={"until": NOW}, bob={})
expired["attesters"]["bob"]["key"] = key(10)
verdict("succession_onto_expired", {"rule": "bob"}, succeeds(10, 1, 0), says(1), roster=expired)
verdict("self_under_another_name", {"rule": rule(2, "alice", "self")}, says(SELF), roster=named_self, **OWN)
present = {"rule": "alice", "executionProof": "present"}
verdict("latest_claim_without_proof", present, says(1, executionProof=proof(1)), says(1, seq=1))
wrong = says(1, seq=1, executionProof=proof(2))
right = says(1, executionProof=proof(1))
verdict("latest_proof_wrong", {"rule": "alice"}, right, wrong, transcript=TRANSCRIPT.hex(), **OWN)
verdict("self_needs_no_proof", {"rule": "self", "executionProof": "present"}, says(SELF))
holds = {"rule": TWO, "dissent": "hold"}
verdict("dissent_without_proof", holds | {"executionProof": "present"}, *alike[:2], says(3, 2))
verdict("disputed_under_hold_without_winner", holds, says(1), says(2, 2))

# SPEC §10.6 and §15.1: anchors.
ALICE = {"rule": "alice"}
forked = {"equivocations": [key(1)]}
verdict("anchor_outlasts_equivocation", ALICE, says(1), says(1, 2, 1), revocations=[[key(1), 1, "known"]], **forked)
verdict("anchor_absent_with_equivocation", ALICE, says(1), revocations=[[key(1), 1]], **forked)
verdict("anchor_in_other_branch", ALICE, says(1), revocations=[[key(1), 1, "other"]])
verdict("anchor_after_last_entry", ALICE, says(1), revocations=[[key(1), 5, "other"]])
verdict("anchors_conflict", ALICE, says(1), revocations=[[key(1), 1, "known"], [key(1), 5, "other"]])
earlier = [[key(1), 2, "known"], [key(1), 1]]
verdict("anchor_with_earlier_revocation", ALICE, says(1), says(1, 2, 1), revocations=earlier, **forked)
verdict("anchor_allows_no_successor", ALICE, succeeds(1, 5, 0), says(5), revocations=[[key(1), 1, "known"]], **forked)

# SPEC §15.7: the age of a feed.
DAY = {"rule": "alice", "fresh": "1 day"}
verdict("fresh_at_limit", DAY, says(1, time=NOW - 86_400))
verdict("stale_after_limit", DAY, says(1, time=NOW - 86_401))
verdict("fresh_by_head", DAY, says(1), heads=[[key(1), 1, NOW, "known"], [key(1), 1, 5, "known"]])
verdict("stale_with_withheld_entry", DAY, says(1), heads=[[key(1), 1, NOW, "known"], [key(1), 2, NOW - 1, "other"]])
verdict("stale_with_head_of_other_branch", DAY, says(1), heads=[[key(1), 1, NOW, "other"]])
verdict("fresh_in_near_future", DAY, says(1, time=NOW + 3600))
verdict("stale_in_far_future", DAY, says(1, time=NOW + 3601))
verdict("stale_after_revocation", DAY, says(1, time=NOW), revocations=[[key(1), 1, "known"]])
verdict("fresh_by_head_of_successor", DAY, says(1), succeeds(1, 5, 1), heads=[[key(5), 0, NOW, "known"]])
verdict("stale_with_head_of_old_key", DAY, says(1), succeeds(1, 5, 1), heads=[[key(1), 2, NOW, "known"]])
verdict("stale_dissent_holds", DAY | {"dissent": "hold"}, says(1, time=NOW), says(2, 2))
verdict("stale_votes_can_still_win", DAY | {"rule": TWO}, says(1), says(2), says(3, 2))
verdict("stale_side_keeps_dispute", DAY | {"rule": rule(1, *ALL)}, says(1), says(2, 2, time=NOW))
verdict("self_is_never_stale", DAY | {"rule": "self"}, says(SELF))


def signature(context, *parts):
    data = b"".join(part.to_bytes(8, "big") if isinstance(part, int) else part for part in parts)
    return curve.sign(SECRETS[1], f"assize 2026-11 {context}\n".encode() + data)


SIGNER, YEAR_10000 = curve.public(SECRETS[1]), 253_402_300_800
ITEMS = {
    "ok_anchor": ["revocation", SIGNER, 3, signature("revocation", SIGNER, 3, HASH), HASH],
    "anchor_not_signed": ["revocation", SIGNER, 3, signature("revocation", SIGNER, 3), HASH],
    "anchor_removed": ["revocation", SIGNER, 3, signature("revocation", SIGNER, 3, HASH)],
    "anchor_before_entry_0": ["revocation", SIGNER, 0, signature("revocation", SIGNER, 0, HASH), HASH],
    "ok_head": ["head", SIGNER, 3, NOW, HASH, signature("head", SIGNER, 3, NOW, HASH)],
    "head_time_changed": ["head", SIGNER, 3, NOW + 1, HASH, signature("head", SIGNER, 3, NOW, HASH)],
    "head_in_year_10000": ["head", SIGNER, 3, YEAR_10000, HASH, signature("head", SIGNER, 3, YEAR_10000, HASH)],
}
for name, item in ITEMS.items():
    write(f"evidence/{name}.evidence", b"assize evidence 1\n" + encode(item))


def tokens(text):
    words = [word.encode() for word in text.split()]
    data = b"".join(len(word).to_bytes(8, "little") + word + bytes(-len(word) % 8) for word in words)
    return data.hex().replace(COUNTER.hex(), "#")


# SPEC §2: one node more than an archive may have. The root has 42 directories, which contain the others.
lines = ["nar", f"1 {tokens('nix-archive-1 ( type directory')}"]
for n, children in enumerate([100_000] * 41 + [94_262]):
    lines.append(f"1 {tokens(f'entry ( name {n:02} node ( type directory')}")
    lines.append(f"{children} {tokens('entry ( name ##### node ( type directory ) )')}")
    lines.append(f"1 {tokens(') )')}")
write("nar/nodes_too_many.parts", "\n".join([*lines, f"1 {tokens(')')}", ""]).encode())
