"""Reads what a host sees of a module or a component."""

import re

# These describe the compiler's own functions, so only their presence can be equal.
OF_COMPILER = re.compile(r"name|producers|\.debug_.*")


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, count):
        self.at += count
        return self.data[self.at - count:self.at]

    def number(self):
        byte = self.take(1)[0]
        return byte if byte < 128 else byte - 128 + (self.number() << 7)

    def sized(self):
        return self.take(self.number())

    def limits(self):
        return [self.number() for _ in range(1 + self.number() % 2)]


def sections(wasm):
    reader = Reader(wasm[8:])
    while reader.at < len(reader.data):
        yield reader.number(), Reader(reader.sized())


def interface(wasm):
    """Returns a set with the imports, the exports and the custom sections."""
    if wasm[4] != 1:
        names = {(kind, name) for kind, part in sections(wasm) if kind in (10, 11)
                 for name in re.findall(rb"[a-z][-a-z0-9:/@.]{2,}", part.data)}
        return names | interface(next(part.data for kind, part in sections(wasm) if kind == 1))
    found, types, functions = set(), [], []
    for kind, part in sections(wasm):
        if kind == 0:
            name = part.sized().decode()
            # The linker joins the pieces of a section in the order of the compilation units.
            found.add(("custom", name, b"" if OF_COMPILER.fullmatch(name) else bytes(sorted(part.data))))
        for _ in range(part.number() if kind in (1, 2, 3, 7) else 0):
            if kind == 1:
                types.append((part.number(), part.sized(), part.sized()))
            elif kind == 3:
                functions.append(types[part.number()])
            elif kind == 7:
                name, sort, index = part.sized().decode(), part.number(), part.number()
                found.add(("export", name, sort or functions[index]))
            else:
                name, sort = f"{part.sized().decode()}.{part.sized().decode()}", part.number()
                if sort == 0:
                    functions.append(types[part.number()])
                part.take([0, 1, 0, 2, 2][sort])
                if sort in (1, 2):
                    part.limits()
                found.add(("import", name, sort or functions[-1]))
    return found


def differences(one, other):
    return sorted({f"{item[0]} {item[1]}" for item in interface(one) ^ interface(other)})
