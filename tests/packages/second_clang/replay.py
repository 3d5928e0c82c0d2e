"""Repeats a build of Assize with a native clang in place of the prebuilt one.

The native tools get the original arguments, and see the same paths through bubblewrap. Where a
result differs, as objects do in the name of their compiler, later actions get the new result.
"""

import hashlib
import itertools
import json
import os
import shutil
import subprocess
import tempfile
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
ASSIZE = os.environ.get("ASSIZE", "assize")
MODULE = "/in/clang/llvm.core.wasm"
# A program can print the name of its compiler, as `xxhsum --version` does.
NAME = "22.1.0 (https://codeberg.org/YoWASP/llvm-project 9560ae0f2cc440e4fc891fddbc119da6f56daa59)"
RENAMING = ["-Wno-builtin-macro-redefined", "-Wno-macro-redefined", f'-D__clang_version__="{NAME}"']
NATIVE = {
    "clang": ["clang-22", "--no-default-config", "--target=wasm32-unknown-wasip1", *RENAMING],
    "wasm-ld": ["wasm-ld"],
    "ar": ["llvm-ar"],
}


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True, errors="replace")
    if result.returncode != 0:
        raise RuntimeError(f"{command[0]} has failed:\n{result.stderr}")
    return result.stdout


def assize(*args):
    return json.loads(run(ASSIZE, "--json", *args))["data"]


def nar_hash(path):
    return run(ASSIZE, "nar", "hash", path).split()[0]


def directory_of(output):
    return "out" if output == "out" else f"out-{output}"


def is_native(step):
    return step["run"] == MODULE or step["args"][:2] == ["files", "mkdir"]


