"""Builds static executables for Linux, and runs them natively and under QEMU.

usage: python3 -B tests/packages/native [CLASS]...

`assize` must be on the PATH. `.ci/prove llvm/native` makes the compilers first.
"""

import json
import re
import sys
import unittest

from crates import OwnCrates, RealCrates  # noqa: F401
from itself import EarlierRelease, Itself, ItselfOnArm  # noqa: F401
from people import KEPT, PROCESSORS, ROOT, Person, WithPeople, release_address, start

sys.path += [str(ROOT / "tests/network/lab"), str(ROOT / "tests/src")]

from audits import lie  # noqa: E402
from manual import output_pattern  # noqa: E402

GUIDE = (ROOT / "docs/packaging/native.md").read_text()
RUST_FILE, C_FILE = re.findall(r"```jsonnet\n(.*?)```", GUIDE, re.S)

FEATURES = """\
before main 7
threads 4000
assembly 22 42
checksum e3069283
C Pair(1.5, 1099511627777)
C++ [7, -1]
wide 18446744073709551617
child exit status: 3
socket
dropped
caught true
backtrace true
"""


class Project(WithPeople):
    def setUp(self):
        super().setUp()
        self.alice = self.builder("alice")

    def define(self, expression, processor="x86_64"):
        self.alice.write("build.jsonnet", f"""
            local assize = import 'assize.libsonnet', packages = import '@packages';
            local target = '{processor}-unknown-linux-musl';
            local src = assize.source('.', exclude=['build.jsonnet', '*.lock']);
            {expression}""")

    def build(self, expression, processor="x86_64", code=0):
        self.define(expression, processor)
        return self.alice.shell("assize build -o ../dist", code)

    def assert_prints(self, expression, program, expected):
        for processor in PROCESSORS:
            with self.subTest(processor):
                self.build(expression, processor)
                self.assertEqual(self.alice.shell(start(processor, f"../dist/bin/{program}")), expected)
                self.assertNotIn("INTERP", self.alice.shell(f"readelf --segments ../dist/bin/{program}"))


class Rust(Project):
    def setUp(self):
        super().setUp()
        self.alice.check_out("features")

    def workspace(self, profile):
        return f"packages.rust.workspace({{ src: assize.source('.'), target: target, profile: '{profile}' }})"

    def test_threads_unwinding_assembly_and_c_work(self):
        for profile in ["dev", "release"]:
            self.assert_prints(self.workspace(profile), "features", FEATURES)
        self.assertIn("0123456789abcdef", self.alice.shell("readelf --notes ../dist/bin/features"))

    def test_profile_can_abort_strip_and_optimize_across_crates(self):
        self.build(self.workspace("small"))
        said = self.alice.shell("../dist/bin/features || echo $?")
        self.assertEqual(said, FEATURES.split("dropped")[0] + "134\n")
        self.assertNotIn(".symtab", self.alice.shell("readelf --sections ../dist/bin/features"))

    def test_script_that_starts_native_code_is_explained(self):
        for command in ['new("sh").args(["-c", "/tmp/probe"]).status()', 'new("/tmp/probe").output()']:
            self.alice.write("build.rs", f"""use std::process::Command;
                fn main() {{
                    let compile = "echo 'int main() {{}}' | cc -xc - -o /tmp/probe";
                    Command::new("sh").args(["-c", compile]).status().unwrap();
                    let _ = Command::{command};
                    panic!("the probe has no answer");
                }}""")
            said = self.build(self.workspace("dev"), code=100)
            self.assertIn("cannot start a native program; patch or skip that script", said)

    def test_allocator_is_mimalloc_unless_the_project_objects(self):
        statistics = "MIMALLOC_SHOW_STATS=1 ../dist/bin/features 2>&1"
        self.build(self.workspace("dev"))
        self.assertIn("arenas", self.alice.shell(statistics))

        self.build(self.workspace("dev").replace("packages.rust", "packages.rust { mimalloc:: false }"))
        self.assertNotIn("arenas", self.alice.shell(statistics))

    def test_script_can_join_paths(self):
        self.alice.write("build.rs", """fn main() {
            assert!(std::env::join_paths(["a:b"]).is_err());
            println!("cargo:rustc-env=JOINED={}", std::env::join_paths(["/a", "b"]).unwrap().display());
        }""")
        self.alice.write("src/main.rs", 'fn main() { print!(env!("JOINED")) }')
        self.assert_prints(self.workspace("dev"), "features", "/a:b")

    def test_script_can_write_to_its_source(self):
        self.alice.write("build.rs", 'fn main() { std::fs::write("src/word", "new").unwrap() }')
        self.alice.write("src/word", "old")
        self.alice.write("src/main.rs", 'fn main() { print!(concat!(include_str!("link"), " ", file!())) }')
        self.alice.shell("ln -s word src/link")

        expected = "new src/main.rs"
        self.assert_prints(self.workspace("dev"), "features", expected)
        self.define("packages.rust.workspace({ src: assize.source('.') })")
        self.assertEqual(self.alice.shell("assize run features"), expected)
        self.assertEqual(self.alice.shell("cat src/word"), "old")

    def test_script_can_ask_rustc_about_another_system(self):
        """The crate cpufeatures asks this question."""
        self.alice.write("build.rs", """use std::{env::var, process::Command};
            fn main() {
                let target = var("TARGET").unwrap().replace("musl", "gnu");
                let mut rustc = Command::new(var("RUSTC").unwrap());
                let list = rustc.args(["--print", "target-features", "--target", &target]).output().unwrap().stdout;
                println!("cargo:rustc-env=HAS_AES={}", String::from_utf8(list).unwrap().contains("  aes "));
            }""")
        self.alice.write("src/main.rs", 'fn main() { print!(env!("HAS_AES")) }')
        self.assert_prints(self.workspace("dev"), "features", "true")

    def test_script_and_its_children_print_in_order(self):
        self.alice.write("build.rs", """fn main() {
            for name in ["A", "B"] {
                let line = format!("cargo:rustc-env={name}=child");
                std::process::Command::new("echo").arg(line).status().unwrap();
            }
            println!("cargo:rustc-env=C=parent");
        }""")
        self.alice.write("src/main.rs", 'fn main() { print!(concat!(env!("A"), env!("B"), env!("C"))) }')
        self.assert_prints(self.workspace("dev"), "features", "childchildparent")


