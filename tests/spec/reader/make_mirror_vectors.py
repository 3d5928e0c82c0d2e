"""Creates the test vectors of SPEC §24.2 to §25 with the reader's encoder. The vectors are committed.

Each result is stated here, not computed. `ASSIZE_BLESS=1` adds the messages for the rejected vectors.
"""

import json
from pathlib import Path
from typing import Any

import curve
import groups
import members
from encoding import base32, decode, encode, id_text, key_text
from hashes import blake3, derive
from mirrors import FEED, MEMBER, SECRET
from statements import EVIDENCE_LINE, ZEROS, Statement

VECTORS = Path(__file__).resolve().parents[2] / "vectors"
ADMIN = bytes([1]) * 32
CLAIM = ["failed", bytes([7]) * 32, 1, ["trap", 0], ["e", "a", "o"]]
Files = dict[str, bytes]
Item = list[Any]


def document(previous: bytes | None = None, name: str = "g", signer: bytes = ADMIN) -> bytes:
    terms = {
        "format": 1, "name": name, "number": 1, "expires": 86400, "admins": [key_text(curve.public(ADMIN))],
        "threshold": 1, "roster": {"version": 1, "attesters": {"m": {"key": key_text(MEMBER)}}},
        "policy": {"rule": "m", "fresh": "7 days"}, "mirrors": ["https://a.example/"], "peers": [],
        "packages": [{"nar": id_text("nar", ZEROS), "size": 1, "from": 0, "attributes": []}], "assize": "1",
    }
    if previous:
        terms |= {"number": 2, "previous": group_id(previous), "first": group_id(previous)}
    return signed(terms, signer)


def signed(terms: dict[str, Any], signer: bytes = ADMIN) -> bytes:
    body = json.dumps(terms, separators=(",", ":"))
    signature = curve.sign(signer, b"assize 2026-12 group\n" + derive("group", body.encode(), month="2026-12"))
    return f"{body}\n\n{key_text(curve.public(signer))} {base32(signature)}\n".encode()


def group_id(data: bytes) -> str:
    return str(id_text("grp", groups.version(data).id))


FIRST = document()
SECOND = document(FIRST)
ONE = group_id(FIRST)
TWO = group_id(SECOND)


def acknowledgement(number: object, description: str, group: str = ONE) -> Item:
    return ["release", f"group-{group[4:20]}", str(number), description, ZEROS, 1, None]


def feed(*bodies: Item, secret: bytes = SECRET) -> list[Item]:
    entries = []
    last = ZEROS
    for seq, body in enumerate(bodies):
        data = encode([1, curve.public(secret), seq, last, 0, body])
        entries.append(["statement", curve.sign(secret, b"assize 2026-11 statement\n" + data) + data])
        last = derive("statement", data)
    return entries


def head(entries: list[Item], time: int = 0) -> Item:
    last = Statement(entries[-1][1]).id
    data = MEMBER + len(entries).to_bytes(8, "big") + time.to_bytes(8, "big") + last
    return ["head", MEMBER, len(entries), time, last, curve.sign(SECRET, b"assize 2026-11 head\n" + data)]


def forged(item: Item) -> Item:
    return [*item[:-1], bytes([item[-1][0] ^ 1]) + item[-1][1:]]


def file(*items: Item) -> bytes:
    return b"".join([EVIDENCE_LINE, *map(encode, items)])


def served(entries: list[Item], mirror: str = "a") -> Files:
    return {f"{mirror}/{FEED}": file(*entries), f"{mirror}/heads": file(head(entries))}


def write(name: str, files: Files, result: str = "") -> None:
    path = VECTORS / name
    path.parent.mkdir(exist_ok=True)
    path.write_text("".join(f"{key} {content.hex()}\n" for key, content in files.items()))
    if path.name.startswith("ok_"):
        path.with_suffix(".expect").write_text(f"ok\n{result}")


