"""Lists what programs can rely on in the public Rust items, as rustdoc shows them.

Each line is one promise, so a compatible change only adds lines. cargo-semver-checks would miss a changed type of a
parameter or a field, and rustdoc's JSON is unstable, so this reads the pages.
"""

import html
import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

MEMBER = (r'id="(method|tymethod|structfield|variant|associatedconstant|associatedtype|reexport)\.([\w.]+)(?:-\d+)?"'
          r'(?=.*?(?:class="code-header">|<code>)(.*?)</(?:h3|h4|code)>)')
OTHERS = r'id="(?:deref-methods|trait-implementations|synthetic-implementations|implementors|foreign-impls)'
# Stable Rust cannot name the first three traits. The others follow every private field, and mean little.
IGNORED_TRAITS = r"\b(?:Freeze|StructuralPartialEq|UnsafeUnpin|RefUnwindSafe|UnwindSafe) for "


def plain(markup: str) -> str:
    """Returns code on one line, however rustdoc has wrapped it."""
    markup = re.sub(r"<summary.*?</summary>|ⓘ", "", markup).replace("<div", " <div")
    text = " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup)).split())
    return re.sub(r"(?<=\() |, (?=\))|,$", "", text)


def signature(code: str) -> str:
    """Leaves out the names of parameters, on which no caller depends."""
    return re.sub(r"(\(|, )(?!self:)[a-z_][a-z_\d]*: ", r"\1", code).removeprefix("pub ")


def respelt(line: str) -> str:
    """Returns a recorded line as today's rustdoc would write it."""
    return line.replace("+ Sync + Send", "+ Send + Sync").replace("AtomicBool", "Atomic<bool>")


def describe(path: str, kind: str, page: str) -> Iterator[str]:
    yield path
    members = re.findall(MEMBER, re.split(OTHERS, page)[0], re.S)
    yield from (f"{path}::{name}" for _, name, _ in members)
    if kind == "index":
        return

    declaration = plain(re.search(r'class="rust item-decl">(.*?)</pre>', page, re.S)[1])
    # The value of a constant and the fields of a struct are no part of the head.
    end = {"constant": " = |;$", "struct": r"\(| \{|;"}.get(kind, r" \{")
    yield f"{path} is {signature(re.split(end, declaration)[0])}"
    if kind == "type":
        return

    yield from (f"{path}::{name} is {signature(plain(code))}" for _, name, code in members if ".fields" not in name)
    yield from closed_lists(path, kind, declaration, members)

    own = page.partition('id="blanket-implementations"')[0]
    for header in map(plain, re.findall(r'class="code-header">(impl.*?)</h3>', own, re.S)):
        if " for " in header and "!" not in header and not re.search(IGNORED_TRAITS, header):
            # Without parameters, a bound must hold for the crate to compile, so it restricts nobody.
            yield f"{path} has {header if header.startswith('impl<') else header.partition(' where ')[0]}"


def closed_lists(path: str, kind: str, declaration: str, members: list[tuple[str, str, str]]) -> Iterator[str]:
    """Returns the lists that a program may spell out in full, and that must therefore not grow."""
    def names(wanted: str, pattern: str = r"(\w+)") -> str:
        found = (re.fullmatch(pattern, name) for sort, name, _ in members if sort in wanted.split())
        return "{" + ", ".join(sorted(match[1] for match in found if match)) + "}"

    is_open = "#[non_exhaustive]" in declaration.partition("pub ")[0]
    if kind == "trait":
        yield f"{path} requires only {names('tymethod associatedtype associatedconstant')}"
    if kind == "struct" and not is_open and not re.search(r"private fields|[( ]_[,)]", declaration):
        yield f"{path} has only {names('structfield')}"
    if kind == "enum" and not is_open and "variants omitted" not in declaration:
        yield f"{path} has only {names('variant')}"

    for sort, name, code in members:
        if sort == "variant" and plain(code) == name:
            yield f"{path}::{name} has only {names('variant', name + '[.]field[.](.*)')}"


def collect(source: Path) -> set[str]:
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=source))
    command = ["cargo", "doc", "--locked", "--workspace", "--lib", "--no-deps"]
    done = subprocess.run(command, cwd=source, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr

    docs = Path(metadata["target_directory"], "doc")
    lines = set()
    for crate in {crate["name"].replace("-", "_") for crate in metadata["packages"]} - {"tests"}:
        for file in (docs / crate).rglob("*.html"):
            page = file.read_text()
            if file.name != "all.html" and 'http-equiv="refresh"' not in page:
                kind, *name = file.stem.split(".")
                lines.update(describe("::".join([*file.parent.relative_to(docs).parts, *name]), kind, page))
    return lines
