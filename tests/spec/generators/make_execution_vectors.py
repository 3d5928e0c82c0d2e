#!/usr/bin/env python3
"""Creates the test vectors for executions (SPEC §7, §11) without executing anything. Each vector is a list of calls,
with the results that the text demands. The vectors are committed.
"""

import re
import sys
from contextlib import contextmanager
from pathlib import Path
from struct import pack

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "reader"))

import curve
from encoding import encode
from hashes import blake3, derive

HERE = Path(__file__).resolve().parents[2]
ROWS = re.findall(r"^\| (\d+) \| `(\w+)` \| (.*?) \|", (HERE.parent / "SPEC.md").read_text(), re.MULTILINE)
# SPEC §11.1: for each function, its number and whether each parameter has 64 bits.
FUNCTIONS = {name: (int(n), [p.endswith("*") for p in parameters.split(", ") if p]) for n, name, parameters in ROWS}
assert len(FUNCTIONS) == 46

TREE = (HERE / "vectors/nar/ok_directory.nar").read_bytes()  # a file `a`, and a directory `b` with a symlink `c`
ATTESTER = curve.public(bytes([1]) * 32)
START = 1_000_000_000 * 10**9
CLOCK = START + 10**9
DIRECTORY, FILE, SYMLINK = 3, 4, 7
ALL_RIGHTS = 0x3FFFFFFF
I32, I64 = b"\x7f", b"\x7e"
EBADF, EEXIST, EFAULT, EINVAL, EISDIR, ELOOP = 8, 20, 21, 28, 31, 32
ENAMETOOLONG, ENOENT, ENOTDIR, ENOTEMPTY, ENOTSOCK, EPERM = 37, 44, 54, 55, 57, 63
EROFS, ESPIPE, EXDEV, ENOTCAPABLE = 69, 70, 75, 76


def leb(n):
    return bytes([n]) if n < 0x80 else bytes([n & 0x7F | 0x80]) + leb(n >> 7)


def signed_leb(n):
    return bytes([n & 0x7F]) if -64 <= n < 64 else bytes([n & 0x7F | 0x80]) + signed_leb(n >> 7)


def vector(items):
    return leb(len(items)) + b"".join(items)


def name(text):
    return leb(len(text)) + text.encode()


def section(number, items):
    content = vector(items)
    return bytes([number]) + leb(len(content)) + content


def constant(value, wide):
    bits = 64 if wide else 32
    value = value % (1 << bits)
    return (b"\x42" if wide else b"\x41") + signed_leb(value - (1 << bits) if value >> bits - 1 else value)


class Program:
    """A module that makes a list of calls, and the transcript of its execution."""

    def __init__(self, steps=((None, None),)):
        """`steps` contains the `stdout` and the `cwd` of each step."""
        self.steps, self.calls, self.memory = steps, [], bytearray(16)

    def put(self, data):
        """Returns the address of `data` in the memory of the module."""
        self.memory += bytes(-len(self.memory) % 8) + data
        return len(self.memory) - len(data)

    def call(self, function, *arguments, errno=0, regions=()):
        """Adds a call. `errno` and `regions` are those of all steps, or one for each step in a dictionary."""
        self.calls.append((function, arguments, errno, regions))

    def path(self, function, before, path, *after, **result):
        """Adds a call with a path. `before` and `after` are the other arguments."""
        data = path.encode() if isinstance(path, str) else path
        regions = result.pop("regions", ())
        self.call(function, *before, self.put(data), len(data), *after, regions=[data, *regions], **result)

    def module(self):
        imports = sorted({call[0] for call in self.calls})
        types, entries, body = [b"\x60\0\0"], [], b"\0"
        for number, function in enumerate(imports, 1):
            parameters = [I64 if wide else I32 for wide in FUNCTIONS[function][1]]
            types.append(b"\x60" + vector(parameters) + vector([I32]))
            entries.append(name("wasi_snapshot_preview1") + name(function) + b"\0" + leb(number))
        for function, arguments, *_ in self.calls:
            wide = FUNCTIONS[function][1]
            assert len(wide) == len(arguments), function
            body += b"".join(map(constant, arguments, wide)) + b"\x10" + leb(imports.index(function)) + b"\x1a"
        body += b"\x0b"
        exports = [name("memory") + b"\x02\0", name("_start") + b"\0" + leb(len(imports))]
        return b"\0asm\1\0\0\0" + b"".join([
            section(1, types),
            section(2, entries),
            section(3, [b"\0"]),
            section(5, [b"\0\x01"]),
            section(7, exports),
            section(10, [leb(len(body)) + body]),
            section(11, [b"\0\x41\0\x0b" + leb(len(self.memory)) + bytes(self.memory)]),
        ])

    def write(self, condition, abi="wasi-p1/1"):
        module = self.module()
        inputs = [["program", blake3(archive(module)), True], ["tree", blake3(TREE), True]]
        steps = [["/in/program", ["program"], None, stdout, cwd] for stdout, cwd in self.steps]
        action = encode([abi, steps, [], "{}", inputs, ["out"], []])
        action_id = derive("action", action)
        calls = [line for step in range(len(self.steps)) for line in self.transcript(step, action_id)]
        transcript = derive("transcript", action_id + b"".join(data for _, data in calls))
        proof = derive("witness", transcript + ATTESTER + action_id)
        directory = HERE / "vectors/execution"
        directory.mkdir(exist_ok=True)
        (directory / f"{condition}.wasm").write_bytes(module)
        (directory / f"{condition}.action").write_bytes(action)
        (directory / f"{condition}.calls").write_text("".join(f"{data.hex()} {what}\n" for what, data in calls))
        (directory / f"{condition}.expect").write_text(f"ok\n{transcript.hex()}\n{proof.hex()}\n")

    def transcript(self, step, action_id):
        """Yields the description and the bytes of the beginning of a step, and of each call."""
        yield f"step {step}", b"\xff" + pack("<I", step)
        for function, arguments, errno, regions in self.calls:
            number, wide = FUNCTIONS[function]
            errno = errno[step] if isinstance(errno, dict) else errno
            regions = regions[step] if isinstance(regions, dict) else regions
            regions = regions(action_id) if callable(regions) else regions
            data = bytes([number])
            data += b"".join(pack("<Q", n % (1 << (64 if w else 32))) for n, w in zip(arguments, wide))
            data += pack("<H", errno)
            data += b"".join(pack("<Q", len(region)) + region for region in ([] if errno else regions))
            yield function, data + b"\xff" * 8


