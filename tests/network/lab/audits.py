"""Honest nodes find lies, and tell their operators."""

import sys
import time

from case import LabCase
from network import REPOSITORY, until

sys.path.append(str(REPOSITORY / "tests/spec/reader"))

import curve  # noqa: E402
from encoding import encode, parse_id, parse_key  # noqa: E402


def lie(liar, action, receiver, size=200, nar=None, now=None):
    """Gives the receiver a false result as entry 0 of the liar's feed. No command signs such a statement."""
    key = parse_key(liar.key())
    secret = parse_key((liar.store / "keys/attester").read_text().strip(), "secret")
    output = ["out", parse_id(nar, "nar") if nar else bytes(32), size]
    body = ["built", parse_id(action, "act"), [output], None, ["engine", "x86_64", "linux"]]
    statement = encode([1, key, 0, bytes(32), now or int(time.time()), body])
    signed = curve.sign(secret, b"assize 2026-11 statement\n" + statement) + statement
    (liar.directory / "lie").write_bytes(b"assize evidence 1\n" + encode(["statement", signed]))
    receiver.run(f"attest import {liar.name}/lie")


class Audits(LabCase):
    def setUp(self):
        super().setUp()
        self.lab.write_set("{ a: text('a') }")
        self.hub = self.lab.server("hub")
        self.liars = [self.lab.laptop(name) for name in ("eve", "mallory")]
        self.action = self.liars[0].json("build --share -f set a")[0]["action"]

    def test_last_member_in_line_stops_a_quorum_that_lied_first(self):
        zoe, dave = map(self.lab.laptop, ["zoe", "dave"])
        link = self.lab.found(self.hub, [*self.liars, zoe])
        for liar in self.liars:
            lie(liar, self.action, self.hub)
        dave.join(link)
        until(lambda: dave.can("why a"))
        zoe.join(link)
        zoe.start()
        self.assertRegex(until(lambda: self.hub.status()["alerts"])[0], "dissent.*eve, mallory ≠ zoe")
        self.assertIn("disputed", dave.run("fetch a", 11))

    def test_idle_rebuilder_checks_what_has_enough_votes(self):
        self.hub.configure("{ attest: false }")
        self.hub.run("build --share -f set a")
        zoe = self.lab.laptop("zoe").connect(self.hub.start())
        for liar in [*self.liars, self.lab.laptop("oscar")]:
            lie(liar, self.action, zoe.trust(liar))
        zoe.start("--watch")
        self.assertRegex(until(lambda: zoe.status()["alerts"])[0], "eve, mallory, oscar ≠ self")

    def test_command_gets_each_alert_once_even_if_it_fails_at_first(self):
        hub, eve = self.hub, self.liars[0]
        inbox = hub.directory / "mail/inbox"
        hub.trust(eve).configure(f"{{ alert: ['sh', '-c', 'cat >>{inbox}'] }}")
        hub.run("build --share -f set a")
        (hub.store / "alerts.json").write_text("damaged")
        lie(eve, self.action, hub.start())
        until(lambda: "`sh` failed" in str(hub.status()["warnings"]))
        self.assertRegex(hub.run("node status"), "alert +dissent")
        inbox.parent.mkdir()
        until(lambda: not hub.status()["warnings"])

        hub.run("node stop")
        lie(eve, self.action, hub.start(), size=208)
        until(lambda: "equivocation" in inbox.read_text())
        self.assertEqual([line.split()[0] for line in inbox.read_text().splitlines()], ["dissent", "equivocation"])
        self.assertRegex(hub.log(), "(?s)dissent.*equivocation")

    def test_retraction_says_that_it_is_not_sent_yet(self):
        self.lab.found(self.hub, [self.hub])
        until(lambda: self.hub.can("why a"))
        self.hub.run("node stop")
        self.assertIn("not yet sent", self.hub.run("attest retract 1"))
