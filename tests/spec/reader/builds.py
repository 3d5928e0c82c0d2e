"""Derivations, actions and archives (SPEC §5, §6, §8)."""

import json
import re
from ipaddress import AddressValueError, IPv6Address
from struct import unpack_from

from documents import document_fields
from encoding import Rejected, array, ascending, boolean, decode, name, need, pattern, raw, text, uint
from misreadings import limit, misread

DIGESTS = {"sha256": 32, "sha512": 64, "blake3": 32, "h1": 32}


def derivation(data):
    value = decode(data, limit("length of derivations", 4 << 20))
    need(isinstance(value, list) and value, "no derivation")
    if value[0] == "fetch/1":
        abi, package, locations, *file = array(value, 6)
        for location in array(locations, 1, len(data)):
            need(len(text(location).encode()) <= limit("length of locations", 4096), "a long location")
        fetch(file)
    else:
        abi, package, *build_fields, limits = array(value, 9)
        for maximum in array(limits, 3):
            need(maximum is None or misread("types of limits") or uint(maximum) is not None, "a limit")
        build(abi, *build_fields, derivation_input)
    name(package)


def graph(data):
    """Checks a graph file (SPEC §23.1)."""
    need(data.startswith(b"assize graph 1\n") and len(data) <= 128 << 20, "no graph file")
    at = 15
    while at < len(data):
        end = at + 4 + int.from_bytes(data[at : at + 4], "little")
        need(end <= len(data), "an incomplete derivation")
        derivation(data[at + 4 : end])
        at = end


def action(data):
    action_value(decode(data, limit("length of actions", 4 << 20)))


def action_value(value):
    """Checks a decoded action, and returns the number of its inputs."""
    need(isinstance(value, list) and value, "no action")
    if value[0] == "fetch/1":
        fetch(array(value, 4)[1:])
        return 0
    inputs = array(array(value, 7)[4], 0, 4 << 20)
    two_parts = value[0] == "wasi-p1/1" and all(len(array(entry, 2, 3)) == 2 for entry in inputs)
    build(*value, (lambda fields: raw(fields[0], 32)) if two_parts else action_input)
    return len(value[4])


def fetch(file):
    algorithm, digest, executable = file
    need(text(algorithm) in DIGESTS, "an unknown hash")
    raw(digest, DIGESTS[algorithm])
    boolean(executable)


def action_input(fields):
    nar, source = array(fields, 2)
    raw(nar, 32)
    boolean(source)


def derivation_input(fields):
    [value] = array(fields, 1)
    raw(array(value, 1, 2)[0], 32)
    if len(value) == 2:
        name(value[1])


def build(abi, steps, env, stdin, inputs, outputs, executable, check_input):
    need(abi in ("wasi-p1/1", "wasi-p1/2"), "another abi")
    for variable, value in (array(pair, 2) for pair in array(env, 0, 4 << 20)):
        need(text(variable) and not set(variable) & set("=\0") and "\0" not in text(value), "a variable")
    ascending([pair[0] for pair in env])
    document_fields(text(stdin))
    for entry in array(inputs, 0, limit("number of inputs", 16384)):
        name(array(entry, 2, 3)[0])
        check_input(entry[1:])
    ascending([entry[0] for entry in inputs])
    ascending([name(output) for output in array(outputs, 1, limit("outputs of derivations", 1024))])
    ascending([pattern(element) for element in array(executable, 0, 4 << 20)])
    names = {entry[0] for entry in inputs}
    for fields in array(steps, 1, limit("number of steps", 4096)):
        run, args, *streams, cwd = array(fields, 5)
        streams = [None if (abi, path) == ("wasi-p1/2", "/dev/null") else path for path in streams]
        step(run, args, *streams, cwd, names, set(outputs))


def step(run, args, stdin, stdout, cwd, inputs, outputs):
    need(readable(guest_path(run), inputs, outputs), "the module")
    need(stdin is None or readable(guest_path(stdin), inputs, outputs), "the stdin")
    need(stdout is None or writable(guest_path(stdout), outputs), "the stdout")
    if cwd is not None and not misread("cwd of any form"):
        guest_path(cwd)
    need(all("\0" not in text(arg) for arg in array(args, 0, 4 << 20)), "an argument with a NUL")


def wrapper(data):
    """Checks a wrapper (SPEC §7.9)."""
    need(len(data) <= 64 << 10, "a long wrapper")
    objects = []
    try:
        fields = json.loads(data, object_pairs_hook=lambda pairs: objects.append(pairs) or dict(pairs))
    except ValueError:
        raise Rejected("no JSON") from None
    need(len(fields) == len(objects[-1]), "a repeated field")
    need({"module"} <= set(fields) <= {"module", "args", "env", "mounts"}, "other fields")
    env, mounts = fields.get("env", {}), fields.get("mounts", {})
    need(isinstance(env, dict) and isinstance(mounts, dict) and len(mounts) <= 64, "the variables or the mounts")
    need(all("\0" not in text(it) for it in [*array(fields.get("args", []), 0, len(data)), *env.values()]), "a NUL")
    need(all(variable and not set(variable) & set("=\0") for variable in env), "a variable")
    for path in [fields["module"], *mounts.values()]:
        need(guest_path("/" + text(path)) != "/", "an empty path")
    for top in (guest_path(path).split("/")[1] for path in mounts):
        need(top not in ("", "build", "dev", "in", "out", "tmp") and not top.startswith("out-"), "a reserved path")


