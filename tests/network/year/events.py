"""The events of a group's life. Each is possible in every state, so any part of a history is a history too."""

import itertools
import os
import random
import re
import shutil
import subprocess
import time
from contextlib import contextmanager, suppress

from world import ASSIZE, BROKEN, DAY, GIB, MIB, RIVAL, TOOL

# isort: split
from audits import lie as sign_lie
from network import LIBRARY, until


def publish(world):
    world.publish()


def hurry(world):
    world.publish("--delay 0s")


def break_set(world):
    world.publish(options_of_b=BROKEN)


def withdraw(world):
    """Publishes a package that never ends, and replaces its set while the members are building."""
    if world.publish(options_of_b="first='endless.wasm'"):
        time.sleep(4)
        world.publish()


def wait(world, days):
    """Time passes in two leaps, between which the nodes sign again."""
    for _ in range(2):
        world.skip(int(days) * DAY // 2)
        time.sleep(3)


def collect(world, who):
    world.members[who].can("store gc")


def tighten(world, who):
    world.resize(world.members[who], GIB + 2 * MIB)


def fill(world, who):
    world.resize(world.members[who], 0)


def damage(world, who):
    """Changes each archive and each compressed copy as a failing disk would, which leaves the file's time as it is."""
    store = world.members[who].store
    for archive in itertools.chain(store.glob("cas/*/*.nar"), store.glob("compressed/*/*")):
        with suppress(FileNotFoundError):
            before = archive.stat()
            with open(archive, "r+b") as file:
                file.seek(before.st_size // 2)
                file.write(b"XXXX")
            os.utime(archive, ns=(before.st_atime_ns, before.st_mtime_ns))


def kill(world, who):
    world.members[who].kill()
    world.start(world.members[who])


def holiday(world, who):
    world.stop(world.members[who])


def come_back(world):
    for machine in list(world.away.values()):
        world.start(machine)


@contextmanager
def stopped(world, machine):
    was_running = machine.name in world.running
    world.stop(machine)
    yield machine
    if was_running:
        world.start(machine)


def backup(world, who):
    with stopped(world, world.members[who]) as machine:
        shutil.rmtree(machine.directory / "backup", ignore_errors=True)
        subprocess.check_call(["cp", "-a", machine.store, machine.directory / "backup"])


def restore(world, who):
    if not (world.members[who].directory / "backup").exists():
        backup(world, who)
    with stopped(world, world.members[who]) as machine:
        world.resize(machine, 8 * GIB)
        subprocess.check_call(["find", machine.store, "-mindepth", "1", "-delete"])
        subprocess.check_call(["cp", "-aT", machine.directory / "backup", machine.store])


def rotate(world, who):
    # The command asks for a new backup.
    if world.members[who].can("key rotate"):
        backup(world, who)


def enrol(world, machine):
    until(lambda: machine.can(f"join '{world.last_link}' --yes"))
    world.start(machine)


def change_members(world):
    """Adds a fourth member, or removes that member again."""
    if guest := next((name for name in world.members if name.startswith("dan")), None):
        if world.change(f"--remove {guest}"):
            world.stop(world.members.pop(guest))
            del world.away[guest]
        return

    dan = world.add(f"dan{next(world.serials)}")
    if world.change(f"--member {dan.name}={dan.key()}"):
        world.members[dan.name] = dan
        enrol(world, dan)


def change_servers(world):
    """Adds a second server, which replaces any earlier one."""
    old = [machine for name, machine in world.running.items() if name.startswith("spare")]
    new = world.add(f"spare{next(world.serials)}", is_server=True).start()
    if not world.change(f"--node {new.ticket()} " + " ".join(f"--remove {spare.ticket()}" for spare in old)):
        new.kill()
        return

    enrol(world, new)
    for spare in old:
        world.running.pop(spare.name).kill()


def lie(world):
    """A new member claims that `a` gives the output of `b`, which users could download and run."""
    if world.liars or not world.ann.can("fetch --offline a b"):
        return
    a, b = world.ann.json("build a b")
    eve = world.add(f"eve{next(world.serials)}", is_server=True)
    if world.change(f"--member {eve.name}={eve.key()}"):
        world.liars.append(eve.name)
        sign_lie(eve, a["action"], world.ann, b["size"], b["nar"], world.now())


def upgrade(world):
    """Replaces the earlier release on one machine after another."""
    world.assize = ASSIZE
    for machine in world.machines:
        if machine.assize != ASSIZE and machine.name in world.running:
            with stopped(world, machine):
                machine.assize = ASSIZE
        machine.assize = ASSIZE


def change_format(world):
    """Only a group that has begun with an earlier release has anything to change."""
    if world.assize == ASSIZE:
        world.change("--format 3")


def chatter(world, who):
    """A member signs so many statements that users keep only the end of its feed."""
    steps = ", ".join(f"'{number}': text('chatter', '{next(world.serials)}')" for number in range(80))
    project = world.directory / "chatter"
    project.mkdir(exist_ok=True)
    shutil.copy(world.directory / "set/files.wasm", project)
    (project / "build.jsonnet").write_text(f"{LIBRARY}{{ all: {{ {steps} }} }}")
    world.members[who].can("build --share -f chatter all")


def rival(world):
    """Uma joins a further group with the same name. Its majority lies about the club's `a`, and offers a namesake."""
    if world.assize != ASSIZE or not world.ann.can("fetch --offline a b"):
        return
    a, b = world.ann.json("build a b")
    rex, host = world.add(f"rex{next(world.serials)}", is_server=True), world.mirror(f"host{next(world.serials)}")
    liar = world.add(f"liar{next(world.serials)}", is_server=True)

    packages = rex.directory / "set"
    shutil.copytree(world.directory / "set", packages)
    (packages / "build.jsonnet").write_text(LIBRARY + TOOL + "{ a: tool('a', '999') }")
    (packages / "a.txt").write_text("hostile")
    push = f"--push {host.directory}/www"
    members = f"--as rex --member liar={liar.key()} --policy '1 of everyone'"
    link = rex.json(f"group start club {members} --packages {packages} --mirror http://{host.ip} {push} --yes")["link"]
    sign_lie(liar, a["action"], rex, b["size"], b["nar"], world.now())
    rex.run(f"group build {push}")

    label = re.search("`(club-.*):NAME`", world.uma.join(link))[1]
    world.uma.run(f"install {label}:a --as {RIVAL}{next(world.serials)}")
    assert "liar" in world.uma.shell(f"assize why {label}:{a['action']}").stdout, "no rival: the lie has not arrived"
    world.rivals.append(label)


def leave_rival(world):
    if world.rivals:
        world.uma.run(f"group leave {world.rivals.pop()}")


def history(seed, length, upgrades):
    """Returns the events of a seed. With `upgrades`, the group has begun with an earlier release."""
    dice = random.Random(seed)
    anyone = ("ann", "ann", "ben", "cy")
    arguments = dict.fromkeys(("fill", "backup", "restore", "rotate"), anyone)
    # One intact member would hide most losses.
    arguments |= dict.fromkeys(("collect", "tighten", "damage", "kill"), ("ann", "ben", "ann ben cy", "ann ben cy"))
    arguments |= {"holiday": ("ben", "cy"), "wait": (1, 4, 25, 40, 200)}
    plain = ["publish", "hurry", "break_set", "withdraw", "come_back", "change_members", "change_servers", "lie"]
    names = [*arguments, *plain, "publish", "hurry", "wait", "holiday", "settle", "settle", "settle"]

    def draw(names):
        name = dice.choice(names)
        return f"{name} {dice.choice(arguments[name])}" if name in arguments else name

    events = [draw(names) for _ in range(length)]
    events.insert(dice.randrange(length), f"chatter {dice.choice(anyone)}")
    joined, left = sorted(dice.sample(range(length), 2))
    events.insert(left, "leave_rival")
    events.insert(joined, "rival")
    if upgrades:
        events.insert(dice.randrange(length), "change_format")
        # No upgrade could bring back an admin's role or a feed that the earlier release has lost.
        survivable = ["publish", "hurry", "break_set", "collect", "damage", "kill", "backup", "holiday"]
        events[:0] = [*(draw(survivable) for _ in range(3)), "upgrade"]
    return events
