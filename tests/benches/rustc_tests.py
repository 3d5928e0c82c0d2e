#!/usr/bin/env python3
"""Runs rustc's own run-pass and codegen tests against rustc.wasm, in the sandbox.

usage: rustc_tests.py TESTS [PREFIX...]

TESTS is the directory `tests` in the sources of rustc 1.100.1. A PREFIX, such as `ui/simd`, selects tests. `assize` must
be on the PATH, with the Rust compiler in its store, and so must `FileCheck-22`. Fails unless the failing tests are
exactly those in rustc_tests.txt.
"""

import json
import os
import re
import shlex
import subprocess
import sys
from collections import Counter, defaultdict
from pathlib import Path

HERE = Path(__file__).resolve().parent

# The conditions of `only-…` and `ignore-…` that hold.
CONDITIONS = {"wasm", "wasm32", "wasi", "wasm32-wasip1", "32bit", "cross-compile", "test", "auxiliary"}
AVAILABLE = {"needs-deterministic-layouts", "needs-llvm-components", "needs-target-has-atomic"}
UNSUPPORTED = {"add-minicore", "aux-bin", "aux-crate", "known-bug", "proc-macro", "should-fail"}

BUILD = """
local assize = import 'assize.libsonnet', packages = import '@packages', rust = packages.rust;
local cases = std.parseJson(importstr 'cases.json');
local all = assize.source('.', exclude=['*.*', '**/*.stderr']);
local sources = {
  [it]: packages.tools.select({ name: 'tests', from: all, globs: [it + '/**', 'auxiliary/**'] })
  for it in std.set([case.directory for case in cases])
};
local helpers = packages.cc.object({ name: 'helpers', src: assize.source('auxiliary'), file: 'rust_test_helpers.c' });
local steps(it) =
  local compile = rust.compile(it.flags, '/build/%s.o' % it.object, it.level);
  [compile[0], compile[1] { args: [arg for arg in super.args if it.merges || arg != '-Xclang=-fmerge-functions'] + it.clang }];
{
  [it.id]: assize.derivation({
    name: it.id,
    inputs: rust.toolchain { src: sources[it.directory], helpers: helpers },
    env: it.env,
    limits: { seconds: 120 },
    steps: std.flatMap(steps, it.crates) + if it.args == null then [] else [
      rust.link(['--strip-all', '--start-lib', '/in/helpers/' + helpers.object, '--end-lib'], '/build/test.wasm'),
      { run: '/build/test.wasm', args: it.args },
    ],
  })
  for it in cases
}
"""


def directives(path, revision=None):
    """Returns the words of each `//@ name: words` that applies to a revision."""
    found = defaultdict(list)
    pattern = r"^\s*//@\s*(?:\[(.*?)\])?\s*([\w.-]+)(?::(.*))?"
    for revisions, name, value in re.findall(pattern, path.read_text(errors="replace"), re.MULTILINE):
        if not revisions or revision in re.split(r", ?", revisions):
            found[name] += shlex.split(value.replace('"', '\\"')) if name.endswith("-flags") else value.split()
    return found


def reason_to_skip(found):
    for name in found:
        kind, _, condition = name.partition("-")
        if kind in ("only", "ignore") and (condition in CONDITIONS) == (kind == "ignore"):
            return "for another target"
        if kind == "needs" and name not in AVAILABLE:
            return "needs a feature that the target lacks"
    if any(re.match(r"--target(=|$)", flag) for flag in found["compile-flags"]):
        return "for another target"
    if not int(float((found["min-llvm-version"] or ["0"])[0][:2])) <= 22 <= int((found["max-llvm-major-version"] or [99])[0]):
        return "for another version of LLVM"
    return "needs a feature that this script lacks" if UNSUPPORTED & found.keys() else None


