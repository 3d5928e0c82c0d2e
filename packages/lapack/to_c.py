"""Gives the output of f2c the calling convention that README.md describes.

Usage: to_c.py IN OUT UNIT...

f2c guesses a prototype from each call. One header with the real prototypes replaces these guesses.
"""

import re
import sys
from pathlib import Path

# These routines read the lengths of their strings.
KEEP_LENGTHS = {"ilaenv_", "ilaenv2stage_", "iparam2stage_", "iparmq_", "lsamen_"}
EDITS = [
    ("/* Subroutine */ int ", "void "),
    ("return 0;", "return;"),
    ("loopexit_();", "break;"),
    ("loopcycle_();", "continue;"),
    (" wnrm[1]", " wnrm[max(1, max(*m, *n))]"),
    ('"f2c.h"', '"routines.h"'),
]
# A loop that only adds up products. The pragma lets clang reorder the sum, which it needs for SIMD.
DOT_PRODUCT = r"\n(?=\s+for \([^{]*\{\s+temp [-+]= [^;]*;\s+(?:/\* L\d+: \*/\s+)?\})"
VECTORIZE = "\n#pragma clang loop vectorize(enable) interleave_count(4)\n"


def declare(result, name, parameters):
    """Returns a prototype, and a macro that adapts both the calls and the definition to it."""
    parameters = " ".join(parameters.split()).split(",")
    kept = [it for it in parameters if name in KEEP_LENGTHS or "ftnlen" not in it]
    # f2c appends two underscores to a name that contains one.
    symbol = name.rstrip("_") + "_"
    text = "%s %s(%s);\n" % (result, symbol, ",".join(kept))
    if kept != parameters or symbol != name:
        arguments = ", ".join("a%d" % i for i in range(len(kept)))
        text += "#define %s(%s, ...) %s(%s)\n" % (name, arguments, symbol, arguments)
    return text


def main(src, out, *units):
    header = '#include "runtime.h"\n'
    for unit in units:
        text = Path(src, unit + ".c").read_text()
        text = re.sub(r"\n    extern [^;]*;", "", text)
        text = re.sub(r"(?s)/\* Builtin functions \*/.*?\n\n", "", text)
        for old, new in EDITS:
            text = text.replace(old, new)
        if unit.startswith("blas"):
            text = re.sub(DOT_PRODUCT, VECTORIZE, text)
        for found in re.findall(r"\n(?:/\*[ \w]*\*/ )?(\w+) (\w+_)\(([^)]*)\)\s*\{", text):
            header += declare(*found)
        Path(out, unit + ".c").write_text(text)
    Path(out, "routines.h").write_text(header)


main(*sys.argv[1:])
