"""Tests that a start from a saved state is like any other. ../manuals.rs runs this in an empty directory."""

import json
import os
import pty
import shutil
import subprocess
import time
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
PROBE = Path(os.environ["ASSIZE_HOME"], "bin/probe")
LOCK = 'version = 1\nrequires-python = ">=3.11"\n'
LOCK += '[[package]]\nname = "probe"\nversion = "1"\nsource = { editable = "." }\n'


def assize(*args):
    return subprocess.run(["assize", "-q", *args], check=True, stdout=subprocess.PIPE, text=True).stdout


def start(*args, cwd=".", stdout=subprocess.PIPE, **variables):
    env = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "LANG", "LC_"))}
    os.makedirs(cwd, exist_ok=True)
    streams = {"input": "ä", "stdout": stdout, "stderr": subprocess.PIPE, "encoding": "utf-8"}
    return subprocess.run([PROBE, *args], cwd=cwd, env=env | variables, **streams)


def probe(*args, **options):
    done = start(*args, **options)
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def install(expression, files):
    shutil.rmtree("src", ignore_errors=True)
    os.mkdir("src")
    for name, text in files.items():
        Path("src", name).write_text(text)
    scope = "local packages = import '@packages', src = (import 'assize.libsonnet').source('src');"
    Path("build.jsonnet").write_text(f"{scope} {{ probe: {expression} }}")
    assize("install", "--yes", "-f", ".", "--as", "probe", "probe")


def install_python(early, prelude="", fields=""):
    install(f"packages.python.app({{ name: 'probe', src: src, lock: {json.dumps(LOCK)}, {fields} }})", {
        "probe.py": (HERE / "probe.py").read_text() + f"{prelude}\nEARLY = {early}\n",
        "once.pth": "import sys; sys.paths = getattr(sys, 'paths', 0) + 1",
        "pyproject.toml": '[project]\nname = "probe"\nscripts.probe = "probe:main"\n',
    })