def client(name: str, files: Files, named: str = "", **numbers: int) -> None:
    result = {"version": 1, "entries": 1, "stale": 0, "archives": 0, **numbers, "named": named}
    write(f"{name}.mirror", {"chosen": FIRST} | files, "".join(f"{k} {v}".strip() + "\n" for k, v in result.items()))


def acknowledgements() -> None:
    hidden = acknowledgement(2, TWO)
    adopted = acknowledgement(1, ONE)
    # In base32, the digits follow the letters. As text, they come first.
    greatest = id_text("grp", b"\xff" * 32)
    assert greatest < ONE
    cases = {
        "adopted": (0, [adopted]),
        "hidden_version": (1, [hidden, adopted]),
        "retracted": (1, [hidden, ["retract", 0, 0]]),
        "leading_zero": (1, [acknowledgement("02", TWO)]),
        "no_numbers": (0, [acknowledgement("two", TWO), acknowledgement(2**64, TWO)]),
        "no_prefix": (0, [acknowledgement(2, TWO[4:])]),
        "other_group": (0, [acknowledgement(2, TWO, TWO)]),
        "other_number": (1, [acknowledgement(2**64 - 1, ONE)]),
        "greater_id": (1, [adopted, acknowledgement(1, greatest)]),
        "lesser_id": (0, [adopted, acknowledgement(1, id_text("grp", ZEROS))]),
    }
    for name, (stale, bodies) in cases.items():
        client(f"acknowledgement/ok_{name}", served(feed(*bodies)), entries=len(bodies), stale=stale)
    client("acknowledgement/ok_before_chosen", served(feed(adopted)) | {"chosen": SECOND}, version=2)


def clients() -> None:
    entries = feed(CLAIM, acknowledgement(2, TWO))
    short = served(entries[:1])
    client("mirror/ok_one_hides_news", short | served(entries, "b") | {"b/group/2": SECOND}, version=2, entries=2)
    client("mirror/ok_rolled_back", short | {"known": file(*entries)}, entries=2, stale=1)
    client("mirror/ok_no_heads", {f"a/{FEED}": file(entries[0])})
    client("mirror/ok_forged_head", served(entries[:1], "b") | {"a/heads": file(forged(head(entries)))}, "a")
    client("mirror/ok_forged_entry", served([entries[0], forged(entries[1])]), "a")
    client("mirror/ok_short_feed", short | {"a/heads": file(head(entries))}, "a")
    client("mirror/ok_version_of_stranger", short | {"a/group/2": document(FIRST, signer=SECRET)}, "a")
    client("mirror/split", {"a/group/2": SECOND, "b/group/2": document(FIRST, "h")})
    nar = (VECTORS / "nar/ok_file.nar").read_bytes()
    other = nar.replace(b"hello", b"jello")
    frame = b"\x28\xb5\x2f\xfd\x20" + bytes([len(nar)]) + (len(nar) << 3 | 1).to_bytes(3, "little")
    path = f"a/archives/{base32(blake3(nar))}"
    short["wanted"] = nar
    client("mirror/ok_compressed_first", short | {f"{path}.zst": frame + nar, path: other}, archives=1)
    client("mirror/ok_plain_after_forged", short | {f"{path}.zst": frame + other, path: nar}, "a", archives=1)
    client("mirror/ok_forged_archive", short | {path: other}, "a")


def homes() -> None:
    entries = feed(CLAIM, acknowledgement(1, ONE))
    home = {"chosen": FIRST, f"a/{FEED}.home": b"assize home 1\n"}
    short = home | served(entries[:1])
    revocation = ["revocation", MEMBER, 0, curve.sign(SECRET, b"assize 2026-11 revocation\n" + MEMBER + bytes(8))]
    ahead = file(*entries, head(entries, 253_402_300_799))
    write("home/ok_new.home", home | {f"a/{FEED}": file()}, "entries 1\n")
    write("home/ok_acknowledged.home", home | served(entries), "entries 2\n")
    write("home/ok_head_in_future.home", home | {f"a/{FEED}": ahead}, "entries 3\n")
    write("home/copy.home", {"chosen": FIRST} | served(entries[:1]))
    write("home/feed_missing.home", home)
    write("home/behind_heads.home", short | {"a/heads": file(head(entries))})
    write("home/behind_known.home", short | {"known": file(*entries)})
    write("home/forged_entry.home", home | served([forged(entries[0])]))
    write("home/revoked.home", short | {"a/heads": file(revocation)})


