"""The vectors in which a client installs a name (SPEC §0.6)."""

from contextlib import suppress
from itertools import count, takewhile

from encoding import Rejected, base32, id_text, need
from feeds import Copy, Item, file_name, tail, whole_feed
from groups import adopted_id, version
from mirrors import items, unpack
from pages import Reference, matches
from results import Client
from statements import EVIDENCE_LINE


class Files:
    """The sources of a vector."""

    def __init__(self, files: dict[str, bytes]) -> None:
        self.files = files

    def numbered(self, prefix: str, first: int) -> list[bytes]:
        paths = takewhile(self.files.__contains__, (f"{prefix}{number}" for number in count(first)))
        return [self.files[path] for path in paths]

    def archive(self, wanted: Reference) -> bytes:
        archive = self.files.get(f"archives/{base32(wanted[0])}", b"")
        need(matches(archive, wanted), "no source has the page")
        return archive

    def heads(self) -> list[Item]:
        return list(items(self.files.get("heads", EVIDENCE_LINE)))

    def tails(self, key: bytes) -> list[Copy]:
        path, found = f"tails/{file_name(key)}", []
        for file in (self.files.get(path, b""), *self.numbered(f"{path}.", 1)):
            # A rejected tail is treated as if it had not arrived (SPEC §0.1).
            with suppress(Rejected):
                found.append(tail(file, key))
        return found

    def feeds(self, key: bytes, length: int) -> list[tuple[Copy, list[Item]]]:
        file = self.files.get(f"feeds/{file_name(key)}")
        return [whole_feed(file, key)] if file else []


def result(data: bytes) -> list[str]:
    sources = Files(unpack(data))
    chosen = sources.files["chosen"]
    documents = [chosen, *sources.numbered("group/", version(chosen).number + 1)]
    for document, last in zip(documents, [None, *documents], strict=False):
        adopted_id(document, last)
    accepted = Client(list(map(version, documents)), sources).accept(sources.files["wanted"].decode())
    nar, size = accepted.archive
    return ["ok", f"output {id_text('nar', nar)} {size}", f"access {len(accepted.package['access'])}"]
