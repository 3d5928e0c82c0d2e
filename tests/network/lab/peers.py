"""Nodes find and keep their peers, and pass archives on."""

import json
import signal
import time

from case import LabCase
from network import Router, until


class Peers(LabCase):
    def test_large_archive_passes_two_strict_routers_within_the_rate(self):
        self.lab.write_set("{ big: filled('big') }", big=12)
        hub = self.lab.server("hub")
        hub.configure("{ network: { relayRate: 1024 * 1024 } }")
        hub.start()
        alice = self.lab.laptop("alice").connect(hub).start()
        bob = self.lab.laptop("bob").connect(hub).trust(alice)
        until(lambda: hub.is_reachable("yes") and alice.is_reachable("relayed"))
        nar = alice.json("build --share -f set big")[0]["nar"]
        begun = time.monotonic()
        bob.run("fetch -f set big --wait 60")
        # A slow machine cannot break a lower bound.
        self.assertGreater(time.monotonic() - begun, 11)
        self.assertTrue(bob.has(nar) and not hub.has(nar))

    def test_error_tells_unreachable_from_absent(self):
        self.lab.write_set("{ a: text('a'), b: text('b') }")
        hub = self.lab.server("hub").start()
        alice = self.lab.laptop("alice")
        alice.run("build --share -f set b")
        alice.run("store gc")
        alice.run("build --share -f set a")
        alice.connect(hub).start()
        bob = self.lab.laptop("bob").connect(hub).trust(alice)
        bob.run("fetch -f set a --wait 60")
        bob.run("store gc")
        alice.run("node stop")
        self.assertIn("is absent", bob.run("fetch -f set b", 20))
        self.assertIn("is unreachable", bob.run("fetch -f set a", 20))
        hub.kill()
        self.assertIn("all peers are unreachable", bob.run("fetch -f set a", 20))

    def test_error_says_that_a_source_is_busy(self):
        self.lab.write_set("{ big: filled('big') }", big=8)
        hub = self.lab.server("hub")
        hub.configure("{ network: { upload: 1 } }")
        hub.start().run("build --share -f set big")
        self.assertIn("are busy", self.lab.laptop("bob").connect(hub).trust(hub).run("fetch -f set big", 20))

    def test_moved_laptop_drops_its_address_and_gets_votes(self):
        self.lab.write_set("{ a: text('a'), b: text('b') }")
        hub = self.lab.server("hub").start("--listen /ip4/0.0.0.0/tcp/4720")
        laptop = self.lab.server("laptop").connect(hub).trust(hub).start()
        until(lambda: laptop.is_reachable("yes"))
        router = Router(self.lab)
        laptop.move(router)
        hub.run("build --share -f set a")
        until(lambda: laptop.can("why -f set a") and laptop.is_reachable("relayed"))
        # The laptop cannot see this change, so only its pings reveal it.
        router.move(None)
        hub.run("build --share -f set b")
        until(lambda: laptop.can("why -f set b"))

    def test_relay_drops_the_old_connection_of_a_moved_laptop(self):
        hub = self.lab.server("hub").start("--listen /ip4/0.0.0.0/tcp/4720")
        laptop = self.lab.laptop("laptop").connect(hub).start()
        until(lambda: laptop.is_reachable("relayed"))
        [old] = hub.status()["peers"].values()
        router = Router(self.lab)
        laptop.move(router)
        until(lambda: router.ip in str(hub.status()["peers"]))
        # Failed pings would take longer.
        until(lambda: not hub.sh(f"ss -Hnt state established dst {old.split('/')[2]}"), 10)

    def test_tests_of_reachability_leave_no_connections(self):
        tcp = "--listen /ip4/0.0.0.0/tcp/4720"
        hub = self.lab.server("hub").start(tcp)
        member = self.lab.server("member").connect(hub).start(tcp)
        until(lambda: hub.is_reachable("yes") and member.is_reachable("yes"))

        def connections():
            return len(hub.sh("ss -Hnt state established").splitlines())

        # The loss of any address starts the test that otherwise comes every 15 minutes.
        for machine in hub, member:
            machine.sh("ip address add 10.0.0.1/32 dev eth0")
            until(lambda machine=machine: "10.0.0.1" in machine.log())
            machine.sh("ip address delete 10.0.0.1/32 dev eth0")
        until(lambda: connections() >= 4)
        until(lambda: connections() == 1)
        for machine in hub, member:
            self.assertTrue(machine.is_reachable("yes"))
            self.assertNotRegex(machine.log(), "reachable: no|disconnected")

    def test_remembered_server_replaces_the_first_node(self):
        self.lab.write_set("{ a: text('a') }")
        hub = self.lab.server("hub").start()
        alice = self.lab.laptop("alice").connect(hub).start()
        bob = self.lab.laptop("bob").connect(hub).trust(alice)
        second = self.lab.server("second").connect(hub).start()
        until(lambda: second.ip in str(alice.status()["reachable"]))
        bob.run("fetch -f set a", 10)
        alice.run("node stop")
        for machine in (hub, second):
            machine.kill()
        second.start()
        alice.start().run("build --share -f set a")
        until(lambda: bob.can("fetch -f set a"))

    def test_forwarded_port_is_found_without_a_setting(self):
        cloud = Router(self.lab)
        hub = self.lab.machine("hub", cloud).start()
        cloud.sh(f"""nft 'add chain ip home ports {{ type nat hook prerouting priority dstnat; }}'
            nft add rule ip home ports iifname eth0 tcp dport 4720 dnat to {hub.ip}""")
        address = f"/ip4/{cloud.ip}/tcp/4720"
        for name in ("alice", "bob"):
            self.assertFalse(hub.is_reachable("yes"))
            laptop = self.lab.laptop(name).start(f"--peer {address}/p2p/{hub.status()['node']}")
        until(lambda: laptop.is_reachable("relayed"))
        self.assertEqual(hub.status()["reachable"]["at"], [address])

    def test_crowd_passes_pieces_on(self):
        self.lab.write_set("{ big: filled('big') }", big=24)
        origin = self.lab.server("origin").start()
        origin.run("build --share -f set big")
        crowd = [self.lab.server(name).connect(origin).trust(origin).start() for name in "abcd"]
        until(lambda: all(len(node.status()["peers"]) == 4 and node.can("why -f set big") for node in crowd))
        origin.limit_uplink(20)
        for fetch in [node.spawn("assize fetch -f set big") for node in crowd]:
            self.assertIn("nar:", fetch.communicate()[0])
        self.assertLess(origin.metric("pieces_sent_bytes_total"), 2.5 * (24 << 20))

    def test_stalled_office_catches_up(self):
        self.lab.write_set("{ ['p%d' % n]: text('p%d' % n) for n in std.range(1, 30) }")
        hub = self.lab.server("hub").start()
        office = Router(self.lab)
        desks = [self.lab.machine(f"desk{n}", office).connect(hub).trust(hub).start("--no-mdns") for n in range(10)]
        until(lambda: len(hub.status()["peers"]) == 10)
        desks[0].signal(signal.SIGSTOP)
        hub.run("build --share -f set")
        desks[0].signal(signal.SIGCONT)
        until(lambda: all(desk.status()["feeds"]["statements"] == 30 for desk in desks))

    def test_files_of_format_1_are_read(self):
        self.lab.write_set("{ a: text('a') }")
        hub, alice = self.lab.server("hub").start(), self.lab.laptop("alice")

        def write(machine, name, records):
            (machine.store / name).write_text(json.dumps({"version": 1, "records": records}))

        entry = {"addresses": [f"/ip4/{hub.ip}/tcp/4720"], "isReached": True, "group": None, "seen": 499_000}
        write(alice, "nodes.json", {hub.status()["node"]: entry})
        alice.start()
        until(lambda: alice.is_reachable("relayed"))
        write(alice, "alerts.json", {"dissent": {"text": "an alert", "isDelivered": True}})
        write(alice, "troubles.json", {"effect": "a warning"})
        self.assertEqual([alice.status()[field] for field in ("alerts", "warnings")], [["an alert"], ["a warning"]])

        # A private store that has lost its `group.json` serves nothing.
        hub.run("build --share -f set a")
        hub.run("node stop")
        write(hub, "ties.json", {"group": {"nodes": [], "private": "grp:" + "a" * 52, "mirror": None}})
        bob = self.lab.laptop("bob").connect(hub.start()).trust(hub)
        self.assertIn("is absent", bob.run("fetch -f set a", 20))

    def test_second_node_is_refused_the_port(self):
        server = self.lab.server("server").start()
        self.assertIn("4720", server.run("--home other node start --listen /ip4/0.0.0.0/tcp/4720", 1))