def archive(content):
    tokens = (b"nix-archive-1", b"(", b"type", b"regular", b"contents", content, b")")
    return b"".join(pack("<Q", len(token)) + token + bytes(-len(token) % 8) for token in tokens)


def status(inode, kind, size=0, links=1, times=(START,) * 3):
    return pack("<QQB7xQQQQQ", 1, inode, kind, links, size, *times)


def descriptor(kind, flags, rights, inheriting):
    return pack("<BxH4xQQ", kind, flags, rights, inheriting)


def number(n):
    return pack("<I", n)


DOCUMENT = b'{"inputs":{"program":"/in/program","tree":"/in/tree"},"outputs":{"out":"/out"}}'


def beginning():
    """All nodes and descriptors at the beginning of a step (SPEC §7.2)."""
    program = Program()
    result = program.put(bytes(64))
    nodes = {
        ".": (1, DIRECTORY),
        "in": (2, DIRECTORY),
        "in/tree": (4, DIRECTORY),
        "in/tree/a": (5, FILE, 1),
        "in/tree/b": (6, DIRECTORY),
        "in/tree/b/c": (7, SYMLINK, 4),
        "in/tree/b/..": (4, DIRECTORY),
        "build": (8, DIRECTORY),
        "tmp": (9, DIRECTORY),
        "out": (10, DIRECTORY),
    }
    for path, node in nodes.items():
        program.path("path_filestat_get", (3, 0), path, result, regions=[status(*node)])
    program.path("path_filestat_get", (3, 1), "in/tree/b/c", result, regions=[status(5, FILE, 1)])
    program.call("fd_filestat_get", 0, result, regions=[status(11, FILE, len(DOCUMENT), 0)])
    program.call("fd_filestat_get", 1, result, regions=[status(0, 0)])
    log = descriptor(0, 1, 0x8200040, 0)
    starts = [descriptor(FILE, 0, ALL_RIGHTS & ~0x40, ALL_RIGHTS), log, log, descriptor(3, 0, ALL_RIGHTS, ALL_RIGHTS)]
    for fd, start in enumerate(starts):
        program.call("fd_fdstat_get", fd, result, regions=[start])
    program.call("fd_fdstat_get", 4, result, errno=EBADF)
    # The second buffer is not filled, so the third one is not part of the transcript.
    buffers = program.put(pack("<6I", 1024, 40, 2048, 100, 4096, 10))
    regions = [DOCUMENT[:40], DOCUMENT[40:], number(len(DOCUMENT))]
    program.call("fd_read", 0, buffers, 3, result, regions=regions)
    program.write("beginning")


