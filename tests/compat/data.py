"""Creates stores and files with a release, and goes on working with them in a later version."""

import json
import shutil
import socket
import subprocess
import sys
import tarfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import group
import state
from machine import Place, workplace

sys.path.append(str(Path(__file__).parent.parent / "spec/reader"))
import curve  # noqa: E402
from encoding import encode, parse_id, parse_key  # noqa: E402

PROJECT = """
local assize = import 'assize.libsonnet';
local files = assize.source('files.wasm');
local run(name, args, inputs={}) = assize.derivation({
  name: name, inputs: inputs { files: files }, stdin: { text: name }, mainProgram: 'file',
  steps: [{ run: '/in/files', args: ['files'] + args }],
});
{ [name]: run(name, ['write', '--json-field', 'text', '/out/file'])
  for name in ['one', 'disputed', 'retracted', 'later'] } + {
  two: run('two', ['concat', '/out/file', '/in/one/file', '/in/one/file'], { one: $.one }),
  tool: run('tool', ['copy', '/in/files', '/out/file']),
}
"""
PINNED = "local set = import '@packages'; { note: set.tools.write({ name: 'note', file: 'a', text: 'b' }), set:: set }"


def lie(place: Place, name: str, bodies: list[Any]) -> None:
    """Gives Bob each body as entry 0 of a trusted key. No command signs such statements."""
    key = place.data(name, "key show")["key"]
    secret = parse_key((place.files / name / "keys/attester").read_text().strip(), "secret")
    statements = [encode([1, parse_key(key), 0, bytes(32), int(time.time()), body]) for body in bodies]
    items = [encode(["statement", curve.sign(secret, b"assize 2026-11 statement\n" + statement) + statement])
             for statement in statements]
    (place.files / "lie").write_bytes(b"".join([b"assize evidence 1\n", *items]))
    place.ok("bob", f"trust add {name} {key}")
    place.ok("bob", "attest import lie")
    shutil.rmtree(place.files / name)


def create(assize: Path, source: Path, archive: Path, interface: set[str], sets: Path) -> None:
    with workplace(assize) as place:
        (place.files / "build.jsonnet").write_text(PROJECT)
        shutil.copy(source / "packages/stage0/seeds/files.wasm", place.files)
        share = "--share" * ("assize build --share" in interface)
        built = {name: place.data("alice", f"build {share} {name}")[0]
                 for name in ["retracted", "one", "two", "disputed"]}
        ids = {name: output["action"] for name, output in built.items()}
        ids |= {"nar": built["two"]["nar"], "key": place.data("alice", "key show")["key"]}
        (place.files / "ids.json").write_text(json.dumps(ids))
        for command in ["attest retract 0", "store pin kept two", "store export two -o bundle"]:
            place.ok("alice", command)
        if "assize publish" in interface:
            publish(place, sets)
        for command in ["attest export -o evidence", "key backup backup", "key revoke -o revocation"]:
            place.ok("alice", command)
        place.ok("alice", f"audit {'reproduce' if share else 'settle'} two --offline --record trace")
        for command in [f"trust add alice {ids['key']}", "attest import evidence", f"build {share} --offline disputed"]:
            place.ok("bob", command)
        action, platform = parse_id(ids["disputed"], "act"), ["engine", "arch", "os"]
        wrong = ["built", action, [["out", bytes(32), 96]], None, platform]
        failed = ["failed", action, 1, ["exit", 2], platform]
        for name, bodies in {"carol": [wrong], "dave": [failed], "erin": [wrong, failed]}.items():
            lie(place, name, bodies)
        with place.node("alice"):
            place.ok("frank", f"peer add {place.data('alice', 'peer invite')['ticket']}")
        if "assize join" in interface:
            group.create(place)
            if "assize allow --project" in interface:
                state.create(place)
            group.note_time(place)
        (place.top / "assize/config.jsonnet").unlink()
        place.ok("gina", "policy use one")
        pack(place, archive)


