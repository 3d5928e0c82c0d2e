"""Nodes of this release and of an earlier one serve each other."""

import os

from case import LabCase
from network import until


class Released(LabCase):
    def setUp(self):
        super().setUp()
        self.lab.write_set("{ a: filled('a'), b: filled('b') }", a=3, b=3)
        self.released = os.environ["ASSIZE_RELEASED"]

    def test_old_node_exchanges_builds_with_a_group_of_nodes(self):
        alice, dave = self.lab.server("alice"), self.lab.laptop("dave")
        link = self.lab.found(alice, [alice], "--only a")
        old = self.lab.server("old", assize=self.released).connect(alice).trust(alice).start()
        old.run("fetch -f set a --wait 60")
        old.run("build --share -f set b")
        dave.join(link)
        dave.trust(old)
        until(lambda: dave.can("fetch -f set b"))
        self.assertNotIn("banned", self.lab.logs())

    def test_old_member_joins_by_the_new_link_and_upgrades(self):
        web = self.lab.mirror("web")
        alice, dave = self.lab.server("alice"), self.lab.laptop("dave")
        old = self.lab.laptop("old", assize=self.released)
        link = self.lab.found(alice, [alice, old], f"--format 2 --node self --mirror http://{web.ip} --push web/www")
        old.join(link)
        old.start().run("group build")
        web.kill()
        dave.join(link)
        dave.run("fetch a --wait 60")

        old.run("node stop")
        old.assize = alice.assize
        old.start()
        self.lab.write_set("{ c: text('c') }")
        alice.run("group change --packages set --delay 0s --yes")
        until(lambda: dave.can("fetch c"))


class ReleasedGroup(LabCase):
    """The earlier release must be one whose groups can do without mirrors."""

    def test_old_user_is_served_until_the_admin_changes_the_format(self):
        self.lab.write_set("{ a: filled('a'), b: filled('b') }", a=1, b=1)
        released = os.environ["ASSIZE_RELEASED"]
        alice = self.lab.server("alice", assize=released)
        old, dave = self.lab.laptop("old", assize=released), self.lab.laptop("dave")
        old.join(self.lab.found(alice, [alice], "--only a"))
        old.run("fetch a --wait 60")

        alice.run("node stop")
        alice.assize = dave.assize
        alice.start().run("group change --only b --delay 0s --yes")
        old.run("fetch b --wait 60")

        dave.join(alice.json("group change --format 3 --yes")["link"])
        dave.run("fetch b --wait 60")
        self.assertIn("knows a version 3", old.shell("assize group show").stderr)