def changes():
    """Inode numbers, links, sizes and times of what a build creates (SPEC §7.2)."""
    program = Program()
    result, time = program.put(bytes(64)), CLOCK + 1000
    data = program.put(b"hello")
    buffer = program.put(pack("<II", data, 5))
    program.call("clock_time_get", 0, 0, result, regions=[pack("<Q", time)])
    program.path("path_create_directory", (3,), "build/d")
    changed = status(8, DIRECTORY, times=(START, time, time))
    program.path("path_filestat_get", (3, 0), "build", result, regions=[changed])
    program.path("path_filestat_get", (3, 0), "build/d", result, regions=[status(12, DIRECTORY, times=(time,) * 3)])
    target = program.put(b"nowhere")
    program.path("path_symlink", (target, 7, 3), "tmp/s", regions=[b"nowhere"])
    program.path("path_filestat_get", (3, 0), "tmp/s", result, regions=[status(13, SYMLINK, 7, times=(time,) * 3)])
    opened = (9, ALL_RIGHTS, ALL_RIGHTS, 0, result)  # creat, trunc
    program.path("path_open", (3, 0), "out/f", *opened, regions=[number(4)])
    program.call("clock_time_get", 1, 0, result, regions=[pack("<Q", 10**9 + 2000)])
    program.call("fd_write", 4, buffer, 1, result, regions=[b"hello", number(5)])
    written = (time, time + 1000, time + 1000)
    program.call("fd_filestat_get", 4, result, regions=[status(14, FILE, 5, times=written)])
    program.call("clock_time_get", 3, 0, result, regions=[pack("<Q", 10**9 + 3000)])
    program.path("path_unlink_file", (3,), "out/f")
    removed = (time, time + 1000, time + 2000)
    program.call("fd_filestat_get", 4, result, regions=[status(14, FILE, 5, 0, removed)])
    program.call("fd_close", 4)
    program.write("changes")


def errors():
    """The first of several errors (SPEC §7.6, §7.7)."""
    program = Program()
    result = program.put(bytes(64))
    buffer = program.put(pack("<II", result, 8))
    lookups = {
        "": ENOENT,
        "/in": ENOTCAPABLE,
        "..": ENOTCAPABLE,
        "in/tree/a/": ENOTDIR,
        "in/tree/a/x": ENOTDIR,
        "in/tree/x": ENOENT,
        "in\0": EINVAL,
        "x" * 256: ENAMETOOLONG,
        "x" * 4097: ENAMETOOLONG,
    }
    for path, errno in lookups.items():
        program.path("path_filestat_get", (3, 0), path, result, errno=errno)
    program.path("path_filestat_get", (9, 0), "", result, errno=EBADF)
    program.path("path_filestat_get", (0, 0), "", result, errno=ENOTDIR)
    program.path("path_create_directory", (3,), "x", errno=EROFS)
    program.path("path_create_directory", (3,), "in", errno=EEXIST)
    program.path("path_unlink_file", (3,), "in/tree", errno=EISDIR)
    program.path("path_unlink_file", (3,), "in/tree/a", errno=EROFS)
    program.path("path_remove_directory", (3,), "in/tree/a", errno=ENOTDIR)
    program.path("path_remove_directory", (3,), "build/.", errno=EINVAL)
    program.path("path_symlink", (result, 0, 3), "build/s", errno=ENOENT)
    program.path("path_readlink", (3,), "in/tree/a", result, 8, result, errno=EINVAL)

    def opens(path, flags, rights, errno=0, following=0, **fields):
        program.path("path_open", (3, following), path, flags, rights, 0, 0, result, errno=errno, **fields)

    opens("in/tree", 0, ALL_RIGHTS, EISDIR)
    opens("in/tree", 2, ALL_RIGHTS, regions=[number(4)])
    opens("in/tree/a", 2, 2, ENOTDIR)
    opens("in/tree/a", 0, ALL_RIGHTS, EROFS)
    opens("in/tree/a", 5, 2, EEXIST)
    opens("in/tree/b/c", 0, 2, ELOOP)
    opens("in/tree/b/c", 0, 2, following=1, regions=[number(5)])
    opens("in/tree/x", 1, 2, EROFS)
    opens("build/x/", 1, 2, EISDIR)
    opens("build", 3, 2, EINVAL)
    program.call("fd_seek", 4, 0, 0, result, errno=EISDIR)
    program.call("fd_write", 4, buffer, 1, result, errno=EISDIR)
    program.call("fd_write", 5, buffer, 1, result, errno=EBADF)
    program.call("fd_seek", 5, -1, 0, result, errno=EINVAL)
    program.call("fd_seek", 1, 0, 0, result, errno=ESPIPE)
    program.call("fd_read", 5, 65536, 1, result, errno=EFAULT)
    program.call("fd_read", 5, buffer, 1025, result, errno=EINVAL)
    program.call("proc_raise", 31, errno=EINVAL)
    program.call("proc_raise", 0)
    program.call("sock_shutdown", 0, 0, errno=ENOTSOCK)
    program.call("sock_shutdown", 99, 0, errno=EBADF)
    program.write("errors")


