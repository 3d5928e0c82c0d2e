"""Swarm messages, links and passes (SPEC §17.5, §24.2, §24.4, §25.7)."""

import re
from urllib.parse import unquote

from encoding import Rejected, array, base32, decode, encode, from_base32, need, parse_id, raw, uint
from groups import mirror, peer
from hashes import derive
from statements import ticket_value

MONTH = "2027-01"
LINK = re.compile(
    r"(assize://(?P<all>[^#]+)|(?P<url>[^#]+?/)(or=(?P<more>[^/]+)/\.\./)?)"
    r"#(?P<number>\d+)-(?P<id>\w+)(\.(?P<secret>\w+))?"
)


def message(data: bytes) -> None:
    shown = None
    match decode(data, 257 << 10):
        case ["greeting", shown, version, heads, nodes]:
            uint(version)
            raw(heads, 32)
            for node in array(nodes, 0, 8):
                ticket_value(node)
        case ["holdings", nar, bytes(stored), bytes(coming)]:
            raw(nar, 32)
            need(all(len(bits) <= 2048 and not bits.endswith(b"\0") for bits in (stored, coming)), "a set of pieces")
        case ["version", number, shown]:
            uint(number)
        case ["document", bytes()] | ["absent"]:
            pass
        case _:
            raise Rejected("no message")
    if shown is not None:
        raw(shown, 32)


def digest(data: bytes) -> list[str]:
    _, heads, _ = decode(data, 1 << 20)
    return ["ok", derive("heads", b"".join(map(encode, heads)), month=MONTH).hex()]


def token(secret: bytes) -> str:
    return str(base32(derive("login", secret, month=MONTH)))


def passes(data: bytes) -> list[str]:
    secret = derive("group secret", data[:32], month=MONTH)
    shown = derive("pass", secret + data[32:96], month=MONTH)
    return ["ok", shown.hex(), derive("table key", secret + data[96:], month=MONTH).hex(), token(secret)]


def link(data: bytes) -> list[str]:
    parts = LINK.fullmatch(data.decode())
    if not parts:
        raise Rejected("no link")
    sources = [parts["url"]] if parts["url"] else []
    if listed := parts["all"] or parts["more"]:
        sources += map(unquote, listed.split(","))
    lines = ["ok"]
    lines += [mirror(source).decode() for source in sources if not source.startswith("peer:")]
    lines += [peer(source).decode() for source in sources if source.startswith("peer:")]
    lines += [parts["number"], f"grp:{parts['id']}"]
    parse_id(lines[-1], "grp")
    if parts["secret"]:
        raw(from_base32(parts["secret"]), 32)
        lines.append(parts["secret"])
    return lines
