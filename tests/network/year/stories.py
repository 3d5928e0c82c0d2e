"""Single sequences from a group's life, each with the exact result that a random history cannot demand."""

import hashlib
import json
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

import events
from world import BROKEN, DAY, GIB, HOUR, MIB, World, enter_namespaces

# isort: split
from case import LabCase
from network import REPOSITORY, until


def kinds(machine):
    return {condition["kind"] for condition in machine.status()["conditions"]}


def page(machine, path):
    return machine.sh(f"curl -s -w '%{{http_code}}' --unix-socket {machine.store}/node.sock http://node/{path}")


class Story(LabCase):
    def setUp(self):
        self.lab = self.world = self.enterContext(World())

    def begin(self, *laptops, **options):
        self.world.begin(laptops, **options)
        self.ann, self.uma = self.world.ann, self.world.uma
        self.accepted()
        return [self.world.members[name] for name in laptops]

    def accepted(self, packages="a b"):
        """Waits until Uma has the newest version and its packages, and returns their archives."""

        def is_fetched():
            # Until the members have acknowledged a set, the packages of the earlier one arrive.
            done = self.uma.shell(f"assize fetch {packages}")
            return done.returncode == 0 and "you keep the earlier" not in done.stderr

        until(lambda: is_fetched() and self.has_newest(self.uma), pause=1)
        return [output["nar"] for output in self.uma.json(f"build {packages}")]

    def has_newest(self, machine):
        return self.world.documents(machine)[-1] == self.world.documents(self.ann)[-1]

    def publish(self, *options):
        self.assertTrue(self.world.publish(*options))

    def hurry(self):
        self.publish("--delay 0s")
        return self.accepted()

    def newcomer(self):
        self.world.wipe(self.world.visitor)
        self.world.visitor.join(self.world.last_link)
        return self.world.visitor


