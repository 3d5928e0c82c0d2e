"""Installs and upgrades programs from a node, from a mirror and with Nix, over a link that delays each packet.

usage: installs.py STORE     STORE keeps the member's builds for the next run

Needs what tests/network/lab needs, and Nix. Nix gets the same files by their store paths, so it evaluates nothing.
"""

import os
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

from costs import REPOSITORY, Lab, measure, newcomer
from network import ASSIZE, until

PROGRAMS = ["lua", "jq", "xz", "tree"]
ROUND_TRIP_SECONDS = 0.05
RUNS = 5
FURTHER_GROUPS = 4

# Each version is the built-in set with these replacements. A user installs the first, and upgrades twice.
EARLIER_RELEASES = {
    "lua/lua.libsonnet": [
        ("'5.4.8'", "'5.4.7'"), ("lupa@2.8", "lupa@2.4"), ("lupa-2.8", "lupa-2.4"),
        ("2AImQbnsjs8sXsvp9H5acOC4fEta6SG5LLAqY44KzQg=", "UwDSH4GqG9TUX1XjHd26O4eYlWlgaKP4TPy1/ZFIqs0="),
    ],
    "tree/tree.libsonnet": [
        ("2.2.1", "2.1.0"),
        ("sha256:68ac45dc78c0c311ada06200ffc3c285e74223ba208061f8d15ffac25e44b2ec",
         "sha256-AWDFNb/ysNxqgwuZROmB40JzgPY+dI2pbO1wcfrrq/Y="),
    ],
}
ONE_LINE_FIX = {"jq/jq.libsonnet": [("patches: this.patches", "patches: this.patches + [assize.source('fix.patch')]")]}
FIX = """--- a/src/builtin.c
+++ b/src/builtin.c
@@ -468,3 +468,3 @@
     int len = jv_string_length_bytes(jv_copy(input));
-    if ((size_t)len != strlen(s)) {
+    if (len == 0 || (size_t)len != strlen(s)) {
       return type_error(input, "cannot be parsed as a number");
"""


def write_version(directory, replacements):
    shutil.copytree(REPOSITORY / "packages", directory, ignore=shutil.ignore_patterns("target"))
    (directory / "jq/fix.patch").write_text(FIX)
    for path, pairs in replacements.items():
        text = (directory / path).read_text()
        for old, new in pairs:
            assert old in text, f"{path} lacks {old}"
            text = text.replace(old, new)
        (directory / path).write_text(text)


class Group:
    """One member, whose users reach it either through its node or through nginx, which serves Nix too."""

    def __init__(self, lab, store, source):
        self.lab, self.has_node = lab, source == "node"
        self.member = lab.server("member")
        # The member gets a new key, because a copied one must not sign.
        kept = [path for path in store.iterdir() if path.name not in ("keys", "modules")]
        subprocess.check_call(["cp", "-a", *kept, self.member.store])

        self.member.start_nginx()
        self.push = "" if self.has_node else "--push member/www/club"
        self.link, self.nix_paths = None, {}

    def deliver(self, version):
        only = f"--packages {version} --only {' '.join(PROGRAMS)} --yes"
        if self.link:
            self.member.run(f"group change {only} --delay 0s")
        else:
            mirror = "" if self.has_node else f"--mirror http://{self.member.ip}/club {self.push}"
            self.link = self.member.json(f"group start club --as alice {only} {mirror}")["link"]
        self.member.run(f"group build {self.push}")

        nix = f"nix --extra-experimental-features nix-command --store {self.lab.directory}/nix"
        for name in PROGRAMS:
            output = f"outputs/{version.name}/{name}"
            self.member.run(f"build -f {version} {name} -o {output}")
            self.nix_paths[name] = self.member.shell(f"{nix} store add-path {output}").stdout.strip()
        paths = " ".join(self.nix_paths.values())
        measure(self.member, f"{nix} copy --to file://{self.member.directory}/www/nix {paths}")

    def serve(self):
        if self.has_node:
            self.member.start()
            until(lambda: len(list(self.member.store.glob("compressed/*/best"))) >= 2 * len(PROGRAMS))

    def nix(self, user, name):
        cache = f"--option substituters http://{self.member.ip}/nix"
        return measure(user, f"nix-store --store {user.directory}/nix {cache} --realise {self.nix_paths[name]}")

    def join(self, user):
        return measure(user, f"assize join '{self.link}' --yes")

    def distant_user(self):
        user = newcomer(self.lab)
        user.delay(ROUND_TRIP_SECONDS)
        return user


def compare(task, ours, theirs, unit):
    print(f"  {task}: {ours:.4g} {unit}, {ours / theirs:.2f} times Nix's {theirs:.4g}")


