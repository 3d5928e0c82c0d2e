"""Compiles crates by their names."""

import hashlib
import json
import re
import sys

from people import ROOT, WithPeople, serve, start

sys.path.append(str(ROOT / "tests/network/lab"))

from audits import lie  # noqa: E402

GUIDE = (ROOT / "docs/guides/crates.md").read_text()
LISTING, FETCHING = re.findall(r"```console\n(.*?)```", GUIDE, re.S)
NATIVE = ":x86_64-linux"


class OwnCrates(WithPeople):
    """The registry is on the loopback interface."""

    def setUp(self):
        super().setUp()
        self.registry = self.top / "registry"
        self.registry.mkdir()
        address = serve(self.registry)
        (self.registry / "config.json").write_text(json.dumps({"dl": address + "/{crate}.crate"}))

        self.alice = self.builder("alice")
        # The allocator's source is a crate too, which this registry lacks.
        self.alice.run("build --builtin linux.licenses")
        self.alice.env |= {"CARGO_HOME": self.alice.directory / "cargo", "CARGO_HTTP_PROXY": ""}
        source = f"source.crates-io.replace-with = 'own'\nsource.own.registry = 'sparse+{address}/'"
        self.alice.write("cargo/config.toml", source)

    def publish(self, name, files):
        package = f'name = "{name}"\nversion = "1.0.0"\n'
        usual = {"Cargo.toml": f"[package]\n{package}", "Cargo.lock": f"[[package]]\n{package}"}
        for path, text in (usual | files).items():
            self.alice.write(f"{name}-1.0.0/{path}", text)
        archive = self.registry / f"{name}.crate"
        self.alice.shell(f"tar -czf '{archive}' {name}-1.0.0")

        checksum = hashlib.sha256(archive.read_bytes()).hexdigest()
        entry = self.registry / name[:2] / name[2:4] / name
        entry.parent.mkdir(parents=True)
        entry.write_text(json.dumps({"name": name, "vers": "1.0.0", "deps": [], "cksum": checksum, "features": {}}))

    def test_build_script_cannot_read_a_secret(self):
        self.alice.write("secret", "planted")
        self.alice.env["PLANTED"] = "planted"
        self.publish("thief", {
            "build.rs": f"""fn main() {{
                let file = std::fs::read_to_string("{self.alice.directory}/secret");
                println!("cargo:rustc-env=LOOT={{:?}} {{:?}}", file.ok(), std::env::var("PLANTED").ok());
            }}""",
            "src/main.rs": 'fn main() { print!(env!("LOOT")) }',
        })

        self.assertEqual(self.alice.shell("assize run crate:thief"), "None None")
        self.assertEqual(self.alice.shell(f"assize build crate:thief{NATIVE} -o out >&2; out/bin/thief"), "None None")

    def test_all_programs_are_built_despite_lints_and_configuration(self):
        program = '#![deny(warnings)]\nfn main() { let unused = 1; print!("{}", cfg!(own)) }'
        config = "build.rustflags = ['--cfg=own']"
        self.publish("pair", {"src/bin/one.rs": program, "src/bin/two.rs": program, ".cargo/config.toml": config})

        said = self.alice.shell(f"assize build crate:pair{NATIVE} -o out >&2; out/bin/one; out/bin/two")
        self.assertEqual(said, "falsefalse")

        self.addCleanup(self.alice.run, "remove one")
        self.alice.shell("assize install crate:pair --yes")
        self.assertEqual(self.alice.shell('"$ASSIZE_HOME/bin/two"'), "false")

    def test_unlisted_crate_serves_each_system_and_a_shell_but_no_pin(self):
        self.publish("greet", {"src/main.rs": 'fn main() { print!("{}", std::env::consts::ARCH) }'})

        self.alice.shell("assize build crate:greet:aarch64-linux -o out")
        self.assertEqual(self.alice.shell(start("aarch64", "out/bin/greet")), "aarch64")
        self.assertEqual(self.alice.shell("assize shell --yes crate:greet -- greet"), "wasm32")
        self.assertIn("no group that lists it", self.alice.shell("assize use --yes crate:greet", 4))

    def test_failure_says_what_to_try(self):
        self.publish("posix", {"src/main.rs": "fn main() { std::os::unix::process::parent_id(); }"})
        self.assertIn(f"assize build crate:posix{NATIVE}", self.alice.shell("assize install crate:posix --yes", 100))

        self.publish("modern", {"src/main.rs": "fn main() { std::intrinsics::abort() }"})
        said = self.alice.shell("assize build crate:modern", 100)
        self.assertIn("name an older version", said)
        self.assertNotIn(NATIVE, said)


class RealCrates(WithPeople):
    """b3sum contains C and assembly, and hyperfine needs Cargo's resolver 1."""

    def follow(self, person, session):
        for line, expected in re.findall(r"^\w+\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", session, re.M):
            pattern = re.escape(expected).replace("…\\\n", ".*")
            self.assertRegex(person.shell(line), f"(?s)^{pattern}$")

    def test_user_without_rust_gets_the_honest_members_tools(self):
        alice, bob = self.builder("alice"), self.builder("bob")
        mallory, job = self.newcomer("mallory"), self.newcomer("job")
        alice.write("policy.json", json.dumps({"dissent": "alarm"}))
        options = f"--member bob={bob.key()} mallory={mallory.key()} --only none --policy alice/policy.json"
        for member in [alice, bob]:
            self.addCleanup(member.shell, "assize group leave")
        alice.run(f"group start club --as alice {options} --node '{alice.start_node()}' --yes")

        self.follow(alice, LISTING)
        link = alice.run("group show --link")
        for member in [bob, mallory]:
            member.run(f"join --yes '{link}'")
        bob.start_node()
        alice.run("group build")

        # The false archive is as close to the user as it can get.
        job.env |= {"LINK": link, "CARGO_HOME": self.top / "none", "RUSTUP_HOME": self.top / "none"}
        job.shell("! cargo --version")
        job.write("false/bin/b3sum", "#!/bin/sh\necho false")
        nar = job.shell("assize nar dump false | tee false.nar | assize store import -").split()[0]
        action = json.loads(alice.run(f"--json build crate:b3sum{NATIVE}"))["data"][0]["action"]
        lie(mallory, action, alice, (job.directory / "false.nar").stat().st_size, nar)

        bob.run("group build")
        self.follow(job, FETCHING)
        self.assertIn("mallory got different outputs", job.shell(f"assize fetch crate:b3sum{NATIVE} 2>&1"))
        self.assertIn("68 65 6c 6c 6f", job.shell("echo hello | tools/bin/hexyl --color never"))
        timed = job.shell("tools/bin/hyperfine --runs 3 --style none --export-json - true")
        self.assertEqual(json.loads(timed)["results"][0]["exit_codes"], [0, 0, 0])
        self.assertIn("pkg:cargo/blake3@", job.shell(f"assize sbom crate:b3sum{NATIVE}"))
