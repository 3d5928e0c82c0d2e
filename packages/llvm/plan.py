#!/usr/bin/env python3
"""Prints plan.json: the files and the tables that the build systems of LLVM and wasi-libc use.

Only maintainers run this script, when they move to another version. README.md has the steps.
"""

import argparse
import json
import re
import shlex
import subprocess
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

# Maximum size of the files that are compiled together. Larger units save little more time, and need more memory.
UNIT_BYTES_MAX = 1_000_000

# CMake compiles these files and tables, but the module calls nothing in them.
UNUSED = re.compile(
    r"lld/(COFF|MachO|MinGW|tools)/|Disassembler(?!/MCRelocationInfo)|TableGen/Decoder|Exegesis"
    r"|\.json$|\.S$|-driver\.cpp|/llvm-(min-)?tblgen\.cpp"
    r"|clang/lib/(ASTMatchers/(?!LowLevelHelpers)|Format/|InstallAPI/(?!HeaderFile)|Tooling/)"
    r"|/Tooling/Syntax/|ExprMutationAnalyzer|CommentToXML|CloneDetection"
    r"|llvm/lib/(ObjectYAML|WindowsManifest|TextAPI/BinaryReader)/|Headers/arm_(cde|mve)\.h"
)

# The compiler rejects these files in their units, for a reason that `private_names` does not see.
ALONE = set(Path(__file__).with_name("alone.txt").read_text().split())

# Each of these namespaces has names that another one has too, so all files of a unit must use the same ones.
AMBIGUOUS_IN_LLVM = {"SDPatternMatch", "VPlanPatternMatch", "rdf"}
AMBIGUOUS_IN_CLANG = {"llvm", "interp", "comments"}

DEFINITIONS = [
    re.compile(pattern, re.MULTILINE)
    for pattern in [
        r"^(?:\[\[\w+\]\] )?(?:static|const|constexpr|inline|cl::opt)\b[^;(){}=\[]*?(?<![:\w])(\w+)\s*[(={;\[]",
        r"^(?:template <[^>]*> )?(?:class|struct|union|enum(?: class)?) (\w+)\s*(?:final\s*)?(?:\{|:[^:])",
        r"^(?:ALWAYS_ENABLED_)?(?:STATISTIC|DEBUG_COUNTER)\(\s*(\w+)",
        r"^using (\w+) =",
        r"^typedef [^;{]*?(\w+);",
        r"^\w[\w:<>, ]*[ *&\n](?![A-Z_]+\()(\w+)\([^;{]*\{",
    ]
]


@dataclass
class Unit:
    """Files that are compiled together, so that the compiler reads their headers only once."""

    files: list[Path]
    size: int
    names: set[str]
    namespaces: set[str]

    def accepts(self, other: "Unit") -> bool:
        fits = self.size + other.size <= UNIT_BYTES_MAX
        return fits and self.namespaces == other.namespaces and self.names.isdisjoint(other.names)


def private_names(text: str) -> set[str]:
    """Returns the names that a file defines. Two such functions in one unit could silently become overloads."""
    return {name for pattern in DEFINITIONS for name in pattern.findall(text)} - {"operator"}


def is_alone(file: Path) -> bool:
    return file.name in ALONE or f"{file.parent.name}/{file.name}" in ALONE


def merge(files: list[Path], ambiguous: set[str]) -> list[list[Path]]:
    units: list[Unit] = []
    for file in sorted(files):
        if file.suffix == ".c":
            continue

        text = file.read_text(errors="replace")
        namespaces = set(re.findall(r"^using namespace (?:\w*::)*(\w+);", text, re.MULTILINE))
        new = Unit([file], len(text), private_names(text), namespaces & ambiguous)
        unit = next((unit for unit in units if unit.accepts(new)), None)
        if unit is None:
            units.append(new)
        else:
            unit.files.append(file)
            unit.size += new.size
            unit.names |= new.names

    # Files leave their units last, so that an addition to `ALONE` changes no other unit.
    merged = [[file for file in unit.files if not is_alone(file)] for unit in units]
    single = [[file] for file in sorted(files) if file.suffix == ".c" or is_alone(file)]
    return [unit for unit in merged if unit] + single


def commands(source: Path, build: Path, settings: list[str], targets: list[str]) -> list[list[str]]:
    """Configures a project, and returns the commands that would build `targets`."""
    if not (build / "build.ninja").exists():
        definitions = [f"-D{setting}" for setting in settings]
        cmake = ["cmake", "-S", str(source), "-B", str(build), "-GNinja", *definitions]
        subprocess.run(cmake, check=True, stdout=subprocess.DEVNULL)

    lines = subprocess.check_output(["ninja", "-C", build, "-t", "commands", *targets], text=True)
    return [shlex.split(line) for line in lines.splitlines()]


