"""Turns the unpacked wheels in /out/app/lib into an application: bytecode, scripts and wrappers."""

import importlib.metadata
import json
import py_compile
import shutil
import sys
import tomllib
import warnings
from pathlib import Path

MOUNT = "/.app"
APP = Path("/out/app")
LIB = APP / "lib"
PROJECT = Path("/in/src")

# The locked packages come first, because the interpreter may have other versions of them.
PRELUDE = f"""import site, sys
sys.path[0] = "{MOUNT}/lib"
if sys.path[0] not in sys.path_importer_cache:  # A saved state has read the .pth files.
    site.addsitedir(sys.path[0])
"""


def merge(source, target):
    """Copies a directory. `shutil.copytree` fails on WASI, because it also copies permissions."""
    for path in source.rglob("*"):
        if path.is_file():
            copy = target / path.relative_to(source)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(path.read_bytes())


def install_project(name, version):
    """Copies the project's modules, and writes the metadata that its wheel would have."""
    project = tomllib.loads((PROJECT / "pyproject.toml").read_text())["project"]
    merge(PROJECT / "src" if (PROJECT / "src").is_dir() else PROJECT, LIB)
    info = LIB / f"{name.replace('-', '_')}-{version}.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
    groups = {"console_scripts": project.get("scripts", {}), **project.get("entry-points", {})}
    with open(info / "entry_points.txt", "w") as file:
        for group, entries in groups.items():
            print(f"[{group}]", *(f"{key} = {value}" for key, value in entries.items()), sep="\n", file=file)


def scripts(name):
    """Returns the source of each program of a package."""
    found = {}
    for path in LIB.glob("*.data/scripts/*"):
        is_own = path.parts[-3].split("-")[0].lower() == name.replace("-", "_")
        if is_own and path.read_bytes().startswith(b"#!python"):
            found[path.name] = f"import runpy\nrunpy.run_path('{MOUNT}/{path.relative_to(APP)}', run_name='__main__')\n"
    [package] = importlib.metadata.distributions(name=name, path=[str(LIB)])
    for entry in package.entry_points.select(group="console_scripts"):
        found[entry.name] = f"from {entry.module} import {entry.attr.split('.')[0]}\nsys.exit({entry.attr}())\n"
    return found


def compile_all():
    # The files never change, and their times differ between builds and `assize run`.
    mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
    warnings.simplefilter("ignore")
    for path in sorted(LIB.rglob("*.py")):
        # Templates and test data need not be valid Python.
        py_compile.compile(path, dfile=f"{MOUNT}/{path.relative_to(APP)}", invalidation_mode=mode, quiet=2)


job = json.load(sys.stdin)
if PROJECT.exists():
    install_project(job["package"], job["version"])
for directory in [*LIB.glob("*.data/purelib"), *LIB.glob("*.data/platlib")]:
    merge(directory, LIB)
    shutil.rmtree(directory)

programs = scripts(job["package"])
if job["program"] not in programs:
    hint = f"set `program` to one of: {', '.join(sorted(programs))}" if programs else "it is a library"
    sys.exit(f"`{job['package']}` has no program `{job['program']}`; {hint}")
(APP / "bin").mkdir()
Path("/out/bin").mkdir()
for name, source in programs.items():
    (APP / "bin" / name).write_text(PRELUDE + source)
    wrapper = dict(job["wrapper"])
    wrapper["args"] = [*wrapper["args"], f"{MOUNT}/bin/{name}"]
    wrapper["mounts"] = {**wrapper["mounts"], MOUNT: "app"}
    Path("/out/bin", name).write_text(json.dumps(wrapper, indent=2) + "\n")
compile_all()
