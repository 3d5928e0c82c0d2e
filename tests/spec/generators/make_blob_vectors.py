#!/usr/bin/env python3
"""Creates the test vectors of SPEC §18, independently of the Rust code. The vectors are committed."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "reader"))

from encoding import encode
from hashes import blake3, chaining_value, split

HERE = Path(__file__).resolve().parents[2] / "vectors" / "blob"
GROUP, PIECE = 16 << 10, 1 << 20


def body(data, start, end, at=0):
    """Returns the proof of the bytes from `start` to `end`. `data` begins at byte `at` of the archive."""
    if at >= end or at + len(data) <= start:
        return b""
    if len(data) <= GROUP:
        return data
    left = split(len(data))
    pair = chaining_value(data[:left], at // 1024) + chaining_value(data[left:], (at + left) // 1024)
    return pair + body(data[:left], start, end, at) + body(data[left:], start, end, at + left)


def write(name, value):
    HERE.mkdir(exist_ok=True)
    (HERE / name).write_bytes(value)


def request(nar, size, piece, zstd=False):
    return encode(["piece", nar, size, piece, zstd])


def vector(name, nar, size, piece, content):
    write(f"{name}.body", content)
    write(f"{name}.of", request(nar, size, piece))


NAR = b"\x0b" * 32
write("ok_first.range", request(NAR, PIECE + 1, 0))
write("ok_last_compressed.range", request(NAR, PIECE + 1, 1, True))
write("piece_behind_end.range", request(NAR, PIECE, 1))
write("piece_of_nothing.range", request(NAR, 0, 0))
write("range_unknown.range", encode(["bytes", NAR, 1, 0, False]))
write("range_short.range", encode(["piece", NAR, 1, 0]))
write("range_too_long.range", encode(["piece", bytes(100), 1, 0, False]))
write("ok_piece.offer", encode(["piece", True, PIECE + GROUP]))
write("ok_absent.offer", encode(["absent"]))
write("ok_busy.offer", encode(["busy"]))
write("offer_unknown.offer", encode(["soon"]))
write("offer_too_long.offer", encode(["piece", False, PIECE + GROUP + 1]))

# The small archive has a little more than three groups. The large one has 20,000 bytes after its first piece.
SMALL = b"".join(n.to_bytes(4, "little") for n in range(3 * GROUP // 4 + 7))
LARGE = b"".join(n.to_bytes(4, "big") for n in range((PIECE + 20_000) // 4))
SMALL_ROOT, LARGE_ROOT = blake3(SMALL), blake3(LARGE)
SMALL_BODY = body(SMALL, 0, PIECE)
LAST_BODY = body(LARGE, PIECE, 2 * PIECE)
vector("ok_one_piece", SMALL_ROOT, len(SMALL), 0, SMALL_BODY)
vector("ok_last_piece", LARGE_ROOT, len(LARGE), 1, LAST_BODY)
vector("ok_one_group", blake3(b"short"), 5, 0, b"short")
vector("leaf_flipped", SMALL_ROOT, len(SMALL), 0, SMALL_BODY[:-1] + bytes([SMALL_BODY[-1] ^ 1]))
vector("node_flipped", SMALL_ROOT, len(SMALL), 0, bytes([SMALL_BODY[0] ^ 1]) + SMALL_BODY[1:])
vector("body_cut", SMALL_ROOT, len(SMALL), 0, SMALL_BODY[:-1])
vector("body_longer", SMALL_ROOT, len(SMALL), 0, SMALL_BODY + b"\0")
vector("body_empty", SMALL_ROOT, len(SMALL), 0, b"")
vector("body_of_other_piece", LARGE_ROOT, len(LARGE), 0, LAST_BODY)
vector("body_of_other_archive", blake3(b"other"), len(SMALL), 0, SMALL_BODY)
vector("size_less_by_one", SMALL_ROOT, len(SMALL) - 1, 0, SMALL_BODY)
vector("size_more_by_one", SMALL_ROOT, len(SMALL) + 1, 0, SMALL_BODY)

write("ok_whole.ask", encode(["compressed", NAR, None]))
write("ok_with_base.ask", encode(["compressed", NAR, bytes(32)]))
write("ask_short.ask", encode(["compressed", NAR]))
write("ask_unknown.ask", encode(["packed", NAR, None]))
write("ok_longest_whole.reply", encode(["whole", PIECE]))
write("ok_longest_patch.reply", encode(["patch", 16 * PIECE]))
write("ok_neither.reply", encode(["absent"]))
write("whole_too_long.reply", encode(["whole", PIECE + 1]))
write("patch_too_long.reply", encode(["patch", 16 * PIECE + 1]))
write("reply_busy.reply", encode(["busy"]))


def frame(window_log, byte, count):
    """Returns a Zstandard frame with one block, which repeats a byte."""
    return b"\x28\xb5\x2f\xfd\0" + bytes([window_log - 10 << 3]) + (count << 3 | 3).to_bytes(3, "little") + byte


write("ok_patch.patch", frame(11, b"a", 1000))
write("patch_window_too_large.patch", frame(12, b"a", 1000))
write("patch_beyond_size.patch", frame(11, b"a", 1001))
write("patch_below_size.patch", frame(11, b"a", 999))
write("patch_other_content.patch", frame(11, b"b", 1000))
write("patch_cut.patch", frame(11, b"a", 1000)[:-1])
