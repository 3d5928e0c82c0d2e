"""A private internet of network namespaces, with servers, routers and homes. It needs no privileges.

No packet can leave it. Every machine has the default settings, unless a test writes others.
"""

import itertools
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]
ASSIZE = os.environ.get("ASSIZE") or shutil.which("assize")

# `filled(NAME)` is a package with the content of the file NAME.
LIBRARY = """
local assize = import 'assize.libsonnet';
local tools = assize.tools(assize.source('files.wasm'), null);
local text(name, content=name) = tools.write({ name: name, file: 'text', text: content });
local filled(name) = assize.run({
  name: name, tool: assize.source('files.wasm'), inputs: { it: assize.source(name) },
  args: ['copy', '/in/it', '/out/' + name],
});
"""

NGINX = """user root; pid nginx.pid; error_log stderr; master_process off; events {}
http {
  access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server { listen 80; root www; }
}"""


def until(condition, seconds=120, pause=0.3):
    """Returns the first true result of a condition."""
    end = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < end, f"the condition is still false after {seconds} s"
        time.sleep(pause)
    return result


class Namespace:
    """A network namespace. It lasts as long as the process that holds it, which ends with this one."""

    def __init__(self, lab, unshare):
        command = [*unshare, "--net", "sh", "-c", "echo; exec cat"]
        self.holder = lab.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert self.holder.stdout.readline(), "this machine allows no namespaces"
        self.enter = ["nsenter", f"--target={self.holder.pid}", "--user", "--net", "--preserve-credentials"]
        self.sh("ip link set lo up")

    def sh(self, script):
        return subprocess.check_output([*self.enter, "sh", "-ec", script], text=True)