def crates(path, revision=None, auxiliary=None):
    """Returns the compilations of a test or an auxiliary crate. Dependencies come first."""
    found = directives(path, revision)
    directory = auxiliary or path.parent / "auxiliary"
    before = [crate for name in found["aux-build"] for crate in crates(directory / name, revision, directory)]
    is_codegen = path.parts[0] == "codegen-llvm"
    flags = [flag.replace("{{src-base}}", f"/in/src/{path.parts[0]}").replace("{{cwd}}", "/") for flag in found["compile-flags"]]
    levels = re.findall(r"(?<!-)opt[-_]level=(\w)|(?<!\S)-O", " ".join(flags))
    level = (levels[-1] or "3") if levels else "3" if is_codegen else "0"
    flags = [f"/in/src/{path}", "--cap-lints=allow", "-L/build", f"-Copt-level={level}", *flags]
    flags += [f"--edition={edition[:4]}" for edition in found["edition"]]
    flags += [f"--cfg={revision.lower().replace('-', '_')}"] if revision else []
    flags += ["-Ctarget-feature=+tail-call"] if b"explicit_tail_calls" in path.read_bytes() else []
    name, clang = "crate", []
    if auxiliary:
        declared = re.search(r'crate_name\s*=\s*"(\w+)"', path.read_text())
        name = "lib" + (declared[1] if declared else path.stem.replace("-", "_")) + f"-{path.stem}"
        flags += ["--crate-type=lib", f"--emit=metadata=/build/{name}.rmeta"]
    elif is_codegen:
        flags[1:1] = ["-Cdebug-assertions=no", "-Zfewer-names=no", "-Zcodegen-source-order"]
        clang = ["-S", "-emit-llvm", "-fno-discard-value-names", "-o", "/out/crate.ll"]
        clang += ["-Xclang", "-disable-llvm-passes"] if "no-prepopulate-passes" in " ".join(flags) else []
    merges = "merge-functions=disabled" not in " ".join(flags)
    return [*before, {"flags": flags, "merges": merges, "level": level, "object": name, "clang": clang}]


def cases(prefixes, counts):
    for path in sorted([*Path("codegen-llvm").rglob("*.rs"), *Path("ui").rglob("*.rs")]):
        suite = path.parts[0]
        if not str(path).startswith(prefixes) or "auxiliary" in path.parts or not path.is_file():
            continue
        if suite == "ui" and b"run-pass" not in path.read_bytes():
            continue
        if any((parent / "compiletest-ignore-dir").exists() for parent in path.parents):
            continue
        for revision in directives(path)["revisions"] or [None]:
            found = directives(path, revision)
            if suite == "ui" and "run-pass" not in found:
                continue
            if reason := reason_to_skip(found):
                counts[suite, f"skipped: {reason}"] += 1
                continue
            env = ["RUSTC_BOOTSTRAP=1", *found["rustc-env"], *found["exec-env"]]
            env += ["PATH=/"] if b'env!("PATH")' in path.read_bytes() else []
            yield {
                "name": f"{path}#{revision}" if revision else str(path),
                "directory": "/".join(path.parent.parts[:2]),
                "crates": crates(path, revision),
                "env": dict(it.partition("=")[::2] for it in env),
                "args": [path.stem, *found["run-flags"]] if suite == "ui" else None,
                "check": [str(path), f"--check-prefixes=CHECK,{revision or 'NONE'}", *found["filecheck-flags"]],
            }


def matches(case, nar):
    """Compares the IR of a codegen test with the patterns in its source."""
    ir = subprocess.check_output(["assize", "nar", "cat", nar, "crate.ll"]).decode()
    result = subprocess.run(["FileCheck-22", "--allow-unused-prefixes", "--dump-input=never", *case["check"]], input=annotated(ir), text=True, check=False)
    return result.returncode == 0


def annotated(ir):
    """Adds the comment with the demangled name that rustc writes before each function and call."""
    pattern = re.compile(r'^(?:(; Function Attrs.*\n)?(?:define|declare)|  .*?\b(call|invoke)) [^@\n]*@"?(_R\w+)', re.MULTILINE)
    symbols = "\n".join(found[3] for found in pattern.finditer(ir))
    names = iter(subprocess.check_output(["llvm-cxxfilt"], input=symbols, text=True).splitlines())
    return pattern.sub(lambda it: f"; {it[2] + ' ' if it[2] else ''}{next(names)}\n{it[0]}", ir)


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    os.chdir(sys.argv[1])
    counts = Counter()
    selected = [case | {"id": f"test{n}"} for n, case in enumerate(cases(tuple(sys.argv[2:] or [""]), counts))]
    Path("cases.json").write_text(json.dumps(selected))
    Path("build.jsonnet").write_text(BUILD)
    Path("assize.lock").unlink(missing_ok=True)
    subprocess.run(["assize", "-q", "add", "packages", "builtin"], check=True, stdout=subprocess.DEVNULL)
    lines = subprocess.run(["assize", "-q", "build", "--keep-going"], stdout=subprocess.PIPE, text=True, check=False).stdout
    outputs = {line.split()[1]: line.split()[0] for line in lines.splitlines()}
    known = set((HERE / "rustc_tests.txt").read_text().splitlines())
    surprises = 0
    for case in selected:
        passes = case["id"] in outputs and (case["args"] is not None or matches(case, outputs[case["id"]]))
        counts[case["name"].split("/")[0], "passed" if passes else "failed"] += 1
        if passes == (case["name"] in known):
            surprises += 1
            print(f"unexpected {'success' if passes else 'failure'}: {case['name']} ({case['id']})")
    for (suite, result), count in sorted(counts.items()):
        print(f"{suite}: {count} {result}")
    sys.exit(surprises > 0 or not selected)


if __name__ == "__main__":
    main()
