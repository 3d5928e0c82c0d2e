"""Does the work of those rules in Yosys's makefiles that run Python or fill `share`."""

import contextlib
import re
import runpy
import shutil
import sys
from pathlib import Path


def run(script, *args):
    sys.argv = [script, *map(str, args)]
    runpy.run_path(script, run_name="__main__")


def patterns(name, directory, *files):
    run("passes/pmgen/pmgen.py", "-o", directory / f"{name}_pm.h", "-p", name, *files)


def share(source, target):
    Path(target).parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)


for file in [*Path("techlibs").rglob("*.pmg"), Path("passes/pmgen/test_pmgen.pmg")]:
    patterns(file.stem, file.parent, file)
patterns("peepopt", Path("passes/opt"), *re.findall(r"\S+\.pmg", Path("passes/opt/Makefile.inc").read_text()))
for name in ["simlib", "simcells"]:
    with open(f"techlibs/common/{name}_help.inc", "w") as file, contextlib.redirect_stdout(file):
        run("techlibs/common/cellhelp.py", f"techlibs/common/{name}.v")
run("techlibs/gatemate/make_lut_tree_lib.py")
run("techlibs/quicklogic/qlf_k6n10f/generate_bram_types_sim.py", "techlibs/quicklogic/qlf_k6n10f/bram_types_sim.v")

for makefile in Path().rglob("Makefile.inc"):
    text = re.sub(r"#.*", "", makefile.read_text())
    families = re.search(r"^families := (.*)", text, re.M)
    for family in families[1].split() if families else [""]:
        for function, args in re.findall(r"\$\(call add_(\w+),([^)]*)\)", text.replace("$(family)", family)):
            args = [it.strip() for it in args.split(",")]
            if function in ["share_file", "gen_share_file"]:
                share(args[1], Path(args[0], Path(args[1]).name))
            elif function == "share_file_and_rename":
                share(args[1], Path(args[0], args[2]))
            elif function == "include_file":
                share(args[0], Path("share/include", args[0]))