def files():
    """Positions, flags, rights and times of files (SPEC §7.2, §7.7)."""
    program = Program()
    result = program.put(bytes(64))
    hello = program.put(pack("<II", program.put(b"hello"), 5))
    program.path("path_open", (3, 0), "build/f", 1, ALL_RIGHTS, ALL_RIGHTS, 0, result, regions=[number(4)])
    program.call("fd_allocate", 4, 0, 10)
    program.call("fd_write", 4, hello, 1, result, regions=[b"hello", number(5)])
    program.call("fd_tell", 4, result, regions=[pack("<Q", 5)])
    program.call("fd_pwrite", 4, hello, 1, 20, result, regions=[b"hello", number(5)])
    buffers = program.put(pack("<4I", program.put(bytes(16)), 16, program.put(bytes(16)), 16))
    program.call("fd_pread", 4, buffers, 1, 8, result, regions=[bytes(12) + b"hell", number(16)])
    program.call("fd_fdstat_set_flags", 4, 1)
    program.call("fd_write", 4, hello, 1, result, regions=[b"hello", number(5)])
    program.call("fd_seek", 4, -18, 2, result, regions=[pack("<Q", 12)])
    program.call("fd_read", 4, buffers, 2, result, regions=[bytes(8) + b"hellohel", b"lo", number(18)])
    program.call("fd_renumber", 4, 9, errno=EBADF)
    program.call("fd_renumber", 4, 0)
    program.call("fd_tell", 4, result, errno=EBADF)
    program.call("fd_fdstat_set_rights", 0, 2, 2)
    program.call("fd_fdstat_set_rights", 0, 66, 2, errno=ENOTCAPABLE)
    program.call("fd_write", 0, hello, 1, result, errno=EBADF)
    program.path("path_filestat_set_times", (3, 0), "build/f", 5, 7, 5)
    changed = status(12, FILE, 30, times=(5, 7, CLOCK))
    program.call("fd_filestat_get", 0, result, regions=[changed])
    program.path("path_filestat_set_times", (3, 0), "in/tree/a", 5, 7, 5, errno=EROFS)
    program.write("files")


def names():
    """Links and renamed files (SPEC §7.7)."""
    program = Program()
    result = program.put(bytes(64))

    def both(function, old, new, errno=0):
        flags = (0,) if function == "path_link" else ()
        old_path, new_path = program.put(old), program.put(new)
        arguments = (3, *flags, old_path, len(old), 3, new_path, len(new))
        program.call(function, *arguments, errno=errno, regions=[old, new])

    program.path("path_open", (3, 0), "build/f", 1, ALL_RIGHTS, ALL_RIGHTS, 0, result, regions=[number(4)])
    program.path("path_create_directory", (3,), "build/d")
    both("path_link", b"build/f", b"build/d/g")
    both("path_link", b"build/f", b"build/d/g", EEXIST)
    both("path_link", b"build/d", b"build/e", EPERM)
    both("path_link", b"in/tree/a", b"build/a", EXDEV)
    both("path_link", b"build/f", b"in/f", EROFS)
    both("path_rename", b"build/f", b"build/d/g")  # has no effect, because both names lead to one node
    program.path("path_filestat_get", (3, 0), "build/f", result, regions=[status(12, FILE, 0, 2, (CLOCK,) * 3)])
    both("path_rename", b"build/d", b"build/d/e", EINVAL)
    both("path_rename", b"build/d", b"build/f", ENOTDIR)
    both("path_rename", b"build/f", b"build/d", EISDIR)
    both("path_rename", b"build/f", b"build/x/", ENOTDIR)
    both("path_rename", b"build/x", b"build/y", ENOENT)
    both("path_rename", b"in/tree/a", b"build/a", EROFS)
    program.path("path_remove_directory", (3,), "build/d", errno=ENOTEMPTY)
    both("path_rename", b"build/d", b"tmp/d")
    changed = status(9, DIRECTORY, times=(START, CLOCK, CLOCK))
    program.path("path_filestat_get", (3, 0), "tmp/d/..", result, regions=[changed])
    program.write("names")


def waiting():
    """Subscriptions (SPEC §7.7, `poll_oneoff`)."""
    program = Program()
    result, events = program.put(bytes(8)), program.put(bytes(256))

    def clock(user, clock_id, timeout, flags=0):
        return pack("<QB7xI4xQQH6x", user, 0, clock_id, timeout, 0, flags)

    def descriptor_event(user, kind, fd):
        return pack("<QB7xI28x", user, kind, fd)

    def event(user, kind, errno=0, size=0):
        return pack("<QHB5xQH6x", user, errno, kind, size, 0)

    def poll(subscriptions, *expected):
        start = program.put(b"".join(subscriptions))
        regions = [*expected, number(len(expected))]
        program.call("poll_oneoff", start, events, len(subscriptions), result, regions=regions)

    poll([clock(1, 1, 9000), clock(2, 0, 5000)], event(2, 0))
    program.call("clock_time_get", 0, 0, result, regions=[pack("<Q", CLOCK + 6000)])
    poll([clock(1, 0, CLOCK, 1), clock(2, 0, 10**9)], event(1, 0))
    program.call("clock_time_get", 0, 0, result, regions=[pack("<Q", CLOCK + 7000)])
    ready = [event(4, 1, size=len(DOCUMENT)), event(5, 2, size=65536), event(6, 2, EBADF), event(7, 0, EINVAL)]
    waits = [descriptor_event(4, 1, 0), descriptor_event(5, 2, 1), descriptor_event(6, 2, 9), clock(7, 4, 0)]
    poll([clock(3, 0, 1), *waits], *ready)
    program.call("poll_oneoff", events, events, 0, result, errno=EINVAL)
    program.write("waiting")


