"""Creates a store of layout 5, whose user has several groups, and goes on using it in a later version."""

import shutil
from pathlib import Path

import data
import group
from machine import Place, workplace

ARCHIVE = Path(__file__).resolve().parent / "formats/store-5.tar.xz"
# The recording fails unless the user's store has all of these files.
FILES = ["confirmed.json", "left.json", "groups/*/further.json", "groups/*/group.json"]


def found(place: Place, name: str) -> str:
    """Starts a group with one member, and returns its link."""
    options = f"--as {name} --packages set --only tool two --mirror http://mirror.example/{name}-mirror/"
    link = place.data(name, f"group start {name} {options} --push {name}-mirror --yes")["link"]
    place.ok(name, f"group build --push {name}-mirror")
    return str(link)


def create(assize: Path, source: Path) -> None:
    with workplace(assize) as place:
        (place.files / "set").mkdir()
        (place.files / "set/build.jsonnet").write_text(data.PROJECT)
        shutil.copy(source / "packages/stage0/seeds/files.wasm", place.files / "set")

        with group.served(place):
            links = {name: found(place, name) for name in ["former", "work", "public"]}
            for command in [
                f"join {links['former']} --yes", "install tool --as kept", "group leave",
                f"join {links['work']} --yes", f"join {links['public']} --yes", "install public:tool --as theirs",
            ]:
                place.ok("user", command)
        group.note_time(place)

        missing = [pattern for pattern in FILES if not any((place.files / "user").glob(pattern))]
        assert not missing, f"this version has not written {missing}"
        assert (place.files / "user/version").read_text() == "assize store 5\n"

        for name in ["set", *links]:
            shutil.rmtree(place.files / name)
        (place.files / "ids.json").write_text("{}")
        data.pack(place, ARCHIVE)


def use(assize: Path) -> None:
    with data.unpacked(assize, ARCHIVE) as (place, _), group.served(place):
        assert [joined["name"] for joined in place.data("user", "group show")["groups"]] == ["work", "public"]
        assert place.data("user", "list")["theirs"]["group"] == "public"
        assert "`kept` gets no updates" in place.run("user", "upgrade").stderr
        assert "public" in place.ok("user", "why theirs")
        place.ok("user", "fetch public:two")

        done = place.execute("user", place.files / "user/bin/theirs", "copy", "created", "copy")
        assert done.returncode == 0, done.stderr