def guest_path(path):
    need(1 <= len(text(path).encode()) <= limit("length of paths", 4096) and path[0] == "/", "no path")
    for component in path[1:].split("/") if path != "/" else []:
        need(component not in ("", ".", "..") and "\0" not in component, "a component")
        need(len(component.encode()) <= limit("length of components", 255), "a long component")
    return path


def readable(path, inputs, outputs):
    parts = path.split("/")
    return (parts[1] == "in" and len(parts) > 2 and parts[2] in inputs) or writable(path, outputs)


def writable(path, outputs):
    directories = {"build", "tmp"} | {output_directory(output) for output in outputs}
    if misread("/out-out") and "out" in outputs:
        directories.add("out-out")
    parts = path.split("/")
    return len(parts) > 2 and parts[1] in directories


def output_directory(output):
    return "out" if output == "out" else f"out-{output}"


HOST = r"(?=[^:/?]{1,253}(?:[:/?]|$))LABEL(?:\.LABEL)*".replace("LABEL", r"[A-Za-z0-9_][A-Za-z0-9_-]{0,62}")
URL = re.compile(
    rf"https?://(?:\[([0-9A-Fa-f:.]+)\]|{HOST})(?::([0-9]{{1,5}}))?"
    r"(?:[/?](?:[A-Za-z0-9\-._~/?:@!$&'()*+,;=\[\]]|%[0-9A-Fa-f]{2})*)?"
)
LABELS = r"[A-Za-z0-9-]+(?:\.[A-Za-z0-9-]+)*"
NUMBER = "(?:0|[1-9][0-9]*)"
VERSION = rf"(?=.{{1,256}}$){NUMBER}\.{NUMBER}\.{NUMBER}(?:-{LABELS})?(?:\+{LABELS})?"
NPM_PART = r"[A-Za-z0-9_][A-Za-z0-9_.~-]*"
PACKAGES = re.compile(
    rf"npm:(?=.[^@]{{0,213}}@)(?:@{NPM_PART}/)?{NPM_PART}@{VERSION}"
    r"|pypi:(?=[^@]{1,214}@)[A-Za-z0-9](?:[A-Za-z0-9_.-]*[A-Za-z0-9])?@[0-9][A-Za-z0-9_.+!-]{0,255}"
    r"(?:#[A-Za-z0-9_][A-Za-z0-9_.+!-]{0,254})?"
    r"|debian:[A-Za-z0-9_][A-Za-z0-9_.+~-]{0,254}/[A-Za-z0-9_][A-Za-z0-9_.+~-]{0,254}"
    rf"|go:(?=[^@]{{1,214}}@)(?![^@]*\.\.\.){NPM_PART}(?:/{NPM_PART})*@v{VERSION}"
    r"|nar:[a-z2-7]{51}[aq]\+(0|[1-9][0-9]{0,18})"
    rf"|crate:[A-Za-z][A-Za-z0-9_-]{{0,63}}@{VERSION}"
)


def location(data):
    """Checks a location that someone wrote into a build file (SPEC §5.3)."""
    written = data.decode()
    need(len(data) <= limit("length of locations", 4096), "a long location")
    url = URL.fullmatch(written)
    need(url or PACKAGES.fullmatch(written) or misread("any text is a location"), "no location")
    if url and url[1]:
        try:
            IPv6Address(url[1])
        except AddressValueError:
            raise Rejected("no address") from None
    need(not (url and url[2]) or 1 <= int(url[2]) <= 65535, "no port")


class Archive:
    """A reader for archives (SPEC §8)."""

    def __init__(self, data):
        self.data, self.at = data, 0
        self.expect(b"nix-archive-1")
        self.nodes = 0
        self.node(0)
        need(self.nodes <= 4_194_304 or misread("nodes of an archive"), "too many nodes")
        need(self.at == len(data), "bytes after the archive")

    def token(self):
        need(self.at + 8 <= len(self.data), "the end of the archive")
        length = unpack_from("<Q", self.data, self.at)[0]
        start, end = self.at + 8, self.at + 8 + length
        self.at = end + -length % 8
        need(self.at <= len(self.data), "the end of the archive")
        need(not any(self.data[end : self.at]), "padding that is not zero")
        return self.data[start:end]

    def expect(self, *tokens):
        for token in tokens:
            need(self.token() == token, f"another token than {token}")

    def node(self, depth):
        need(depth <= 64, "a deep node")
        self.nodes += 1
        self.expect(b"(", b"type")
        kind = self.token()
        if kind == b"regular":
            mark = self.token()
            if mark == b"executable":
                self.expect(b"", b"contents")
            need(mark in (b"executable", b"contents"), "another token")
            self.token()
            self.expect(b")")
        elif kind == b"symlink":
            self.expect(b"target")
            target = self.token()
            need(1 <= len(target) <= 4095 and b"\0" not in target, "the target of a symlink")
            self.expect(b")")
        else:
            need(kind == b"directory", "an unknown type")
            self.entries(depth)

    def entries(self, depth):
        last, previous, count = b"", None, 0
        while (token := self.token()) != b")":
            need(token == b"entry", "another token")
            self.expect(b"(", b"name")
            entry = self.token()
            need(1 <= len(entry) <= 255 and not set(entry) & set(b"/\0"), "a name")
            need(entry not in (b".", b"..") and entry > last, "a name out of order")
            self.expect(b"node")
            # Skipping repeated nodes makes the largest vector take seconds instead of minutes.
            if previous and self.data.startswith(previous, self.at):
                self.at += len(previous)
                self.nodes += count
            else:
                start, before = self.at, self.nodes
                self.node(depth + 1)
                previous, count = self.data[start : self.at], self.nodes - before
            self.expect(b")")
            last = entry
