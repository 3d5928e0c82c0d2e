#!/usr/bin/python3
"""Measures real nodes in the private internet of tests/network/lab.

usage: swarm.py [crowd|turns|move|idle|memory]...

Needs `assize` on the PATH. `crowd` also needs Debian's python3-libtorrent.
"""

import re
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "network/lab"))

from network import Lab, Router, until  # noqa: E402

# Arguments: the directory for the file, the own address, and those of the peers.
TORRENT_PEER = """
import os, sys, time, libtorrent
directory, own, *peers = sys.argv[1:]
session = libtorrent.session({"listen_interfaces": own + ":6881", "enable_dht": False, "enable_lsd": False,
                              "enable_upnp": False, "enable_natpmp": False})
torrent = session.add_torrent({"ti": libtorrent.torrent_info("big.torrent"), "save_path": directory})
def wait(condition):
    while not condition():
        time.sleep(0.05)
wait(lambda: str(torrent.status().state) in ("downloading", "seeding") and not torrent.status().paused)
print("ready", flush=True)
wait(lambda: os.path.exists("go"))
for peer in peers:
    torrent.connect_peer((peer, 6881))
wait(lambda: torrent.status().is_seeding)
print("done", flush=True)
wait(lambda: os.path.exists("stop"))
time.sleep(2)
print(torrent.status().total_payload_upload)
"""


def gather(lab, mebibytes):
    """Returns a builder, followed by seven nodes that have its vote and know only that builder's ticket."""
    lab.write_set("{ big: filled('big') }", big=mebibytes)
    origin = lab.server("origin")
    action = origin.json("build --share -f set big")[0]["action"]
    origin.start()
    fetchers = [lab.server(name).connect(origin).trust(origin).start() for name in "abcdefg"]
    until(lambda: all(fetcher.can(f"why {action}") for fetcher in fetchers))
    return action, [origin, *fetchers]


def fetch_together(action, fetchers):
    begun = time.monotonic()
    for fetch in [fetcher.spawn(f"assize fetch {action}") for fetcher in fetchers]:
        _, errors = fetch.communicate()
        assert fetch.returncode == 0, errors
    return time.monotonic() - begun


def torrent_together(lab, machines):
    """Returns libtorrent's time, and the bytes that the first machine has uploaded."""
    import libtorrent

    files = libtorrent.file_storage()
    libtorrent.add_files(files, str(lab.directory / "set/big"))
    torrent = libtorrent.create_torrent(files)
    libtorrent.set_piece_hashes(torrent, str(lab.directory / "set"))
    (lab.directory / "big.torrent").write_bytes(libtorrent.bencode(torrent.generate()))
    (lab.directory / "peer.py").write_text(TORRENT_PEER)
    peers = []
    for place, machine in enumerate(machines):
        addresses = " ".join(other.ip for other in [machine, *machines[:place]])
        peers.append(machine.spawn(f"{sys.executable} peer.py {machine.name if place else 'set'} {addresses}"))
    assert all(peer.stdout.readline() == "ready\n" for peer in peers)
    begun = time.monotonic()
    (lab.directory / "go").touch()
    assert all(peer.stdout.readline() == "done\n" for peer in peers)
    took = time.monotonic() - begun
    (lab.directory / "stop").touch()
    return took, int(peers[0].stdout.readline())


def crowd(lab):
    action, machines = gather(lab, 48)
    for machine in machines:
        machine.limit_uplink(40)
    their_time, their_upload = torrent_together(lab, machines)
    our_time = fetch_together(action, machines[1:])
    our_upload = machines[0].metric("pieces_sent_bytes_total")
    print(f"seven fetchers: {our_time:.1f} s, {our_time / their_time:.2f} of libtorrent's time")
    print(f"uploaded copies: {our_upload / (48 << 20):.2f}; libtorrent: {their_upload / (48 << 20):.2f}")


def turns(lab):
    """Each package copies a file many times, so that a build takes longer than a vote's way to the others."""
    lab.write_set("""{ ['p%d' % n]: assize.run({
      name: 'p%d' % n, tool: assize.source('files.wasm'), inputs: { it: assize.source('data') },
      args: ['concat', '/out/p%d' % n] + std.repeat(['/in/it'], 32),
    }) for n in std.range(1, 22) }""", data=1)
    hub = lab.server("hub")
    hub.configure("{ seed: { bytes: 0 } }")
    members = [lab.laptop(f"m{n}") for n in range(5)]
    link = lab.found(hub, members)
    for member in members:
        member.join(link)
    for start in [member.spawn("assize node start") for member in members]:
        start.communicate()

    def votes_if_accepted():
        votes = [package for member in members for package in re.findall(r"built `(\w+)`", member.log())]
        return all(votes.count(f"p{n}") >= 3 for n in range(1, 23)) and len(votes)

    print(f"executions until all is accepted: {until(votes_if_accepted, 900, 0.02)} of 66")


def move(lab):
    lab.write_set("{ a: text('a'), b: text('b') }")
    hub = lab.server("hub").start()
    laptop = lab.laptop("laptop").connect(hub).trust(hub).start()
    router = Router(lab)
    for votes, (name, host, place) in enumerate([("laptop", laptop, router), ("router", router, None)]):
        until(lambda: laptop.is_reachable("relayed"))
        time.sleep(10)
        host.move(place)
        begun = time.monotonic()
        hub.run(f"build --share -f set {'ab'[votes]}")
        until(lambda known=votes: laptop.status()["feeds"]["statements"] > known, 1200)
        print(f"votes again after the {name} has a new address: {time.monotonic() - begun:.1f} s")


def idle(lab):
    """A quarter of the nodes are servers, and each node has a feed."""
    lab.write_set("{ a: text('a') }")
    hub = lab.server("hub").start()
    for count in (10, 40):
        for number in range(len(lab.machines), count):
            node = (lab.laptop if number % 4 else lab.server)(f"n{number}")
            node.run("build --share -f set a")
            node.connect(hub).start()
        time.sleep(60)
        before = {node: node.traffic() for node in lab.machines}
        time.sleep(120)
        rates = sorted((node.traffic() - earlier) / 120_000 for node, earlier in before.items())
        print(f"idle among {count}: median {rates[count // 2]:.2f} kB/s, busiest {rates[-1]:.2f} kB/s")


def memory(lab):
    action, machines = gather(lab, 1024)
    fetch_together(action, machines[1:])
    statuses = [Path(f"/proc/{machine.processes()[0]}/status").read_text() for machine in machines]
    origin, *fetchers = (int(re.search(r"VmHWM:\s*(\d+)", status)[1]) >> 10 for status in statuses)
    print(f"peak memory for 1 GiB to seven: {origin} MiB; of a fetcher: {max(fetchers)} MiB")


BENCHMARKS = {benchmark.__name__: benchmark for benchmark in (crowd, turns, move, idle, memory)}

for chosen in sys.argv[1:] or BENCHMARKS:
    with Lab() as new_lab:
        BENCHMARKS[chosen](new_lab)