def pushed_actions() -> None:
    fetch, other = ((VECTORS / f"action/{name}.act").read_bytes() for name in ("ok_fetch", "ok_fetch_module"))
    wanted = derive("action", fetch)
    for name, response in {
        "ok_action": ["action", decode(fetch, len(fetch)), "a", []],
        "action_with_other_id": ["action", decode(other, len(other)), "a", []],
        "action_with_extra_size": ["action", decode(fetch, len(fetch)), "a", [1]],
        "action_absent": ["absent"],
    }.items():
        write(f"mirror/{name}.pushed", {"wanted": wanted, f"a/actions/{base32(wanted)}": encode(response)})


def excerpts() -> None:
    bodies: list[Item] = [CLAIM, ["retract", 0, 0]]
    entries = feed(*bodies)
    valid = groups.index(file(*entries))
    start = valid.removesuffix(file(entries[1]))

    def tail(index: bytes, version: str = "2", size: int = 0, name: str = "assize-feed-index") -> list[Item]:
        return feed(*bodies, ["release", name, version, "", blake3(index), size or len(index), None], CLAIM)[2:]

    def case(name: str, index: bytes, items: list[Item] | None = None) -> None:
        write(f"index/{name}.excerpt", {"index": index, "tail": b"".join(map(encode, items or tail(index)))})

    checkpoint, last = tail(valid)
    case("ok_excerpt", valid)
    case("ok_other_version_and_size", valid, tail(valid, "x", 1))
    case("line_without_lf", valid.replace(b"\n", b"", 1))
    case("cut", start[:-1])
    case("trailing_byte", valid + b"\0")
    case("block_too_long", valid[:19] + (1 << 30).to_bytes(4, "little") + valid[23:])
    case("other_count", groups.index(file(entries[0])))
    case("other_hash", start + file(), tail(valid))
    case("forged_retraction", start + file(forged(entries[1])))
    case("entry_of_other_key", start + file(feed(*bodies, secret=ADMIN)[1]))
    case("head_among_entries", start + file(head(entries)))
    case("no_checkpoint", valid, tail(valid, name="x"))
    case("broken_chain", valid, [checkpoint, tail(valid, "x")[1]])
    case("forged_last_entry", valid, [checkpoint, forged(last)])


