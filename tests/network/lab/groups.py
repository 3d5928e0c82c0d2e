"""Groups that live on nodes, on mirrors, or on both."""

import re

from case import LabCase
from network import until

# The evaluation of `reader` needs the output of `plan`.
PACKAGES = """{
  a: text('a'), b: text('b'), plan:: text('plan'),
  reader: text('reader', assize.read($.plan, 'text')),
}"""


def is_done(member):
    return "; 0 left" in member.log()


class Groups(LabCase):
    def test_seed_serves_while_all_laptops_are_closed(self):
        self.lab.write_set(PACKAGES)
        seed = self.lab.server("seed").start()
        alice, bob, dave = map(self.lab.laptop, ["alice", "bob", "dave"])
        link = self.lab.found(alice, [alice, bob], f"--node {seed.ticket()}")
        for machine in (seed, bob):
            machine.join(link)
        self.assertIn("3 packages as bob", bob.run("node start"))
        until(lambda: seed.can("fetch --offline a b reader"))
        for laptop in (alice, bob):
            laptop.kill()
        dave.join(link)
        dave.run("fetch a b reader")
        self.assertEqual(dave.json("store ls") + seed.json("store ls"), [])
        seed.kill()
        dave.run("store gc")
        self.assertIn("no node of the group answers", dave.run("build a", 20))

    def test_further_group_meets_neither_the_node_nor_its_archives(self):
        self.lab.write_set(PACKAGES)
        work, public, dave = map(self.lab.server, ["work", "public", "dave"])
        dave.join(self.lab.found(work, [work]))
        dave.start()
        self.lab.write_set("{ c: text('c') }")
        link = self.lab.found(public, [public])
        until(lambda: is_done(public))

        dave.join(link)
        nar = dave.run(f"-q fetch {dave.json('group show')['groups'][1]['name']}:c").split()[0]
        dave.run("search")
        self.assertIn("connected to", public.log())
        self.assertNotIn(dave.status()["node"], public.log())
        self.assertFalse(dave.has(nar))
        self.assertNotIn(public.key(), dave.run("attest list"))

    def test_vote_makes_seed_evaluate_only_its_package(self):
        self.lab.write_set("{ ['p' + n]: text('p' + n) for n in std.range(0, 19) }")
        alice, seed = map(self.lab.server, ["alice", "seed"])
        alice.configure("{ watch: { secondsPerDay: 0 } }")
        seed.configure("{ seed: { bytes: 1e9 } }")
        seed.join(self.lab.found(alice, [alice]))
        seed.start()

        def hand_over(package):
            alice.run(f"group build {package}")
            nar = alice.json(f"build {package}")[0]["nar"]
            until(lambda: seed.has(nar))

        hand_over("p0")
        # The node may still be writing there, which would make a deletion fail.
        (seed.store / "evaluations").rename(seed.store.with_name("evaluations"))
        hand_over("p1")
        # The cache also holds the settings.
        self.assertLess(len(list((seed.store / "evaluations").iterdir())), 10)

    def test_members_build_their_shares_first_and_cover_for_the_absent(self):
        names = [f"p{n}" for n in range(10)]
        self.lab.write_set(f"{{ [name]: text(name) for name in {names} }}")
        members = [self.lab.server("m0"), *(self.lab.laptop(f"m{n}") for n in range(1, 5))]
        link = self.lab.found(members[0], members)
        for member in members[1:4]:
            member.join(link)
            member.start()
        until(lambda: all(map(is_done, members[:4])))
        for place, member in enumerate(members[:4]):
            built = re.findall(r"built `p(\d)`", member.log())
            self.assertEqual(built[:6], [str(n) for n in range(10) if (place - n) % 5 < 3])
            self.assertEqual(len(set(built)), 10)
        members[4].join(link)
        self.assertEqual(re.findall(r"built p(\d)", members[4].run("group build"))[:6], list("234789"))

    def test_private_group_answers_only_its_current_link(self):
        self.lab.write_set(PACKAGES)
        alice = self.lab.server("alice")
        dave, eve = map(self.lab.laptop, ["dave", "eve"])
        link = self.lab.found(alice, [alice], "--private")
        dave.join(link)
        a = dave.json("fetch a --wait 60")
        action = alice.json("build a")[0]["action"]
        self.assertIn("no node in the link", eve.run(f"join {link.rpartition('.')[0]} --yes", 20))
        eve.connect(alice).trust(alice)
        self.assertIn("is absent", eve.run("fetch -f set a", 20), a)
        self.assertFalse(eve.can(f"attest rebuild {action}"))
        self.assertEqual(eve.json("store df")["archives"]["files"], 0)

        new_link = alice.json("group change --private --yes")["link"]
        # Depending on the votes that Dave has by now, the package is pending or absent.
        refused = dave.shell("assize fetch b")
        self.assertIn(refused.returncode, (10, 20))
        self.assertIn("current link", refused.stderr)
        self.assertFalse(dave.has(alice.json("build b")[0]["nar"]))
        dave.join(new_link)
        dave.run("fetch b")

        self.assertIn("node stop", alice.run("group leave", 1))
        alice.run("node stop")
        alice.run("group leave")
        alice.start()
        self.assertIn("is absent", eve.run("fetch -f set a", 20))

    def test_login_of_a_mirror_makes_nodes_private(self):
        self.lab.write_set(PACKAGES)
        web = self.lab.mirror("web")
        alice = self.lab.server("alice")
        dave, eve = map(self.lab.laptop, ["dave", "eve"])
        for machine in (alice, dave):
            machine.run(f"group login http://{web.ip}/ <<<token")
        link = self.lab.found(alice, [alice], f"--node self --mirror http://{web.ip} --push web/www")
        dave.join(link)
        until(lambda: is_done(alice))
        web.kill()
        dave.run("fetch a")
        self.assertIn("is absent", eve.connect(alice).trust(alice).run("fetch -f set a", 20))

    def test_group_that_becomes_private_leaves_its_open_mirrors(self):
        self.lab.write_set("{ a: text('a') }")
        first, second = self.lab.mirror("first"), self.lab.mirror("second")
        alice, bob = map(self.lab.server, ["alice", "bob"])
        mirrors = f"http://{first.ip} http://{second.ip}"
        bob.join(self.lab.found(alice, [alice, bob], f"--node self --mirror {mirrors} --push first/www"))
        bob.start("--push second/www").run("node stop")
        self.assertIn("second/www", bob.run("node start"))
        until(lambda: (second.directory / "www/heads").exists())
        bob.join(alice.json(f"group change --private --remove {mirrors} --yes")["link"])
        self.assertNotIn("pushes to", bob.run("node status"))
        self.assertIn("may be public", bob.run("group build --push second/www", 1))
        self.assertEqual(list(self.lab.directory.glob("*/www/group/2")), [])

    def test_member_without_a_node_asks_for_its_feed_after_a_reboot(self):
        self.lab.write_set("{ a: text('a'), b: text('b') }")
        hub, bob = self.lab.server("hub"), self.lab.laptop("bob")
        bob.join(self.lab.found(hub, [bob]))
        bob.run("group build a")
        # The command ends only when a node has its votes.
        hub.run("why a")
        hub.kill()
        bob.reboot()
        feed = bob.run("--json attest list self")
        bob.can("group build b")
        self.assertEqual(bob.run("--json attest list self"), feed)
        hub.start()
        bob.run("group build b")
        hub.run("why b")

    def test_server_with_a_new_address_asks_to_be_listed_again(self):
        self.lab.write_set("{ a: text('a') }")
        alice, dave = self.lab.server("alice"), self.lab.laptop("dave")
        link = self.lab.found(alice, [alice])
        alice.move(None)
        until(lambda: "another address" in alice.run("node status"))
        self.assertIn("can be reached", dave.run(f"join {link} --yes", 20))
        dave.join(alice.json("group change --node self --yes")["link"])
        self.assertNotIn("another address", alice.run("node status"))

    def test_link_survives_the_loss_of_any_source(self):
        self.lab.write_set(PACKAGES)
        first, second = self.lab.mirror("first"), self.lab.mirror("second")
        alice, bob = self.lab.server("alice"), self.lab.laptop("bob")
        sources = f"--node self --mirror http://{first.ip} http://{second.ip} --push first/www"
        link = self.lab.found(alice, [alice, bob], sources)
        self.assertEqual(alice.json("group show")["document"]["format"], 3)
        bob.join(link)
        bob.start("--push second/www")
        until(lambda: is_done(alice) and is_done(bob) and bob.can("why a"))
        first.kill()
        alice.kill()
        dave = self.lab.laptop("dave")
        dave.join(link)
        until(lambda: dave.can("fetch a"))
        second.kill()
        alice.start()
        erin = self.lab.laptop("erin")
        erin.join(link)
        erin.run("fetch b")

    def test_member_with_only_a_mirror_goes_on_after_a_reboot(self):
        self.lab.write_set("{ a: text('a') }")
        web = self.lab.mirror("web")
        alice, dave = map(self.lab.laptop, ["alice", "dave"])
        dave.join(self.lab.found(alice, [alice], f"--mirror http://{web.ip} --push web/www"))
        until(lambda: dave.can("fetch a"))
        alice.reboot()
        alice.start()
        self.lab.write_set("{ b: text('b') }")
        alice.run("group change --packages set --delay 0s --yes")
        until(lambda: dave.can("fetch b"))

    def test_seed_stays_within_its_size_and_keeps_what_is_its_own(self):
        alice, seed = map(self.lab.server, ["alice", "seed"])
        self.lab.write_set("{ own: text('own'), secret: text('secret') }")
        kept = [seed.json(f"build -f set {arguments}")[0]["nar"] for arguments in ("own --share", "secret")]
        packages = "{ big: filled('big'), small: text('small', '%d') }"
        self.lab.write_set(packages % 0, big=2)
        # That is room for the three sets, which a seed never evicts, and for one output.
        seed.configure("{ seed: { bytes: 9 * 1024 * 1024 } }")
        seed.join(self.lab.found(alice, [alice]))
        seed.start()
        until(lambda: seed.can("fetch --offline big small"))
        kept.append(seed.json("build small --pin mine")[0]["nar"])
        oldest = alice.json("build big")[0]["nar"]
        for version in (1, 2):
            self.lab.write_set(packages % version, big=2)
            alice.run("group change --packages set --delay 0s --yes")
            newest = alice.json("build big")[0]["nar"]
            until(lambda nar=newest: seed.has(nar))
            self.assertLessEqual(seed.json("store df")["archives"]["bytes"], 9 << 20)
        self.assertTrue(all(map(seed.has, kept)))
        self.assertFalse(seed.has(oldest))
        self.assertTrue(alice.has(oldest), "a store within its size loses nothing")
