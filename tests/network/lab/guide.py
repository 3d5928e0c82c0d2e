"""Follows the guide with the real jq, and then lets the group's second day begin."""

import hashlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path

from case import LabCase
from network import ASSIZE, REPOSITORY, Router, until

sys.path.append(str(REPOSITORY / "tests/src"))

from manual import output_pattern  # noqa: E402

GUIDE = (REPOSITORY / "docs/guides/start-group.md").read_text()
COMMAND = re.compile(r"(?m)^(\w+)\$ (.*)\n((?:(?!\w+\$ |```).*\n)*)")


def downloads():
    """Yields the files that a build of jq gets from registries."""
    home = Path(os.environ["ASSIZE_TESTS"]) / "set"
    assize = [ASSIZE, "--home", home]
    environment = {**os.environ, "ASSIZE_CACHE": str(home)}
    graph = subprocess.check_output([*assize, "--json", "why", "--all", "--builtin", "jq"], env=environment)
    for node in json.loads(graph)["data"]["nodes"]:
        if node["fetch"]:
            nar = node["state"]["accepted"]["outputs"]["out"]["nar"]
            yield subprocess.check_output([*assize, "nar", "cat", nar], env=environment)


def hand_over(content, machine):
    """Leaves a file where a finished download would be, because the lab has no registries."""
    directory = machine.store / "fetch"
    directory.mkdir(exist_ok=True)
    for algorithm in ("sha256", "sha512"):
        (directory / f"{algorithm}-{hashlib.new(algorithm, content).hexdigest()}").write_bytes(content)


class Guide(LabCase):
    link = ""

    def follow(self, heading):
        section = GUIDE.split(f"\n## {heading}\n")[1].split("\n## ")[0]
        machines = {machine.name: machine for machine in self.lab.machines}
        commands = COMMAND.findall(section)
        self.assertTrue(commands)
        for name, line, shown in commands:
            done = machines[name].shell(line.replace("assize://…", self.link))
            self.assertEqual(done.returncode, 0, done)
            self.assertRegex(done.stdout, output_pattern(shown))
            if printed := re.search("assize join '(.*)'", done.stdout):
                self.link = printed[1]

    def install_as_newcomer(self, name):
        user = self.lab.laptop(name)
        user.join(self.link)
        user.run("install jq")
        self.assertEqual(user.shell(f"{user.store}/bin/jq -n '6 * 7'").stdout, "42\n")
        self.assertEqual(user.json("store ls"), [], "the user has built something")

    def test_group_outlives_its_server_a_move_and_a_restart(self):
        server, spare = map(self.lab.server, ["server", "spare"])
        laptop, user = map(self.lab.laptop, ["laptop", "user"])
        for content in downloads():
            for member in (server, laptop):
                hand_over(content, member)
        self.follow("Create the group")
        laptop.kill()
        self.install_as_newcomer("at-night")

        laptop.start()
        self.follow("Survive the loss of a server")
        until(lambda: spare.can("fetch --offline jq"))
        until(lambda: all("version 2" in node.run("node status") for node in (spare, laptop)))
        self.assertEqual(user.shell("mkdir project && cd project && assize use jq").returncode, 0)
        server.kill()
        self.install_as_newcomer("without-server")
        pinned = self.lab.laptop("colleague").shell("cd project && assize shell --yes -- jq -n 1")
        self.assertEqual(pinned.stdout, "1\n", pinned)

        # Only the laptop has this package, and only a relay can reach it.
        laptop.move(Router(self.lab))
        laptop.run("build --share numbers.primes")
        until(lambda: user.can("fetch numbers.primes --policy '1 of bob'"))

        for machine in (server, laptop):
            machine.reboot()
        spare.kill()
        for machine in (laptop, spare, server):
            machine.start()
        self.install_as_newcomer("after-restart")
        laptop.run("group change --only jq numbers --delay 0s --yes")
        until(lambda: user.can("fetch numbers.squares"))