def entry(cookie, inode, kind, file_name):
    return pack("<QQIB3x", cookie, inode, len(file_name), kind) + file_name


def directories():
    """The entries of directories (SPEC §7.7)."""
    program = Program()
    result, entries = program.put(bytes(8)), program.put(bytes(512))
    root = [(1, b"."), (1, b".."), (8, b"build"), (2, b"in"), (10, b"out"), (9, b"tmp")]
    listing = b"".join(entry(n, inode, DIRECTORY, name) for n, (inode, name) in enumerate(root, 1))
    program.call("fd_readdir", 3, entries, 512, 0, result, regions=[listing, number(len(listing))])
    program.call("fd_readdir", 3, entries, 30, 0, result, regions=[listing[:30], number(30)])
    rest = listing[-27:]
    program.call("fd_readdir", 3, entries, 512, 5, result, regions=[rest, number(27)])
    program.path("path_open", (3, 0), "in/tree/b", 2, 1 << 14, 0, 0, result, regions=[number(4)])
    # In an input, `..` has the inode of the directory itself.
    inner = entry(1, 6, DIRECTORY, b".") + entry(2, 6, DIRECTORY, b"..") + entry(3, 7, SYMLINK, b"c")
    program.call("fd_readdir", 4, entries, 512, 0, result, regions=[inner, number(len(inner))])
    program.write("directories")


def clocks():
    """Clocks and random bytes, which are shared by all steps (SPEC §7.3)."""
    program = Program(steps=((None, None), (None, None)))
    result = program.put(bytes(64))

    def in_both(first, second):
        return {0: [pack("<Q", first)], 1: [pack("<Q", second)]}

    program.call("clock_res_get", 2, result, regions=[pack("<Q", 1000)])
    program.call("clock_time_get", 0, 0, result, regions=in_both(CLOCK + 1000, CLOCK + 4000))
    program.call("clock_time_get", 4, 0, result, errno=EINVAL)
    program.call("clock_time_get", 2, 0, result, regions=in_both(10**9 + 3000, 10**9 + 6000))
    random = {
        0: lambda action: [derive("random", action, 40)],
        1: lambda action: [derive("random", action, 80)[40:]],
    }
    program.call("random_get", result, 40, regions=random)
    program.write("clocks")


def working_directory():
    """The environment and the preopened directories with different values of `cwd` (SPEC §7.2.2)."""
    program = Program(steps=((None, None), (None, "/"), (None, "/build")))
    result, strings = program.put(bytes(8)), program.put(bytes(64))
    variable = b"PWD=/build\0"
    none = [number(0), number(0)]
    sizes = {0: none, 1: none, 2: [number(1), number(len(variable))]}
    program.call("environ_sizes_get", result, result + 4, regions=sizes)
    environment = {0: [], 1: [], 2: [number(strings), variable]}
    program.call("environ_get", result, strings, regions=environment)
    directories = {0: ["/"], 1: ["/"], 2: ["/build", "/in", "/out", "/tmp", "."]}
    for n in range(6):
        names = {step: paths[n].encode() if n < len(paths) else None for step, paths in directories.items()}
        errno = {step: EBADF if name is None else 0 for step, name in names.items()}
        regions = {step: [number(0), number(len(name or b""))] for step, name in names.items()}
        program.call("fd_prestat_get", 3 + n, result, errno=errno, regions=regions)
    program.call("fd_prestat_dir_name", 3, strings, 6, regions={0: [b"/"], 1: [b"/"], 2: [b"/build"]})
    program.write("working_directory")


