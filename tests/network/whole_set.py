"""Passes the built-in set from a member's node through a seed to an empty machine, and prints what each has needed.

usage: whole_set.py [PACKAGE]...

The member's node is killed once on the way. Its store and its figures stay in $ASSIZE_TESTS/member, so the next run
continues both. The packages that the member has built are recorded in tests/proved.txt, even if others fail.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from pathlib import Path

STORES = Path(os.environ.get("ASSIZE_TESTS") or Path.home() / ".cache/assize-tests")
PACKAGES = Path(__file__).resolve().parents[2] / "packages"
SEED_SECONDS_MAX = 1800
# Each question to the seed evaluates a package, which takes a core from the member.
QUESTION_SECONDS = 30


@dataclass
class Usage:
    cpu_seconds: float = 0
    memory_kib: int = 0

    def __str__(self):
        return f"{self.cpu_seconds:.0f} s of CPU time, {self.memory_kib >> 10} MiB of memory"


class Machine:
    def __init__(self, name, work, home=None):
        self.name, self.directory = name, work / name
        self.home = home or self.directory / "store"
        (self.directory / "assize").mkdir(parents=True)
        # Other settings keep their defaults.
        settings = {"network": {"listen": ["/ip4/127.0.0.1/tcp/0"], "mdns": False}, "watch": {"jobs": os.cpu_count()}}
        (self.directory / "assize/config.jsonnet").write_text(json.dumps(settings))
        self.env = os.environ | {"ASSIZE_HOME": str(self.home), "ASSIZE_CACHE": str(self.home), "NO_COLOR": "1",
                                 "XDG_CONFIG_HOME": str(self.directory)}
        self.log = self.directory / "log"
        self.node = None
        self.figures = self.home / "usage.json"
        self.total = Usage(**json.loads(self.figures.read_text())) if self.figures.exists() else Usage()
        self.earlier_seconds = 0

    def attempt(self, *arguments):
        return subprocess.run(["assize", *arguments], cwd=self.directory, env=self.env, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, check=False)

    def run(self, *arguments):
        done = self.attempt(*arguments)
        assert done.returncode == 0, f"{self.name}: {' '.join(arguments)}\n{done.stderr[-4000:]}"
        return done.stdout.strip()

    def start(self):
        self.earlier_seconds = self.total.cpu_seconds
        with self.log.open("a") as log:
            self.node = subprocess.Popen(["assize", "node", "run"], cwd=self.directory, env=self.env,
                                         stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        while self.attempt("node", "status").returncode:
            pause(self)

    def stop(self, how=signal.SIGTERM):
        if self.node:
            self.node.send_signal(how)
            self.node.wait()
            self.node = None
            self.figures.write_text(json.dumps(asdict(self.total)))

    def built(self):
        """Returns the number of packages that remained after each one."""
        log = self.log.read_text()
        left = [int(left) for left in re.findall(r"built `.*; (\d+) left", log)]
        # A failure should not waste the hours in which the other packages can be built.
        failures = dict(re.findall(r"`(.*)` gets no vote(.*)", log))
        assert not failures or left and left[-1] > len(failures), failures
        return left

    def measure(self):
        assert self.node.poll() is None, self.log.read_text()[-4000:]
        now = usage(self.node.pid)
        self.total = Usage(self.earlier_seconds + now.cpu_seconds, max(self.total.memory_kib, now.memory_kib))

    def report(self, seconds):
        mib = subprocess.check_output(["du", "-sm", self.home], text=True).split()[0]
        node = f", {self.total}" if self.node else ""
        print(f"{self.name}: {seconds:.0f} s, {mib} MiB on disk{node}", flush=True)


def usage(process):
    """Includes the workers."""
    try:
        children = " ".join(path.read_text() for path in Path(f"/proc/{process}/task").glob("*/children"))
        ticks = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[11:15]
        kib = re.findall(r"VmRSS:\s*(\d+)", Path(f"/proc/{process}/status").read_text())
    except OSError:
        return Usage()
    parts = [Usage(sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK"), sum(map(int, kib))), *map(usage, children.split())]
    return Usage(sum(part.cpu_seconds for part in parts), sum(part.memory_kib for part in parts))


def pause(*machines):
    time.sleep(1)
    for machine in machines:
        machine.measure()


def hand_over(member, seed, packages):
    """Waits until the seed has all packages. No command tells either node to do anything."""
    begun = last_work = time.monotonic()
    missing, has_restarted = list(packages), False
    while missing:
        for _ in range(QUESTION_SECONDS):
            pause(member, seed)
        left = member.built()
        if left and not has_restarted and len(left) >= left[-1]:
            print(f"killing the member's node, with {left[-1]} packages left", flush=True)
            member.stop(signal.SIGKILL)
            member.start()
            has_restarted = True
        if left[-1:] != [0]:
            last_work = time.monotonic()
        while missing and (answer := seed.attempt("fetch", "--offline", missing[0])).returncode == 0:
            del missing[0]
        assert time.monotonic() - last_work < SEED_SECONDS_MAX, f"the seed lacks {missing}: {answer.stderr}"
    assert "gets no vote" not in member.log.read_text(), member.log.read_text()[-4000:]
    member.report(last_work - begun)
    seed.report(time.monotonic() - begun)


def record(member, only):
    """Stops the member, and renews its packages' rows, so that nobody has to build them again for the table."""
    member.stop()
    done = subprocess.run([PACKAGES.parent / ".ci/prove", "--from-store", member.home, *only],
                          env=os.environ | {"ASSIZE": shutil.which("assize")}, check=False)
    return done.returncode == 0