class Plans(Project):
    """Nothing provides the compiler here, and no test builds it."""

    def builder(self, name):
        return Person(self, name, KEPT / "native/without-compiler", release="")

    def setUp(self):
        super().setUp()
        self.alice.check_out("threads")

    def test_locked_files_belong_to_the_present_recipes(self):
        rows = json.loads(self.alice.run("eval --builtin llvm.rows")).splitlines()
        locked = json.loads((ROOT / "packages/llvm/files.json").read_text())
        self.assertEqual(
            [row.split()[:2] for row in rows],
            [[name, row["recipe"]] for name, row in locked.items()],
            "users would have to build the compiler; run packages/llvm/rebuild",
        )

    def test_cost_is_stated_first(self):
        self.define(C.PACKAGE)
        self.assertRegex(self.alice.shell("assize build --dry-run 2>&1"), r"`llvm-.*building takes about \d{3} min")
        self.assertRegex(self.alice.run("build --builtin --dry-run llvm 2>&1"), r"`llvm` is built here.* \d{3} min")

    def test_group_builds_the_compiler_only_on_request(self):
        packages = "assize eval --builtin --list; assize eval --builtin hiddenPackages"
        self.assertNotIn("llvm", self.alice.shell(packages))

        self.alice.env["ASSIZE_HOME"] = self.top / "admin"
        self.alice.run("group start club --as alice --only llvm --mirror http://127.0.0.1:1 --push www --yes")
        self.assertIn("llvm", self.alice.run("search --group --offline"))

    def test_unsupported_project_is_explained(self):
        for package, message in [
            (C.PACKAGE + "{ target:: 'x86_64-pc-windows-gnu' }", "choose one of wasm32-wasip1, aarch64-"),
            ("(packages.cc { target:: 'arm-linux' }).object({ name: 'a', src: src, file: 'main.c' })", "no compiler"),
            ("packages.rust.workspace({ src: src, target: 'x86_64-unknown-linux-gnu' })", "choose one of aarch64-"),
            (C.PACKAGE + "{ buildSystem:: 'meson' }", "Meson cannot build for a native target"),
            (C.PACKAGE + "{ dependencies:: [packages.zlib] }", "the recipe of `zlib` is only for WebAssembly"),
        ]:
            with self.subTest(package):
                self.define(package)
                self.assertIn(message, self.alice.shell("! assize build --dry-run 2>&1"))


