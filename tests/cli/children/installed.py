"""A user with some installed programs."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

PACKAGES = Path(__file__).resolve().parents[3] / "packages"
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "assize-tests")


class Installed(unittest.TestCase):
    store = Path(os.environ.get("ASSIZE_FIXTURE", CACHE / "set"))
    packages = ""

    @classmethod
    def uninstall(cls):
        shutil.rmtree(cls.store / "profile", ignore_errors=True)
        (cls.store / "bin").unlink(missing_ok=True)

    @classmethod
    def setUpClass(cls):
        config = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        (config / "assize").mkdir()
        (config / "assize/config.jsonnet").write_text("{ baselineCompiler: false, share: [], attest: false }")
        cls.settings = {"ASSIZE_HOME": cls.store, "ASSIZE_CACHE": cls.store, "XDG_CONFIG_HOME": config}
        cls.uninstall()
        cls.addClassCleanup(cls.uninstall)
        cls.assize("install", "--yes", "-f", PACKAGES, *cls.packages.split())

    @classmethod
    def assize(cls, *args):
        subprocess.run(["assize", "-q", *args], env=os.environ | cls.settings, check=True, stdout=subprocess.DEVNULL)

    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.here = self.top / "home/project"
        self.here.mkdir(parents=True)
        (self.top / "tmp").mkdir()
        self.env = self.settings | {
            "PATH": f"{self.store}/bin:{os.environ['PATH']}", "HOME": self.here.parent, "TMPDIR": self.top / "tmp",
            "LANG": "C.UTF-8", "SHELL": "/bin/sh",
        }

    def shell(self, script, code=0):
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", script], cwd=self.here, env=self.env, text=True,
                              capture_output=True, stdin=subprocess.DEVNULL, timeout=120)
        self.assertEqual(done.returncode, code, done)
        return done

    def prints(self, script, words):
        done = self.shell(script)
        self.assertEqual((done.stdout.split(), done.stderr), (words.split(), ""))
