"""Measures what a user pays for a program in a large or old group, beside a small, young one.

usage: costs.py packages COUNT...  one tiny program among this many
       costs.py votes COUNT...     the same after this many old votes

Needs what tests/network/lab needs. `votes` also needs the modules blake3 and cryptography.
"""

import base64
import os
import shutil
import statistics
import sys
import time
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / path) for path in ("network/lab", "spec/reader")]

from encoding import encode  # noqa: E402
from network import REPOSITORY, Lab  # noqa: E402

RUNS = 5

RECIPE = """function(assize, packages) assize.derivation({
  name: 'NAME', version: '1.0', description: 'The program NAME', mainProgram: 'NAME.wasm',
  inputs: { wat: packages.wat, src: assize.source('main.wat') },
  steps: [{ run: '/in/wat', args: ['wat', '/in/src', '/out/NAME.wasm'] }],
})"""


def received(machine):
    return int(machine.sh("awk '/eth0/ { print $2 }' /proc/net/dev"))


def measure(machine, line):
    """Returns the elapsed seconds and the received bytes of a line of the shell."""
    before, begun = received(machine), time.monotonic()
    done = machine.shell(line)
    seconds = time.monotonic() - begun
    assert done.returncode == 0 and " built " not in done.stderr, done
    return seconds, received(machine) - before


def newcomer(lab):
    user = lab.server(f"user{next(lab.numbers)}")
    (user.store / "modules").unlink()
    return user


def found(member, options):
    link = member.json(f"group start club --as alice {options} --yes")["link"]
    member.run("group build")
    member.start()
    return link


def write_set(lab, count):
    """Writes a set in which each package has its own folder."""
    directory, fields = lab.directory / "set", []
    for name in (f"pkg-{number}" for number in range(count)):
        (directory / name).mkdir(parents=True)
        (directory / name / "package.libsonnet").write_text(RECIPE.replace("NAME", name))
        module = f'(module (memory (export "memory") 1) (data (i32.const 0) "{name}") (func (export "_start")))'
        (directory / name / "main.wat").write_text(module)
        fields.append(f"'{name}': (import '{name}/package.libsonnet')(assize, $),")

    shutil.copy(REPOSITORY / "packages/stage0/seeds/wat.wasm", directory)
    head = "local assize = import 'assize.libsonnet';\n{ wat:: assize.source('wat.wasm'),"
    (directory / "build.jsonnet").write_text("\n".join([head, *fields, "}"]))


def add_votes(member, count):
    """Gives the member a key whose feed begins with votes on invented actions."""
    from blake3 import blake3
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

    member.key()
    secret = (member.store / "keys/attester").read_text().strip().removeprefix("secret:")
    key = Ed25519PrivateKey.from_private_bytes(base64.b32decode(secret.upper())[:32])
    public, last = key.public_key().public_bytes_raw(), bytes(32)

    with open(member.directory / "votes", "wb") as file:
        file.write(b"assize evidence 1\n")
        for seq in range(count):
            outputs = [["out", os.urandom(32), 9600]]
            vote = ["built", os.urandom(32), outputs, os.urandom(32), ["wasmtime", "x86_64", "linux"]]
            statement = encode([1, public, seq, last, 0, vote])
            last = blake3(statement, derive_key_context="assize 2026-11 statement").digest()
            file.write(encode(["statement", key.sign(b"assize 2026-11 statement\n" + statement) + statement]))
    member.run(f"attest import {member.directory}/votes")


def first_commands(packages, votes):
    """Returns the median seconds and bytes of joining, and those of a first installation."""
    with Lab() as lab:
        member = lab.server("member")
        write_set(lab, packages)
        if votes:
            add_votes(member, votes)
        link = found(member, "--packages set --only pkg-0")

        runs = []
        for _ in range(RUNS):
            user = newcomer(lab)
            runs.append(measure(user, f"assize join '{link}' --yes") + measure(user, "assize install pkg-0"))
        return list(map(statistics.median, zip(*runs, strict=True)))


def growth(what, counts):
    smallest = first_commands(150, 0)
    for count in map(int, counts):
        figures = first_commands(count, 0) if what == "packages" else first_commands(150, count)
        ratios = [new / old for new, old in zip(figures, smallest, strict=True)]
        for command, (time_ratio, byte_ratio) in {"join": ratios[:2], "install": ratios[2:]}.items():
            print(f"{count} {what}: {command} takes {time_ratio:.2f} times the time, {byte_ratio:.2f} times the bytes")


if __name__ == "__main__":
    growth(sys.argv[1], sys.argv[2:])