def install(user, seed, packages):
    """Returns the names of the libraries and the data, which are only downloaded."""
    others, failures = [], []
    for package in packages:
        done = user.attempt("install", "--yes", package)
        # A program can be in the set both prebuilt and from source.
        if re.search("error: .* is already installed", done.stderr):
            done = user.attempt("install", "--yes", package, "--as", package)
        if re.search("error: .*(has no main program|packages; choose one)", done.stderr):
            others.append(package)
            done = user.attempt("fetch", package)
        if done.returncode:
            failures.append(package)
            print(f"{package}: {done.stderr[-4000:]}", flush=True)
        seed.measure()
    assert not failures, failures
    return others


def main(work, stack, only):
    member, seed, user = Machine("member", work, STORES / "member"), Machine("seed", work), Machine("user", work)
    stack.callback(member.stop)
    stack.callback(seed.stop)
    # No registry has these compilers, and a node runs no recipe outside the sandbox.
    for language in () if only else ("go", "rust"):
        pins = json.loads((PACKAGES / language / "files.json").read_text()).values()
        if any(member.attempt("nar", "ls", pin["archive"].split("+")[0]).returncode for pin in pins):
            member.run("bootstrap", language)
    member.attempt("group", "leave")
    seed.start()
    selection = ["--only", *only] if only else []
    link = member.run("group", "start", "all", "--as", "member", "--node", seed.run("peer", "invite"), "--yes",
                      *selection).split("'")[1]
    packages = json.loads(member.run("--json", "group", "show"))["data"]["document"]["packages"][0]["attributes"]
    member.start()
    seed.run("join", link, "--yes")
    try:
        hand_over(member, seed, packages)
    except AssertionError:
        record(member, only)
        raise
    is_recorded = record(member, only)

    begun = time.monotonic()
    user.run("join", link, "--yes")
    others = install(user, seed, packages)
    user.report(time.monotonic() - begun)
    for machine in seed, user:
        assert json.loads(machine.run("--json", "store", "ls"))["data"] == [], f"the {machine.name} has built something"
    print(f"installed {len(packages) - len(others)} programs, and downloaded:", *others)
    print(f"the seed has then needed {seed.total}")
    assert is_recorded, "a package has failed its proof"


signal.signal(signal.SIGTERM, signal.default_int_handler)
with tempfile.TemporaryDirectory() as directory, ExitStack() as cleanup:
    main(Path(directory), cleanup, sys.argv[1:])
