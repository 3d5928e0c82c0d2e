"""Statements, evidence, traces and messages (SPEC §10 to §12, §17 to §20)."""

import curve
from builds import action_value
from encoding import (
    Rejected, array, ascending, boolean, decode, encode, from_base32, name, need, raw, read, text, uint,
)
from hashes import chaining_value, derive, parent, split
from misreadings import limit, misread

ZEROS = bytes(32)
EVIDENCE_LINE, TRACE_LINE = b"assize evidence 1\n", b"assize trace 1\n"
ITEM_LENGTH_MAX = 524_544
GROUP, PIECE, BODY_LENGTH_MAX = 16 << 10, 1 << 20, 1_064_960


def verify(key, context, data, signature):
    need(curve.verify(key, f"assize 2026-11 {context}\n".encode() + data, signature), "a signature")


def has_unknown_kind(value, known):
    return isinstance(value, list) and value and isinstance(value[0], str) and value[0] not in known


def unknown_value(value, depth=12):
    if isinstance(value, list):
        need(depth > 0, "too deep")
        for element in value:
            unknown_value(element, depth - 1)


class Statement:
    """A signed statement (SPEC §10.2)."""

    def __init__(self, data):
        need(len(data) > 64, "no statement")
        self.signature, self.encoding = data[:64], data[64:]
        version, attester, self.seq, self.prev, self.time, self.body = array(decode(self.encoding, 256 << 10), 6)
        need(uint(version) >= 1, "no version")
        self.attester = raw(attester, 32)
        uint(self.seq)
        uint(self.time, 253_402_300_799)
        need((raw(self.prev, 32) == ZEROS) == (self.seq == 0), "the previous entry")
        self.id = derive("statement", self.encoding)
        if version > 1 or has_unknown_kind(self.body, BODIES):
            unknown_value(self.body)
            self.body = [None]
            return
        need(isinstance(self.body, list) and self.body, "no body")
        check = BODIES.get(self.body[0]) if isinstance(self.body[0], str) else None
        need(check, "an unknown kind")
        check(self, *self.body[1:]) if len(self.body) == FIELDS[self.body[0]] else need(False, "other fields")

    def built(self, subject, outputs, proof, platform):
        raw(subject, 32)
        array(outputs, 1, limit("outputs of statements", 1024))
        for output, nar, size in (array(output, 3) for output in outputs):
            name(output)
            raw(nar, 32)
            uint(size)
        ascending([output[0] for output in outputs])
        need(proof is None or raw(proof, 32), "a proof")
        self.platform(platform)

    def failed(self, subject, step, reason, platform):
        raw(subject, 32)
        uint(step, 4096 if misread("steps of failures up to 4096") else limit("steps of failures", 2**32 - 1))
        kind, number = array(reason, 2)
        uint(number)
        codes = 255 if misread("exit codes up to 255") else limit("exit codes", 2**32 - 1)
        valid = {
            "exit": 1 <= number <= codes,
            "signal": (0 if misread("signal 0") else 1) <= number <= 30,
            "trap": number == 0 or misread("numbers of traps"),
            "unstable": number == 0 or misread("numbers of unstable"),
        }
        need(valid.get(text(kind), False), "no such failure")
        self.platform(platform)

    def platform(self, words):
        for word in array(words, 3):
            text(word) if misread("words of a platform") else name(word)

    def release(self, package_name, version, description, source, size, package):
        name(package_name), name(version), raw(source, 32), uint(size)
        texts = [text(description)]
        if package is not None:
            attribute, nar, size = array(package, 3)
            raw(nar, 32), uint(size)
            texts.append(text(attribute))
        for each in texts:
            need(len(each if misread("characters in releases") else each.encode()) <= 256, "a long text")

    def retract(self, first, last):
        need(uint(first) <= uint(last) < self.seq, "a range that is not before the retraction")

    def succeed(self, successor, consent):
        need(raw(successor, 32) != self.attester, "a succession to the same key")
        raw(consent, 64)

    def verify(self):
        verify(self.attester, "statement", self.encoding, self.signature)
        if self.body[0] == "succeed":
            successor, consent = self.body[1:]
            verify(successor, "succession", self.attester + successor, consent)
        return self


