"""Checks what a group promises once things have settled. The operators act only on the alerts that they get."""

import json
import re
import time
from collections import Counter

import events
from world import GIB, HOUR, MIB, PACKAGES

# A group gets this many rounds after the last advice. In each round, hours pass for the nodes.
ROUNDS = 10
# The nodes first get some rounds in which to help themselves.
UNAIDED_ROUNDS = 2
ATTEMPTS_PER_ADVICE = 4


def remove_liars(world, machine):
    for liar in world.liars:
        world.change(f"--remove {liar}")


def call_members(world, machine):
    if world.away:
        events.come_back(world)
        return
    listed = world.documents(world.ann)[-1]["roster"]["attesters"]
    for gone in listed.keys() - world.members.keys():
        world.change(f"--remove {gone}")


def make_room(world, machine):
    world.resize(machine, 8 * GIB)


def restart(world, machine):
    world.stop(machine)
    world.start(machine)


def confirm_key(world, machine):
    if world.away:
        events.come_back(world)
    elif not machine.can("attest publish"):
        machine.can("attest publish --force")


def replace_key(world, machine):
    if machine.can("key rotate"):
        world.change(f"--remove {machine.name} --member {machine.name}={machine.key()}")
        events.backup(world, machine.name)


def publish_again(world, machine):
    world.publish("--delay 0s")


# Each row has the words of an alert, and what a person does who reads them.
ADVICE = {
    "make room on the disk": make_room,
    "restart the node": restart,
    "`assize attest publish": confirm_key,
    "run `assize key rotate`": replace_key,
    "(renew it|ends the split) with `assize group change`": lambda world, machine: world.change(),
    "run `assize join` to review": lambda world, machine: machine.can("join --yes"),
    "^dissent": remove_liars,
    "to run `assize node start`": call_members,
    "(mend it|supply it again|lost catalogue) with `assize group change --packages": publish_again,
}


def open_alerts(world, machine):
    """Returns the delivered alerts, without those that the node's status no longer shows."""
    delivered = world.inbox(machine).splitlines()
    done = machine.shell("assize --json node status")
    if done.returncode != 0:
        return delivered
    status = json.loads(done.stdout)["data"]
    beginnings = tuple(text[:16] for text in status["alerts"] + status["warnings"])
    return [line for line in delivered if line.startswith(beginnings)]


def follow_advice(world, attempts):
    """Acts on the advice that has had the fewest attempts. Returns whether there was any."""
    alerts = {machine: open_alerts(world, machine) for machine in world.running.values()}
    for words in sorted(ADVICE, key=lambda words: attempts[words]):
        readers = [machine for machine, lines in alerts.items() if any(re.search(words, line) for line in lines)]
        if readers and attempts[words] < ATTEMPTS_PER_ADVICE:
            attempts[words] += 1
            print(f"    advice for {', '.join(machine.name for machine in readers)}: {words}", flush=True)
            is_for_admin = re.search("group change|dissent|node start", words)
            for machine in readers[:1] if is_for_admin else readers:
                ADVICE[words](world, machine)
            return True
    return False


def obstacle_for(world, user):
    """Returns the reason why a user cannot download and install the current set, if there is one."""
    names = " ".join(PACKAGES)
    done = user.shell(f"assize fetch {names} && assize install {names}")
    if done.returncode != 0:
        # The message tells the user what to do.
        if "`assize join` to review" in done.stderr:
            user.can("join --yes")
        return f"no download: {user.name}: {done.stderr[-900:]}"

    versions, current = world.installed(user), world.version_of_set[world.newest_set()["nar"]]
    if set(versions.values()) != {current}:
        return f"left behind: {user.name} has {versions} instead of {current}"
    return None


def obstacle_for_results(world):
    """Returns the reason why a newcomer cannot install by the members' signed results alone, if there is one."""
    done = world.visitor.shell(f"assize install {' '.join(PACKAGES)}")
    if done.returncode != 0:
        return f"no results: {done.stderr[-900:]}"
    world.installed(world.visitor)
    # A member who is away may have the only copy of a page, which then counts as a possible dissent.
    if not world.away and world.visitor.has(world.newest_set()["nar"]):
        return "no results: a newcomer has downloaded the set"
    return None


def compare_with_full_graph(world):
    """A newcomer who checks every step must accept the bytes that the visitor has got."""
    world.wipe(world.sceptic)
    world.sceptic.configure("{ fullGraph: true }")
    if not world.sceptic.can(f"join '{world.last_link}' --yes"):
        return "no entry: the sceptic cannot join"
    if reason := obstacle_for(world, world.sceptic):
        return reason

    short, full = ({name: program["nar"] for name, program in user.json("list").items()}
                   for user in (world.visitor, world.sceptic))
    assert short == full, f"two ways: {short} by signed results, and {full} by the full graph"
    return None


def obstacle(world):
    world.wipe(world.visitor)
    link = world.ann.shell("assize --json group show --offline")
    if link.returncode == 0:
        world.last_link = json.loads(link.stdout)["data"]["link"]
    joined = world.visitor.shell(f"assize join '{world.last_link}' --yes")
    if joined.returncode != 0:
        return f"no entry: {joined.stderr[-900:]}"

    for machine in world.running.values():
        if world.free(machine) < GIB and "disk" not in world.inbox(machine):
            return f"silent full disk: {machine.name}"
    if not world.has_results():
        return obstacle_for(world, world.visitor) or obstacle_for(world, world.uma)

    reason = obstacle_for_results(world) or obstacle_for(world, world.visitor) or obstacle_for(world, world.uma)
    return reason or compare_with_full_graph(world)


def check_upgrade(world):
    """An upgrade may fail in the middle of any event, but it neither gives wrong bytes nor goes back."""
    before = world.installed(world.uma)
    world.uma.can("upgrade")
    after = world.installed(world.uma)
    assert all(after[name] >= before[name] for name in before), f"downgrade: from {before} to {after}"


def publish_fix(world):
    attempts = Counter()
    for _ in range(ROUNDS):
        if world.publish("--delay 0s"):
            return
        time.sleep(5)
        if not follow_advice(world, attempts):
            world.skip(2 * HOUR)
    raise AssertionError(f"stuck admin: {world.refusal}")


def settle(world):
    attempts = Counter()
    rounds = 0
    while True:
        world.skip(max(0, world.newest_set()["from"] - world.now()))
        time.sleep(4 + rounds)
        if not (reason := obstacle(world)):
            break
        rounds += 1
        assert rounds < ROUNDS, reason
        if rounds > UNAIDED_ROUNDS and follow_advice(world, attempts):
            rounds = 1
        else:
            world.skip(2 * HOUR)

    # The allocator keeps some of what the first builds have needed.
    largest = max(map(world.memory, world.running.values()))
    world.first_memory = world.first_memory or largest
    assert largest < world.first_memory + 24 * MIB, f"memory: {largest} bytes, after {world.first_memory}"
    for machine in world.running.values():
        mapped = set(re.findall(r"/originals/\w+", (world.process(machine) / "maps").read_text()))
        assert len(mapped) <= 3, f"memory: {machine.name} has {len(mapped)} package sets mapped"
