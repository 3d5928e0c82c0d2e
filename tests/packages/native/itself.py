"""Assize builds the executables of its own last commit. The stores keep each crate, so a run can be repeated."""

import os
import re
import subprocess
import sys
from pathlib import Path

from people import PROCESSORS, ROOT, WithPeople, release_address, serve

sys.path.append(str(ROOT / "tests/src"))

from manual import output_pattern  # noqa: E402

GUIDE = (ROOT / "docs/guides/check-assize.md").read_text()
(CHECKING,) = re.findall(r"```console\n(.*?)```", GUIDE, re.S)
VERSION = re.search(r'^version = "(.*)"', (ROOT / "Cargo.toml").read_text(), re.M)[1]


class WithClone(WithPeople):
    def setUp(self):
        super().setUp()
        self.alice = self.builder("alice")
        self.alice.shell(f"git clone -q '{ROOT}' .")
        self.commit = self.alice.shell("git rev-parse HEAD").strip()

    def publish(self, processor, crates=""):
        """Makes a release's archive in `../release`, and returns the path of its executable."""
        options = f"--target {processor}-linux-musl --address {release_address()} --crates '{crates}'"
        self.alice.shell(f"env -u CARGO_TARGET_DIR cli/dist/make ../release {options}")
        self.alice.shell("cd ../release && tar -xzf *.tar.gz")
        return self.top / f"release/assize-{VERSION}-{processor}-linux-musl/assize"


class EarlierRelease(WithClone):
    def test_it_plans_the_same_builds(self):
        for processor in PROCESSORS:
            plan = f"eval -f release.jsonnet {processor}.drv"
            today = self.alice.shell(f"assize {plan}")
            self.assertRegex(today, '^"drv:')
            self.assertEqual(self.alice.shell(f"$ASSIZE_RELEASED --home ../earlier {plan}"), today)


class Itself(WithClone):
    def test_second_store_reproduces_the_executable_with_that_executable(self):
        executable = self.publish("x86_64")
        bob = self.builder("bob")
        bob.env["PATH"] = f"{executable.parent}:{bob.env['PATH']}"
        self.assertEqual(bob.shell("assize --version"), f"assize {VERSION} ({self.commit[:8]})\n")

        bob.shell("cp ../release/*.tar.gz .")
        session = CHECKING.replace("URL#v0.7.0", f"{self.alice.directory}#{self.commit}").replace("0.7.0", VERSION)
        steps = re.findall(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", session, re.M)
        for command, expected in steps:
            self.assertRegex(bob.shell(command), output_pattern(expected))

        verify, _ = steps[-1]
        self.assert_votes_replace_the_build(bob, verify)

        published = next(bob.directory.glob("*/assize"))
        published.write_bytes(with_changed_instruction(published))
        self.assertIn(".text", bob.shell(verify, code=102))

    def assert_votes_replace_the_build(self, bob, verify):
        """Carol has no address for compilers, so she could not build the executable."""
        carol = self.newcomer("carol")
        for member in [self.alice, bob]:
            member.shell(f"cd '{self.alice.directory}' && assize build -f release.jsonnet --share x86_64")
            ticket = member.start_node()
            carol.shell(f"assize peer add '{ticket}' && assize trust add {member.name} '{ticket}'")

        said = carol.shell(f"tar -xzf ../release/*.tar.gz && {verify} --policy '2 of alice,bob'")
        self.assertRegex(said, "(?s)by alice, bob.*✔ the build gives this file")

    def test_user_without_cargo_downloads_compilers_and_crates(self):
        cache = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"), "registry/cache")
        crates = next(cache.glob("*/memchr-*.crate")).parent
        executable = self.publish("x86_64", serve(crates) + "/{file}")

        dave = self.newcomer("dave")
        del dave.env["ASSIZE_RELEASE_URL"]
        dave.env |= {"PATH": f"{executable.parent}:/usr/bin:/bin", "CARGO_HOME": self.top / "none"}
        dave.shell("! command -v cargo && assize build --builtin rust.rustc")
        self.assertIn("mimalloc", dave.shell("assize build --builtin linux.licenses -o out >&2 && ls out"))


class ItselfOnArm(WithClone):
    def test_executable_builds_the_same_lua(self):
        subprocess.run([ROOT / ".ci/arm", self.publish("aarch64"), "lua"], check=True)


def with_changed_instruction(executable):
    """Turns the first `add rsp, N` of the code into `sub rsp, N`."""
    sections = subprocess.check_output(["readelf", "--wide", "--sections", executable], text=True)
    start = int(re.search(r" \.text +PROGBITS +\w+ (\w+)", sections)[1], 16)
    content = executable.read_bytes()
    return content[:start] + content[start:].replace(b"\x48\x83\xc4", b"\x48\x83\xec", 1)