class States(unittest.TestCase):
    def tearDown(self):
        assize("remove", "probe")

    def check_fresh_and_reproducible(self):
        before = time.time() - 1
        one, other = probe("a", TZ="UTC"), probe("-b", "ü", cwd="below", PROBE_A="x", TZ="JST-9", LANG="de_DE.UTF-8")
        fields = ["saved", "args", "variable", "cwd", "zone", "input"]
        self.assertEqual([one[field] for field in fields], [True, ["a"], None, os.getcwd(), 0, "ä"])
        self.assertEqual([other[field] for field in fields],
                         [True, ["-b", "ü"], "x", os.path.abspath("below"), -32400, "ä"])
        for seen in (one, other):
            self.assertTrue(all(before < seen[field] < time.time() + 1 for field in ("start", "time")), seen)
        self.assertFalse(set(one["random"]) & set(other["random"]))
        self.assertEqual(assize("build", "probe"), assize("build", "--rebuild", "probe"))

    def test_javascript_starts_fresh(self):
        lock = "{ lockfileVersion: 3, packages: { '': { bin: { probe: 'probe.mjs' } } } }"
        files = {
            "probe.mjs": (HERE / "probe.mjs").read_text() + "import('#missing').catch(() => {})",
            "package.json": '{ "imports": { "#missing": "./missing.js" } }',
        }
        install(f"packages.js.app({{ name: 'probe', src: src, lock: {lock} }})", files)
        self.check_fresh_and_reproducible()

    def test_python_starts_fresh(self):
        install_python("[os.environ.get('PROBE_B'), os.path.exists('/etc/passwd')]")
        self.check_fresh_and_reproducible()
        self.assertEqual(probe()["early"], [None, False])
        self.assertEqual(probe(PROBE_B="b")["early"], ["b", False])
        self.assertEqual(probe("/etc/passwd")["early"], [None, True])

    def test_import_that_depends_on_the_run_is_repeated(self):
        Path("present").touch()
        for early in ["time.time()", "random.random()", "os.urandom(8).hex()", "os.getcwd()", "sys.argv[1:]",
                      "os.environ['PROBE_A']", "os.environ.copy().get('PROBE_A')", "os.path.exists('present')",
                      "time.timezone", "time.localtime(0).tm_hour", "os.getpid()", "sys.argv", "[0] + sys.argv"]:
            with self.subTest(early):
                install_python(early)
                one, other = probe("a", PROBE_A="a", TZ="UTC"), probe("b", PROBE_A="b", TZ="JST-9", cwd="below")
                self.assertNotEqual(one["early"], other["early"])
        install_python("print('greeting')")
        self.assertTrue(start().stdout.startswith("greeting\n"))

    def test_variable_gives_each_run_its_own_hash_seed(self):
        install_python("hash('a')", fields="env: { PYTHONHASHSEED: 'random' }")
        self.assertNotEqual(probe()["early"], probe()["early"])

    def test_log_names_the_obstacle(self):
        install_python("time.time()")
        self.assertIn("not saved: probe uses the time", assize("log", "probe"))

    def test_effects_of_an_import_are_kept(self):
        late = "sys.paths, sys.pycache_prefix, type(sys.argv), timezone, EARLY"
        prelude = f"from time import *\nsys.pycache_prefix = 'a'\ndef main(): print(WHILE_SAVING, {late})"
        install_python("sys.modules['__main__'].__file__", prelude)
        self.assertEqual(start(TZ="UTC").stdout, "True 1 a <class 'list'> 0 /.app/bin/probe\n")
        prelude = "import locale\ndef main(): print(locale.setlocale(locale.LC_CTYPE))"
        install_python("locale.setlocale(locale.LC_CTYPE, 'C')", prelude)
        self.assertEqual(start().stdout, "C\n")
        install_python("sys.stdout.reconfigure(newline='\\r\\n')")
        self.assertFalse(probe()["saved"])
        for prelude in ["if not sys.argv[1:]: os._exit(3)", "while not sys.argv[1:]: time.sleep(1)"]:
            install_python(None, prelude)
            self.assertEqual(probe("a")["args"], ["a"])

    def test_interpreter_behaves_as_without_a_state(self):
        scripts = [
            "print(sys.flags, sys.argv, sys.orig_argv[1:], sys.path, sys.executable, os.environ.get('LC_CTYPE'))",
            "for it in sys.stdin, sys.stdout, sys.stderr: print(it, it.errors, it.line_buffering, it.seekable())",
            "import locale; print(locale.getlocale(), locale.getpreferredencoding(), input())",
            "import signal; print(signal.getsignal(13).name); signal.raise_signal(2)",
            "import atexit; atexit.register(print, 'last'); sys.exit(3)",
            "class A:\n  def __del__(self): print('freed')\nos.a = A()",
            "class A: file = open(1, 'w', closefd=False)\nA.file.write('unflushed')",
            "sys.stdout.close(); 1 / 0",
        ]
        results = []
        for saves in (True, False):
            install("packages.python" + ".plain" * (not saves), {})
            self.assertEqual(probe("-c", "import sys; print(int('_resuming' in sys.modules))"), saves)
            self.assertEqual(probe("-O", "-c", "import sys; print(sys.flags.optimize)"), 1)
            terminal = start("-c", "import sys; sys.exit(4 + sys.stdout.line_buffering)", stdout=pty.openpty()[1])
            self.assertEqual(terminal.returncode, 5)
            locales = [{}, {"LC_ALL": "C"}, {"LANG": "C.UTF-8"}, {"LANG": "de_DE.UTF-8"}]
            runs = [start("-c", f"import os, sys\n{script}", "ü", **env) for script in scripts for env in locales]
            results.append(map(vars, runs))
        self.maxDiff = None
        for saved, plain in zip(*results, strict=True):
            self.assertEqual(saved, plain)


Path("build.jsonnet").write_text("{}")
assize("add", "packages", "builtin")
unittest.main()