class C(Project):
    PACKAGE = "packages.sh.program { name:: 'threads', src:: src, target:: target }"

    def setUp(self):
        super().setUp()
        self.alice.check_out("threads")

    def test_makefile_needs_one_field(self):
        self.assert_prints(self.PACKAGE, "threads", "2.5 8\n")

    def test_linker_replaces_an_existing_file(self):
        self.assert_prints(self.PACKAGE + "{ buildPhase:: 'make && make -B' }", "threads", "2.5 8\n")

    def test_example_of_the_guide_builds_but_is_not_run(self):
        self.alice.write("build.jsonnet", C_FILE)
        self.assertEqual(self.alice.shell("assize build -o ../dist >&2 && ../dist/bin/greet"), "2.5 8\n")
        for command in ["run -f . .", "install -f . ."]:
            self.assertIn("runs only WebAssembly", self.alice.shell(f"! assize {command} 2>&1"))

    def test_list_of_files_needs_one_field(self):
        program = """local cc = packages.cc { target:: target };
            cc.program({ name: 'threads', objects: cc.units({ name: 'threads', src: src, files: ['*.c'] }) })"""
        self.assert_prints(program, "threads", "2.5 8\n")

    def test_cpp_has_threads_and_exceptions(self):
        self.alice.write("throw.cpp", """
            #include <future>
            #include <iostream>
            int main() {
              try { std::async(std::launch::async, [] { throw 7; }).get(); }
              catch (int number) { std::cout << number; }
            }""")
        self.alice.write("Makefile", "threads:\n\t$(CXX) -o $@ throw.cpp\n")
        self.assert_prints(self.PACKAGE, "threads", "7")

    def test_dependency_gets_the_same_target(self):
        main = 'int main() { printf("%lx", crc32(0, "a", 1)); }'
        self.alice.write("main.c", f"#include <stdio.h>\n#include <zlib.h>\n{main}")
        phases = "buildPhase:: 'make libz.a', configureFlags:: ['--static']"
        zlib = f"packages.sh.library {{ name:: 'z', src:: packages.zlib.src, {phases} }}"
        self.assert_prints(f"{self.PACKAGE} {{ dependencies:: [{zlib}] }}", "threads", "e8b7be43")

    def test_generator_must_be_webassembly(self):
        main = r'int main() { puts("int main() { __builtin_printf(\"made\"); }"); }'
        self.alice.write("gen.c", f"#include <stdio.h>\n{main}")
        self.alice.write("Makefile", "GEN = ./gen\nthreads: $(GEN)\n\t$(GEN) >made.c\n\t$(CC) -o $@ made.c\n")
        self.assertIn("cannot start a native program", self.build(self.PACKAGE, code=100))

        generator = "packages.sh.program { name:: 'gen', src:: src, buildPhase:: 'make gen' }"
        mended = f"{self.PACKAGE} {{ inputs:: {{ gen: {generator} }}, makeFlags:: ['GEN=/in/gen/bin/gen'] }}"
        self.assert_prints(mended, "threads", "made")

    def test_leftovers_of_another_compiler_are_refused(self):
        for leftover in ["make main.o", "make && rm main.o && sed -i s/main.o/main.c/ Makefile"]:
            self.alice.shell(leftover)
            self.assertIn("is from an earlier build", self.build(self.PACKAGE, code=100))


class CMake(Project):
    def test_project_needs_one_field(self):
        self.alice.check_out("threads")
        self.assert_prints(C.PACKAGE + "{ buildSystem:: 'cmake' }", "threads", "2.5 8\n")

    def test_build_script_can_start_it(self):
        self.alice.shell("cargo init --name answer --vcs none && cargo add --build cmake && assize init")
        self.alice.write("c/answer.c", "int answer(void) { return 42; }")
        self.alice.write("c/CMakeLists.txt", """cmake_minimum_required(VERSION 3.20)
            project(answer C)
            add_library(answer STATIC answer.c)
            install(TARGETS answer DESTINATION .)""")
        self.alice.write("build.rs", """fn main() {
            println!("cargo:rustc-link-search={}", cmake::build("c").display());
            println!("cargo:rustc-link-lib=static=answer");
        }""")
        self.alice.write("src/main.rs", """unsafe extern "C" { safe fn answer() -> i32; }
            fn main() { print!("{}", answer()) }""")
        self.assert_prints("packages.rust.workspace({ src: assize.source('.'), target: target })", "answer", "42")


class Guide(WithPeople):
    def test_project_becomes_a_reproduced_release(self):
        # Bob can get the compilers only from the group.
        alice, bob, carol = self.newcomer("alice", release_address()), self.newcomer("bob"), self.newcomer("carol")
        alice.shell("cargo init --name greet && cargo generate-lockfile && assize init")
        alice.write("build.jsonnet", RUST_FILE)
        alice.shell("git add . && git -c user.name=a -c user.email=a@example.org commit -qm first")

        ticket = alice.start_node()
        alice.run(f"group start club --as alice --member bob={bob.key()} --node '{ticket}' --only numbers --yes")
        for person in [bob, carol]:
            person.shell(f"git clone ../alice . && assize join --yes '{alice.run('group show --link')}'")
        bob.start_node()

        people = {person.name: person for person in [alice, bob, carol]}
        for session in re.findall(r"```console\n(.*?)```", GUIDE, re.S):
            for name, line, expected in re.findall(r"^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", session, re.M):
                self.assertRegex(people[name].shell(line), output_pattern(expected))


