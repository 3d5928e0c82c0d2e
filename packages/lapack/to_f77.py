"""Rewrites BLAS and LAPACK in the Fortran 77 that f2c accepts, and joins the files into a few units.

Usage: to_f77.py SOURCES OUT UNIT...

Only the parts of Fortran 90 that LAPACK uses are known. f2c rejects the others.
"""

import math
import re
import struct
import sys
from pathlib import Path

# The results of the inquiry functions, by the size of a number in bytes.
LIMITS = {
    4: dict(RADIX=2, DIGITS=24, MINEXPONENT=-125, MAXEXPONENT=128, EPSILON=2.0**-23, TINY=2.0**-126,
            HUGE=2.0**128 - 2.0**104),
    8: dict(RADIX=2, DIGITS=53, MINEXPONENT=-1021, MAXEXPONENT=1024, EPSILON=2.0**-52, TINY=2.0**-1022,
            HUGE=sys.float_info.max),
}
INQUIRY = r"\b(%s)\((?:ZERO|0\.[0-9DE+]*)\)" % "|".join(LIMITS[4])
SECTION = r"((?:[^(),:]|\([^()]*\))+):((?:[^(),:]|\([^()]*\))+)"


def statements(path):
    """Returns the statements of a file, without comments. Blanks and lower case remain only in strings."""
    text = path.read_text("latin-1")
    if path.suffix == ".F":
        text = re.sub(r"(?ms)^#if defined\(_OPENMP\).*?^#e\w+|^#endif", "", text)
    if path.suffix == ".f90":
        text = re.sub(r"&\s*\n", "", re.sub("!.*", "", text))
    else:
        lines = [line[:72] for line in text.split("\n") if line[:1] not in "*Cc"]
        lines = [line for line in (it.partition("!")[0] for it in lines) if line.strip()]
        text = "".join(line[6:] if line[:5].isspace() and line[5] not in " 0" else "\n" + line for line in lines)
    parts = text.split("'")
    parts[::2] = [part.upper().replace(" ", "") for part in parts[::2]]
    return [line for line in "'".join(parts).split("\n") if line]


def literal(value, size):
    if isinstance(value, tuple):
        return "(%s,%s)" % (literal(value[0], size), literal(value[1], size))
    if isinstance(value, int):
        return "(%d)" % value
    return ("%.17E" % value).replace("E", "D" if size == 8 else "E")


def evaluate(expression, size, constants):
    """Computes a PARAMETER of Fortran 90. The syntax of these expressions is also that of Python."""
    expression = re.sub(INQUIRY, lambda it: "(%r)" % LIMITS[size][it[1]], re.sub("_[WSD]P", "", expression))
    functions = dict(REAL=lambda x, _: float(x), CEILING=math.ceil, FLOOR=math.floor, MAX=max, SQRT=math.sqrt)
    value = eval(expression, dict(functions, WP=0, SP=0, DP=0), constants)
    return struct.unpack("f", struct.pack("f", value))[0] if size == 4 and isinstance(value, float) else value


def without_kinds(lines, size, module):
    """Replaces the kinds, modules and computed constants of a `.f90` file."""
    constants = {}

    def declare(name, value):
        constants[name] = value
        yield ("COMPLEX*%d" % (2 * size) if isinstance(value, tuple) else "REAL*%d" % size) + name
        yield "PARAMETER(%s=%s)" % (name, literal(value, size))

    for line in lines:
        if line.startswith("USE"):
            for name, original in re.findall(r"(\w+)(?:=>(\w+))?", line.partition("ONLY:")[2]):
                if name != "WP":
                    yield from declare(name, module[original or name])
        elif found := re.match(r"(REAL|COMPLEX)\(WP\),PARAMETER::(\w+)=(.*)", line):
            value = evaluate(found[3], size, constants)
            yield from declare(found[2], (value, 0.0) if found[1] == "COMPLEX" else value)
        elif "::WP=" not in line:
            line = line.replace("REAL(WP)", "REAL*%d" % size).replace("COMPLEX(WP)", "COMPLEX*%d" % (2 * size))
            yield re.sub(r"LA_ISNAN\((\w+)\)", r"(\1.NE.\1)", line)


