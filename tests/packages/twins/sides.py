"""Installs a program with Assize, and its twin from a registry."""

import atexit
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

PACKAGES = Path(__file__).resolve().parents[3] / "packages"
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "assize-tests")
APT = Path(__file__).resolve().parents[3] / ".ci/apt"
STORES = {"set": CACHE / "set", "rust": CACHE / "rust/home", "go": CACHE / "go/home"}


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    if done.returncode:
        sys.exit(f"`{' '.join(map(str, command))}` failed:\n{done.stderr[-3000:]}")
    return done.stdout


def assize(store, work, *args):
    (work / "assize").mkdir(exist_ok=True)
    (work / "assize/config.jsonnet").write_text("{ baselineCompiler: false, share: [], attest: false }")
    env = os.environ | {"ASSIZE_HOME": store, "ASSIZE_CACHE": store, "XDG_CONFIG_HOME": work}
    return run("assize", "-q", *args, env=env)


def unpack_from_testing(package, prefix):
    """Unpacks a package of Debian testing with all its libraries, and leaves the system's packages alone."""
    with tempfile.TemporaryDirectory() as name:
        state = Path(name)
        mirrors = run("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)").split()
        mirror = next((url for url in mirrors if url.endswith("/debian/")), None)
        if not mirror:
            sys.exit(f"cannot download `{package}`: apt has no mirror of Debian")
        (state / "sources.list").write_text(f"deb {mirror} testing main\n")
        directories = {"Etc::SourceList": state / "sources.list", "Etc::SourceParts": os.devnull,
                       "State": state, "State::status": os.devnull, "Cache": state}
        apt = ["apt-get", "-qq", *(f"-oDir::{key}={path}" for key, path in directories.items())]
        run(*apt, "update")
        run(*apt, "install", "--download-only", "--no-install-recommends", "-oDebug::NoLocking=1", package)
        (prefix / "bin").mkdir(parents=True)
        for archive in state.glob("archives/*.deb"):
            run("dpkg-deb", "--extract", archive, prefix)
    loader = next(prefix.glob("usr/lib/*/ld-linux*"))
    for program in prefix.glob("usr/bin/*"):
        libraries = os.pathsep.join(map(str, [loader.parent, *loader.parent.glob("*/")]))
        words = ["env", f"PYTHONHOME={prefix}/usr", loader, "--library-path", libraries, program]
        launcher = prefix / "bin" / program.name
        launcher.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, words))} "$@"\n')
        launcher.chmod(0o755)


def twin(registry, package, command, version):
    """Returns the native command. Only PyPI and npm always have the version of the set."""
    if registry == "apt":
        if not Path("/usr/bin", command).exists():
            root = ["sudo"] * (os.geteuid() != 0)
            subprocess.run([*root, APT, "update", "-qq"], check=False)
            run(*root, APT, "install", "-y", "-qq", "--no-install-recommends", package)
        return Path("/usr/bin", command)
    prefix = CACHE / "twins" / f"{registry}-{package}-{version}"
    if not (prefix / "complete").exists():
        shutil.rmtree(prefix, ignore_errors=True)
        if registry == "pypi":
            run(sys.executable, "-m", "venv", "--without-pip", prefix)
            run(sys.executable, "-m", "pip", "--python", prefix / "bin/python", "install", f"{package}<={version}")
        elif registry == "npm":
            run("npm", "install", "--global", "--ignore-scripts", "--prefix", prefix, f"{package}@{version}")
        elif registry == "testing":
            unpack_from_testing(package, prefix)
        else:
            run("micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", package)
        (prefix / "complete").touch()
    return prefix / "bin" / command


def uninstall(store):
    """Other tests copy these stores, and install programs of the same names."""
    shutil.rmtree(store / "profile", ignore_errors=True)
    (store / "bin").unlink(missing_ok=True)


def both(name, row, work):
    """Returns the variables with which a shell finds the installed command, and those for its twin."""
    store, command = STORES[row.get("store", "set")], row.get("command", name)
    registry, package, *other = row["twin"].split()
    version = json.loads(assize(store, work, "eval", "-f", PACKAGES, f'"{name}".version')) if registry != "apt" else ""
    native = twin(registry, package, other[0] if other else command, version)
    for need in row.get("needs", []):
        twin("apt", *need.split(), "")
    uninstall(store)
    atexit.register(uninstall, store)
    assize(store, work, "install", "--yes", "-f", PACKAGES, "--as", command, name)
    assize(store, work, "allow", command, *row.get("allow", "").split())
    for companion in row.get("with", []):
        assize(store, work, "install", "--yes", "-f", PACKAGES, companion)
    pair = []
    for side, target in [("installed", store / "bin" / command), ("native", native)]:
        directory = work / side / name
        directory.mkdir(parents=True)
        (directory / command).symlink_to(target)
        for companion in row.get("with", []):
            (directory / companion).symlink_to(target.with_name(companion))
        pair.append({"PATH": f"{directory}:{os.environ['PATH']}", "ASSIZE_CACHE": store, "P": command, "TWIN": native})
    return pair


def source(name, suite, work):
    """Unpacks a program's whole release."""
    project, target = work / "project", work / "sources" / name
    if not project.exists():
        shutil.copytree(PACKAGES, project / "packages")
        target.parent.mkdir()
    expression = suite.get("source", "package { only:: [] }.src")
    scope = f"local set = import 'packages/build.jsonnet', package = set['{name}'];"
    (project / "build.jsonnet").write_text(f"{scope} {expression}")
    assize(STORES["set"], work, "build", "-f", project, "-o", target)
    return target
