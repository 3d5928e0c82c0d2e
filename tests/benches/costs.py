"""Measures what a user pays for a program, beside Nix and beside a small, young group.

usage: costs.py programs STORE     lua, jq, xz and tree; STORE keeps the member's builds for the next run
       costs.py packages COUNT...  one tiny program among this many
       costs.py votes COUNT...     the same after this many old votes

Needs what tests/network/lab needs. `programs` also needs Nix, and `votes` the modules blake3 and cryptography.
"""

import base64
import os
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / path) for path in ("network/lab", "spec/reader")]

from encoding import encode  # noqa: E402
from network import ASSIZE, REPOSITORY, Lab  # noqa: E402

PROGRAMS = ["lua", "jq", "xz", "tree"]
RUNS = 5

# Forwards each pair of ports with 25 ms of delay in each direction. Opening a connection takes a round trip too.
SLOW_LINK = """
import asyncio, sys
async def forward(reader, writer):
    loop = asyncio.get_running_loop()
    while data := await reader.read(1 << 16):
        loop.call_later(0.025, writer.write, data)
    loop.call_later(0.03, writer.close)
async def serve(outer, inner):
    async def connect(reader, writer):
        await asyncio.sleep(0.05)
        answers, requests = await asyncio.open_connection("127.0.0.1", inner)
        await asyncio.gather(forward(reader, requests), forward(answers, writer), return_exceptions=True)
    await (await asyncio.start_server(connect, "0.0.0.0", outer)).serve_forever()
async def main():
    await asyncio.gather(*(serve(*map(int, pair.split(":"))) for pair in sys.argv[1:]))
asyncio.run(main())
"""

RECIPE = """function(assize, packages) assize.derivation({
  name: 'NAME', version: '1.0', description: 'The program NAME', mainProgram: 'NAME.wasm',
  inputs: { wat: packages.wat, src: assize.source('main.wat') },
  steps: [{ run: '/in/wat', args: ['wat', '/in/src', '/out/NAME.wasm'] }],
})"""


def received(machine):
    return int(machine.sh("awk '/eth0/ { print $2 }' /proc/net/dev"))


def disk(*paths):
    return int(subprocess.check_output(["du", "-scB1", *paths]).split()[-2])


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


def nix_cache(lab, member):
    """Serves the member's programs as a binary cache, and returns their store paths."""
    nix = f"nix --extra-experimental-features nix-command --store {lab.directory}/nix"
    paths = []
    for name in PROGRAMS:
        member.run(f"build --builtin {name} -o outputs/{name}")
        paths.append(member.shell(f"{nix} store add-path outputs/{name}").stdout.strip())
    measure(member, f"{nix} copy --to file://{lab.directory}/cache {' '.join(paths)}")
    member.shell(f"{sys.executable} -m http.server 81 -d cache -p HTTP/1.1 >/dev/null 2>&1 &")
    return paths


def programs(lab, store):
    environment = os.environ | {"ASSIZE_HOME": store, "ASSIZE_CACHE": store}
    subprocess.check_call([ASSIZE, "-q", "build", "--builtin", *PROGRAMS], env=environment)
    member = lab.server("member")
    # The member gets a new key, because a copied one must not sign.
    kept = [path for path in Path(store).iterdir() if path.name not in ("keys", "modules")]
    subprocess.check_call(["cp", "-a", *kept, member.store])

    address = f"/ip4/{member.ip}/tcp/4720"
    member.configure(f"{{ network: {{ listen: ['/ip4/127.0.0.1/tcp/4721'], external: ['{address}'] }} }}")
    (lab.directory / "link.py").write_text(SLOW_LINK)
    member.shell(f"{sys.executable} link.py 4720:4721 80:81 >/dev/null 2>&1 &")
    link = found(member, f"--only {' '.join(PROGRAMS)}")
    paths = nix_cache(lab, member)

    times = []
    for _ in range(RUNS):
        user = newcomer(lab)
        nix = f"nix-store --store {user.directory}/nix --option substituters http://{member.ip} --realise"
        ours = [measure(user, f"assize join '{link}' --yes")]
        ours += [measure(user, f"assize install {name}") for name in PROGRAMS]
        theirs = [measure(user, f"{nix} {path}") for path in paths]
        times.append((ours[-1][0], theirs[-1][0]))

    our_bytes, their_bytes = (sum(size for _, size in steps) for steps in (ours, theirs))
    print(f"join and install: {our_bytes // 1000} kB, {our_bytes / their_bytes:.2f} times Nix's")
    our_time, their_time = map(statistics.median, zip(*times, strict=True))
    print(f"install tree: {our_time:.2f} s, {our_time / their_time:.2f} times Nix's")

    sizes = []
    for command in ("info", "install"):
        curious = newcomer(lab)
        measure(curious, f"assize join '{link}' --yes")
        sizes.append(measure(curious, f"assize {command} xz")[1])
    print(f"info xz: {sizes[0] // 1000} kB, {sizes[0] / sizes[1]:.2f} times its installation")

    for name in PROGRAMS:
        measure(user, f"{user.store}/bin/{name} {'-v' if name == 'lua' else '--version'}")
    used = disk(user.store)
    print(f"the user's disk: {used // 1000} kB, {used / disk(lab.directory / 'outputs'):.1f} times the programs")
    print(f"the member's archives: {disk(member.store / 'cas') // 10**6} MB")
    subprocess.check_call(["chmod", "-R", "u+w", lab.directory])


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


if sys.argv[1] == "programs":
    with Lab() as lab:
        programs(lab, str(Path(sys.argv[2]).resolve()))
else:
    growth(sys.argv[1], sys.argv[2:])
