"""Evaluates and builds packages with the `assize` on the PATH, and measures what they cost."""

import hashlib
import json
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import process
from checks import CACHE, ROOT, Failure

# One line for each build. Builds are spread over many runs, and packages share them.
MEASURED = CACHE / "measured.jsonl"
COSTS = ROOT / "packages/costs.json"
CONTENTS = ROOT / "packages/contents.json"


@dataclass
class Store:
    home: Path
    # The directory with the machine code.
    cache: Path
    deadline: float | None = None

    def assize(self, *arguments: str) -> Any:
        """Returns the result of a command, and records the cost of its builds."""
        with tempfile.TemporaryDirectory() as name:
            work = Path(name)
            (work / "assize").mkdir()
            (work / "assize/config.jsonnet").write_text("{ baselineCompiler: false, share: [], attest: false }")
            env = {"ASSIZE_HOME": str(self.home), "ASSIZE_CACHE": str(self.cache), "XDG_CONFIG_HOME": name}
            command = ["assize", "--json", *arguments, *([] if "-f" in arguments else ["-f", "packages"])]
            try:
                with (work / "out").open("wb") as out, (work / "err").open("wb") as err:
                    code = process.run(command, self.deadline, env, stdout=out, stderr=err)
            finally:
                lines = (work / "err").read_text(errors="replace").splitlines()
                measure(lines)
            if code:
                raise Failure(f"`{' '.join(command)}` exits with {code}: {''.join(lines[-1:])[-4000:]}")
            return json.loads((work / "out").read_text())["data"]

    def names(self) -> list[str]:
        return [package["path"].strip('"') for package in self.assize("eval", "--list")]

    def hash_inputs(self, name: str) -> str:
        """Builds only what the evaluation reads."""
        return hash_derivations(self.assize("build", "--all", "--dry-run", name))

    def has_built(self, name: str) -> bool:
        """Builds nothing. An output that the store has only downloaded does not count."""
        try:
            self.assize("fetch", "--offline", "--policy", "local-only", name)
        except Failure:
            return False
        return True

    def build(self, name: str) -> tuple[str, str, float]:
        """Builds a package with its check. Returns the hashes of its inputs and of its output, and the CPU time."""
        outputs = self.assize("build", "--all", name)
        self.check_prebuilt(outputs[0]["attribute"])
        # A name can also stand for a group of packages, which has no contents of its own.
        if outputs[0]["attribute"].strip('"') == name:
            self.record_contents(name)
        own = self.usage(outputs[0]["attribute"])
        if None not in own.values():
            save_cost(name, [build for build in own.values() if build], outputs[0]["size"])
        used = dict(own)
        for output in outputs[1:]:
            used |= self.usage(output["attribute"])
        seconds = sum(build["cpuSeconds"] for build in used.values() if build)
        # Builds outside a proof have no measurement.
        if None in used.values():
            seconds = max(seconds, estimate(name) or 0)
        return hash_derivations(outputs), outputs[0]["nar"], seconds

    def check_prebuilt(self, attribute: str) -> None:
        """Fails if a package runs a binary that is neither built nor declared."""
        for answer in self.assize("who-can-fool-me", attribute):
            for prebuilt in answer["prebuiltFiles"]:
                if prebuilt["origin"] is None:
                    raise Failure(f"`{attribute}` needs the field `prebuilt` for {', '.join(prebuilt['files'])}")

    def record_contents(self, name: str) -> None:
        """Updates what `assize info` shows without an evaluation. Versions would be outdated too soon."""
        if "." in name:
            return
        found = self.assize("info", name)["contents"]
        if not found or not found["components"]:
            return
        row = {field: value for field, value in found.items() if value}
        row["components"] = {component: [] for component in found["components"]}
        write_rows(CONTENTS, json.loads(CONTENTS.read_text()) | {name: row})

    def usage(self, attribute: str) -> dict[str, dict[str, Any] | None]:
        """Returns the measurement, if there is one, of each build that a package needs."""
        lines = MEASURED.read_text().splitlines() if MEASURED.exists() else []
        measured = dict(map(json.loads, lines))
        nodes = self.assize("why", "--all", attribute)["nodes"]
        actions = {node["state"]["accepted"]["action"] for node in nodes if not node["fetch"]}
        return {action: measured.get(action) for action in actions}


def hash_derivations(rows: list[dict[str, Any]]) -> str:
    return hashlib.sha256(" ".join(sorted({row["derivation"] for row in rows})).encode()).hexdigest()[:16]


def measure(lines: list[str]) -> None:
    events = [json.loads(line) for line in lines if line.startswith("{") and line.endswith("}")]
    progress = [event["data"] for event in events if event["kind"] == "progress"]
    actions = {event["derivation"]: event["action"] for event in progress if event["event"] == "began"}
    used = [(actions[event["derivation"]], event) for event in progress if event["event"] == "used"]
    CACHE.mkdir(parents=True, exist_ok=True)
    with MEASURED.open("ab", buffering=0) as file:
        file.write("".join(f"{json.dumps(row)}\n" for row in used).encode())


def save_cost(name: str, used: list[dict[str, Any]], size: int) -> None:
    """Updates the estimate of `assize info`. The file is compiled into Assize, so noise leaves it alone."""
    costs = json.loads(COSTS.read_text())
    cpu = sum(build["cpuSeconds"] for build in used)
    memory = max((build["memory"] for build in used), default=0)
    old = costs.get(name, {})
    if "." in name or (old.get("builds") == len(used) and abs(old["cpuSeconds"] - cpu) <= cpu / 4 + 1):
        return
    costs[name] = {"builds": len(used), "cpuSeconds": round(cpu, 1), "memoryMiB": memory >> 20,
                   "sizeMiB": round(size / 2**20, 1)}
    write_rows(COSTS, costs)


def write_rows(path: Path, rows: dict[str, Any]) -> None:
    text = "{\n" + ",\n".join(f'  "{name}": {json.dumps(rows[name])}' for name in sorted(rows)) + "\n}\n"
    # A new time would make Cargo compile Assize again.
    if text != path.read_text():
        path.write_text(text)


def estimate(name: str) -> float | None:
    """Returns the CPU time that a package has once needed without its check."""
    row = json.loads(COSTS.read_text()).get(name)
    return float(row["cpuSeconds"]) if row else None