class Archives(Story):
    def test_collection_spares_recent_outputs_and_every_set(self):
        self.begin()
        first_set, oldest = self.world.newest_set()["nar"], self.accepted()
        recent = [nar for _ in range(4) for nar in self.hurry()]
        self.publish()
        until(lambda: self.ann.log().count("built `") >= 12)
        waiting = [output["nar"] for output in self.ann.json("build -f set a b")]
        self.world.stop(self.ann)
        # An earlier release has written no marks.
        shutil.rmtree(self.ann.store / "stock")

        self.ann.run("store gc")

        self.assertTrue(all(map(self.ann.has, [first_set, *recent, *waiting])))
        self.assertFalse(any(map(self.ann.has, oldest)))

    def test_short_disk_loses_steps_then_old_outputs_and_nothing_else(self):
        self.begin()
        first_set, old = self.world.newest_set()["nar"], self.accepted()
        current = self.hurry()
        self.world.write_set("{ own: text('own') }")
        own = self.ann.json("build --share -f set own")[0]["nar"]
        self.ann.run(f"store pin mine {old[0]}")

        self.world.resize(self.ann, GIB + MIB - 200_000)
        self.world.skip(HOUR)
        until(lambda: "evicted" in self.ann.log())
        self.assertTrue(self.ann.has(old[1]))

        self.world.resize(self.ann, GIB // 2)
        until(lambda: not self.ann.has(old[1]))
        self.assertTrue(all(map(self.ann.has, [first_set, own, old[0], *current])))
        self.assertRegex(page(self.ann, "health"), "(?s)the disk has only.*503")

    def test_damaged_output_is_built_again_and_withdrawn_build_is_stopped(self):
        self.begin()
        events.damage(self.world, "ann")
        user = self.newcomer()
        until(lambda: user.can("fetch a b"), pause=1)
        self.assertIn("was damaged on the disk", self.ann.log())

        self.publish("", "first='endless.wasm'")
        until(lambda: any(build["name"] == "b" for build in self.ann.json("status")))
        self.hurry()
        self.assertIn("stopped `b`", self.ann.log())

    def test_damaged_input_gives_no_false_vote(self):
        self.begin()
        events.damage(self.world, "ann")

        self.hurry()

        self.uma.run("install a b")
        self.assertEqual(self.world.installed(self.uma), {"a": 2, "b": 2})
        self.assertNotIn("failed", self.ann.run("attest list self"))

    def test_lost_version_that_users_still_get_is_built_again(self):
        self.begin()
        _, old = self.accepted()
        self.publish("", BROKEN)
        self.world.skip(4 * DAY)
        self.accepted("a")

        events.damage(self.world, "ann")

        user = self.newcomer()
        until(lambda: user.can("install b"), pause=1)
        until(lambda: self.ann.has(old) and "archives" not in kinds(self.ann))
        self.assertEqual(self.world.installed(user), {"b": 1})

    def test_new_member_gets_a_vanished_source_and_every_version(self):
        web = self.world.mirror("web")
        (web.directory / "www/file").write_text("text")
        fetch = f"{{ url: 'http://{web.ip}/file', hash: 'sha256:{hashlib.sha256(b'text').hexdigest()}' }}"
        self.begin(options_of_b=f"inputs={{ src: assize.fetch({fetch}) }}")
        (web.directory / "www/file").unlink()
        self.ann.run("store gc")

        events.change_members(self.world)

        self.accepted()
        until(lambda: self.world.documents(self.world.members["dan1"]) == self.world.documents(self.ann))


class Care(Story):
    def lose_a_version(self):
        """Restores the server to the time before a version that only Ben and Uma have. Both laptops are closed."""
        ben, cy = self.begin("ben", "cy")
        until(lambda: "; 0 left" in cy.log())
        events.backup(self.world, "ann")
        self.world.stop(cy)
        self.hurry()
        self.world.stop(ben)
        events.restore(self.world, "ann")
        return ben, cy

    def test_restored_server_does_not_believe_one_laptop_that_was_away(self):
        ben, cy = self.lose_a_version()
        self.world.start(cy)
        until(lambda: self.ann.status()["peers"])
        self.assertFalse(self.world.change())
        self.assertIn("--force", self.world.refusal)

        self.world.start(ben)
        until(lambda: "key" not in kinds(self.ann))
        self.hurry()
        self.assertEqual(len(self.world.documents(self.uma)), 3)

    def test_set_that_was_lost_with_the_server_is_supplied_again(self):
        (ben,) = self.begin("ben")
        events.backup(self.world, "ann")
        self.world.stop(ben)
        self.publish("--delay 0s")
        version = json.loads((self.ann.store / "group.json").read_text())["documents"][-1]
        (self.world.directory / "version").write_text(version)
        self.world.stop(self.ann)
        ben.shell("assize join version --yes")
        events.restore(self.world, "ann")
        events.come_back(self.world)
        until(lambda: "supply it again" in self.ann.run("node status"), pause=1)

        until(lambda: self.world.change("--packages set"), pause=1)

        self.accepted()

    def test_sole_member_goes_on_after_a_rotation_and_a_restore(self):
        self.begin()
        self.assertIn("makes the new key its admin", self.ann.run("key rotate"))
        self.hurry()
        self.assertEqual(self.world.documents(self.uma)[-1]["admins"], [self.ann.key()])

        events.restore(self.world, "ann")
        self.hurry()

    def test_one_of_two_admins_cannot_rotate_alone(self):
        self.begin()
        key = self.ann.key()
        self.ann.run(f"group draft --admin {self.uma.key()} >draft")
        for admin in (self.ann, self.uma):
            admin.run("group sign draft --yes")
        self.ann.join("draft")

        self.assertIn("without the other admins", self.ann.shell("assize key rotate").stderr)
        self.assertEqual(self.ann.key(), key)

    def test_admin_who_has_rotated_without_joining_still_signs(self):
        self.begin()
        heir = self.world.visitor
        self.ann.run(f"group draft --admin {heir.key()} --remove {self.ann.key()} >draft")
        for admin in (self.ann, heir):
            admin.run("group sign draft --yes")
        self.ann.join("draft")

        heir.run("key rotate")

        heir.join(self.ann.link())
        heir.start().run("group change --yes")
        until(lambda: len(self.world.documents(self.ann)) == 3)

    def split(self, options):
        """Gives Ben and Uma another version 2 than Ann's."""
        (ben,) = self.begin("ben")
        self.ann.run(f"group draft other {options} >rival && assize group sign rival --yes")
        self.world.stop(ben)
        self.world.stop(self.ann)
        for machine in (ben, self.uma):
            machine.join("rival")
        self.assertTrue(self.world.change())
        events.come_back(self.world)
        until(lambda: "split" in kinds(self.ann) & kinds(ben), pause=1)
        self.uma.run("fetch a", 11)
        return ben

    def test_next_version_ends_a_split(self):
        ben = self.split("")
        self.hurry()
        self.assertNotIn("split", kinds(self.ann) | kinds(ben))

    def test_longer_lost_branch_does_not_undo_a_fix(self):
        (ben,) = self.begin("ben")
        events.backup(self.world, "ann")
        for _ in range(3):
            self.assertTrue(self.world.change())
        # Ann will learn the length of the lost branch from Ben's acknowledgement.
        last_id = self.world.last_link.rpartition("-")[2]
        until(lambda: last_id in self.ann.run("--json attest list ben"), pause=1)
        self.world.stop(ben)
        events.restore(self.world, "ann")
        self.ann.run("attest publish --force")
        self.publish("--delay 0s")
        fix = self.world.newest_set()
        # If Ben showed Ann her lost statements before she has signed a new one, she would stop signing instead.
        fix_id = self.world.last_link.rpartition("-")[2]
        until(lambda: fix_id in self.ann.run("--json attest list self"), pause=1)

        self.world.start(ben)
        until(lambda: "split" in kinds(self.ann), pause=1)
        self.assertEqual(self.world.newest_set(), fix)

        if not self.world.change():
            self.fail(self.world.refusal)
        until(lambda: self.has_newest(ben), pause=1)
        self.assertEqual(self.world.documents(ben)[-1]["packages"], [fix])

    def test_retired_admin_and_one_member_cannot_stop_the_group(self):
        ben, _ = self.begin("ben", "cy")
        self.world.stop(ben)
        self.ann.run("group draft other >rival && assize group sign rival --yes")
        self.assertIn("already signed a draft", self.ann.shell("assize key rotate").stderr)
        self.world.stop(self.ann)
        ben.join("rival")
        # With a copy of Ann's key, Ben makes his branch too long to be outranked.
        shutil.copy(self.ann.store / "keys/attester", ben.store / "keys/admin")
        ben.run("group change --yes")
        self.world.start(self.ann)
        self.assertTrue(self.world.change())
        self.ann.run("key rotate")
        self.hurry()

        self.world.start(ben)

        until(lambda: "split" in kinds(ben))
        until(lambda: "ben knows a version 3" in self.uma.run("fetch a"))

    def test_branch_with_another_rule_needs_consent(self):
        ben = self.split("--fresh 20d")
        self.publish("--delay 0s")
        self.uma.run("fetch a", 11)
        self.assertIn("consent", self.uma.run(f"join '{self.world.last_link}'", 1))

        for machine in (ben, self.uma):
            machine.join(self.world.last_link)
        self.accepted()


class Conditions(Story):
    def test_every_outlet_warns_before_the_quorum_and_the_document_expire(self):
        (ben,) = self.begin("ben")
        self.world.stop(ben)
        for days, kind, words, code in [
            (21, "quorum_ending", "quorum expires on", "200"),
            (10, "no_quorum", "ask ben to run", "503"),
            (300, "expiring", "document expires on", "503"),
        ]:
            self.assertNotIn(kind, kinds(self.ann))
            (self.ann.directory / "inbox").write_text("")
            self.world.skip(days * DAY)

            until(lambda words=words: self.world.skip(20) or words in self.world.inbox(self.ann), pause=1)
            self.assertIn(words, self.ann.run("node status"))
            self.assertIn(words, self.ann.run("doctor"))
            self.assertIn(f'assize_conditions{{kind="{kind}"}} 1', page(self.ann, "metrics"))
            self.assertRegex(page(self.ann, "health"), f"(?s)quorum.*{code}$")

        self.world.start(ben)
        self.assertTrue(self.world.change())
        until(lambda: page(self.ann, "health") == "ok\n200")

    def test_small_limit_low_disk_and_lost_server_reach_the_operator(self):
        (ben,) = self.begin("ben")

        def is_sent(machine, words):
            return until(lambda: self.world.skip(20) or words in self.world.inbox(machine), pause=1)

        self.world.resize(self.ann, 3 * GIB)
        is_sent(self.ann, "the disk has only")
        self.assertRegex(page(self.ann, "health"), "(?s)^ok.*the disk has only.*200$")

        self.ann.configure(f"{{ seed: {{ bytes: 1 }}, alert: ['sh', '-c', 'cat >>{self.ann.directory}/inbox'] }}")
        is_sent(self.ann, "raise `seed.bytes`")
        self.assertRegex(page(self.ann, "health"), "(?s)no room.*503$")
        self.assertTrue(self.newcomer().can("fetch a b"))

        self.world.stop(self.ann)
        is_sent(ben, "no node of the group can be reached")
        self.world.start(self.ann)
        until(lambda: "network" not in kinds(ben), pause=1)

    def test_missing_compiler_and_fast_clock_are_named(self):
        (ben,) = self.begin("ben")
        compiler = next(iter(json.loads((REPOSITORY / "packages/go/files.json").read_text()).values()))
        self.publish("", f"inputs={{ go: assize.fetch({json.dumps(compiler | {'name': 'go'})}) }}")
        until(lambda: "assize bootstrap go" in self.ann.run("node status"), pause=1)
        self.hurry()
        until(lambda: not kinds(self.ann))

        with events.stopped(self.world, ben):
            (ben.directory / "clock").write_bytes((2 * HOUR).to_bytes(8, "little"))
            ben.variables["LAB_CLOCK"] = str(ben.directory / "clock")
        until(lambda: "clock" in kinds(ben) & kinds(self.ann), pause=1)


class Versions(Story):
    def test_broken_package_stays_behind_until_that_may_hide_a_fix(self):
        self.begin()
        self.uma.run("install a b")
        self.publish("", BROKEN)
        until(lambda: "package" in kinds(self.ann))
        self.world.skip(4 * DAY)
        self.accepted("a")

        self.assertIn("its build has failed for ann", self.uma.run("upgrade"))
        self.assertEqual(self.world.installed(self.uma), {"a": 2, "b": 1})
        self.assertIn("`b` 1 is from an earlier set", self.newcomer().run("run b"))

        self.world.skip(31 * DAY)
        self.accepted("a")
        self.assertIn("may lack a fix", self.newcomer().run("install b", 10))
        self.assertIn("long overdue", self.world.visitor.run("-q install b --yes"))

        self.publish("--delay 0s", BROKEN)
        self.accepted("a")
        self.assertFalse(self.uma.can("upgrade"))
        self.assertEqual(self.world.installed(self.uma), {"a": 3, "b": 1})

    def test_set_without_a_quorum_waits_unless_it_is_hurried(self):
        (ben,) = self.begin("ben")
        self.world.stop(ben)
        self.publish()
        self.world.skip(4 * DAY)
        user = self.newcomer()
        self.assertIn("is from an earlier set", user.run("install a"))
        self.assertEqual((self.world.installed(user), user.json("store ls")), ({"a": 1}, []))

        self.assertTrue(self.world.change("--delay 0s"))
        until(lambda: user.can("group show") and self.has_newest(user))
        user.run("upgrade --yes")
        self.assertEqual(self.world.installed(user), {"a": 2})

    def test_user_who_trusts_only_their_own_builds_does_not_wait_for_votes(self):
        self.begin()
        self.uma.configure("{ policy: 'local-only' }")
        self.uma.run("install a --yes")
        self.publish()
        self.world.skip(4 * DAY)
        until(lambda: self.uma.can("group show") and self.has_newest(self.uma))
        # Even this user waits for Ann's acknowledgement, which her node signs by itself.
        until(lambda: "you keep the earlier" not in self.uma.run("group show"))

        self.uma.run("upgrade --yes")

        self.assertEqual(self.world.installed(self.uma), {"a": 2})

    def test_upgrade_does_not_go_back_after_a_retraction(self):
        (ben,) = self.begin("ben")
        first_vote = ben.run("--json attest list self").count("\n")
        self.publish()
        self.world.skip(4 * DAY)
        self.accepted()
        self.uma.run("install a")
        last_vote = ben.run("--json attest list self").count("\n") - 1
        ben.configure("{ watch: { secondsPerDay: 0 } }")
        ben.run(f"attest retract {first_vote} {last_vote}")
        until(lambda: not self.uma.can("fetch a"))

        self.assertIn("is from an earlier set", self.newcomer().run("install a"))
        self.uma.run("upgrade")
        self.assertEqual(self.world.installed(self.uma), {"a": 2})


class Machines(Story):
    def test_node_outlives_its_executable_and_forgets_a_group_that_was_left(self):
        (ben,) = self.begin("ben")
        with events.stopped(self.world, ben):
            ben.assize = str(shutil.copy(ben.assize, ben.directory / "assize"))
        ben.assize = self.ann.assize
        (ben.directory / "assize").unlink()
        self.hurry()
        until(lambda: "executable" in kinds(ben))

        ben.run("group leave")
        until(lambda: not ben.status()["peers"])
        server = self.ann.status()["node"]
        self.world.stop(ben)
        self.assertFalse(any(server in file.read_text() for file in ben.store.glob("*.json")))

    def test_server_with_many_addresses_is_reached_and_relays(self):
        server, laptop = self.world.add("server", is_server=True), self.world.add("laptop")
        server.sh("for n in $(seq 250); do echo address add 192.0.2.$((n + 1))/32 dev lo; done | ip -batch -")
        laptop.connect(server.start()).start()
        until(lambda: laptop.is_reachable("relayed"))

    def test_node_takes_a_new_name_server(self):
        settings = self.world.directory / "resolv.conf"
        settings.touch()
        # Only this script's own namespace has the mount.
        subprocess.check_call(["mount", "--bind", settings, "/etc/resolv.conf"])
        self.addCleanup(subprocess.check_call, ["umount", "/etc/resolv.conf"])
        server, laptop = self.world.add("server", is_server=True).start(), self.world.add("laptop")
        server.shell(f"dnsmasq --no-daemon --conf-file=- --no-resolv --address=/club.example.org/{server.ip} &>dns &")
        laptop.start(f"--peer /dns4/club.example.org/tcp/4720/p2p/{server.status()['node']}")

        settings.write_text(f"nameserver {server.ip}\n")
        until(lambda: laptop.status()["peers"])

    def test_member_builds_pushes_and_stops_under_the_shipped_unit(self):
        for name, families in [("all", ""), ("without-ipv6", "AF_INET6")]:
            web, member, user = self.world.mirror(f"web-{name}"), self.world.add(name), self.world.add(f"user-{name}")
            self.world.write_packages()
            options = f"--as ann --packages set --mirror http://{web.ip} --push {web.name}/www --yes"
            user.join(member.json(f"group start club {options}")["link"])

            unit = f"{sys.executable} -B {Path(__file__).with_name('unit.py')} {member.assize}"
            node = member.spawn(f"{unit} ExecStart {families} &>{member.store}/node.log")
            until(lambda user=user: user.can("fetch a b"), pause=1)
            self.assertEqual(kinds(member), set())
            self.assertEqual("/ip6" in member.log(), not families)
            self.assertEqual(member.shell(f"{member.assize} node stop").returncode, 0)

            node.communicate(timeout=120)
            self.assertEqual(node.returncode, 0)
            files = (web.directory / "www").rglob("[!.]*")
            self.assertEqual([file for file in files if not file.stat().st_mode & 0o004], [])


enter_namespaces()
unittest.main()
