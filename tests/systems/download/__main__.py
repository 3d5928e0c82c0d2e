"""Installs Assize and gets its compilers from a release on a local server.

usage: python3 -B tests/systems/download DIRECTORY [CLASS]...

DIRECTORY has the artefacts of this machine, from `cli/dist/make`. For the tests of compilers, it can be an executable.
"""

import base64
import functools
import gzip
import hashlib
import http.server
import json
import os
import platform
import re
import runpy
import shutil
import subprocess
import sys
import tarfile
import tempfile
import threading
import tomllib
import unittest
import urllib.request
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
GIVEN = Path(sys.argv.pop(1)).resolve()
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
ARCHIVE = GIVEN / f"assize-{VERSION}-{platform.machine()}-linux.tar.gz"


class Release(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.files, self.home = self.top / "v", self.top / "my [höme]"
        self.files.mkdir()
        self.home.mkdir()
        self.requests = requests = []

        class Handler(http.server.SimpleHTTPRequestHandler):
            def log_request(self, *_):
                requests.append(self.path)

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Handler, directory=self.top))
        threading.Thread(target=self.enterContext(server).serve_forever).start()
        self.addCleanup(server.shutdown)
        self.address = f"http://127.0.0.1:{server.server_port}/v"
        self.env = {"HOME": self.home, "PATH": os.environ["PATH"], "LANG": "C.UTF-8", "ASSIZE_NO_FALLBACK": "1"}

    def finish(self):
        subprocess.run([ROOT / "cli/dist/finish", self.files, self.address], check=True)

    def shell(self, *command, code=0, **variables):
        done = subprocess.run(command, cwd=self.top, env=self.env | variables, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def line(self, language):
        """Returns the line that the release tells users to type."""
        return re.search(f"```{language}\n(.*)\n", (self.files / "INSTALL.md").read_text())[1]

    def damage(self, path):
        data = bytearray(path.read_bytes())
        data[len(data) // 2] ^= 1
        path.write_bytes(data)


class Shell(Release):
    def setUp(self):
        super().setUp()
        self.archive = Path(shutil.copy(ARCHIVE, self.files))
        self.finish()
        self.bin = self.home / ".local/bin"

    def test_line_installs_and_replaces(self):
        for _ in range(2):
            self.assertIn("to your PATH", self.shell("sh", "-c", self.line("sh")))
            self.assertEqual(os.listdir(self.bin), ["assize"])
        self.assertEqual(self.shell(self.bin / "assize", "run", "-q", "numbers.numbers", "--", "cubes"), "1 8 27 64\n")

    def test_wget_and_another_directory_and_address(self):
        tools = self.top / "tools"
        tools.mkdir()
        for name in "cut grep gzip mkdir mktemp mv rm sha256sum tar uname wget".split():
            (tools / name).symlink_to(shutil.which(name))
        self.files.rename(self.top / "copy")
        variables = {"ASSIZE_INSTALL_DIR": tools, "ASSIZE_RELEASE_URL": self.address.replace("/v", "/copy/")}
        self.assertNotIn("hint", self.shell("/bin/sh", "copy/install.sh", PATH=tools, **variables))
        self.assertIn(VERSION, self.shell(tools / "assize", "--version"))

    def test_faults_keep_the_old_executable(self):
        self.bin.mkdir(parents=True)
        (self.bin / "assize").write_text("old")
        for fault, message in [
            (lambda: self.damage(self.archive), "does not have the checksum"),
            (self.archive.unlink, "cannot download"),
            (self.finish, "the release has no"),
        ]:
            fault()
            self.assertIn(message, self.shell("sh", "-c", self.line("sh"), code=1))
            self.assertEqual({file.name: file.read_text() for file in self.bin.iterdir()}, {"assize": "old"})

    def test_cut_script_does_nothing(self):
        script = (self.files / "install.sh").read_text()
        (self.top / "cut").write_text(script[: script.index("  mv -f")])
        self.shell("sh", "cut", code=2)
        self.assertEqual(self.requests, [])

    def test_address_cannot_become_code(self):
        self.assertIn("not a plain", self.shell(ROOT / "cli/dist/finish", "v", "https://a.example/$(id)", code=2))


class PowerShell(Release):
    """The installer does not start the executable, so any file can stand for that of Windows."""

    def setUp(self):
        super().setUp()
        name = f"assize-{VERSION}-x86_64-windows"
        self.zip = self.files / f"{name}.zip"
        with zipfile.ZipFile(self.zip, "w") as archive:
            archive.writestr(f"{name}/assize.exe", "new" * 1000)
        self.finish()
        self.bin = self.top / "my [bïn]"
        self.env |= {"HOME": self.top, "ASSIZE_INSTALL_DIR": self.bin.name, "POWERSHELL_TELEMETRY_OPTOUT": "1",
                     "POWERSHELL_UPDATECHECK": "Off"}

    def install(self, code=0, system="Windows_NT"):
        return self.shell("pwsh", "-NoProfile", "-Command", self.line("powershell"), code=code, OS=system)

    def test_line_installs_and_replaces(self):
        for _ in range(2):
            self.assertIn("to your Path", self.install())
            self.assertEqual({file.name: file.read_text() for file in self.bin.iterdir()}, {"assize.exe": "new" * 1000})
            (self.bin / "assize.exe").write_text("old")

    def test_faults_keep_the_old_executable(self):
        self.bin.mkdir()
        (self.bin / "assize.exe").write_text("old")
        self.assertIn("install.sh", self.install(1, system=""))
        for fault, message in [(lambda: self.damage(self.zip), "checksum"), (self.zip.unlink, "404")]:
            fault()
            self.assertIn(message, self.install(1))
            self.assertEqual({file.name: file.read_text() for file in self.bin.iterdir()}, {"assize.exe": "old"})


class WithAssize(Release):
    def setUp(self):
        super().setUp()
        self.assize = GIVEN
        if GIVEN.is_dir():
            with tarfile.open(ARCHIVE) as archive:
                archive.extractall(self.top)
            [self.assize] = self.top.glob("assize-*/assize")
        self.env["ASSIZE_RELEASE_URL"] = self.address

    def pin(self, name):
        """Writes a file as a script packages/*/rebuild does, and a project that fetches it."""
        content = os.urandom(100_000) + bytes(1_000_000)
        (self.top / name).write_bytes(content)
        nar = self.shell(self.assize, "nar", "hash", name).split()[0]
        size = len(subprocess.check_output([self.assize, "nar", "dump", self.top / name], env=self.env))
        digest = base64.b64encode(hashlib.sha256(content).digest()).decode()
        row = {"archive": f"{nar}+{size}", "hash": f"sha256-{digest}"}
        (self.top / "files.json").write_text(json.dumps({name: row}))
        fetch = json.dumps(row | {"name": name})
        (self.top / "build.jsonnet").write_text(f"(import 'assize.libsonnet').fetch({fetch})")
        return nar

    def publish(self, directory):
        subprocess.run([ROOT / "cli/dist/compilers", self.files, directory], check=True)
        self.finish()


class Compilers(WithAssize):
    def test_file_is_found_by_its_hash(self):
        nar = self.pin("cc.wasm")
        self.publish(self.top)
        [file] = self.files.glob("*.gz")
        file.rename(self.files / file.name.replace("cc.wasm", "other"))
        self.finish()
        self.assertIn("network access is disabled", self.shell(self.assize, "build", "--offline", code=1))
        self.assertIn(nar, self.shell(self.assize, "build"))
        self.assertEqual(list(self.home.glob(".local/share/assize/fetch/*")), [])

    def test_damaged_and_forged_files_are_refused(self):
        nar = self.pin("cc.wasm")
        self.publish(self.top)
        [file] = self.files.glob("*.gz")
        good = file.read_bytes()

        def forge(content):
            file.write_bytes(content)
            self.finish()

        for fault in [
            lambda: self.damage(file),
            lambda: forge(gzip.compress(b"another compiler")),
            lambda: forge(gzip.compress(bytes(50_000_000))),
            lambda: forge(good[:1000]),
        ]:
            fault()
            said = self.shell(self.assize, "build", code=102)
            self.assertRegex(said, "(?s)hash mismatch.*that copy is damaged")
        forge((self.top / "cc.wasm").read_bytes())
        self.assertIn("neither the store", self.shell(self.assize, "build", code=1))
        forge(good)
        self.assertIn(nar, self.shell(self.assize, "build"))

    def test_server_learns_no_other_hash(self):
        self.finish()
        self.pin("private.wasm")
        self.assertIn("neither the store", self.shell(self.assize, "build", code=1))
        self.assertEqual(self.requests, ["/v/SHA256SUMS"])


class Jobs(WithAssize):
    """Runs the jobs of the release's workflow in a checkout whose sets pin small files."""

    def setUp(self):
        super().setUp()
        self.checkout, self.next = self.top / "checkout", self.top / "next"
        shutil.copytree(ROOT / "cli/dist", self.checkout / "cli/dist")
        shutil.copy(ROOT / "Cargo.toml", self.checkout)
        self.env |= {"ADDRESS": self.address, "PREVIOUS_ADDRESS": self.address, "ASSIZE": self.assize}

    def job(self, *arguments, **options):
        return self.shell(self.checkout / "cli/dist/job", self.next, *arguments, **options)

    def publish_earlier_set(self):
        """The current set shares one file with the earlier one. Returns the hash of the other."""
        self.pin("kept.wasm")
        self.publish(self.top)
        (self.checkout / "packages/go").mkdir(parents=True)
        kept = Path(shutil.copy(self.top / "files.json", self.checkout / "packages/go"))

        nar = self.pin("old.wasm")
        self.publish(self.top)
        rows = json.loads(kept.read_text()) | json.loads((self.top / "files.json").read_text())
        (self.top / "set/go").mkdir(parents=True)
        (self.top / "set/go/files.json").write_text(json.dumps(rows))
        (self.checkout / "cli/sets").mkdir()
        self.shell("sh", "-c", f"'{self.assize}' nar dump set | zstd >checkout/cli/sets/set.nar.zst")
        return nar

    def names(self):
        return sorted(file.name.split(".")[0] for file in self.next.glob("*.gz"))

    def test_unchanged_and_earlier_compilers_come_from_the_previous_release(self):
        nar = self.publish_earlier_set()
        self.job("compilers", "earlier")
        self.assertEqual(self.names(), ["old"])
        self.job("compilers", "go")
        self.assertEqual(self.names(), ["kept", "old"])

        self.job("finish")
        shutil.rmtree(self.files)
        self.next.rename(self.files)
        self.assertIn(nar, self.shell(self.assize, "build", ASSIZE_HOME=self.top / "empty"))

    def test_first_release_needs_a_recipe_for_each_file(self):
        self.publish_earlier_set()
        for part in ["go", "earlier"]:
            self.assertIn("no recipe makes", self.job("compilers", part, code=4, PREVIOUS_ADDRESS=""))
        self.assertEqual(self.names(), [])

    def test_upload_makes_the_release_only_if_it_is_missing(self):
        self.job("finish")
        # This stands for GitHub, which refuses to make a release twice, or to add files to a missing one.
        gh = self.top / "tools/gh"
        gh.parent.mkdir()
        gh.write_text("""#!/bin/sh
            release=$HOME/$3
            case $2 in
              view) test -d "$release" ;;
              create) mkdir "$release" ;;
              upload) shift 5 && cp -t "$release" "$@" ;;
            esac""")
        gh.chmod(0o755)

        for _ in range(2):
            self.job("upload", "v1", PATH=f"{gh.parent}:{self.env['PATH']}")
            self.assertEqual(sorted(os.listdir(self.home / "v1")), sorted(os.listdir(self.next)))

    def test_address_of_crates_is_checked_before_compiling(self):
        said = self.job("executables", "x86_64-linux", code=1, CRATES="https://example.org/crates")
        self.assertIn("the template for crates is not a URL", said)

    def test_unknown_job_is_refused(self):
        for arguments in [["compilers"], ["compilers", "java"], ["publish"]]:
            self.assertIn("usage:", self.job(*arguments, code=2))
        self.assertIn("usage:", self.job("finish", code=2, ADDRESS=""))


class Address(WithAssize):
    def setUp(self):
        super().setUp()
        blank, self.assize = self.assize, self.top / "stamped"
        crates = self.address.removesuffix("/v") + "/crates/{file}"
        self.shell(ROOT / "cli/dist/stamp", blank, self.assize, "--commit", "0a1b2c3d",
                   "--address", self.address, "--crates", crates)

    def test_executable_knows_its_release(self):
        nar = self.pin("cc.wasm")
        self.publish(self.top)
        self.shell(self.assize, "build", code=1, ASSIZE_RELEASE_URL="")
        del self.env["ASSIZE_RELEASE_URL"]
        self.assertIn(nar, self.shell(self.assize, "build"))

    def test_crate_needs_no_cargo(self):
        file = self.top / "crates/tiny-1.2.3.crate"
        file.parent.mkdir()
        file.write_bytes(b"a crate")
        fetch = {"crate": "tiny@1.2.3", "hash": "sha256:" + hashlib.sha256(file.read_bytes()).hexdigest()}
        (self.top / "build.jsonnet").write_text(f"(import 'assize.libsonnet').fetch({json.dumps(fetch)})")
        cargo = self.top / "tools/cargo"
        cargo.parent.mkdir()
        cargo.write_text("#!/bin/sh\necho forbidden here >&2; exit 1")
        cargo.chmod(0o755)
        self.assertIn("forbidden here", self.shell(self.assize, "build", code=1, PATH=cargo.parent))
        self.assertEqual(self.requests, [], "the settings of Cargo may forbid the public registry")

        cargo.unlink()
        self.damage(file)
        self.assertIn("hash mismatch", self.shell(self.assize, "build", code=102, PATH=cargo.parent))
        self.damage(file)
        self.assertIn("nar:", self.shell(self.assize, "build", PATH=cargo.parent))


class Crates(unittest.TestCase):
    def test_default_template_leads_to_a_locked_crate(self):
        template = runpy.run_path(ROOT / "cli/dist/make")["crates_template"]()
        locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
        crate = next(package for package in locked if package["name"] == "strsim")
        with urllib.request.urlopen(template.format_map(crate), timeout=60) as answer:
            self.assertEqual(hashlib.sha256(answer.read()).hexdigest(), crate["checksum"])


class Pinned(WithAssize):
    """Needs the files of packages/go/rebuild or packages/rust/rebuild in `$PINNED`."""

    def test_empty_store_gets_all_files(self):
        directory = Path(os.environ["PINNED"])
        self.publish(directory)
        pinned = (ROOT / "packages" / directory.name / "files.json").read_text()
        fetch = "(import 'assize.libsonnet').fetch({ name: name, archive: row.archive, hash: row.hash })"
        fetches = f"std.mapWithKey(function(name, row) {fetch}, %s)"
        (self.top / "build.jsonnet").write_text(fetches % pinned)
        said = self.shell(self.assize, "build", "--all")
        for row in json.loads(pinned).values():
            self.assertIn(row["archive"].split("+")[0], said)


unittest.main(defaultTest=["Shell", "PowerShell", "Compilers", "Jobs", "Address", "Crates"])
