"""Fills the state files of a group's machines with a release, and checks that a later version still obeys them."""

import contextlib
import json
import os
import pty
import shutil
import time

import group
from machine import Place

# The recording fails unless the release has written all of these files.
FILES = """
gwen/agreed.json gwen/stock/* gwen/ties.json
ivan/delivered/* ivan/logins.json ivan/pinned.json ivan/profile/approved.json ivan/trails/*
kim/signers.json left/signed.json lena/alerts.json lena/splits.json lena/troubles.json
nora/admission.json nora/keys/admin olga/briefings/*
team/assize-tools.json team/assize-tools/access.txt
""".split()
# With this many further statements, a newcomer keeps only a briefing of a member's feed.
CHATTER = """
local assize = import 'assize.libsonnet', tools = assize.tools(assize.source('files.wasm'), null);
{ ['n' + n]: tools.write({ name: 'chatter', file: 'text', text: '' + n }) for n in std.range(1, 80) }
"""
PRIVATE_MIRROR = "https://private.example/"


def in_team(place: Place, who: str, script: str) -> str:
    """Runs a shell script in the project with the pinned tools."""
    done = place.execute(who, "bash", "-ec", f'assize() {{ "$0" "$@"; }}; cd team; {script}', place.assize)
    assert done.returncode == 0, f"{who}$ {script}\n{done.stdout}{done.stderr}"
    return done.stdout


def await_file(place: Place, pattern: str) -> None:
    end = time.monotonic() + 300
    while not any(place.files.glob(pattern)):
        assert time.monotonic() < end, f"the release has not written {pattern}"
        time.sleep(0.2)


def create(place: Place) -> None:
    link = (place.files / "link").read_text()
    with group.served(place):
        (place.files / "team").mkdir()
        in_team(place, "ivan", "git init -q; assize use tool --yes; assize allow tool --project --env STAGE")
        in_team(place, "ivan", f"assize fetch two -o ../delivery; echo word | assize group login {PRIVATE_MIRROR}")
        shutil.rmtree(place.files / "team/.git")

        (place.files / "chatter.jsonnet").write_text(CHATTER)
        for command in ["build --share -f chatter.jsonnet", "group build retracted", "push mirror"]:
            place.ok("hank", command)
        for command in [f"join {link} --yes", "install tool"]:
            place.ok("olga", command)

        for command in ["push job --key-file job.key --new", "build --share one", "push job --key-file job.key"]:
            place.ok("kim", command)

        with place.node("gwen", "--push mirror"):
            await_file(place, "gwen/stock/*")

        split(place, link)
        place.configure({"alert": ["true"]})
        with place.node("lena"):
            await_file(place, "lena/alerts.json")
        place.configure({})

    found_private_group(place)
    missing = [pattern for pattern in FILES if not any(place.files.glob(pattern))]
    assert not missing, f"the release has not written {missing}"


def at_terminal(place: Place, who: str, command: str) -> None:
    """Runs a command that asks for the admin's passphrase, and gives the default answer to other questions."""
    answers = {b"passphrase: ": b"word", b"admin's key: ": b"word", b"[y/N]\r\n": b"y", b"):\r\n": b""}
    child, terminal = pty.fork()
    if child == 0:
        os.chdir(place.files)
        words = [*place.prefix, str(place.assize), *command.split()]
        os.execvpe(words[0], words, place.environment(who))

    seen, answered = b"", 0
    # Reading fails once the command has ended.
    with contextlib.suppress(OSError), open(terminal, "r+b", buffering=0) as screen:
        while more := screen.read(1):
            seen += more
            for question, answer in answers.items():
                if seen.endswith(question, answered):
                    screen.write(answer + b"\n")
                    answered = len(seen)
    assert os.waitpid(child, 0)[1] == 0, f"{who}$ assize {command}\n{seen.decode(errors='replace')}"


def found_private_group(place: Place) -> None:
    """Nora is the admin, and her node admits that of the member Pia."""
    with place.node("nora"):
        members = f"--as nora --member pia={place.data('pia', 'key show')['key']}"
        at_terminal(place, "nora", f"group start own {members} --packages set --only one --node self --private")
        place.ok("pia", f"join {place.ok('nora', 'group show --link')} --yes")
        with place.node("pia"):
            await_file(place, "nora/admission.json")


def split(place: Place, link: str) -> None:
    """Gives Lena one second version, and shows her another on the mirror. Copies of the admin's store sign them."""
    place.ok("lena", f"join {link} --yes")
    shutil.copytree(place.files / "mirror", place.top / "mirror")
    for name in ["left", "right"]:
        shutil.copytree(place.files / "gwen", place.files / name, symlinks=True)
        place.ok(name, "attest publish --force")
        (place.files / f"{name}.group").write_text(place.ok(name, f"group draft {name}"))
        place.ok(name, f"group sign {name}.group --yes")

    place.ok("lena", "join left.group --yes")
    place.ok("right", "join right.group --yes")
    place.ok("right", "push mirror")
    assert place.run("lena", "fetch --builtin two").returncode == 11

    for name in ["right", "mirror"]:
        shutil.rmtree(place.files / name)
    shutil.move(place.top / "mirror", place.files)


def use(place: Place) -> None:
    with group.served(place):
        use_installed(place)
        use_admins(place)

        for who in ["ivan", "mia"]:
            assert "STAGE" in in_team(place, who, "assize use --yes; assize allow tool")
        assert "removed" in place.run("ivan", f"group login {PRIVATE_MIRROR} --remove").stderr

        [signer] = json.loads((place.files / "kim/signers.json").read_text())["records"]["keys"]
        for option in ["--new", ""]:
            place.ok("kim", f"push other-job --key-file other-job.key {option}")
        signers = json.loads((place.files / "kim/signers.json").read_text())["records"]["keys"]
        assert signer in signers and len(signers) == 2, signers


def use_installed(place: Place) -> None:
    """A version that cannot read a trail or a briefing would replace it."""
    files = [*place.files.glob("ivan/trails/*"), *place.files.glob("olga/briefings/*")]
    before = [file.read_bytes() for file in files]
    for who in ["ivan", "olga"]:
        assert "hank" in place.ok(who, "why tool")
    assert [file.read_bytes() for file in files] == before


def use_admins(place: Place) -> None:
    assert "two different documents as version 2" in place.run("lena", "group show").stderr
    assert "the group has split" in place.ok("lena", "doctor")
    assert "already signed another version 2" in place.run("left", "group sign right.group").stderr

    place.ok("nora", "attest publish --force")
    at_terminal(place, "nora", "group change --yes")
    assert "version 2" in place.ok("nora", "group show --offline")