def value_of(command: list[str], option: str) -> str:
    return command[command.index(option) + 1]


def source_directory(in_build: str) -> str:
    """Returns the directory of the source that belongs to a directory of LLVM's build."""
    if re.match("tools/(clang|lld)/", in_build):
        return in_build.removeprefix("tools/")
    return f"llvm/{in_build}"


def plan_llvm(source: Path, build: Path) -> dict[str, object]:
    settings = ["CMAKE_BUILD_TYPE=MinSizeRel", "LLVM_ENABLE_PROJECTS=clang;lld", "CLANG_ENABLE_STATIC_ANALYZER=OFF"]
    settings += ["LLVM_TARGETS_TO_BUILD=WebAssembly;X86;AArch64", "LLVM_INCLUDE_TESTS=OFF"]
    programs = ["clang", "lld", "llvm-ar", "llvm-nm", "llvm-objcopy", "llvm-size"]

    libraries: dict[str, list[Path]] = defaultdict(list)
    tables: dict[str, dict[str, str]] = defaultdict(dict)
    for command in commands(source / "llvm", build, settings, programs):
        if "-c" in command and not UNUSED.search(command[-1]):
            directory = source_directory(value_of(command, "-o").split("/CMakeFiles/")[0])
            libraries[directory].append(Path(command[-1]))
        elif "--write-if-changed" in command:
            _, cwd, _, tool, *options, file = command[: command.index("--write-if-changed")]
            directory = source_directory(str(Path(cwd).relative_to(build)))
            options = [option for option in options if not option.startswith(("-I", "/"))]
            output = value_of(command, "-o")
            if not UNUSED.search(f"{directory}/{output}"):
                description = Path(file).resolve().relative_to(source)
                tables[directory][output] = " ".join([Path(tool).name, str(description), *options])

    units = {}
    for directory, files in libraries.items():
        ambiguous = AMBIGUOUS_IN_CLANG if directory.startswith("clang/lib") else AMBIGUOUS_IN_LLVM
        units[directory] = [
            " ".join(str(file.relative_to(source / directory)).removesuffix(".cpp") for file in unit)
            for unit in merge(files, ambiguous)
        ]

    lists = (source / "compiler-rt/lib/builtins/CMakeLists.txt").read_text()
    builtins = {
        name: " ".join(re.findall(r"(\w+)\.c", lists.split(f"set({name}_SOURCES")[1].split(")")[0]))
        for name in ["GENERIC", "GENERIC_TF", "BF16", "x86_80_BIT"]
    }
    return {"units": units, "tables": tables, "builtins": builtins}


def plan_libc(source: Path, build: Path) -> dict[str, object]:
    settings = ["CMAKE_C_COMPILER=clang-22", "CMAKE_C_COMPILER_WORKS=ON", "BUILTINS_LIB=/dev/null"]

    # Debian's archive lacks the interfaces of later WASI versions, which this file would read.
    (source / "cmake/wasi-wits.cmake").write_text("")

    files: dict[str, list[str]] = defaultdict(list)
    headers = set()
    for command in commands(source, build, settings, ["c-static"]):
        if "-c" in command:
            file = Path(command[-1]).relative_to(source)
            directory = re.sub("(cloudlibc/src/libc).*", r"\1", str(file.parent))
            files[directory].append(str(file.relative_to(directory).with_suffix("")))
        elif "copy" in command:
            headers.add(Path(value_of(command, "copy")))

    musl = source / "libc-top-half/musl"
    omitted = [
        str(header.relative_to(directory))
        for directory in [musl / "include", musl / "arch/generic"]
        for header in sorted(directory.rglob("*.h"))
        if header not in headers
    ]
    return {
        "files": {directory: " ".join(sorted(names)) for directory, names in files.items()},
        "omittedHeaders": " ".join(omitted),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("llvm", type=Path, help="the unpacked source of LLVM")
    parser.add_argument("libc", type=Path, help="the unpacked source of wasi-libc")
    parser.add_argument("work", type=Path, help="a directory for CMake's files")
    arguments = parser.parse_args()

    work = arguments.work.resolve()
    plan = plan_llvm(arguments.llvm.resolve(), work / "cfg")
    plan["libc"] = plan_libc(arguments.libc.resolve(), work / "libc")
    print(json.dumps(plan, indent=1, sort_keys=True))


if __name__ == "__main__":
    main()