def loops(assignment):
    """Turns an assignment to an array section into loops."""
    target = assignment.partition("=")[0]
    # Backwards, because ?LAQZ2 and ?LAQZ3 read the first element of the section that they overwrite.
    heads = ["DOISECTION%d=%s-(%s),0,-1" % (i, high, low) for i, (low, high) in enumerate(re.findall(SECTION, target))]
    count = iter(range(len(assignment)))
    body = re.sub(SECTION, lambda it: "%s+ISECTION%d" % (it[1], next(count) % len(heads)), assignment)
    return heads + [body] + ["ENDDO"] * len(heads)


def rewrite(line, size):
    """Returns the statements that replace one. The new functions are in runtime.h."""
    if line.startswith(("INTRINSIC", "IMPLICITNONE")):
        return []
    if line.startswith(("ENDSUBROUTINE", "ENDFUNCTION")):
        return ["END"]
    if "::" in line:
        head, names = line.split("::")
        kind = head.split(",")[0]
        if ",PARAMETER" in head:
            return [kind + ",".join(re.findall(r"(\w+)=", names)), "PARAMETER(%s)" % names]
        return [kind + names] + ["EXTERNAL" + names] * (",EXTERNAL" in head)
    # to_c.py turns these calls into `break` and `continue`.
    if line.endswith(("EXIT", "CYCLE")):
        return [re.sub(r"(^\d*|\))(EXIT|CYCLE)$", r"\1CALLLOOP\2", line)]
    # For f2c, these two have only single precision.
    if size == 8:
        line = line.replace("REAL(", "DBLE(").replace("AIMAG(", "DIMAG(")
    # to_c.py restores the size of this automatic array.
    line = line.replace("WNRM(MAX(M,N))", "WNRM(1)")
    if "EXPONENT(" in line or "CEILING(" in line:
        line = re.sub(r"\b(EXPONENT|CEILING)\(", r"I\1(", line)
    if "(ZERO)" in line or "(0." in line:
        line = re.sub(INQUIRY, lambda it: literal(LIMITS[size][it[1]], size), line)
    if ":" in line or line.startswith("H="):
        line = re.sub(r"MAXLOC\((\w+)\(%s\),1\)" % SECTION, r"MAXLOC(\1(\2),\3-(\2)+1)", line)
        line = re.sub(r"MAXVAL\((\w+)\(%s\)\)" % SECTION, r"\1(\2-1+MAXLOC(\1(\2),\3-(\2)+1))", line)
        line = re.sub(r"^H=(?=B\(.*:)", "H(1:2,1:3)=", line)
        if found := re.fullmatch(r"(?:(IF\(\w+\)))?((?:[AHSZ]|[IR]?WORK)\([^=]*:[^=]*\)=.*)", line):
            return [found[1] + "THEN", *loops(found[2]), "ENDIF"] if found[1] else loops(found[2])
    return [line.removeprefix("RECURSIVE")]


def fixed_form(line):
    text = line.lstrip("0123456789")
    return line[:len(line) - len(text)].ljust(6) + "\n     $".join(text[i:i + 66] for i in range(0, len(text), 66))


def convert(path, module):
    size = 8 if re.match("i?(la)?[dz]", path.name) else 4
    lines = statements(path)
    if path.suffix == ".f90":
        lines = without_kinds(lines, size, module)
    return "".join(fixed_form(new) + "\n" for line in lines for new in rewrite(line, size))


def main(src, out, *units):
    src, module = Path(src), {}
    for line in statements(src / "SRC/la_constants.f90"):
        if found := re.match(r"\w+\(([SD])P\),PARAMETER::(\w+)=(.*)", line):
            module[found[2]] = evaluate(found[3], 8 if found[1] == "D" else 4, module)

    # src/ replaces `xerbla` and `chla_transtype`. The others need XBLAS, or more of Fortran 90.
    skip = r"xerbla|chla_transtype|la_|.la_|...(svxx|rfsx)|.la(rscl|scl)2|.gedmd"
    libraries = {"blas": ["BLAS/SRC", "CBLAS/src"], "lapack": ["SRC", "SRC/DEPRECATED", "INSTALL"]}
    for library, directories in libraries.items():
        files = sorted(path for it in directories for path in (src / it).glob("*.[fF]*"))
        files = [path for path in files if not re.match(skip, path.name)]
        names = [unit for unit in units if unit.startswith(library)]
        for i, name in enumerate(names):
            part = files[i * len(files) // len(names):(i + 1) * len(files) // len(names)]
            Path(out, name + ".f").write_text("".join(convert(path, module) for path in part))


main(*sys.argv[1:])