def pack(place: Place, archive: Path) -> None:
    with tarfile.open(archive, "w:xz") as tar:
        # Machine code and the link to the executable are of no use on another machine.
        tar.add(place.files, ".", filter=lambda entry: None if entry.name.endswith(("/modules", "/assize")) else entry)


def publish(place: Place, sets: Path) -> None:
    """Adds a generation, a release file, a site and a lock file. Saves the set that the lock file pins."""
    (place.files / "pinned").mkdir()
    (place.files / "pinned/build.jsonnet").write_text(PINNED)
    for command in [
        "publish tool --version 1", "install self/tool", "release self/tool -o tool.assize", "site site two",
        "add -f pinned packages builtin",
    ]:
        place.ok("alice", command)
    nar = json.loads((place.files / "pinned/assize.lock").read_text())["sets"]["packages"]["nar"]
    tree = place.top / "cache/trees" / parse_id(nar, "nar").hex()
    dump = subprocess.check_output([place.assize, "nar", "dump", tree])
    (sets / f"{nar[4:]}.nar.zst").write_bytes(subprocess.check_output(["zstd", "-19"], input=dump))
    order = sets / "order.txt"
    order.write_text("".join(f"{line}\n" for line in dict.fromkeys([*order.read_text().split(), nar])))


@contextmanager
def unpacked(assize: Path, archive: Path) -> Iterator[tuple[Place, dict[str, str]]]:
    with workplace(assize) as place:
        subprocess.run(["tar", "--no-same-owner", "-xpf", archive, "-C", place.files], check=True)
        yield place, json.loads((place.files / "ids.json").read_text())


def use(assize: Path, archive: Path) -> None:
    with unpacked(assize, archive) as (place, ids):
        # To a release that records the state of its key, an unpacked store is a restored one.
        is_restored = (place.files / "alice/keys/confirmed.json").exists()
        before = place.ok("alice", "--json attest list self").splitlines()
        place.ok("alice", "build --share later")
        if is_restored:
            assert place.ok("alice", "--json attest list self").splitlines() == before
            place.ok("alice", "attest publish --force")
        assert place.ok("alice", "--json attest list self").splitlines()[:-1] == before
        with place.node("alice"):
            ticket = place.data("alice", "peer invite")["ticket"]
            for command in [f"peer add {ticket}", f"trust add alice {ids['key']}"]:
                place.ok("new", command)
            place.configure({"policy": "one"})
            assert place.data("new", f"fetch {ids['two']} --wait")[0]["nar"] == ids["nar"]
            assert place.data("new", f"attest rebuild {ids['two']}")["outputs"]["out"]["nar"] == ids["nar"]
        place.ok("gina", "policy use majority")
        assert not (place.files / "alice/journal/00999999.log").exists(), "the way back is closed"
        if (place.files / "site").exists():
            use_published(place)
        if (place.files / "mirror").exists():
            place.configure({})
            if (place.files / "team").exists():
                state.use(place)
            group.use(place, ids["nar"])


def use_published(place: Place) -> None:
    assert "OPENSSH" in (place.files / "alice/keys/attester").read_text()
    place.ok("alice", "upgrade")
    place.ok("new", "install --offline ./tool.assize")
    for who in ["alice", "new"]:
        done = place.execute(who, place.files / who / "bin/tool", "copy", "build.jsonnet", f"{who}.copy")
        assert done.returncode == 0, done.stderr
        assert (place.files / f"{who}.copy").read_text() == (place.files / "build.jsonnet").read_text()
    site = {path: path.read_bytes() for path in (place.files / "site").rglob("*") if path.is_file()}
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with place.node("alice", f"--http {address} --site site"):
        for name in ["site.json", "graph"]:
            assert direct.open(f"http://{address}/{name}", timeout=60).read() == site[place.files / "site" / name]
    [feed] = (place.files / "site/feeds").iterdir()
    assert place.data("visitor", f"attest import {feed}")["new"] > 0
    place.ok("alice", "site site two")
    assert all(path.exists() for path in site if path.parent.name == "archives")
