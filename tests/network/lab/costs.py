"""The round trips and the bytes that users pay, from a node and from a mirror."""

import os
import shutil

from case import LabCase
from network import until

# A module that does nothing, and a program that consists of it and of the file `table`.
MODULE = b"\0asm\1\0\0\0\1\4\1`\0\0\3\2\1\0\5\3\1\0\1\7\23\2\6memory\2\0\6_start\0\0\n\4\1\2\0\v"
PACKAGES = """{
  tool: assize.derivation({
    name: 'tool', version: 'VERSION', mainProgram: 'tool.wasm',
    inputs: { files: assize.source('files.wasm'), module: assize.source('module'), table: assize.source('table') },
    steps: [
      { run: '/in/files', args: ['files', 'copy', '/in/module', '/out/tool.wasm'] },
      { run: '/in/files', args: ['files', 'copy', '/in/table', '/out/table'] },
    ],
  }),
} + { ['p' + n]: text('p' + n) for n in std.range(0, 19) }"""


class Costs(LabCase):
    def write_version(self, version, table):
        self.lab.write_set(PACKAGES.replace("VERSION", str(version)))
        (self.lab.directory / "set/module").write_bytes(MODULE)
        (self.lab.directory / "set/table").write_bytes(table)

    def found_on_node(self):
        self.member = self.server = self.lab.server("member")
        self.build = "group build"
        return self.found("")

    def found_on_mirror(self):
        self.member, self.server = self.lab.server("member"), self.lab.server("mirror").start_nginx()
        self.build = "group build --push mirror/www"
        return self.found(f"--mirror http://{self.server.ip} --push mirror/www")

    def found(self, options):
        link = self.member.json(f"group start club --as alice --packages set {options} --yes")["link"]
        self.member.run(self.build)
        if self.server is self.member:
            self.member.start()
        return link

    def deliver(self, version, table):
        self.write_version(version, table)
        self.member.run("group change --packages set --delay 0s --yes")
        self.member.run(self.build)

    def check_round_trips(self, found, join_max, install_max):
        self.write_version(1, b"")
        link = found()
        user = self.lab.server("user")
        count = user.count_round_trips(self.server)

        user.join(link)
        joining = count()
        self.assertIn("downloaded", user.run("install tool"))
        installing = count() - joining

        # No installation gets by without the connection, the heads, a table and the details.
        self.assertIn(joining, range(3, join_max + 1))
        self.assertIn(installing, range(4, install_max + 1))

    def test_round_trips_from_a_node(self):
        self.check_round_trips(self.found_on_node, join_max=7, install_max=9)

    def test_round_trips_from_a_mirror(self):
        self.check_round_trips(self.found_on_mirror, join_max=7, install_max=8)

    def upgrade(self, user, table):
        """Returns the bytes that an upgrade takes, and checks that it gives this table."""
        before = user.traffic()
        self.assertNotIn(" built ", user.run("upgrade"))
        used = user.traffic() - before

        nar = user.json("list")["tool"]["nar"]
        user.shell(f"assize nar cat {nar} table >installed")
        self.assertTrue((self.lab.directory / "installed").read_bytes() == table)
        return used

    def check_patches(self, found, patches):
        """The table is larger than a piece, and cannot be compressed."""
        front, back = os.urandom(1_500_000), os.urandom(1_500_000)
        self.write_version(1, front + back)
        link = found()

        light, thorough, late, unlucky = users = list(map(self.lab.server, ["light", "thorough", "late", "unlucky"]))
        thorough.configure("{ fullGraph: true }")
        for user in users:
            user.join(link)
            user.run("install tool")

        table = front + b"one line" + back
        self.deliver(2, table)
        self.assertLess(self.upgrade(light, table), 100_000)
        self.assertLess(self.upgrade(thorough, table), 300_000)

        # The installed program is the base, even if the cache has forgotten it.
        shutil.rmtree(late.store / "evaluations")
        table = front + b"two\nlines" + back
        self.deliver(3, table)
        self.assertLess(self.upgrade(late, table), 100_000)

        damaged = patches()
        self.assertTrue(damaged)
        for patch in damaged:
            content = bytearray(patch.read_bytes())
            if content:
                content[len(content) // 2] ^= 1
                patch.write_bytes(content)
        self.assertGreater(self.upgrade(unlucky, table), len(table))

    def test_upgrade_from_a_node_takes_a_patch(self):
        self.check_patches(self.found_on_node, lambda: list(self.member.store.glob("compressed/*/nar-*")))

    def test_upgrade_from_a_mirror_takes_a_patch(self):
        self.check_patches(self.found_on_mirror, lambda: list(self.server.directory.glob("www/archives/*.from.*")))

    def test_seed_node_prepares_patches_by_itself_and_serves_them_over_http(self):
        table = os.urandom(500_000)
        self.write_version(1, table)
        link = self.found_on_node()
        seed, user = self.lab.server("seed"), self.lab.server("user")
        seed.configure("{ seed: { bytes: 1e9 } }")
        seed.join(link)
        seed.start("--http 0.0.0.0:80")

        def version():
            nar = self.member.json("build tool")[0]["nar"]
            until(lambda: seed.has(nar))
            return nar.removeprefix("nar:")

        old = version()
        self.deliver(2, table + b"more")
        get = f"curl -sf http://{seed.ip}/archives/{version()}.from.{old}.zst | wc -c"
        self.assertLess(until(lambda: int(user.sh(get))), 1000)
