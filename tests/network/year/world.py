"""A group of real nodes whose disks and clocks a test controls. All settings but `alert` are the defaults."""

import itertools
import json
import os
import re
import shutil
import struct
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lab"))

from network import ASSIZE, Lab  # noqa: E402

HOUR, DAY = 3600, 86400
MIB, GIB = 1 << 20, 1 << 30
PACKAGES = ("a", "b")
LINES = 50_000
# The commands that come from a further group begin with this.
RIVAL = "rival"

# A module whose `_start` returns at once, and one in which it loops for ever.
HEADER = "0061736d01000000 010401600000 03020100 0503010001 071302065f73746172740000066d656d6f72790200"
PROGRAM = bytes.fromhex(HEADER + "0a040102000b")
ENDLESS = bytes.fromhex(HEADER + "0a0901070003400c000b0b")

# Each program has an inner step, and data that names its version.
TOOL = """
local tool(name, version, data='/in/inner/data', first='program.wasm', inputs={}) = assize.derivation({
  name: name, version: version, mainProgram: 'main.wasm',
  inputs: inputs {
    files: assize.source('files.wasm'), program: assize.source('program.wasm'), first: assize.source(first),
    inner: assize.run({
      name: name + '-data', tool: assize.source('files.wasm'), inputs: { it: assize.source(name + '.txt') },
      args: ['copy', '/in/it', '/out/data'],
    }),
  },
  steps: [
    { run: '/in/first', args: ['first'] },
    { run: '/in/files', args: ['files', 'copy', '/in/program', '/out/main.wasm'] },
    { run: '/in/files', args: ['files', 'copy', data, '/out/data'] },
  ],
});
"""
BROKEN = "data='/in/nothing'"


def enter_namespaces():
    """Starts this script again with its own mounts, so that it can give each machine a disk."""
    if not os.environ.get("LAB_HAS_MOUNTS"):
        command = ["unshare", "--map-root-user", "--mount", sys.executable, "-B", *sys.argv]
        os.execvpe(command[0], command, os.environ | {"LAB_HAS_MOUNTS": "1"})


def content(package, version):
    return f"{package}{version}\n" * LINES