def null():
    """`/dev/null` stays empty, and exists only in the second abi (SPEC §7.2)."""
    program = Program()
    program.path("path_filestat_get", (3, 0), "dev", program.put(bytes(64)), errno=ENOENT)
    program.write("no_null")

    program = Program()
    result = program.put(bytes(64))
    buffer = program.put(pack("<II", program.put(b"hello"), 5))
    program.path("path_filestat_get", (3, 0), "dev", result, regions=[status(11, DIRECTORY)])
    program.path("path_open", (3, 0), "dev/null", 9, ALL_RIGHTS, ALL_RIGHTS, 0, result, regions=[number(4)])
    program.call("fd_write", 4, buffer, 1, result, regions=[b"hello", number(5)])
    program.call("fd_tell", 4, result, regions=[pack("<Q", 5)])
    program.call("fd_filestat_set_size", 4, 1 << 50)
    program.call("fd_pread", 4, buffer, 1, 0, result, regions=[b"", number(0)])
    program.call("fd_filestat_get", 4, result, regions=[status(12, 2)])
    program.path("path_unlink_file", (3,), "dev/null", errno=EROFS)
    program.path("path_create_directory", (3,), "dev/d", errno=EROFS)
    program.path("path_link", (3, 0), "dev/null", 3, program.put(b"out/n"), 5, errno=EXDEV)
    program.write("null", "wasi-p1/2")


class Family(Program):
    """A module that runs itself as a child, and as a plugin. `calls` is only the expected transcript."""

    def module(self):
        def call(function, *arguments):
            return b"".join(a if isinstance(a, bytes) else constant(a, False) for a in arguments) + b"\x10" + leb(list(imports).index(function))

        def case(value, body):
            return load(0) + constant(value, False) + b"\x46\x04\x40" + body + b"\x0b"

        def load(address):
            return constant(address, False) + b"\x28\2\0"

        def show(value):
            return call("fd_close", value + constant(100, False) + b"\x6a") + drop

        drop, wrap, path = b"\x1a", b"\xa7", self.put(b"/in/program\0x\0")
        imports = {
            "args_sizes_get": ([I32] * 2, [I32]), "fd_close": ([I32], [I32]), "proc_exit": ([I32], []),
            "process_run": ([I32] * 7, [I32]), "plugin_load": ([I32] * 2, [I32]),
            "plugin_call": ([I32, I64], [I64]), "plugin_read": ([I32] * 4, []),
        }
        start = b"".join([
            call("args_sizes_get", 0, 4) + drop,
            case(2, call("fd_close", 3) + drop + call("proc_exit", 7)),  # only the child has two arguments
            call("fd_close", 0) + b"\x0d\0",  # only the plugin finds descriptor 0 closed, and returns
            show(call("process_run", path, 14, 0, 0, 1, 1, 2)),
            call("fd_close", 3) + drop,
            show(call("plugin_load", path, 11)),
            show(call("plugin_call", 1, constant(42, True)) + wrap),
            show(load(8)),
            call("plugin_read", 1, 8, 8, 4) + show(load(8)),
        ])
        store_argument = constant(8, False) + b"\x20\0\x37\3\0" + constant(5, True)
        types = [*imports.values(), ([], []), ([I64], [I64])]
        modules = ["wasi_snapshot_preview1" if function in FUNCTIONS else "assize" for function in imports]
        return b"\0asm\1\0\0\0" + b"".join([
            section(1, [b"\x60" + vector(parameters) + vector(results) for parameters, results in types]),
            section(2, [name(modules[n]) + name(function) + b"\0" + leb(n) for n, function in enumerate(imports)]),
            section(3, [b"\7", b"\x08"]),
            section(5, [b"\0\x01"]),
            section(7, [name("memory") + b"\x02\0", name("_start") + b"\0\7", name("_call") + b"\0\x08"]),
            section(10, [leb(len(body) + 2) + b"\0" + body + b"\x0b" for body in (start, store_argument)]),
            section(11, [b"\0\x41\0\x0b" + leb(len(self.memory)) + bytes(self.memory)]),
        ])


def family():
    """A child has its own descriptors, and a plugin has its own memory (SPEC §7.8)."""
    program = Family()
    own_arguments = [number(1), number(len(b"program\0"))]
    program.call("args_sizes_get", 0, 4, regions=own_arguments)
    program.call("fd_close", 0)
    program.call("args_sizes_get", 0, 4, regions=[number(2), number(14)])
    program.call("fd_close", 3)
    program.call("proc_exit", 7)
    program.call("fd_close", 100 + 7, errno=EBADF)
    program.call("fd_close", 3)
    program.call("args_sizes_get", 0, 4, regions=own_arguments)
    program.call("fd_close", 0, errno=EBADF)
    for shown in (1, 5, 0, 42):
        program.call("fd_close", 100 + shown, errno=EBADF)
    program.write("family")


