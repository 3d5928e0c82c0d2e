#!/usr/bin/env python3
"""Builds published Rust programs as static executables for x86-64. README.md has the results.

usage: native.py DIRECTORY [NAME...]

`assize` must be on the PATH, with both compilers in its store. DIRECTORY keeps the projects for later runs. The name
`ripgrep` selects a race against Cargo's build, which needs `musl-gcc`, and `allocator` one against glibc's allocator.
Other names select from `TASKS`.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from compare import compare, run

TARGET = "x86_64-unknown-linux-musl"

# Each task runs in the crate's source, and compares the program with another tool or with a known answer.
TASKS = {
    "b3sum@1.8.7": """
        python3 -c 'import sys; sys.stdout.buffer.write(bytes(n % 251 for n in range(102400)))' >$T/vector
        b3sum $T/vector | grep ^bc3e3d41a1146b069abffad3c0d44860cf664390afce4d9661f7902e7943e085
        seq 3000000 >$T/large
        diff <(b3sum --no-names --num-threads 4 $T/large) <(b3sum --no-names <$T/large)""",
    "bat@0.27.0": r"""
        bat -pp --color=always src/lib.rs >$T/coloured
        ! cmp -s $T/coloured src/lib.rs || exit
        sed 's/\x1b\[[0-9;]*m//g' $T/coloured | cmp - src/lib.rs
        cd $T && git init -q && seq 9 >a && git add a && echo new >>a
        bat --diff --diff-context 0 --decorations=always --style=changes a | grep -x '+ *new'""",
    "du-dust@1.2.7": """
        mkdir -p $T/a/b && head -c 3000000 /dev/zero >$T/a/b/c
        dust --apparent-size --output-format b --only-file --full-paths $T | grep -w "^3000000B .* $T/a/b/c"
        dust --filecount --depth 0 src | grep "^ *$(find src -type f | wc -l) " """,
    "eza@0.23.5": """
        diff <(eza -1 --sort=Name src) <(ls src)
        cd $T && git init -q && touch added && git add added
        eza -l --git . | grep 'N- added'""",
    "fd-find@10.5.0": "diff <(fd -j4 -u -e rs . src | sort) <(find src -name '*.rs' | sort)",
    "hexyl@0.17.0": "diff <(hexyl --plain -v Cargo.lock | xargs -n1) <(od -An -v -tx1 Cargo.lock | xargs -n1)",
    "hyperfine@1.20.0": """
        hyperfine --runs 3 --export-json $T/times "echo run >>$T/runs; sleep 0.2"
        [ $(wc -l <$T/runs) = 3 ]
        jq -e '.results[0] | .min > 0.15 and .exit_codes == [0, 0, 0]' $T/times""",
    "just@1.59.0": r"""
        printf 'a x: b\n\t@echo {{uppercase(x)}} {{sha256(x)}}\nb:\n\t@echo first\n' >$T/justfile
        diff <(just -f $T/justfile a hi) <(echo first; echo HI $(printf hi | sha256sum | head -c 64))""",
    "sd@1.0.0": r"""diff <(sd '(\w+) = ' '$1: ' <Cargo.lock) <(sed -E 's/(\w+) = /\1: /g' Cargo.lock)""",
    "zoxide@0.10.0": """
        export _ZO_DATA_DIR=$T && mkdir $T/seldom $T/often
        zoxide add $T/seldom $T/often && zoxide add $T/often
        diff <(zoxide query --list) <(echo $T/often; echo $T/seldom)""",
}

SEARCHES = {
    "a word": "-c needle large",
    "a regular expression": r"-c '\w+\s+\w{9}\(' large",
    "many matches": "-n -i 'e[a-z]' large",
    "many files": "-j2 -uu -l needle tree",
}

ALLOCATING = """fn main() {
    let churn = || {
        let mut blocks = vec![Vec::new(); 1000];
        for n in 0..10_000_000_usize {
            blocks[n * 7 % 1000] = std::hint::black_box(Vec::<u8>::with_capacity(8 + n * 13 % 2000));
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(churn))));
}
"""


def shell(script, directory):
    return subprocess.run(["bash", "-eo", "pipefail", "-c", script], cwd=directory, capture_output=True, text=True)


def build(project, **fields):
    """Builds a Cargo project, and puts its programs into `PROJECT.dist/bin`."""
    source = "{ src: (import 'assize.libsonnet').source('.') }"
    arguments = json.dumps({"target": TARGET, **fields})
    Path(project, "build.jsonnet").write_text(f"(import '@packages').rust.workspace({source} + {arguments})")

    script = f"rm -f assize.lock; assize add packages builtin; assize build --keep-going -o ../{project}.dist"
    return shell(script, project)


def build_crate(crate):
    if not Path(crate).exists():
        run(f"cargo -q info {crate}")
        registry = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"), "registry/src")
        shutil.copytree(next(registry.glob(f"*/{crate.replace('@', '-')}")), crate)
    return build(crate)


def outcome(crate):
    built = build_crate(crate)
    if built.returncode:
        print(built.stderr[-4000:], file=sys.stderr)
        return "does not build"

    surroundings = "export PATH=$PWD.dist/bin:$PATH LC_ALL=C T=$(mktemp -d); trap 'rm -rf $T' EXIT; set -x"
    tried = shell(f"{surroundings}\n{TASKS[crate]}", crate)
    if tried.returncode:
        print(tried.stdout[-2000:], tried.stderr[-2000:], file=sys.stderr)
        return "builds, but is wrong"
    return "works"


def race():
    crate = "ripgrep@15.2.0"
    build_crate(crate).check_returncode()
    run(f"cd {crate} && cargo -q build --locked --release --target {TARGET} --target-dir ../target")
    ours, theirs = f"{crate}.dist/bin/rg", f"target/{TARGET}/release/rg"

    run(f"for n in $(seq 400); do cat {crate}/crates/core/flags/*.rs; done >large; echo needle >>large")
    run("mkdir -p tree && split --number l/20000 --suffix-length 4 large tree/")
    for name, search in SEARCHES.items():
        run(f"cmp <({ours} {search}) <({theirs} {search})")
        # ripgrep stops at the first match if its output is /dev/null.
        compare(name, f"{ours} {search} >found", f"{theirs} {search} >found", runs=21)


def allocate():
    run("rm -rf allocate && cargo -q new --vcs none allocate")
    Path("allocate/src/main.rs").write_text(ALLOCATING)
    run("cd allocate && cargo -q build --release --target-dir ../target")
    build("allocate").check_returncode()
    compare("four threads that allocate", "allocate.dist/bin/allocate", "target/release/allocate")


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    os.makedirs(sys.argv[1], exist_ok=True)
    os.chdir(sys.argv[1])

    crates = {crate.partition("@")[0]: crate for crate in TASKS}
    for name in sys.argv[2:] or [*crates, "ripgrep", "allocator"]:
        if name == "ripgrep":
            race()
        elif name == "allocator":
            allocate()
        else:
            print(f"{crates[name]} {outcome(crates[name])}", flush=True)


if __name__ == "__main__":
    main()