def measure_bytes(group):
    user = group.distant_user()
    ours = [group.join(user), *(measure(user, f"assize install {name}") for name in PROGRAMS)]
    theirs = [group.nix(user, name) for name in PROGRAMS]
    compare("join and install four", *(sum(size for _, size in steps) / 1000 for steps in (ours, theirs)), "kB")

    used = int(subprocess.check_output(["du", "-sB1", user.store]).split()[0])
    print(f"  the user's store and cache: {used / 1e6:.1f} MB")

    curious = group.distant_user()
    group.join(curious)
    print(f"  info xz: {measure(curious, 'assize info xz')[1] / 1000:.0f} kB")


def measure_time(group):
    """A second user has the first one's machine code, so the difference is the time for compiling."""
    runs = []
    for _ in range(RUNS):
        first, second = group.distant_user(), group.distant_user()
        for user in (first, second):
            group.join(user)
        whole = measure(first, "assize install tree")[0]
        shutil.copytree(first.store / "modules", second.store / "modules", dirs_exist_ok=True)
        runs.append((whole, measure(second, "assize install tree")[0], group.nix(first, "tree")[0]))

    whole, compiled, theirs = map(statistics.median, zip(*runs, strict=True))
    compare("install tree", whole, theirs, "s")
    compare("the same without compiling", compiled, theirs, "s")


def measure_further_groups(group):
    lab = group.lab
    lab.write_set("{ other: text('other') }")
    founders = [lab.server(f"founder{number}") for number in range(FURTHER_GROUPS)]
    links = [lab.found(founder, [founder]) for founder in founders]

    runs = []
    for _ in range(RUNS):
        alone, several = group.distant_user(), group.distant_user()
        for user in (alone, several):
            group.join(user)
        for link in links:
            several.join(link)
        costs = [measure(user, "assize install tree") for user in (several, alone)]
        runs.append([more / less for more, less in zip(*costs, strict=True)])

    seconds, size = map(statistics.median, zip(*runs, strict=True))
    print(f"  with {FURTHER_GROUPS} further groups: {seconds:.2f} times the time, and {size:.2f} times the bytes")
    for founder in founders:
        founder.kill()


def count_round_trips(group):
    user = newcomer(group.lab)
    count = user.count_round_trips(group.member)
    group.join(user)
    joined = count()
    measure(user, "assize install tree")
    installed = count()
    group.nix(user, "tree")
    print(f"  round trips: {joined} to join, {installed - joined} to install tree; Nix needs {count() - installed}")


def measure_idling(member, seconds=30):
    def used():
        threads = (path for pid in member.processes() for path in Path(f"/proc/{pid}/task").glob("*/schedstat"))
        return {path: int(path.read_text().split()[0]) for path in threads}

    time.sleep(10)
    before = used()
    time.sleep(seconds)
    nanoseconds = sum(now - before.get(thread, 0) for thread, now in used().items())
    print(f"  the idle member: {nanoseconds / seconds / 1e7:.2f} % of a core")


def measure_upgrade(group, user, name, task):
    ours = measure(user, f"assize upgrade {name}")[1]
    compare(task, ours / 1000, group.nix(user, name)[1] / 1000, "kB")


def run(store, source, versions):
    earlier, present, fixed = versions
    print(f"from a {source}:")
    with Lab() as lab:
        group = Group(lab, store, source)
        group.deliver(earlier)
        group.serve()
        regular = group.distant_user()
        group.join(regular)
        measure(regular, f"assize install {' '.join(PROGRAMS)}")
        group.nix(regular, "jq")

        group.deliver(present)
        measure_upgrade(group, regular, "lua", "upgrade Lua from 5.4.7 to 5.4.8")
        measure_upgrade(group, regular, "tree", "upgrade tree from 2.1.0 to 2.2.1")
        measure_bytes(group)
        measure_time(group)
        count_round_trips(group)
        measure_further_groups(group)

        group.deliver(fixed)
        measure_upgrade(group, regular, "jq", "upgrade jq after a one-line fix")
        if group.has_node:
            measure_idling(group.member)
        subprocess.check_call(["chmod", "-R", "u+w", lab.directory])


def main(store):
    versions = [store.with_name(f"{store.name}-sets") / name for name in ("earlier", "present", "fixed")]
    shutil.rmtree(versions[0].parent, ignore_errors=True)
    environment = os.environ | {"ASSIZE_HOME": str(store), "ASSIZE_CACHE": str(store)}
    for directory, replacements in zip(versions, [EARLIER_RELEASES, {}, ONE_LINE_FIX], strict=True):
        write_version(directory, replacements)
        subprocess.check_call([ASSIZE, "-q", "build", "-f", directory, *PROGRAMS], env=environment)

    for source in ("node", "mirror"):
        run(store, source, versions)


main(Path(sys.argv[1]).resolve())
