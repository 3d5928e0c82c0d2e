"""Installs a package of a group by its name, from mirrors (SPEC §27). Written from SPEC.md alone.

Usage: python3 tests/spec/reader/install.py LINK NAME DIRECTORY

Unpacks the accepted output as DIRECTORY, which must not exist. Prints its hash, and the path of each program.

Needs only the standard library. Without the program `zstd`, it can use only uncompressed archives.

It keeps nothing between runs, so each run is a new machine that knows only the link. It refuses a link without mirrors.
It asks no questions, so it also refuses an earlier set that needs the user's consent (SPEC §24.7).
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPException
from itertools import count
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import swarm
from builds import Archive
from encoding import Rejected, base32, from_base32, id_text, need
from feeds import Copy, Item, file_name, tail, whole_feed
from groups import DOCUMENT_BYTES_MAX, Version, adopted_id, version
from mirrors import FEED_BYTES_MAX, items
from pages import Reference, matches
from results import Client
from statements import EVIDENCE_LINE

TIMEOUT_SECONDS = 30
HEADS_BYTES_MAX = 16 << 20
PART_BYTES = 24 << 20
SEGMENT_ENTRIES = 256
UNSEGMENTED_ENTRIES_MAX = 1024
WEB_PAGE = re.compile(rb"(\xef\xbb\xbf)?\s*<[ -~\s]{11}")


@contextmanager
def asking(mirror: str) -> Iterator[None]:
    """Names a mirror for its fault, so that the caller can go on with the next one."""
    try:
        yield
    except (Rejected, OSError, HTTPException) as fault:
        print(f"warning: {mirror}: {fault}", file=sys.stderr)


def decompressed(data: bytes, size: int) -> bytes:
    """Returns at most `size` + 1 bytes, because a mirror can send a frame that expands without end."""
    with tempfile.TemporaryFile() as file:
        file.write(data)
        file.seek(0)
        with subprocess.Popen(["zstd", "-dcqq"], stdin=file, stdout=subprocess.PIPE) as process:
            assert process.stdout
            content: bytes = process.stdout.read(size + 1)
            process.kill()
    return content


class Mirrors:
    def __init__(self, urls: list[str], secret: str | None) -> None:
        self.urls, self.secret = urls, secret

    def get(self, mirror: str, path: str, longest: int, begins_file: bool = True) -> bytes | None:
        request = Request(mirror + path)
        if self.secret:
            # A redirection can lead to another host, which must not get the token.
            request.add_unredirected_header("Authorization", f"Bearer {swarm.token(from_base32(self.secret))}")
        try:
            with urlopen(request, timeout=TIMEOUT_SECONDS) as response:
                data: bytes = response.read(longest + 1)
        except HTTPError as error:
            if error.code in (403, 404, 410):
                return None
            raise
        if begins_file and WEB_PAGE.match(data):
            return None
        need(len(data) <= longest, f"`{path}` is too long")
        return data

    def parts(self, mirror: str, path: str, longest: int) -> bytes | None:
        data = b""
        for number in count():
            part = self.get(mirror, f"{path}.{number}", PART_BYTES, begins_file=number == 0)
            if part is None:
                return None
            data += part
            need(len(data) <= longest, f"`{path}` is too long")
            if len(part) < PART_BYTES:
                break
        return data

    def archive(self, wanted: Reference) -> bytes:
        nar, size = wanted
        path = f"archives/{base32(nar)}"
        # Zstandard makes incompressible data slightly longer.
        longest = size + size // 128 + 1024
        ways: list[tuple[Callable[[str, str, int], bytes | None], str]] = []
        if shutil.which("zstd"):
            ways.append((self.get, ".zst"))
            if longest >= PART_BYTES:
                ways.append((self.parts, ".zst"))
        for get, suffix in [*ways, (self.get, "")]:
            for mirror in self.urls:
                with asking(mirror):
                    if (data := get(mirror, path + suffix, longest)) is not None:
                        archive = decompressed(data, size) if suffix else data
                        need(matches(archive, wanted), f"`{path}{suffix}` has another hash")
                        return archive
        remark = "" if ways else " uncompressed, and `zstd` is missing"
        raise Rejected(f"no mirror has {id_text('nar', nar)}{remark}")

    def versions(self, number: int, last: bytes | None, now: int, chosen: str | None = None) -> dict[str, bytes]:
        """Returns the documents that the machine could adopt, by their ids."""
        found = {}
        for mirror in self.urls:
            with asking(mirror):
                if (document := self.get(mirror, f"group/{number}", DOCUMENT_BYTES_MAX)) is not None:
                    document_id = adopted_id(document, last, now)
                    need(chosen in (None, document_id) and version(document).number == number, "another version")
                    found[document_id] = document
        return found

    def chain(self, number: int, chosen: str, now: int) -> list[Version]:
        """Adopts the link's version and all later ones, and takes over their mirrors and their secret."""
        linked, chain = self.urls, []
        found = self.versions(number, None, now, chosen)
        need(found, f"no mirror has version {number} of the group")
        while found:
            need(len(found) == 1, "the mirrors offer two different versions of the group")
            (document,) = found.values()
            chain.append(version(document))
            listed = chain[-1].terms["mirrors"]
            linked = [url for url in linked if url not in listed]
            self.urls, self.secret = linked + listed, chain[-1].terms.get("secret")
            found = self.versions(chain[-1].number + 1, document, now)
        return chain

    def heads(self) -> list[Item]:
        found = []
        for mirror in self.urls:
            with asking(mirror):
                for item in items(self.get(mirror, "heads", HEADS_BYTES_MAX) or EVIDENCE_LINE):
                    found.append(item)
        return found

    def segments(self, mirror: str, key: bytes, length: int) -> bytes | None:
        if length <= UNSEGMENTED_ENTRIES_MAX:
            return None
        file = EVIDENCE_LINE
        for number in range(-(-length // SEGMENT_ENTRIES)):
            segment = self.get(mirror, f"feeds/{file_name(key)}.{number}", FEED_BYTES_MAX - len(file))
            if segment is None:
                return None
            file += segment.removeprefix(EVIDENCE_LINE)
        return bytes(file)

    def tails(self, key: bytes) -> list[Copy]:
        found = []
        for mirror in self.urls:
            with asking(mirror):
                if file := self.get(mirror, f"tails/{file_name(key)}", FEED_BYTES_MAX):
                    found.append(tail(file, key))
        return found

    def feeds(self, key: bytes, length: int) -> list[tuple[Copy, list[Item]]]:
        found = []
        for mirror in self.urls:
            with asking(mirror):
                file = self.segments(mirror, key, length) or self.get(mirror, f"feeds/{file_name(key)}", FEED_BYTES_MAX)
                if file:
                    found.append(whole_feed(file, key))
        return found


def check_skipped_sets(client: Client) -> None:
    """Tells the user of each set that is passed over, and refuses if that needs consent (SPEC §24.7, §24.8)."""
    history = client.history
    for skipped in client.skipped:
        if skipped["nar"] in history.withdrawn():
            reason = "is withdrawn"
        else:
            reason = f"lacks the acknowledgements of {', '.join(history.unconfirming(skipped))}"
        need(not history.needs_consent(skipped), f"the set {skipped['nar']} {reason}, and an earlier one needs consent")
        print(f"warning: the set {skipped['nar']} {reason}, so an earlier one is used", file=sys.stderr)


def unpack_node(archive: Archive, path: Path) -> None:
    """Writes the next node of a valid archive. Each path is new, so nothing is written through a symlink."""
    archive.expect(b"(", b"type")
    kind = archive.token()
    if kind == b"directory":
        path.mkdir()
        while archive.token() == b"entry":
            archive.expect(b"(", b"name")
            child = path / os.fsdecode(archive.token())
            need(child.parent == path, "a name that is a path on this system")
            archive.expect(b"node")
            unpack_node(archive, child)
            archive.expect(b")")
        return
    is_executable = archive.token() == b"executable"
    if is_executable:
        archive.expect(b"", b"contents")
    if kind == b"symlink":
        path.symlink_to(os.fsdecode(archive.token()))
    else:
        path.touch(0o777 if is_executable else 0o666, exist_ok=False)
        path.write_bytes(archive.token())
    archive.expect(b")")


def install(link: str, name: str, directory: Path) -> None:
    now = int(time.time())
    _, *parts = swarm.link(link.encode())
    secret = None if parts[-1].startswith("grp:") else parts.pop()
    *sources, number, chosen = parts
    mirrors = Mirrors([source for source in sources if not source.startswith("peer:")], secret)
    need(mirrors.urls, "the link has only nodes, which are not implemented")
    chain = mirrors.chain(int(number), chosen, now)
    client = Client(chain, mirrors, now)
    for who in client.stale():
        print(f"warning: the member `{who}` is stale", file=sys.stderr)
    accepted = client.accept(name)
    check_skipped_sets(client)
    archive = Archive(mirrors.archive(accepted.archive))
    archive.at = 0
    archive.expect(b"nix-archive-1")
    unpack_node(archive, directory)
    print("output", id_text("nar", accepted.archive[0]), accepted.archive[1])
    main = accepted.package["main"]
    for program in sorted(directory.glob("bin/*")) if main is None else [directory / main]:
        is_inside = program.resolve().is_relative_to(directory.resolve())
        need(is_inside and (main is None or program.is_file()), f"the program `{program}` is no file of the output")
        if program.is_file():
            print("program", program)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit("usage: install.py LINK NAME DIRECTORY")
    try:
        install(sys.argv[1], sys.argv[2], Path(sys.argv[3]))
    except (Rejected, OSError) as reason:
        sys.exit(f"error: cannot install `{sys.argv[2]}`: {reason}")