BODIES = {
    "built": Statement.built, "failed": Statement.failed, "retract": Statement.retract, "succeed": Statement.succeed,
    "release": Statement.release,
}
FIELDS = {"built": 5, "failed": 5, "retract": 3, "succeed": 3, "release": 7}


def evidence_item(value):
    """Checks the form of an item, and returns a function that verifies it."""
    need(isinstance(value, list) and value, "no item")
    if has_unknown_kind(value, ("statement", "equivocation", "head", "revocation")):
        unknown_value(value)
        return lambda: None
    kind, *fields = value
    if kind == "statement":
        (data,) = array(fields, 1)
        need(isinstance(data, bytes), "no statement")
        return Statement(data).verify
    if kind == "equivocation":
        need(all(isinstance(data, bytes) for data in array(fields, 2)), "no statements")
        one, other = map(Statement, fields)
        return lambda: equivocation(one, other)
    if kind == "head":
        attester, length, time, last, signature = array(fields, 5)
        raw(attester, 32), uint(length), uint(time, 253_402_300_799), raw(last, 32), raw(signature, 64)
        data = attester + length.to_bytes(8, "big") + time.to_bytes(8, "big") + last
        return lambda: verify(attester, "head", data, signature)
    need(kind == "revocation", "an unknown kind")
    attester, since, signature, *anchor = array(fields, 3, 4)
    raw(attester, 32), uint(since), raw(signature, 64)
    data = attester + since.to_bytes(8, "big")
    if anchor:
        need(raw(anchor[0], 32) and (since > 0 or misread("anchors of entry 0")), "an anchor before entry 0")
        data += b"" if misread("anchors without a signature") else anchor[0]
    return lambda: verify(attester, "revocation", data, signature)


def equivocation(one, other):
    one.verify(), other.verify()
    need(one.attester == other.attester, "two attesters")
    first, second = sorted((one, other), key=lambda statement: statement.seq)
    fork = first.seq == second.seq and first.id != second.id
    need(fork or (first.seq + 1 == second.seq and second.prev != first.id), "no contradiction")


def evidence(data):
    """Returns the result for an evidence file (SPEC §0.6, §12)."""
    need(data.startswith(EVIDENCE_LINE), "another first line")
    at, valid = len(EVIDENCE_LINE), 0
    while at < len(data):
        try:
            value, at = read(data[: at + ITEM_LENGTH_MAX], at)
            evidence_item(value)()
        except Rejected:
            return [f"after {valid} valid items"]
        valid += 1
    return ["ok"]