def approvals() -> None:
    secrets = {name: bytes([byte]) * 32 for byte, name in enumerate("abcd", start=4)}

    def chain(*rules: str) -> Files:
        """Returns one version for each text, whose letters are the members. A majority must agree."""
        documents: list[bytes] = []
        for names in rules:
            terms = json.loads(groups.sections(FIRST)[0]) | {"number": len(documents) + 1}
            terms["roster"]["attesters"] = {name: {"key": key_text(curve.public(secrets[name]))} for name in names}
            terms["policy"]["rule"] = {"atLeast": "majority", "of": list(names)}
            if documents:
                terms |= {"previous": group_id(documents[-1]), "first": group_id(documents[0])}
            documents.append(signed(terms))
        return {f"group/{number}" if number > 1 else "chosen": data for number, data in enumerate(documents, start=1)}

    def case(name: str, files: Files, agreed: int, nodes: int = 0, **signers: list[Any]) -> None:
        """A number stands for the approval of that version, and bytes for the name of that node."""
        first = groups.version(files["chosen"]).id

        def body(item: Any) -> Item:
            if isinstance(item, int):
                version = group_id(files[f"group/{item}"])
                return ["release", f"agree-{base32(first)[:16]}", str(item), version, ZEROS, 1, None]
            if isinstance(item, bytes):
                return ["release", f"node-{base32(first)[:16]}", "1", members.node_tag(first, item), ZEROS, 1, None]
            return list(item)

        known = [entry for who, items in signers.items() for entry in feed(*map(body, items), secret=secrets[who])]
        write(f"approval/ok_{name}.members", files | {"known": file(*known)}, f"agreed {agreed}\nnodes {nodes}\n")

    case("same_rule", chain("abc", "abc"), 2)
    case("one_of_three", chain("abc", "a"), 1, a=[2])
    case("new_members", chain("abc", "ad"), 1, a=[2], d=[2])
    case("quorum_with_removed_member", chain("abc", "ad"), 2, a=[2], c=[2])
    case("retracted", chain("abc", "ad"), 1, a=[2], c=[2, ["retract", 0, 0]])
    case("two_versions_of_one_rule", chain("abc", "abd", "abd"), 3, a=[2], b=[3])
    case("two_rules", chain("abc", "abd", "ad"), 1, a=[2], b=[3])
    case("step_by_step", chain("abc", "abd", "ad"), 3, a=[2, 3], b=[2], d=[3])
    case("skipped_rule", chain("abc", "a", "abd"), 3, a=[3], b=[3])
    case("nodes", chain("abc", "ab"), 1, 1, a=[members.NODE], b=[members.NODE, ZEROS], c=[members.NODE])


def branches() -> None:
    def branch(directory: str, changes: list[dict[str, Any]]) -> Files:
        """Each version changes some fields of the one before it. Its old and its new admins sign it."""
        files, last = {}, FIRST
        for number, change in enumerate(changes, start=2):
            old = json.loads(groups.sections(last)[0])
            new = old | {"number": number, "previous": group_id(last), "first": ONE} | change
            signers = [key for key in (ADMIN, SECRET) if key_text(curve.public(key)) in old["admins"] + new["admins"]]
            first, *others = (signed(new, signer) for signer in signers)
            files[f"{directory}/{number}"] = last = first + b"".join(copy.split(b"\n\n")[1] for copy in others)
        return files

    def case(name: str, own: list[Any], rival: list[Any], agreed: int = 0, hurried: int = 0) -> None:
        files = {"chosen": FIRST} | branch("group", own) | branch("rival", rival)
        write(f"branch/ok_{name}.branches", files, f"agreed {agreed}\nhurried {hurried}\n")

    other, handed_over = {"name": "other"}, {"admins": [key_text(MEMBER)]}
    strict, usual = ({"policy": {"rule": "m", "fresh": fresh}} for fresh in ("2 days", "7 days"))
    case("same_length", [{}], [other])
    case("longer", [{}], [other, {}], 3)
    case("former_admin", [handed_over], [other, {}])
    case("admins_of_both", [handed_over], [other, handed_over], 3)
    case("rule_taken_back", [strict], [other, {}])
    case("rule_repeated", [strict], [other, strict], 3)
    case("new_rule", [{}], [strict, {}], 1)
    case("rule_from_before_the_split", [strict, usual], [strict, other, {}])

    def sets(time: int, is_waiting: bool) -> dict[str, Any]:
        old = json.loads(groups.sections(FIRST)[0])["packages"][0]
        return {"packages": [old] * is_waiting + [old | {"nar": id_text("nar", SECRET), "from": time}]}

    case("set_postponed_and_due", [sets(9, True), sets(20, True), sets(20, False)], [])
    case("set_without_delay", [sets(9, False)], [], hurried=1)
    case("set_brought_forward", [sets(9, True), sets(5, True)], [], hurried=1)
    case("set_declared_urgent", [sets(9, True), sets(12, False)], [], hurried=1)


if __name__ == "__main__":
    for make in (acknowledgements, clients, homes, pushed_actions, excerpts, approvals, branches):
        make()
