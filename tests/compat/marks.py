"""Records what a user has typed and been told, and checks that a later version still remembers it."""

import shutil
from pathlib import Path

import data
import further
import group
from machine import Place, workplace

ARCHIVE = Path(__file__).resolve().parent / "formats/marks.tar.xz"
# The recording fails unless all of these files exist.
FILES = ["user/duties.json", "user/faults/*", "user/profile/*/typed/alias", "team/assize-tools/alias.command"]
ALIAS = " + { alias:: self.tool, packageIndex:: { tool: { aliases: ['alias'] } } }"


def in_team(place: Place, who: str, command: str) -> str:
    done = place.execute(who, "env", "-C", "team", place.assize, *command.split())
    assert done.returncode == 0, f"{who}$ assize {command}\n{done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def withdraw_set(place: Place) -> None:
    """Replaces the group's set with one whose program has other bytes."""
    nar = place.data("club", "group show")["currentSet"]
    with (place.files / "set/files.wasm").open("ab") as module:
        module.write(b"\0\2\1a")

    place.ok("club", f"group change --remove {nar} --packages set --yes")
    place.ok("club", "group build --push club-mirror")


def create(assize: Path, source: Path) -> None:
    with workplace(assize) as place:
        for name in ["set", "team"]:
            (place.files / name).mkdir()
        (place.files / "set/build.jsonnet").write_text(data.PROJECT + ALIAS)
        shutil.copy(source / "packages/stage0/seeds/files.wasm", place.files / "set")

        with group.served(place):
            link = further.found(place, "club")
            for command in [f"join {link} --yes", "install alias"]:
                place.ok("user", command)
            in_team(place, "user", "use alias --yes")

            withdraw_set(place)
            place.ok("user", "outdated")
            with place.node("user", "--watch"):
                pass
        group.note_time(place)

        missing = [pattern for pattern in FILES if not any(place.files.glob(pattern))]
        assert not missing, f"this version has not written {missing}"

        for name in ["set", "club"]:
            shutil.rmtree(place.files / name)
        (place.files / "ids.json").write_text("{}")
        data.pack(place, ARCHIVE)


def use(assize: Path) -> None:
    with data.unpacked(assize, ARCHIVE) as (place, _), group.served(place):
        # The hook does not open the store, so it knows the fault only from the mark.
        assert "withdrawn" in in_team(place, "user", "hook bash --seen none")

        place.ok("user", "upgrade")
        done = place.execute("user", place.files / "user/bin/alias", "copy", "created", "copy")
        assert done.returncode == 0, done.stderr
        in_team(place, "user", "use --update --yes")
        in_team(place, "user", "shell -- alias copy assize-tools.json copy")

        try:
            assert "--watch" in place.run("user", "node start").stderr
        finally:
            place.ok("user", "node stop")