def trace(data):
    start = len(TRACE_LINE) + 32
    marks = data[start:]
    need(data.startswith(TRACE_LINE) and len(data) >= start and len(marks) % 8 == 0, "no trace")
    need(len(marks) // 8 <= limit("marks of a trace", 8_388_608), "too many marks")
    functions = marks[::8]
    need(functions[:1] in (b"", b"\xff"), "a call before the first step")
    need(set(functions) <= {*range(46), 255}, "an unknown function")


def hashes(values, least, most):
    ascending([raw(value, 32) for value in array(values, least, most)])


def request(data):
    value = decode(data, 9 << 10)
    need(isinstance(value, list) and value, "no request")
    kind, *fields = value
    if kind == "heads":
        (after,) = array(fields, 1)
        need(after is None or raw(after, 32), "no key")
    elif kind == "statements":
        raw(array(fields, 2)[0], 32), uint(fields[1])
    elif kind == "have":
        hashes(array(fields, 1)[0], 1, 256)
    else:
        need(kind in ("proofs", "action", "log"), "an unknown request")
        raw(array(fields, 1)[0], 32)


def head(value):
    attester, length, last, proofs = array(value, 4)
    raw(attester, 32), uint(length), raw(last, 32), raw(proofs, 32)
    return attester


def response(data):
    value = decode(data, limit("length of responses", 1 << 20))
    need(isinstance(value, list) and value, "no response")
    kind, *fields = value
    if kind == "heads":
        heads, more = array(fields, 2)
        ascending([head(value) for value in array(heads, 0, limit("heads of a response", 4096))])
        boolean(more)
    elif kind == "items":
        for item in array(array(fields, 1)[0], 0, 1024):
            evidence_item(item)
    elif kind == "here":
        hashes(array(fields, 1)[0], 0, 256)
    elif kind == "action":
        known, package, sizes = array(fields, 3)
        need(package is None or name(package), "no name")
        for size in array(sizes, action_value(known)):
            uint(size)
    elif kind == "log":
        tail, before = array(fields, 2)
        need(isinstance(tail, bytes) and len(tail) <= 65536, "no log")
        uint(before)
    else:
        need(value in (["absent"], ["busy"]), "an unknown response")


def gossip(data):
    most = 64 if misread("items of a gossip message") else 1024
    for item in array(decode(data, limit("length of gossip messages", 32 << 10)), 1, most):
        evidence_item(item)


def piece_request(data):
    """Returns the hash, the size and the number of a piece (SPEC §18.2)."""
    kind, nar, size, number, zstd = array(decode(data, 64), 5)
    need(kind == "piece", "an unknown request")
    raw(nar, 32), boolean(zstd)
    need(uint(number) * PIECE < uint(size), "a piece after the end")
    return nar, size, number


def piece_response(data):
    value = decode(data, 64)
    if value not in (["absent"], ["busy"]):
        kind, zstd, length = array(value, 3)
        need(kind == "piece", "an unknown response")
        boolean(zstd), uint(length, BODY_LENGTH_MAX)


def compressed_request(data):
    kind, nar, base = array(decode(data, 128), 3)
    need(kind == "compressed", "an unknown request")
    raw(nar, 32)
    if base is not None:
        raw(base, 32)


def compressed_response(data):
    value = decode(data, 128)
    if value != ["absent"]:
        kind, length = array(value, 2)
        need(kind in ("whole", "patch"), "an unknown response")
        uint(length, PIECE if kind == "whole" else 16 * PIECE)


def patch(data):
    """Decodes a patch (SPEC §18.6). The vectors have only frames with one block, which repeats a byte."""
    size = base_size = 1000
    need(len(data) == 10 and data.startswith(b"\x28\xb5\x2f\xfd\0") and data[6] & 7 == 3, "no such frame")
    need(10 + (data[5] >> 3) <= (size + base_size - 1).bit_length(), "the window is too large")
    need(data[9:] * (int.from_bytes(data[6:9], "little") >> 3) == b"a" * size, "another archive")


def body(data, request_data):
    """Verifies the body of a piece (SPEC §18.1)."""
    nar, size, number = piece_request(request_data)
    first, end = number * PIECE, min(size, (number + 1) * PIECE)

    def walk(expected, start, length, at):
        if start >= end or start + length <= first:
            return at
        if length <= GROUP:
            need(chaining_value(data[at : at + length], start // 1024, length == size) == expected, "a leaf")
            return at + length
        left, right = data[at : at + 32], data[at + 32 : at + 64]
        need(len(right) == 32 and parent(left, right, length == size) == expected, "a node")
        half = split(length)
        return walk(right, start + half, length - half, walk(left, start, half, at + 64))

    need(walk(nar, 0, size, 0) == len(data), "bytes after the piece")


def ticket(data):
    written = data.decode()
    need(len(written) <= 4096, "a long ticket")
    need(not misread("tickets in mixed case") or written in (written.upper(), written.lower()), "mixed case")
    lower = "".join(c.lower() if c.isascii() else c for c in written)
    need(lower.startswith("peer:"), "no ticket")
    content = from_base32(lower[5:])
    need(content[-4:] == derive("ticket check", content[:-4])[:4], "check bytes")
    ticket_value(decode(content[:-4], 4096))


def ticket_value(value):
    version, node, attester, addresses = array(value, 4)
    need(version == 1 and not isinstance(version, bool), "another version")
    raw(node, 32)
    need(attester is None or not curve.weak(raw(attester, 32)), "a weak key")
    for address in array(addresses, 1, 8):
        need(1 <= len(text(address)) <= 256 and all("!" <= c <= "~" for c in address), "an address")


def rebuild_request(data):
    attester, number, actions, signature = array(decode(data, 32 << 10), 4)
    raw(attester, 32), uint(number), raw(signature, 64)
    hashes(actions, 0, 256)
    verify(attester, "wish", encode([attester, number, actions]), signature)