class World(Lab):
    """Ann has the server, and is the admin. The other members have laptops, and Uma is a user from the first day."""

    def __init__(self, assize=ASSIZE):
        super().__init__()
        self.assize = assize
        self.serials = itertools.count(1)
        self.versions = itertools.count(1)
        self.version_of_set = {}
        self.running = {}
        self.away = {}
        self.liars = []
        self.rivals = []
        self.first_memory = None

        self.offset = 0
        (self.directory / "clock").write_bytes(bytes(8))
        self.library = self.directory / "clock.so"
        subprocess.check_call(["cc", "-shared", "-fPIC", "-o", self.library, Path(__file__).with_name("clock.c")])

    def begin(self, laptops=("ben", "cy"), options_of_b=""):
        self.ann = self.add("ann", is_server=True)
        self.members = {"ann": self.ann} | {name: self.add(name) for name in laptops}
        self.uma, self.visitor = self.add("uma", is_server=True), self.add("visitor", is_server=True)
        self.sceptic = self.add("sceptic", is_server=True)

        version = self.write_packages(options_of_b)
        self.last_link = self.found(self.ann, self.members.values())
        self.version_of_set[self.newest_set()["nar"]] = version
        for machine in [*map(self.members.get, laptops), self.uma]:
            machine.join(self.last_link)
        for member in self.members.values():
            self.start(member)
        return self

    def add(self, name, is_server=False):
        machine = (self.server if is_server else self.laptop)(name, assize=self.assize)
        subprocess.check_call(["mount", "-t", "tmpfs", "-o", f"size={8 * GIB},mode=700", "none", machine.store])
        self.callback(subprocess.check_call, ["umount", "--lazy", machine.store])
        self.callback(machine.kill)
        machine.variables |= {"LD_PRELOAD": str(self.library), "LAB_CLOCK": str(self.directory / "clock")}
        self.wipe(machine)
        return machine

    def wipe(self, machine):
        subprocess.check_call(["find", machine.store, "-mindepth", "1", "-delete"])
        (machine.store / "modules").symlink_to(self.directory / "modules")
        (machine.store / "node.log").symlink_to(machine.directory / "node.log")
        (machine.directory / "inbox").touch()
        machine.configure(f"{{ alert: ['sh', '-c', 'cat >>{machine.directory}/inbox'] }}")

    def now(self):
        return int(time.time()) + self.offset

    def skip(self, seconds):
        self.offset += seconds
        with open(self.directory / "clock", "r+b") as file:
            file.write(struct.pack("q", self.offset))

    def free(self, machine):
        return shutil.disk_usage(machine.store).free

    def resize(self, machine, free):
        # The node may write between the measurement and the change.
        while True:
            size = shutil.disk_usage(machine.store).used + free
            command = ["mount", "--options-mode=ignore", "-o", f"remount,size={size}", machine.store]
            if subprocess.run(command, capture_output=True, check=free > MIB).returncode == 0:
                return
            free += 1 << 16

    def start(self, machine):
        if self.free(machine) < MIB:
            # The owner is at the machine, where the command itself reports a full disk.
            self.resize(machine, 8 * GIB)
        self.away.pop(machine.name, None)
        self.running[machine.name] = machine.start()

    def stop(self, machine):
        machine.can("node stop")
        machine.kill()
        self.running.pop(machine.name, None)
        self.away[machine.name] = machine

    def write_packages(self, options_of_b=""):
        version = next(self.versions)
        self.write_set(TOOL + f"{{ a: tool('a', '{version}'), b: tool('b', '{version}', {options_of_b}) }}")
        (self.directory / "set/program.wasm").write_bytes(PROGRAM)
        (self.directory / "set/endless.wasm").write_bytes(ENDLESS)
        for package in PACKAGES:
            (self.directory / f"set/{package}.txt").write_text(content(package, version))
        return version

    def change(self, options=""):
        """Returns whether Ann could sign. A restored key or a full disk may rightly keep her from that."""
        done = self.ann.shell(f"assize --json group change {options} --yes")
        if done.returncode == 0:
            self.last_link = json.loads(done.stdout)["data"]["link"]
        else:
            self.refusal = done.stderr.splitlines()[-1]
        return done.returncode == 0

    def publish(self, options="", options_of_b=""):
        version = self.write_packages(options_of_b)
        is_published = self.change(f"--packages set {options}")
        self.version_of_set.setdefault(self.newest_set()["nar"], version)
        return is_published

    def documents(self, machine):
        texts = json.loads((machine.store / "group.json").read_text())["documents"]
        return [json.loads(text.split("\n\n")[0]) for text in texts]

    def newest_set(self):
        return self.documents(self.ann)[-1]["packages"][-1]

    def has_results(self):
        return self.documents(self.ann)[-1]["format"] >= 3

    def inbox(self, machine):
        return (machine.directory / "inbox").read_text()

    def installed(self, user):
        """Returns the version of each of a user's programs, after checking their bytes."""
        versions = {}
        for name, program in user.json("list").items():
            data = user.shell(f"assize nar cat {program['nar']} data").stdout
            if name.startswith(RIVAL):
                assert data == "hostile", f"mixed groups: {user.name} has {data[:9]!r} as {name}"
                continue
            assert data == content(name, program["version"]), f"wrong bytes: {user.name} has {data[:9]!r} as {name}"
            versions[name] = int(program["version"])
        return versions

    def process(self, machine):
        command = ["pgrep", "--oldest", "--full", f"{machine.store} node run"]
        found = subprocess.run(command, capture_output=True, text=True).stdout.strip()
        assert found, f"crash: the node of {machine.name} has ended"
        return Path("/proc", found)

    def memory(self, machine):
        status = (self.process(machine) / "status").read_text()
        return int(re.search(r"RssAnon:\s*(\d+)", status)[1]) * 1024