class RealPrograms(WithPeople):
    """Two members build each program, and the tests use the bytes that a third person downloads."""

    def setUp(self):
        super().setUp()
        self.members = [self.builder("alice"), self.builder("bob")]
        self.carol = self.newcomer("carol")
        for person in [*self.members, self.carol]:
            person.check_out("real")
        for member in self.members:
            ticket = member.start_node()
            self.carol.shell(f"assize peer add '{ticket}' && assize trust add {member.name} '{ticket}'")

    def download(self, name):
        """Puts the source into `../source`, and each executable into `../PROCESSOR/bin`."""
        self.members[0].shell(f"assize build sources.{name} -o ../source && chmod -R u+wx ../source")
        for processor in PROCESSORS:
            build = f"assize build --share --no-substitute {processor}.{name}"
            built = [member.shell(build) for member in self.members]
            self.assertEqual(built[0], built[1])
            self.carol.shell(f"assize fetch {processor}.{name} --policy '2 of alice,bob' --wait 60 -o ../{processor}")

    def assert_lie_is_located(self, name, symbol, function):
        verify = f"assize verify ../x86_64/bin/{name} . --attribute x86_64.{name}"
        self.assertRegex(self.carol.shell(verify), "by alice, bob.*\n✔ .* gives this file")

        program = self.top / "x86_64/bin" / name
        mangled = self.carol.shell(f"nm -j {program} | grep -x '{symbol}'").strip()
        listing = self.carol.shell(f"objdump --file-offsets --disassemble={mangled} {program}")
        content = bytearray(program.read_bytes())
        content[int(re.search(r"File Offset: (\w+)", listing)[1], 16)] ^= 1
        program.chmod(0o755)
        program.write_bytes(content)
        self.assertIn(f"function {function}\n", self.carol.shell(verify, 102))

        mallory = self.newcomer("mallory")
        self.carol.run(f"trust add mallory {mallory.key()}")
        nar = self.carol.run("nar dump x86_64 | tee false.nar | assize store import -").split()[0]
        action = json.loads(self.members[0].shell(f"assize --json show x86_64.{name}"))["data"]["action"]
        lie(mallory, action, self.carol, (self.top / "false.nar").stat().st_size, nar)
        self.assertIn(f"function {function}\n", self.carol.shell(f"assize audit diff x86_64.{name}"))

    def test_ripgrep(self):
        self.download("rg")

        # Its tests start the `rg` in the directory above their own executable.
        cargo = f"cd ../source && cargo test --locked --test integration --target-dir '{KEPT}/native/target' --no-run"
        tests = self.carol.shell(f"{cargo} 2>&1").rsplit("(", 1)[1].strip(")\n")
        self.carol.shell(f"cd .. && install -D '{tests}' suite/deps/run && cp x86_64/bin/rg suite")
        said = self.carol.shell("../suite/deps/run")
        self.assertRegex(said, r"test result: ok. \d{3} passed; 0 failed")
        print(said.strip().splitlines()[-1])

        found = self.carol.shell(start("aarch64", "../aarch64/bin/rg -j4 -n 'fn [a-z_]+' ../source/crates | sort"))
        self.assertEqual(found, self.carol.shell("grep -rnE 'fn [a-z_]+' ../source/crates | sort"))
        self.assert_lie_is_located("rg", "_RNvC.*_2rg4main", "rg::main")

    def test_zstd(self):
        self.download("zstd")

        tools = f"ZSTD_BIN='{self.top}/x86_64/bin/zstd' DATAGEN_BIN=./datagen"
        said = self.carol.shell(f"cd ../source/tests && make datagen && {tools} sh playTests.sh 2>&1")
        self.assertIn("zstdmt round-trip tests", said)

        self.carol.shell("seq 2000000 >../numbers")
        packed = self.carol.shell("../x86_64/bin/zstd -T4 -c ../numbers | sha256sum")
        arm = start("aarch64", "../aarch64/bin/zstd")
        self.assertEqual(self.carol.shell(f"{arm} -T4 -c ../numbers | sha256sum"), packed)
        self.carol.shell(f"zstd -c ../numbers | {arm} -d | cmp - ../numbers")
        self.assert_lie_is_located("zstd", "ZSTD_compressStream2", "ZSTD_compressStream2")


unittest.main()
