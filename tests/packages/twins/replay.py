"""Writes the shell script NAME.test for each test of fd or hexyl whose arguments and expected output are literals.

The compiled tests would need dozens of crates.
"""

import re
import shlex
import sys
from pathlib import Path

STRING = r'(?:r"[^"]*"|"(?:[^"\\]|\\[\s\S])*")'
LIST = rf"&\[(?:{STRING}|[\s,])*\]"
ESCAPES = {"n": "\n", "t": "\t", "0": "\0"}


def words(code):
    """Returns the string literals in Rust code, quoted for the shell."""
    return shlex.join(
        literal[2:-1] if literal[0] == "r"
        else re.sub(r"\\(\n\s*|.)", lambda m: ESCAPES.get(m[1], m[1].strip()), literal[1:-1])
        for literal in re.findall(STRING, code)
    )


def fd(body):
    for name, value in re.findall(rf"(?:static|let) (\w+)(?:: \S+)? = ({LIST});", source.split("fn ")[0] + body):
        body = re.sub(rf"\b{name}(?=[,)])", value, body.replace(f"let {name} = {value};", ""))
    check = rf"\s*te\.assert_output(?:_subdirectory)?\(\s*({STRING},)?\s*({LIST}),\s*({STRING}),?\s*\);"
    if test := re.match(rf"\s*let te = TestEnv::new\(\s*({LIST}),\s*({LIST}),?\s*\);((?:{check})+)", body):
        yield f"cd $(mktemp -d); mkdir -p -- .git {words(test[1])}; touch -- . {words(test[2])}"
        yield "echo fdignored.foo >.fdignore; echo gitignored.foo >.gitignore; ln -s $PWD/one/two symlink"
        for directory, args, out in re.findall(check, test[3]):
            yield (f"(cd ./{words(directory)}; fd {words(args)}) | sed 's/\\x0/NULL\\n/g' | sort |"
                   f" diff - <(printf %s {words(out)} | sed 's/^ *//' | sort)")


def hexyl(body):
    for args, stdin, out in re.findall(
        rf"hexyl\(\)((?:\s*\.arg\({STRING}\))*)\s*(\.write_stdin\({STRING}\))?\s*\.assert\(\)\s*"
        rf"\.(?:failure\(|success\(\)\s*\.\w*stdout\(\s*({STRING}))", body,
    ):
        command = f"hexyl {words(args)} < <(printf %s {words(stdin)})"
        yield f"{command} | diff - <(printf %s {words(out)})" if out else f"status {command} | grep -x 'status [12]'"


source = re.sub(r"(?m)^ *//.*", "", Path(sys.argv[2]).read_text())
for head, name, body in re.findall(r"((?:#\[.*\]\s*)+)fn (\w+)\(\) \{((?:(?!#\[)[\s\S])*)", source):
    if "cfg(windows)" not in head and (lines := list({"fd": fd, "hexyl": hexyl}[sys.argv[1]](body))):
        with open(f"{name}.test", "a") as script:
            print("set -eo pipefail", *lines, sep="\n", file=script)