class Host(Namespace):
    def __init__(self, lab, router):
        super().__init__(lab, [*lab.internet.enter, "unshare"])
        self.lab = lab
        self.ip = None
        self.move(router)

    def move(self, router):
        """Gives the host a new address behind a router, or else a public one. Its peers get no notice."""
        if self.ip:
            self.sh("ip link delete eth0")
        number = next(self.lab.numbers)
        prefix = "192.168.1" if router else "198.51.100"
        self.ip = f"{prefix}.{number}"
        cable = f"ip link add cable{number} up master switch type veth peer name eth0 netns {self.holder.pid}"
        (router or self.lab.internet).sh(cable)
        self.sh(f"ip link set eth0 addrgenmode none; ip link set eth0 up; ip address add {self.ip}/24 dev eth0")
        self.sh(f"ip route add default via {prefix}.1")

    def delay(self, seconds):
        """Gives a public host this round-trip time to all others."""
        self.insert_link([str(float(seconds))])

    def count_round_trips(self, server):
        """Returns a function that tells how often this public host has waited for a server so far."""
        link = self.insert_link([str(self.holder.pid), str(server.holder.pid)])

        def count():
            print(file=link.stdin, flush=True)
            return int(link.stdout.readline())

        count()
        return count

    def insert_link(self, arguments):
        """Puts `slow_link.py` between this host and the switch."""
        number = self.ip.rpartition(".")[2]
        internet = self.lab.internet
        internet.sh(f"""ip link set cable{number} nomaster
            ip link add far{number} up type veth peer name port{number}; ip link set port{number} up master switch""")
        # The link gets frames as they would be on a wire: small, and with their checksums.
        self.sh("ethtool -K eth0 tx off >/dev/null")
        internet.sh(f"ethtool -K port{number} tx off >/dev/null")

        script = [sys.executable, "-B", Path(__file__).with_name("slow_link.py"), f"cable{number}", f"far{number}"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        link = self.lab.enter_context(subprocess.Popen([*internet.enter, *script, *arguments], text=True, **pipes))
        return link

    def limit_uplink(self, mbit):
        self.sh(f"tc qdisc replace dev eth0 root tbf rate {mbit}mbit burst 256k latency 50ms")

    def traffic(self):
        """Returns the number of bytes that the host has sent and received."""
        counters = json.loads(self.sh("ip -j -s link show eth0"))[0]["stats64"]
        return counters["rx"]["bytes"] + counters["tx"]["bytes"]


class Router(Host):
    """Admits only answers. A strict router also picks a new port for each connection, which defeats hole punching."""

    def __init__(self, lab, strict=True):
        super().__init__(lab, None)
        self.sh(f"""ip link add switch up type bridge; ip address add 192.168.1.1/24 dev switch
            echo 1 >/proc/sys/net/ipv4/ip_forward
            nft add table ip home
            nft 'add chain ip home out {{ type nat hook postrouting priority srcnat; }}'
            nft add rule ip home out oifname eth0 masquerade {"fully-random" if strict else ""}
            nft 'add chain ip home in {{ type filter hook input priority filter; }}'
            nft add rule ip home in iifname eth0 ct state new drop""")


class Machine(Host):
    def __init__(self, lab, name, router, assize=ASSIZE):
        super().__init__(lab, router)
        self.name = name
        self.assize = assize
        self.directory = lab.directory / name
        self.store = self.directory / "store"
        self.store.mkdir(mode=0o700, parents=True)
        # Only machine code is shared. A common cache would also pass package sets on.
        (self.store / "modules").symlink_to(lab.directory / "modules")
        self.variables = {
            "PATH": os.environ["PATH"], "HOME": str(self.directory), "NO_COLOR": "1",
            "ASSIZE_HOME": str(self.store), "ASSIZE_CACHE": str(self.store),
        }
        lab.callback(self.kill)

    def spawn(self, line):
        """Starts a line of the shell, in which `assize` is this machine's executable."""
        script = f'assize() {{ {shlex.quote(self.assize)} "$@"; }}; {line}'
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        command = [*self.enter, "bash", "-c", script]
        return subprocess.Popen(command, cwd=self.lab.directory, env=self.variables, text=True, **pipes)

    def shell(self, line):
        process = self.spawn(line)
        out, errors = process.communicate(timeout=600)
        return subprocess.CompletedProcess(line, process.returncode, out, errors)

    def run(self, arguments, code=0):
        """Runs Assize, and returns all that it has printed."""
        done = self.shell(f"assize {arguments}")
        assert done.returncode == code, f"{self.name}: {done}"
        return done.stdout + done.stderr

    def can(self, arguments):
        return self.shell(f"assize {arguments}").returncode == 0

    def json(self, arguments):
        done = self.shell(f"assize --json {arguments}")
        assert done.returncode == 0, f"{self.name}: {done}"
        return json.loads(done.stdout)["data"]

    def configure(self, settings):
        (self.store / "config.jsonnet").write_text(settings)

    def start_nginx(self):
        """Serves the directory `NAME/www`. Unlike Python's server, nginx adds no round trips of its own."""
        (self.directory / "nginx.conf").write_text(NGINX)
        self.shell(f"nginx -p {self.directory} -c nginx.conf -e stderr >/dev/null 2>&1").check_returncode()
        return self

    def key(self):
        return self.run("-q key show").strip()

    def ticket(self):
        return self.json("peer invite")["ticket"]

    def link(self):
        return self.json("group show")["link"]

    def join(self, link):
        return self.run(f"join {shlex.quote(link)} --yes")

    def start(self, options=""):
        self.run(f"node start {options}")
        return self

    def connect(self, peer):
        self.run(f"peer add {peer.ticket()}")
        return self

    def trust(self, builder):
        self.run(f"trust add {builder.name} {builder.key()}")
        self.run("policy use one")
        return self

    def status(self):
        return self.json("node status")

    def is_reachable(self, how):
        return self.status()["reachable"]["is"] == how

    def log(self):
        log = self.store / "node.log"
        return log.read_text() if log.exists() else ""

    def metric(self, name):
        page = self.sh(f"curl -s --unix-socket {self.store}/node.sock http://node/metrics")
        return sum(map(int, re.findall(rf"(?m)^assize_{name}(?:{{.*}})? (\d+)$", page)))

    def has(self, nar):
        return self.can(f"nar ls {nar}")

    def processes(self):
        """Returns the ids of the processes that were started on this machine, oldest first."""
        found = subprocess.run(["pgrep", "--ns", str(self.holder.pid), "--nslist", "net"], capture_output=True)
        return [pid for pid in map(int, found.stdout.split()) if pid != self.holder.pid]

    def signal(self, number):
        for pid in self.processes():
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                pass

    def kill(self):
        until(lambda: self.signal(signal.SIGKILL) or not self.processes(), pause=0.05)

    def reboot(self):
        """Kills everything, and leaves the store as it would be after a reboot."""
        self.kill()
        record = self.store / "keys/confirmed.json"
        changed, count = re.subn(r'"bootId": ?"[^"]*"', '"bootId":"earlier"', record.read_text())
        assert count == 1, changed
        record.write_text(changed)


class Lab(ExitStack):
    def __init__(self):
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="lab-")))
        (self.directory / "modules").mkdir(mode=0o700)
        self.numbers = itertools.count(2)
        self.machines = []
        self.internet = Namespace(self, ["unshare", "--map-root-user"])
        self.internet.sh("ip link add switch up type bridge")

    def machine(self, name, router=None, **options):
        machine = Machine(self, name, router, **options)
        if not router:
            # The internet carries no mDNS.
            machine.sh("""nft add table ip wall
                nft 'add chain ip wall in { type filter hook input priority filter; }'
                nft add rule ip wall in udp dport 5353 drop""")
        self.machines.append(machine)
        return machine

    def server(self, name, **options):
        return self.machine(name, None, **options)

    def laptop(self, name, **options):
        return self.machine(name, Router(self), **options)

    def mirror(self, name):
        """Returns a web server for the directory `NAME/www`."""
        host = self.server(name)
        (host.directory / "www").mkdir()
        host.shell(f"{sys.executable} -m http.server 80 -d {name}/www >/dev/null 2>&1 &")
        until(lambda: host.shell("curl -s 127.0.0.1").returncode == 0)
        return host

    def write_set(self, packages, **mebibytes):
        """Writes the project `set`, with a file of random bytes for each keyword."""
        directory = self.directory / "set"
        directory.mkdir(exist_ok=True)
        shutil.copy(REPOSITORY / "packages/stage0/seeds/files.wasm", directory)
        (directory / "build.jsonnet").write_text(LIBRARY + packages)
        for name, size in mebibytes.items():
            with open(directory / name, "wb") as file:
                file.writelines(os.urandom(1 << 20) for _ in range(size))

    def found(self, founder, members, options=""):
        """Starts a group for the project `set`, and the founder's node. Returns the link."""
        listed = " ".join(f"--member {member.name}={member.key()}" for member in members)
        link = founder.json(f"group start club --packages set {listed} {options} --yes")["link"]
        founder.start()
        return link

    def logs(self):
        return "\n".join(f"--- {machine.name}\n{machine.log()[-2500:]}" for machine in self.machines)