class Replay:
    def __init__(self, prefix, work):
        """`prefix` has the native tools. `work` keeps all results, so a long replay can continue."""
        self.prefix = prefix
        self.work = work
        self.restoring = threading.Lock()
        # The number of repeated steps for each tool.
        self.steps = Counter()
        # The actions in which a script can start the prebuilt clang. A replay shows nothing about them.
        self.scripts = []

        for directory in ["trees", "results"]:
            (work / directory).mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / "packages/stage0/seeds/files.wasm", work)

    def tree(self, nar):
        """Returns the path of an archive's content."""
        path = self.work / "trees" / nar.removeprefix("nar:")
        with self.restoring:
            if not path.exists():
                run(ASSIZE, "nar", "restore", nar, path)
        return path

    def keep(self, directory):
        nar = nar_hash(directory)
        path = self.work / "trees" / nar.removeprefix("nar:")
        with self.restoring:
            if not path.exists():
                directory.rename(path)
        return nar

    def run_natively(self, action, step, state):
        if step["run"] != MODULE:
            for path in step["args"][2:]:
                (state / path[1:]).mkdir(parents=True, exist_ok=True)
            return

        mounts = ["--dev", "/dev", "--proc", "/proc", "--ro-bind", self.prefix, "/native"]
        for system in ["/lib", "/lib64"]:
            mounts += ["--ro-bind-try", system, system]
        for name, nar in action["inputs"].items():
            if name != "clang":
                mounts += ["--ro-bind", self.tree(nar), f"/in/{name}"]
        for directory in state.iterdir():
            mounts += ["--bind", directory, f"/{directory.name}"]

        program, *options = NATIVE[step["args"][1]]
        # The sandbox's clock begins at 0, and `__DATE__` shows it.
        surroundings = ["--clearenv", "--setenv", "SOURCE_DATE_EPOCH", "0", "--chdir", step["cwd"] or "/"]
        run("bwrap", *mounts, *surroundings, f"/native/bin/{program}", *options, *step["args"][2:])

    def run_in_assize(self, action, steps, state):
        """Runs other programs, such as rustc, in a build that begins and ends with the files in `state`."""
        names = sorted(directory.name for directory in state.iterdir())
        copy = {"run": "/in/replay-files", "args": ["files", "copy"]}
        load = [copy | {"args": copy["args"] + [f"/in/replay-state/{name}/.", f"/{name}"]} for name in names]
        save = copy | {"args": copy["args"] + [f"/{name}" for name in names] + ["/out-state/"]}
        given = [{field: value for field, value in step.items() if value is not None} for step in steps]

        stdin = {key: value for key, value in json.loads(action["stdin"]).items() if key not in ("inputs", "outputs")}
        fields = {"name": "replay", "abi": action["abi"], "env": action["env"], "stdin": stdin}
        fields |= {"outputs": action["outputs"] + ["state"], "steps": load + given + [save]}
        paths = {name: self.tree(nar) for name, nar in action["inputs"].items()}
        paths |= {"replay-files": self.work / "files.wasm", "replay-state": state}
        sources = {name: os.path.relpath(path, state.parent) for name, path in paths.items()}

        file = state.parent / "build.jsonnet"
        inputs = f"std.mapWithKey(function(_, path) assize.source(path), {json.dumps(sources)})"
        derivation = f"assize.derivation({json.dumps(fields)} {{ inputs: {inputs} }})"
        file.write_text(f"local assize = import 'assize.libsonnet'; {{ state: {derivation}.state }}")
        after = Path(tempfile.mkdtemp(dir=state.parent)) / "state"
        assize("build", "--file", file, "--root", self.work, "state", "--output", after)

        for name in names:
            shutil.rmtree(state / name)
            (after / name).rename(state / name)

    def execute(self, action):
        """Returns the hash of each output."""
        key = json.dumps([action["inputs"], action["steps"], action["env"], action["stdin"]], sort_keys=True)
        record = self.work / "results" / hashlib.sha256(key.encode()).hexdigest()
        if record.exists():
            return json.loads(record.read_text())

        with tempfile.TemporaryDirectory(dir=self.work) as temporary:
            state = Path(temporary) / "state"
            for name in ["build", "tmp", *map(directory_of, action["outputs"])]:
                (state / name).mkdir(parents=True)

            for are_native, steps in itertools.groupby(action["steps"], is_native):
                if are_native:
                    for step in steps:
                        self.run_natively(action, step, state)
                else:
                    self.run_in_assize(action, list(steps), state)

            # The sandbox marks every module as executable.
            for file in state.glob("out*/**/*"):
                if file.is_file() and not file.is_symlink() and file.read_bytes().startswith(b"\0asm"):
                    file.chmod(0o755)
            outputs = {name: self.keep(state / directory_of(name)) for name in action["outputs"]}

        record.write_text(json.dumps(outputs))
        return outputs

    def repeat(self, shown, producers):
        """Maps the original outputs of an action to the new ones. `producers` has those maps for its inputs."""
        action = shown["what"]
        inputs = {
            name: producers[nar].result()[nar] if nar in producers else nar for name, nar in action["inputs"].items()
        }
        if inputs == action["inputs"] and all(step["run"] != MODULE for step in action["steps"]):
            return {output["nar"]: output["nar"] for output in shown["outputs"]}

        outputs = self.execute(action | {"inputs": inputs})
        return {output["nar"]: outputs[output["name"]] for output in shown["outputs"]}

    def differences(self, *package):
        """Builds a package, repeats its actions, and returns the paths of the modules that differ."""
        (built,) = assize("build", *package)
        nodes = [node for node in assize("why", "--all", *package)["nodes"] if not node["fetch"]]

        producers = {}
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            for node in nodes:
                shown = assize("show", node["state"]["accepted"]["action"])
                steps, inputs = shown["what"]["steps"], shown["what"]["inputs"]
                self.steps.update(step["args"][1] for step in steps if step["run"] == MODULE)
                if "clang" in inputs and "shell" in inputs:
                    self.scripts.append(node["name"])

                repeated = pool.submit(self.repeat, shown, dict(producers))
                for output in shown["outputs"]:
                    producers.setdefault(output["nar"], repeated)

        nar = built["nar"]
        ours, theirs = self.tree(nar), self.tree(producers[nar].result()[nar])
        modules = [module.relative_to(ours) for module in ours.rglob("*.wasm")]
        assert modules, f"{package[-1]} has no module"
        return [str(module) for module in modules if (ours / module).read_bytes() != (theirs / module).read_bytes()]
