"""Makes the object file of an extension module behave like a shared library.

Usage: isolate.py OBJECT C_FILE OLD NEW. The symbols of OBJECT become private, and its constructors no longer run when
the program starts. C_FILE gets the function NEW, which runs them and then calls the module's function OLD.

The format is described in "WebAssembly Object File Linking" of the WebAssembly tool conventions.
"""

import io
import sys
from pathlib import Path

INIT_FUNCS, COMDAT_INFO, SYMBOL_TABLE = 6, 7, 8
FUNCTION, DATA, SECTION = 0, 1, 3
WEAK, LOCAL, UNDEFINED, EXPORTED, EXPLICIT_NAME = 0x1, 0x2, 0x10, 0x20, 0x40


class Reader(io.BytesIO):
    def number(self):
        value = shift = 0
        while (byte := self.read(1)[0]) & 0x80:
            value |= (byte & 0x7F) << shift
            shift += 7
        return value | byte << shift

    def sized(self):
        return self.read(self.number())

    def sections(self):
        while kind := self.read(1):
            yield kind[0], self.sized()


def number(value):
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + number(value >> 7)


def sized(content):
    return number(len(content)) + content


def symbol(table, position):
    kind, flags = table.number(), table.number()
    is_defined = not flags & UNDEFINED
    index = b"" if kind == DATA else number(table.number())
    name = table.sized() if kind == DATA or kind != SECTION and (is_defined or flags & EXPLICIT_NAME) else None
    place = b"".join(number(table.number()) for _ in range(3 if kind == DATA and is_defined else 0))
    if public := constructors.get(position, f"{new}_module" if name == old.encode() else None):
        name, flags = public.encode(), flags & ~(WEAK | LOCAL)
    elif is_defined and kind in (FUNCTION, DATA):
        flags = flags & ~(WEAK | EXPORTED) | LOCAL
    return number(kind) + number(flags) + index + (b"" if name is None else sized(name)) + place


def linking(section):
    version = number(section.number())
    parts = dict(section.sections())
    # The linker would keep only one of the groups that have the same name in different modules.
    parts.pop(COMDAT_INFO, None)
    calls = Reader(parts.pop(INIT_FUNCS, number(0)))
    by_priority = sorted([(calls.number(), calls.number()) for _ in range(calls.number())], key=lambda it: it[0])
    constructors.update((position, f"{new}_constructor{position}") for _, position in by_priority)
    table = Reader(parts[SYMBOL_TABLE])
    count = table.number()
    parts[SYMBOL_TABLE] = number(count) + b"".join(symbol(table, position) for position in range(count))
    return sized(b"linking") + version + b"".join(number(kind) + sized(content) for kind, content in parts.items())


path, c_file, old, new = sys.argv[1:]
# Maps positions in the symbol table to new names.
constructors = {}
module = Reader(Path(path).read_bytes())
with open(path, "wb") as output:
    output.write(module.read(8))
    for kind, content in module.sections():
        section = Reader(content)
        if kind == 0 and section.sized() == b"linking":
            content = linking(section)
        output.write(number(kind) + sized(content))

calls = "".join(f"void {name}(void); {name}();\n" for name in constructors.values())
Path(c_file).write_text(f"""
void *{new}_module(void);
void *{new}(void) {{
  static int count;
  if (count++ == 0) {{ {calls} }}
  return {new}_module();
}}
""")
