"""Texts of hashes and keys, and the deterministic encoding (SPEC §0.4, §3, §4, §10.1)."""

import re
from base64 import b32decode, b32encode
from struct import pack

import curve
from hashes import derive
from misreadings import limit, misread

DEPTH_MAX = 16


class Rejected(Exception):
    """A decoder or a verifier rejects the value."""


def need(condition, reason):
    if not condition:
        raise Rejected(reason)


def base32(data):
    return b32encode(data).decode().rstrip("=").lower()


def from_base32(text):
    need(re.fullmatch("[a-z2-7]*", text) and len(text) % 8 in (0, 2, 4, 5, 7), "no base32")
    data = b32decode(text.upper() + "=" * (-len(text) % 8))
    need(base32(data) == text or misread("unused bits of base32"), "unused bits")
    return data


def id_text(kind, data):
    return f"{kind}:{base32(data)}"


def parse_id(text, kind):
    need(text.startswith(f"{kind}:") and len(text) == len(kind) + 53, f"no {kind}")
    return from_base32(text[len(kind) + 1 :])


def check_bytes(kind, data):
    if kind == "key":
        return derive("key check", data)[:3]
    return derive("key check" if misread("context of secret keys") else "secret key check", data)[:3]


def key_text(data, kind="key"):
    return f"{kind}:{base32(data + check_bytes(kind, data))}"


def parse_key(text, kind="key"):
    need(text.startswith(f"{kind}:") and len(text) == len(kind) + 57, f"no {kind}")
    data = from_base32(text[len(kind) + 1 :])
    need(data[32:] == check_bytes(kind, data[:32]), "check bytes")
    need(kind == "secret" or not curve.weak(data[:32]), "a weak key")
    return data[:32]


def encode(value):
    """Returns the encoding of a value."""
    if value is None or isinstance(value, bool):
        return {False: b"\xf4", True: b"\xf5", None: b"\xf6"}[value]
    if isinstance(value, int):
        return head(0, value)
    if isinstance(value, bytes):
        return head(2, len(value)) + value
    if isinstance(value, str):
        return head(3, len(value.encode())) + value.encode()
    return head(4, len(value)) + b"".join(map(encode, value))


def head(major, number):
    if number < 24:
        return bytes([major << 5 | number])
    size = next(n for n in range(4) if number < 1 << (8 << n))
    return bytes([major << 5 | 24 + size]) + pack(">" + "BHIQ"[size], number)


def read(data, at=0, depth=0):
    """Returns the value at an offset, and the offset of its end."""
    need(at < len(data), "the end of the data")
    major, number = data[at] >> 5, data[at] & 31
    at += 1
    if number >= 24:
        need(number < 28, "an indefinite length")
        size = 1 << number - 24
        start, at = at, at + size
        need(at <= len(data), "the end of the data")
        number = int.from_bytes(data[start:at], "big")
        need(number >= (24 if size == 1 else 1 << 4 * size), "a long form")
    if major == 0:
        return number, at
    if major in (2, 3):
        need(at + number <= len(data), "the end of the data")
        content = data[at : at + number]
        try:
            return (content if major == 2 else content.decode()), at + number
        except UnicodeDecodeError:
            raise Rejected("no UTF-8") from None
    if major == 4:
        need(depth < DEPTH_MAX, "too deep for any type")
        values = []
        for _ in range(number):
            value, at = read(data, at, depth + 1)
            values.append(value)
        return values, at
    need(major == 7 and number in (20, 21, 22), "a type that does not occur")
    return {20: False, 21: True, 22: None}[number], at


def decode(data, longest):
    need(len(data) <= longest, "too long")
    value, end = read(data)
    need(end == len(data), "bytes after the value")
    return value


def array(value, least, most=None):
    most = least if most is None else most
    need(isinstance(value, list) and least <= len(value) <= most, "another array")
    return value


def text(value):
    need(isinstance(value, str), "no text")
    return value


def raw(value, size):
    need(isinstance(value, bytes) and len(value) == size, f"not {size} bytes")
    return value


def uint(value, most=2**64 - 1):
    need(isinstance(value, int) and not isinstance(value, bool) and 0 <= value <= most, "no such number")
    return value


def boolean(value):
    need(isinstance(value, bool), "no boolean")


def ascending(keys):
    """Checks the order of a set, or of the keys of a map."""
    keys = [key.encode() if isinstance(key, str) else key for key in keys]
    if misread("order of encoded keys"):
        keys = [(len(key), key) for key in keys]
    need(all(a < b for a, b in zip(keys, keys[1:])), "out of order")


def name(value):
    need(re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9_.+\-]{0,127}", text(value)), "no name")
    return value


def pattern(value):
    need(1 <= len(text(value).encode()) <= limit("length of patterns", 1024), "the length of a pattern")
    need("" not in value.split("/"), "an empty component")
    return value
