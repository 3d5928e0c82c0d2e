"""BLAKE3 with its tree (SPEC §0.5, §18.1)."""

from functools import cache
from struct import pack, unpack

IV = (0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19)
ORDER = (2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8)
START, END, PARENT, ROOT, CONTEXT, MATERIAL = 1, 2, 4, 8, 32, 64
COLUMNS = ((0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15))
DIAGONALS = ((0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14))
MASK = 0xFFFFFFFF
CHUNK = 1024


def compress(cv, block, counter, length, flags):
    """Returns 64 bytes. The first 32 are the chaining value."""
    m = unpack("<16I", block.ljust(64, b"\0"))
    v = [*cv, *IV[:4], counter & MASK, counter >> 32, length, flags]
    for _ in range(7):
        for n, (a, b, c, d) in enumerate(COLUMNS + DIAGONALS):
            va, vb, vc, vd = v[a], v[b], v[c], v[d]
            va = (va + vb + m[2 * n]) & MASK
            vd ^= va
            vd = (vd >> 16 | vd << 16) & MASK
            vc = (vc + vd) & MASK
            vb ^= vc
            vb = (vb >> 12 | vb << 20) & MASK
            va = (va + vb + m[2 * n + 1]) & MASK
            vd ^= va
            vd = (vd >> 8 | vd << 24) & MASK
            vc = (vc + vd) & MASK
            vb ^= vc
            v[a], v[b], v[c], v[d] = va, (vb >> 7 | vb << 25) & MASK, vc, vd
        m = [m[n] for n in ORDER]
    return pack("<16I", *(v[n] ^ v[n + 8] for n in range(8)), *(v[n + 8] ^ cv[n] for n in range(8)))


def split(length):
    """Returns the length of the left subtree: the largest power of two that is less than `length`."""
    return 1 << (length - 1).bit_length() - 1


def last_block(data, chunk, key, flags):
    """Returns the arguments of the last `compress` for a subtree that begins with the given chunk."""
    if len(data) > CHUNK:
        half = split(len(data))
        parts = (data[:half], chunk), (data[half:], chunk + half // CHUNK)
        children = b"".join(compress(*last_block(*part, key, flags))[:32] for part in parts)
        return key, children, 0, 64, flags | PARENT
    start, blocks = flags | START, max(1, -(-len(data) // 64))
    for n in range(0, 64 * (blocks - 1), 64):
        key, start = unpack("<8I", compress(key, data[n : n + 64], chunk, 64, start)[:32]), flags
    rest = data[64 * (blocks - 1) :]
    return key, rest, chunk, len(rest), start | END


def chaining_value(data, chunk, root=False):
    """Returns the hash of a subtree, which is that of the whole tree if `root` is true."""
    *block, flags = last_block(data, chunk, IV, 0)
    return compress(*block, flags | (ROOT if root else 0))[:32]


def parent(left, right, root):
    return compress(IV, left + right, 0, 64, PARENT | (ROOT if root else 0))[:32]


def output(data, key, flags, length):
    cv, block, _, size, flags = last_block(data, 0, key, flags)
    blocks = (compress(cv, block, n, size, flags | ROOT) for n in range(-(-length // 64)))
    return b"".join(blocks)[:length]


@cache
def blake3(data):
    return output(data, IV, 0, 32)


@cache
def derive(context, data, length=32, month="2026-11"):
    """Returns `BLAKE3.derive_key` for a context that begins with `assize MONTH `."""
    key = unpack("<8I", output(f"assize {month} {context}".encode(), IV, CONTEXT, 32))
    return output(data, key, MATERIAL, length)
