#!/usr/bin/env python3
"""Records which functions of clang run while it builds C packages.

node/src/build/coverage.rs uses the result.

usage: make_clang_coverage.py ASSIZE > node/src/build/clang.coverage
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

# The program of `assize init` is built, too. SQLite takes long enough to need optimized code.
PACKAGES = ["hello", "minigzip", "lua", "jq", "xz", "quickjs"]
TYPE, IMPORT, FUNCTION, CODE = 1, 2, 3, 10


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, length):
        self.at += length
        return self.data[self.at - length : self.at]

    def number(self):
        (byte,) = self.take(1)
        return byte if byte < 128 else byte - 128 + 128 * self.number()

    def sized(self):
        return self.take(self.number())

    def rest(self):
        return self.data[self.at :]


def number(n):
    """Encodes a number, so that it is valid as both signed and unsigned LEB128."""
    return bytes([n]) if n < 64 else bytes([n % 128 + 128]) + number(n // 128)


def sized(data):
    return number(len(data)) + data


def const(n):
    return b"\x41" + number(n)


def instrument(wasm):
    """Makes each function write `####` and its index to stderr once. Also returns the size of each function.

    The flags and the message are at the lowest addresses, which are the unused end of clang's stack.
    """
    module, sections = Reader(wasm[8:]), {}
    while module.at < len(module.data):
        kind = module.number()
        sections[kind] = module.sized()
    types, imports, functions, code = (Reader(sections[kind]) for kind in (TYPE, IMPORT, FUNCTION, CODE))
    names = [(imports.sized(), imports.sized(), imports.number(), imports.number())[1] for _ in range(imports.number())]
    new_type, count = types.number(), functions.number()
    bodies, sizes = [], []
    for index in range(code.number()):
        body = Reader(code.sized())
        sizes.append(len(body.data))
        for _ in range(2 * body.number()):
            body.number()
        # if !flags[index] { report(index) }
        check = const(index) + b"\x2d\0\x20\x45\x04\x40" + const(index) + b"\x10" + number(len(names) + count) + b"\x0b"
        bodies.append(body.data[: body.at] + check + body.rest())
    argument, store = b"\x20\0", b"\x36\0\0"
    report = argument + const(1) + b"\x3a\0\x20"
    for address, value in ((0, const(8)), (4, const(8)), (8, const(0x23232323)), (12, argument)):
        report += const(address) + value + store
    report += const(2) + const(0) + const(1) + const(16) + b"\x10" + number(names.index(b"fd_write")) + b"\x1a\x0b"
    sections[TYPE] = number(new_type + 1) + types.rest() + b"\x60\x01\x7f\0"
    sections[FUNCTION] = number(count + 1) + functions.rest() + number(new_type)
    sections[CODE] = number(count + 1) + b"".join(map(sized, bodies + [b"\0" + report]))
    return wasm[:8] + b"".join(bytes([kind]) + sized(data) for kind, data in sections.items()), sizes


def bitmap(executed, sizes):
    """Adds small neighbours. They come from the same source files, so other programs are likely to need them."""
    groups = {index // 8 for index in executed}
    bits = bytearray((len(sizes) + 7) // 8)
    for index, size in enumerate(sizes):
        if index in executed or index // 8 in groups and size < 512:
            bits[index // 8] |= 1 << index % 8
    return bits


def main():
    executable = Path(sys.argv[1]).resolve()

    def assize(*args):
        subprocess.run([executable, "--home", "home", *args], check=True, stdout=sys.stderr)

    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        assize("build", "clang", "-o", "clang")
        clang = Path("clang/llvm.core.wasm")
        instrumented, sizes = instrument(clang.read_bytes())
        clang.unlink()
        clang.write_bytes(instrumented)
        assize("init")
        overlay = "(import '@packages') { clang: assize.source('clang') }"
        project = Path("build.jsonnet")
        project.write_text(project.read_text().replace("import '@packages'", overlay) + "+ { all:: packages }")
        assize("build", ".", *(f"all.{name}" for name in PACKAGES))
        logs = b"".join(log.read_bytes() for log in Path("home/logs").glob("*/*"))
    executed = {int.from_bytes(found, "little") for found in re.findall(b"####(...)\0", logs, re.DOTALL)}
    sys.stdout.buffer.write(bitmap(executed, sizes))


if __name__ == "__main__":
    main()