class Shell(Program):
    """A module that runs itself with `process_spawn`. The number of its arguments selects one of `roles`."""

    IMPORTS = {
        **{function: ([I64 if it else I32 for it in wide], [I32] * (function != "proc_exit")) for function, (_, wide) in FUNCTIONS.items()},
        "sched_yield": ([], [I32]), "process_spawn": ([I32] * 6, [I32]), "pipe_open": ([I64], [I64]),
    }

    def __init__(self):
        super().__init__()
        self.code = bytearray()
        self.roles = [self.code]
        super().call("args_sizes_get", 0, 4, regions=[number(1), number(8)])

    def encoded(self, function, *arguments):
        wide = [it == I64 for it in self.IMPORTS[function][0]]
        return b"".join(map(constant, arguments, wide)) + b"\x10" + leb(list(self.IMPORTS).index(function))

    def unrecorded(self, function, *arguments):
        self.code += self.encoded(function, *arguments) + b"\x1a" * len(self.IMPORTS[function][1])

    def call(self, function, *arguments, **result):
        self.unrecorded(function, *arguments)
        super().call(function, *arguments, **result)

    @contextmanager
    def child(self, result, pairs=(), directory=b"/"):
        """Adds the calls of the block to a child. Its parent then closes the descriptor 1000 + `result`."""
        outer, self.code = self.code, bytearray()
        self.roles.append(self.code)
        count = len(self.roles)
        strings = b"/in/program\0" + directory + b"\0" + b"\xff\0" * count
        table = self.put(b"".join(pack("<II", *pair) for pair in pairs))
        outer += self.encoded("process_spawn", self.put(strings), len(strings), 0, 0, table, len(pairs))
        outer += constant(1000, False) + b"\x6a" + self.encoded("fd_close") + b"\x1a"
        super().call("args_sizes_get", 0, 4, regions=[number(count), number(2 * count)])
        yield
        self.code = outer
        super().call("fd_close", 1000 + result, errno=EBADF)

    def module(self):
        body = b"\0" + self.encoded("args_sizes_get", 0, 4) + b"\x1a"
        for count, code in enumerate(self.roles, 1):
            body += b"\x41\0\x28\2\0" + constant(count, False) + b"\x46\x04\x40" + code + b"\x0b"
        modules = ["wasi_snapshot_preview1" if function in FUNCTIONS else "assize" for function in self.IMPORTS]
        return b"\0asm\1\0\0\0" + b"".join([
            section(1, [b"\x60" + vector(parameters) + vector(results) for parameters, results in [*self.IMPORTS.values(), ([], [])]]),
            section(2, [name(modules[n]) + name(function) + b"\0" + leb(n) for n, function in enumerate(self.IMPORTS)]),
            section(3, [leb(len(modules))]),
            section(4, [b"\x70\0\1"]),
            section(5, [b"\0\x01"]),
            section(7, [name("memory") + b"\x02\0", name("_start") + b"\0" + leb(len(modules))]),
            section(10, [leb(len(body) + 1) + body + b"\x0b"]),
            section(11, [b"\0\x41\0\x0b" + leb(len(self.memory)) + bytes(self.memory)]),
        ])


def spawning():
    """Statuses, shared positions and working directories (SPEC §7.11)."""
    program = Shell()
    result = program.put(bytes(64))
    with program.child(7 << 8):
        program.call("proc_exit", 256 + 7)
    with program.child(15):
        program.unrecorded("proc_raise", 15)
    # `unreachable`, a load outside the memory, a division by zero, and a call of a null reference.
    for trap in (b"\0", b"\x41\x7f\x28\2\0\x1a", b"\x41\1\x41\0\x6d\x1a", b"\x41\0\x11\x30\0"):
        with program.child(0), program.child(6):
            program.code += trap
    with program.child(0, [(3, 0), (1023, 0)], b"/in/tree/b"):
        program.call("fd_close", 0, errno=EBADF)
        program.call("fd_seek", 3, 5, 0, result, regions=[pack("<Q", 5)])
        program.call("fd_tell", 1023, result, regions=[pack("<Q", 5)])
        for path, inode in ((".", 6), ("..", 4), ("in", 2), ("in/..", 1)):
            program.path("path_filestat_get", (4, 0), path, result, regions=[status(inode, DIRECTORY)])
    program.call("fd_tell", 0, result, regions=[pack("<Q", 5)])
    program.write("spawning")


