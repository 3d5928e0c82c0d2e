"""Makes inputs of the sizes and shapes that people have."""

import json
import math
import os
import random
import struct
import wave
import zlib


def make(top):
    top.mkdir()
    rng = random.Random(1)
    words = ["".join(rng.choices("abcdefghijklmnopéß", k=rng.randint(2, 9))) for _ in range(20000)]
    lines = [" ".join(rng.choices(words, k=10)) for _ in range(150000)]

    def write(name, count, template, start="", end=""):
        body = "".join(template.replace("@N", str(n)).replace("@T", lines[n]) for n in range(count))
        (top / name).write_text(start + body + end)

    write("text", len(lines), "@T\n")
    write("rows.csv", 100000, "@N,@T\n", "id,note\n")
    write("rows.xml", 50000, '<row id="@N"><note>@T</note></row>\n', "<rows>", "</rows>")
    write("rows.yaml", 1000, "- id:  @N\n  note: @T\n")
    write("book.md", 300, "Part @N\n======\n\n* *@T*\n* `code`\n\n@T\n\n")
    write("book.rst", 300, "Part @N\n========\n\n* *@T*\n* ``code``\n\n@T\n\n")
    write("code.py", 300, "def f@N(a,b):\n  unused=1\n  return {'teh':a,'@T':b}\n", "import sys\nimport os\n")
    write("code.js", 300, "export function f@N(a,b){var unused=1;return {a,'@T':b*2*3}}\n")
    write("code.sql", 40, "select a,b from t@N where c='@T' ORDER by a;\n")
    write("style.less", 1000, ".a@N { b { margin: (@gap * @N) } }\n", "@gap: 2px;\n")
    write("shapes.svg", 500, '<g><rect x="@N.00" y="@N" width="9" height="9" fill="#ff0000"/></g>\n',
          '<svg xmlns="http://www.w3.org/2000/svg" width="600" height="600">', "</svg>")
    rows = (json.dumps({"id": n, "words": line.split()}) for n, line in enumerate(lines[:50000]))
    (top / "rows.json").write_text("\n".join(rows))
    make_tree(top / "tree", lines)
    make_media(top)
    for path in top.rglob("*"):
        os.utime(path, (1690000000, 1690000000), follow_symlinks=False)
    return top


def make_tree(top, lines):
    for n in range(3000):
        file = top / f"d{n % 10}" / f"e{n % 100}" / f"f{n}.txt"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("\n".join(lines[n : n + 10]) + "\n")
    for name, mode in [("private", 0o600), ("script", 0o755), ("ü space", 0o444), (os.fsdecode(b"caf\xe9"), 0o644)]:
        (top / name).write_text("abc\n")
        (top / name).chmod(mode)
    (top / "empty").mkdir(0o700)
    (top / "hard").hardlink_to(top / "script")
    for name, target in [("relative", "d0/e0/f0.txt"), ("directory", "d1"), ("absolute", "/opt/example/missing")]:
        (top / name).symlink_to(target)


def make_media(top):
    width, height = 1600, 1200
    strip = bytes(int(127 + 127 * math.sin(x * x / 90000 + x % 3)) for x in range(3 * (width + height)))
    rows = [strip[3 * y : 3 * (y + width)] for y in range(height)]
    (top / "photo.ppm").write_bytes(b"P6\n%d %d\n255\n" % (width, height) + b"".join(rows))
    chunks = [b"IHDR" + struct.pack(">IIB4B", width, height, 8, 2, 0, 0, 0),
              b"IDAT" + zlib.compress(b"\0" + b"\0".join(rows), 1), b"IEND"]
    body = b"".join(struct.pack(">I", len(chunk) - 4) + chunk + struct.pack(">I", zlib.crc32(chunk))
                    for chunk in chunks)
    (top / "photo.png").write_bytes(b"\x89PNG\r\n\x1a\n" + body)
    # A reset before each pair of pixels keeps every code at 8 bits.
    codes = b"".join(b"\3\x80" + bytes([strip[n % 5000] // 2] * 2) for n in range(320 * 120))
    size = struct.pack("<HH", 320, 240)
    (top / "frame.gif").write_bytes(b"GIF89a%b\xf6\0\0%b,\0\0\0\0%b\0\7%b\1\x81\0;" % (size, strip[:384], size, codes))
    with wave.open(str(top / "song.wav"), "wb") as song:
        song.setparams((2, 2, 44100, 0, "NONE", ""))
        song.writeframes(b"".join(struct.pack("<h", int(9000 * math.sin(n * n / 1e6))) for n in range(88200)) * 60)