def descriptors():
    """Flags of copies, empty writes, and buffers that leave the memory (SPEC §7.7, §7.11)."""
    program = Shell()
    result = program.put(bytes(64))
    hello = program.put(pack("<II", program.put(b"hello"), 5))
    empty = program.put(pack("<II", result, 0))
    appending = [descriptor(FILE, 1, ALL_RIGHTS, ALL_RIGHTS)]
    program.path("path_open", (3, 0), "build/f", 1, ALL_RIGHTS, ALL_RIGHTS, 1, result, regions=[number(4)])
    program.call("fd_pwrite", 4, hello, 1, 0, result, regions=[b"hello", number(5)])
    program.call("fd_renumber", 4, 4)
    program.call("fd_renumber", 9, 9, errno=EBADF)
    # The file would fit into the part of the buffer that is inside the memory. That part stays zero.
    program.call("fd_read", 4, program.put(pack("<II", 65528, 9)), 1, result, errno=EFAULT)
    program.call("fd_write", 1, program.put(pack("<II", 65528, 8)), 1, result, regions=[bytes(8), number(8)])
    program.call("fd_tell", 4, result, regions=[pack("<Q", 0)])
    program.call("clock_time_get", 0, 0, result, regions=[pack("<Q", CLOCK + 1000)])
    program.call("fd_write", 4, empty, 1, result, regions=[b"", number(0)])
    program.call("fd_tell", 4, result, regions=[pack("<Q", 5)])
    program.call("fd_pwrite", 4, empty, 1, 1 << 63, result, regions=[b"", number(0)])
    program.call("fd_filestat_get", 4, result, regions=[status(12, FILE, 5, times=(CLOCK,) * 3)])
    with program.child(0, [(0, 4), (1, 4)]):
        program.call("fd_fdstat_set_flags", 0, 0)
        program.call("fd_fdstat_set_rights", 0, 2, 2)
        program.call("fd_fdstat_get", 1, result, regions=appending)
    program.call("fd_fdstat_get", 4, result, regions=appending)
    program.write("descriptors")


def pipes():
    """A full pipe stops its writer, and a filter passes the cut on (SPEC §7.12)."""
    program = Shell()
    result = program.put(bytes(64))
    rest = program.put(pack("<II", program.put(b"abc"), 3)), 1, result
    three = [b"abc", number(3)]
    for capacity in (6, 100, 1):
        program.unrecorded("pipe_open", capacity)
    program.call("fd_fdstat_get", 4, result, regions=[descriptor(0, 0, 0x8200002, 0)])
    program.call("fd_filestat_get", 5, result, regions=[status(12, 0)])
    program.call("fd_tell", 4, result, errno=ESPIPE)
    program.call("fd_write", 4, *rest, errno=EBADF)
    program.call("fd_read", 5, *rest, errno=EBADF)
    with program.child(13, [(1, 5)]):
        program.call("fd_write", 1, *rest, regions=three)
        program.call("fd_write", 1, *rest, regions=three)
        program.unrecorded("fd_write", 1, *rest)
    program.call("fd_read", 4, *rest, regions=three)
    with program.child(13, [(0, 4), (1, 7)]):
        program.call("fd_read", 0, *rest, regions=three)
        program.call("fd_write", 1, *rest, regions=three)
        program.unrecorded("fd_read", 0, *rest)
    program.call("fd_write", 7, *rest, errno=64)
    program.call("fd_write", 9, *rest, regions=three)
    program.call("fd_read", 8, *rest, regions=three)
    program.call("fd_read", 8, *rest, regions=[b"", number(0)])
    program.write("pipes")


class Requesting(Shell):
    IMPORTS = {**Shell.IMPORTS, "requests_enable": ([], [])}

    def request(self, kind, argument, result):
        """Shows the result by closing the descriptor 1000 + `result`."""
        self.code += self.encoded("fd_advise", 0x7FFFFFFF, kind, argument, 0)
        self.code += constant(1000, False) + b"\x6a" + self.encoded("fd_close") + b"\x1a"
        Program.call(self, "fd_close", 1000 + result, errno=EBADF)


def requests():
    """Children and pipes without further imports (SPEC §7.13)."""
    program = Requesting()
    result = program.put(bytes(64))
    program.call("fd_advise", 0x7FFFFFFF, 64, 0, 0, errno=EBADF)
    program.unrecorded("requests_enable")
    with program.child(0):
        program.request(64, 0, 65536)
    program.call("fd_advise", 0x7FFFFFFF, 70, 0, 0, errno=EBADF)
    program.request(69, 0, 0)
    program.request(66, 100, 4 | 5 << 16)
    program.request(67, 5, 6)
    program.request(67, 9, -1)
    program.request(68, 3, 0)
    program.call("fd_close", 5)
    program.request(68, 4, 3)
    program.call("fd_write", 6, program.put(pack("<II", program.put(b"abc"), 3)), 1, result, regions=[b"abc", number(3)])
    program.call("fd_close", 6)
    program.request(68, 4, 5)
    # The child repeats the calls of the first one.
    strings = b"/in/program\0/\0a\0b\0"
    Program.call(program, "args_sizes_get", 0, 4, regions=[number(2), number(4)])
    Program.call(program, "fd_close", 1000 + 65536, errno=EBADF)
    program.request(65, program.put(pack("<6I", program.put(strings), len(strings), 0, 0, 0, 0)), 0)
    program.write("requests")


for make in (requests, spawning, descriptors, pipes, family, beginning, changes, errors, files, names, waiting, directories, clocks, working_directory, null):
    make()
