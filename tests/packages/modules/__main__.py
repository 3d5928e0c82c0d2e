"""Builds modules, compares them with Cargo's, and loads them in real hosts.

usage: python3 -B tests/packages/modules [CLASS]...

`assize` must be on the PATH. The store of `.ci/prove rust/compiler` keeps the builds between runs.
The class `C` needs no Rust compiler, so it also works under `tests/packages/fixture run`.
"""

import functools
import gzip
import hashlib
import http.server
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

from interface import differences, interface, sections

sys.path.append(str(Path(__file__).resolve().parents[2] / "src"))

from manual import output_pattern  # noqa: E402

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"))
KEPT = CACHE / "assize-tests/rust"
STORE = os.environ.get("ASSIZE_FIXTURE", KEPT / "home")
PYTHON = CACHE / "assize-ci/tools/python/bin/python"
MANUAL = (HERE.parents[2] / "docs/packaging/modules.md").read_text()
RELEASES = (HERE.parents[2] / "docs/packaging/releases.md").read_text()
UNKNOWN = "wasm32-unknown-unknown"
COMMIT = "git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm first"


class Project(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.project = self.top / "app"
        self.project.mkdir()
        self.write("../assize/config.jsonnet", "{ baselineCompiler: false, share: [] }")
        self.env = os.environ | {
            "ASSIZE_HOME": STORE, "ASSIZE_CACHE": STORE, "XDG_CONFIG_HOME": self.top,
            "CARGO_TARGET_DIR": KEPT / "modules", "NO_COLOR": "1",
            # The native clang has no headers for WASI.
            "CFLAGS": "-ffreestanding",
        }

    def write(self, path, text):
        (self.project / path).parent.mkdir(parents=True, exist_ok=True)
        (self.project / path).write_text(text)

    def read(self, path):
        return (self.project / path).read_bytes()

    def shell(self, script, code=0, stdin=""):
        """Returns stdout, or stderr if the script must fail."""
        done = subprocess.run(["bash", "-ec", script], cwd=self.project, env=self.env, input=stdin,
                              capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr[-4000:])
        return done.stderr if code else done.stdout

    def follow(self, session):
        """Runs the commands of a block in the manual, and compares their output."""
        for line, expected in re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", session, re.M):
            found = self.shell(f'{line} || echo "[exit code $?]"')
            self.assertRegex(found, output_pattern(expected))

    def copy(self, name):
        # With the old times, Cargo would reuse what another test has compiled from an edited copy.
        shutil.copytree(HERE / "projects" / name, self.project, copy_function=shutil.copy, dirs_exist_ok=True)

    def adopt(self, name):
        self.copy(name)
        self.shell("assize init && assize build -o pkg")

    def build(self, call, fields, code=0):
        self.write("build.jsonnet", "local assize = import 'assize.libsonnet', packages = import '@packages';"
                   f"packages.{call}({{ src: assize.source('.', exclude=['pkg']), {fields} }})")
        return self.shell("assize add packages builtin && assize build -o pkg", code)

    def assert_like_cargo(self, name, target):
        # Not every mirror of rustup has the library for this target.
        cargo = "RUSTC_BOOTSTRAP=1 cargo -Zbuild-std=core" if target == "wasm32v1-none" else "cargo"
        lenient = "-Clink-arg=--allow-undefined"
        self.shell(f"{cargo} rustc --locked --lib --crate-type=cdylib --release --target {target} -- {lenient}")
        theirs = (KEPT / "modules" / target / "release" / f"{name}.wasm").read_bytes()
        self.assertEqual(differences(self.read(f"pkg/{name}.wasm"), theirs), [])

    def call(self, name, expression):
        """Evaluates an expression in Node.js, with the module's exports as `it`."""
        return self.shell("node --no-warnings", stdin=f"""
            const wasi = new (require('wasi').WASI)({{ version: 'preview1' }});
            const imports = {{ ...wasi.getImportObject(), host: {{ report() {{}} }}, env: {{ undefined() {{}} }} }};
            const compiled = new WebAssembly.Module(require('fs').readFileSync('pkg/{name}.wasm'));
            const instance = new WebAssembly.Instance(compiled, imports), it = instance.exports;
            wasi.initialize(instance);
            console.log({expression});""")


class Cargo(Project):
    def setUp(self):
        super().setUp()
        self.copy("mixed")

    def test_each_target_has_the_interface_of_cargo(self):
        for profile in ["", "[profile.release]\nlto = true\nstrip = true"]:
            self.shell("cat >>Cargo.toml", stdin=profile)
            for target in [UNKNOWN, "wasm32v1-none", "wasm32-wasip1", "wasm32-wasip2"]:
                with self.subTest(target=target, profile=profile):
                    self.build("rust.modules", f"target: '{target}'")
                    self.assert_like_cargo("mixed", target)
                    if target != "wasm32-wasip2":
                        self.assertEqual(self.call("mixed", "it['the answer'](4)"), "42\n")

    def test_lto_shrinks_a_module_to_the_same_bytes_everywhere(self):
        self.build("rust.workspace", f"target: '{UNKNOWN}'")
        plain = self.read("pkg/mixed.wasm")
        self.shell("printf '[profile.release]\\nlto = true' >>Cargo.toml && assize build -o pkg")
        self.assertLess(len(self.read("pkg/mixed.wasm")), len(plain))
        self.assertEqual(hashlib.sha256(self.read("pkg/mixed.wasm")).hexdigest(),
                         "bcbd3af8367fe2a9a4ef3ac7cfa1e6fea6cca73886bac6516883214e62e7c523")

    def test_module_keeps_to_its_instructions_or_fails(self):
        self.build("rust.modules", "instructions: 'mvp'")
        self.assertEqual(self.call("mixed", "it['the answer'](4), it.digits(1000.5)"), "42 10\n")
        self.shell("""sed -i 's/"--cfg"/"-C", "target-feature=+simd128", &/' .cargo/config.toml""")
        self.assertIn("needs `simd128`", self.build("rust.modules", "instructions: 'mvp'", code=100))
        self.build("rust.modules", "instructions: '2.0'")
        self.assert_like_cargo("mixed", UNKNOWN)
        self.assertIn("must be one of", self.build("rust.modules", "instructions: ['simd']", code=3))

    def test_narrowed_module_does_not_import_libc(self):
        error = self.build("rust.modules", "target: 'wasm32-wasip1', instructions: 'mvp'", code=100)
        self.assertIn("needs `bulk-memory`", error)

    def test_missing_c_library_does_not_become_an_import(self):
        self.write("inner/build.rs", 'fn main() { println!("cargo:rustc-link-lib=scale") }')
        self.assertIn("-lscale", self.build("rust.modules", "", code=100))

    def test_compilations_get_the_variables_of_cargo(self):
        self.shell("touch README.md; cat >>src/lib.rs", stdin="""
            #[export_name = concat!(env!("CARGO_PRIMARY_PACKAGE"), env!("CARGO_PKG_README"))] pub fn named() {}""")
        self.shell("cat >>inner/src/lib.rs",
                   stdin='const _: () = assert!(option_env!("CARGO_PRIMARY_PACKAGE").is_none());')
        self.build("rust.modules", "")
        self.assert_like_cargo("mixed", UNKNOWN)

    def test_equal_pieces_of_a_section_stay_in_a_module_without_std(self):
        self.shell("printf '[profile.release]\\nlto = true' >>Cargo.toml")
        self.write("src/lib.rs", """#![no_std]
            #[panic_handler] fn stop(_: &core::panic::PanicInfo) -> ! { loop {} }
            #[link_section = "twice"] pub static A: [u8; 2] = *b"ab";
            #[link_section = "twice"] pub static B: [u8; 2] = *b"ab";
            #[no_mangle] pub fn roll() -> i32 { 4 }""")
        self.build("rust.modules", "target: 'wasm32-wasip1'")
        self.assert_like_cargo("mixed", "wasm32-wasip1")

    def test_macro_uses_an_old_syn(self):
        self.shell("""cargo new --lib --vcs none same && cargo add --path same && cargo add -p same syn@1
                      printf '[lib]\\nproc-macro = true' >>same/Cargo.toml && cargo update --workspace
                      echo '#[no_mangle] pub fn seven() -> u8 { same::same!(7) }' >>src/lib.rs""")
        self.write("same/src/lib.rs", """use proc_macro::TokenStream;
            #[proc_macro] pub fn same(it: TokenStream) -> TokenStream {
                syn::parse_macro_input!(it as syn::LitInt).to_string().parse().unwrap()
            }""")
        self.build("rust.modules", "")
        self.assertEqual(self.call("mixed", "it.seven()"), "7\n")

    def test_git_dependency_compiles_its_c_code(self):
        self.shell(f"""mkdir ../origin && mv inner c ../origin && (cd ../origin && {COMMIT})
                       sed -i 's|inner.path.*|inner.git = "file://{self.top}/origin"|' Cargo.toml
                       cargo update --workspace""")
        self.build("rust.modules", "")
        self.assertEqual(self.call("mixed", "it['the answer'](4)"), "42\n")

    def test_program_follows_lto_and_becomes_a_module_without_wasi(self):
        self.write("src/main.rs", 'fn main() { print!("{} {}", inner::scaled(4), std::process::id() > 0) }')
        self.shell("rm src/lib.rs; sed -i 's/\\[lib]/[profile.release]/; s/crate-type.*/lto = true/' Cargo.toml")
        for target in ["wasm32-wasip1", "wasm32-wasip2"]:
            self.build("rust.workspace", f"target: '{target}'")
            self.assertEqual(self.shell("assize run mixed"), "40 true")
        self.build("rust.modules", f"target: '{UNKNOWN}'")
        self.assertEqual(self.call("mixed", "typeof it.main"), "function\n")

    def test_program_exports_what_cargo_exports(self):
        self.write("src/main.rs", "#[no_mangle] pub fn render() -> i32 { 7 } fn main() { inner::scaled(4); }")
        self.shell("echo '#[export_name = \"the version\"] pub fn version() {}' >>inner/src/lib.rs; rm src/lib.rs")
        self.shell("sed -i 's/\\[lib]/[profile.release]/; s/crate-type.*/lto = false/' Cargo.toml")

        def exports(module):
            return {item[1] for item in interface(module) if item[0] == "export"}

        for lto in ["false", "true"]:
            self.shell(f"sed -i 's/lto = .*/lto = {lto}/' Cargo.toml; cargo build --release --target wasm32-wasip1")
            theirs = exports((KEPT / "modules/wasm32-wasip1/release/mixed.wasm").read_bytes())
            self.build("rust.workspace", "")
            self.assertEqual(exports(self.read("pkg/bin/mixed.wasm")), theirs - {"__main_void"})
            self.assertLessEqual({"render", "the version"}, theirs)

    def test_old_cc_gets_its_cure(self):
        self.write("inner/build.rs", "fn main() { std::thread::spawn(|| ()).join().unwrap() }")
        self.assertIn("cargo update cc", self.build("rust.modules", "", code=100))


class Release(Project):
    """Each test has an empty store, which gets the pinned files from a local server."""

    def serve(self, *tables):
        files = self.top / "release"
        files.mkdir()
        for directory, wanted in tables:
            for name, row in json.loads((directory / "files.json").read_text()).items():
                if re.search(wanted, name):
                    packed = gzip.compress((directory / name).read_bytes(), 1)
                    (files / f"{name}.{row['archive'][4:].split('+')[0]}.gz").write_bytes(packed)
        self.shell(f"cd '{files}' && sha256sum -- *.gz >SHA256SUMS")

        class Quiet(http.server.SimpleHTTPRequestHandler):
            def log_message(self, *_):
                pass

        handler = functools.partial(Quiet, directory=files)
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        address = f"http://127.0.0.1:{server.server_port}"
        self.env |= {"ASSIZE_HOME": self.top / "home", "ASSIZE_RELEASE_URL": address}

    def test_first_package_builds_no_tool(self):
        self.serve((KEPT, r"std-(unknown-)?\d|wasm$"), (KEPT / "prepared", "opt|131|unknown-generic"))
        self.copy("app")
        said = self.shell("assize init && assize build -o pkg 2>&1")
        self.assertNotRegex(said, "built (wasm-opt-unity|wasm-bindgen-cli-support-[0-9.]+ |core-)")
        self.assertIn("reproduced from source by self", self.shell("assize verify pkg ."))

    def test_missing_tool_is_built_after_its_cost_is_told(self):
        self.serve((KEPT, r"std-(src-|unknown-)?\d|wasm$"))
        self.copy("mixed")
        self.shell("printf '[profile.release]\\nlto = true' >>Cargo.toml; assize init")
        cost = "this version of Assize has no download of `rust-std-.*generic-strip.a`; building takes about"
        self.assertRegex(self.shell("ASSIZE_RELEASE_URL= assize build --dry-run 2>&1"), cost)
        self.assertRegex(self.shell("assize build -o pkg 2>&1"), f"(?s){cost}.*built core-")
        self.assertEqual(self.call("mixed", "it['the answer'](4)"), "42\n")


class C(Project):
    def test_manual_builds_a_module_without_imports(self):
        self.write("src/sum.c", re.search(r"```c\n(.*?)```", MANUAL, re.S)[1])
        self.write("build.jsonnet", re.findall(r"```jsonnet\n(.*?)```", MANUAL, re.S)[-1])
        self.shell("assize add packages builtin && assize build -o pkg")
        seen = {item[:2] for item in interface(self.read("pkg/sum.wasm")) if item[0] != "custom"}
        self.assertEqual(seen, {("export", name) for name in ["_initialize", "checksum", "free", "malloc", "memory"]})
        self.assertEqual(self.call("sum", "it.checksum(8, 4).toString(16)"), "2144df1c\n")

    def test_cxx_needs_wasi_only_for_the_system(self):
        self.write("a.cpp", """
            #include <cstdio>
            #include <ctime>
            #include <sstream>
            static std::string word(40, 'a');
            extern "C" int size(int n) { std::ostringstream to; to << word << n; return to.str().size(); }
            extern "C" int greet() { std::puts("hello"); std::fflush(stdout); return std::time(nullptr) > 0; }""")
        fields = "name: 'a', files: ['a.cpp'], exports: "
        self.build("wasm.library", fields + "['size']")
        self.assertEqual(self.call("a", "it.size(10), WebAssembly.Module.imports(compiled)"), "42 []\n")
        self.assertIn("`clock_time_get` of WASI", self.build("wasm.library", fields + "['greet']", code=100))
        self.assertIn("absent", self.build("wasm.library", fields + "['absent']", code=100))
        self.build("wasm.library", fields + "['greet'], wasi: true")
        self.assertEqual(self.call("a", "it.greet()"), "hello\n1\n")

    def test_own_code_is_compiled_for_the_instructions(self):
        self.write("a.c", """__attribute__((import_module("host"), import_name("report"))) void report(void);
                             int low(double it) { report(); return (signed char)(int)it; }""")
        self.build("wasm.library", "name: 'a', files: ['a.c'], exports: ['low'], instructions: 'mvp'")
        self.assertEqual(self.call("a", "it.low(298.5)"), "42\n")


class Npm(Project):
    USE = """total('{"prices": [40, 2]}') + adder(1)(2)"""

    def test_manual_has_documented_output(self):
        self.copy("app")
        for block in re.findall(r"```console\n(.*?)```", MANUAL, re.S):
            self.follow(block)
        self.assertEqual(self.read("build.jsonnet").decode(), re.search(r"```jsonnet\n(.*?)```", MANUAL, re.S)[1])

    def test_node_installs_and_calls_the_package(self):
        self.copy("app")
        self.shell("echo text >README.md && ln -s README.md LICENSE-MIT")
        self.build("rust.wasmPack", "host: 'nodejs', scope: 'shop'")
        self.assertEqual(json.loads(self.read("pkg/package.json")), {
            "name": "@shop/app", "version": "0.1.0", "description": "Adds up orders", "license": "MIT",
            "files": ["app_bg.wasm", "app.js", "app.d.ts", "LICENSE-MIT", "snippets"],
            "main": "app.js", "types": "app.d.ts",
        })
        self.assertEqual(self.read("pkg/LICENSE-MIT") + self.read("pkg/README.md"), b"text\ntext\n")
        self.shell('npm install --offline --prefix . "./$(npm pack ./pkg)"')
        script = f"""const {{ total, adder }} = require('@shop/app');
                     require('assert').throws(() => total('{{}}'), /missing field/); {self.USE}"""
        self.assertEqual(self.shell("node -p", stdin=script), "42 EUR3\n")

    def test_chromium_calls_the_package(self):
        self.copy("app")
        self.build("rust.wasmPack", "host: 'web'")
        self.write("index.html", f"""<body><script type=module>import init, {{ total, adder }} from './pkg/app.js';
                                     await init(); document.body.textContent = {self.USE}</script>""")
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=self.project)
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        flags = "--headless --disable-gpu --disable-background-networking --user-data-dir=../browser"
        flags += " --no-sandbox" * (os.geteuid() == 0)
        page = self.shell(f"chromium {flags} --virtual-time-budget=60000 --dump-dom http://127.0.0.1:{server.server_port}")
        self.assertIn("42 EUR3", page)

    def test_imports_have_the_names_that_cargo_gets(self):
        self.copy("app")
        self.build("rust.modules", "imports: ['__wbindgen_*']")
        self.assert_like_cargo("app", UNKNOWN)

    def test_module_without_its_javascript_fails(self):
        self.copy("app")
        for call, fields in [("rust.modules", ""), ("rust.workspace", f"target: '{UNKNOWN}'")]:
            self.assertRegex(self.build(call, fields, code=100), r"(?s)__wbindgen_placeholder__\.__wb.*`rust.wasmPack`")

    def test_package_with_an_undefined_symbol_fails(self):
        self.copy("app")
        self.shell("cat >>src/lib.rs", stdin="""extern "C" { fn absent(); }
            #[wasm_bindgen::prelude::wasm_bindgen] pub fn call() { unsafe { absent() } }""")
        self.assertIn("env.absent", self.build("rust.wasmPack", "wasmOpt: false", code=100))

    def test_old_wasm_bindgen_and_settings_of_wasm_pack_apply(self):
        self.copy("app")
        self.write("src/lib.rs", '#[wasm_bindgen::prelude::wasm_bindgen] pub fn word() -> String { "old".into() }')
        self.shell("""sed -i '/^serde/d; s/"0.2"/"=0.2.92"/' Cargo.toml && cargo update wasm-bindgen
                      printf '[package.metadata.wasm-pack.profile.release]\\nwasm-opt = false' >>Cargo.toml""")
        self.build("rust.wasmPack", "host: 'nodejs'")
        self.assertEqual(self.shell("node -p", stdin="require('./pkg').word()"), "old\n")
        self.assertIn(("custom", "name", b""), interface(self.read("pkg/app_bg.wasm")))


class Hosts(Project):
    def test_extism_calls_a_plugin(self):
        self.adopt("plugin")
        script = "import extism; print(extism.Plugin(open('pkg/plugin.wasm', 'rb').read()).call('shout', 'hey'))"
        self.assertEqual(self.shell(f"'{PYTHON}'", stdin=script), "b'HEY'\n")

    def test_wasmtime_calls_a_component(self):
        self.adopt("component")
        self.assert_like_cargo("component", "wasm32-wasip2")
        self.assertEqual(self.shell(f"'{PYTHON}'", stdin="""if True:
            from wasmtime import Store, WasiConfig, component
            store = Store()
            store.set_wasi(WasiConfig())
            linker = component.Linker(store.engine)
            linker.add_wasip2()
            instance = linker.instantiate(store, component.Component.from_file(store.engine, 'pkg/component.wasm'))
            print(instance.get_func(store, 'count')(store, 'a b a'))"""), "2\n")


class Contracts(Project):
    def assert_optimized(self, name):
        """Checks the list in `pkg`, and compares its contract with one that wasm-opt has not seen."""
        self.assertEqual(self.shell("cd pkg && sha256sum --check --strict checksums.txt"), f"{name}.wasm: OK\n")
        optimized = self.read(f"pkg/{name}.wasm")
        self.assertNotIn(("custom", "name", b""), interface(optimized))
        self.build(f"rust.{name}", "wasmOpt: false")
        self.assertLess(len(optimized), len(self.read(f"pkg/{name}.wasm")))

    def assert_foreign_import_fails(self, name):
        self.shell("cat >>src/lib.rs", stdin="""extern "C" { fn absent(); }
            #[no_mangle] pub unsafe extern "C" fn call() { absent() }""")
        self.assertIn("env.absent", self.build(f"rust.{name}", "", code=100))

    def test_cosmwasm_check_accepts_the_contract_of_the_manual(self):
        self.copy("cosmwasm")
        self.follow(re.findall(r"```console\n(.*?)```", RELEASES, re.S)[-1])
        self.assertIn("passed checks", self.shell("cosmwasm-check pkg/cosmwasm.wasm"))
        self.assert_optimized("cosmwasm")
        self.assert_foreign_import_fails("cosmwasm")

    def test_cosmwasm_workspace_gives_the_builds_of_its_contracts(self):
        self.write("Cargo.toml", 'workspace = { members = ["contracts/*", "shared"], resolver = "2" }')
        for directory in ["contracts/one", "contracts/two", "shared"]:
            self.write(f"{directory}/Cargo.toml", f"""lib.crate-type = ["cdylib"]
                features = {{ default = ["usual"], usual = [], extra = [] }}
                [package]\nname = "{Path(directory).name}"\nversion = "1.0.0"\n""")
            self.write(f"{directory}/src/lib.rs", """#[no_mangle] pub extern "C" fn features() -> u8 {
                cfg!(feature = "usual") as u8 + 2 * cfg!(feature = "extra") as u8 }""")
        self.shell("cargo generate-lockfile && cat >>contracts/two/Cargo.toml", stdin="""[package.metadata.optimizer]
            builds = [{ name = "both", features = ["extra"] }, { name = "bare", default-features = false }]\n""")
        self.build("rust.cosmwasm", "")
        names = re.findall(r"  (.*)\.wasm", self.read("pkg/checksums.txt").decode())
        self.assertEqual([(name, int(self.call(name, "it.features()"))) for name in names],
                         [("one", 1), ("two-bare", 0), ("two-both", 3), ("two", 1)])
        self.shell("echo standard-build = false >>contracts/two/Cargo.toml")
        self.build("rust.cosmwasm", "packages: ['shared', 'two']")
        self.assertEqual(self.shell("echo pkg/*.wasm"), "pkg/shared.wasm pkg/two-bare.wasm pkg/two-both.wasm\n")
        self.shell("echo profile = 1 >>contracts/two/Cargo.toml")
        self.assertIn("unknown field `profile`", self.build("rust.cosmwasm", "", code=3))

    def test_soroban_runs_a_contract(self):
        self.adopt("soroban")
        [spec] = [section.data for kind, section in sections(self.read("pkg/soroban.wasm"))
                  if kind == 0 and section.sized() == b"contractspecv0"]
        self.assertEqual([spec.count(name) for name in (b"split", b"Halves", b"Unused")], [1, 2, 0])
        self.assertIn("1 passed", self.shell("cargo test --locked --config profile.dev.debug=0 --test host"))
        self.assert_optimized("soroban")
        self.assert_foreign_import_fails("soroban")

    def test_soroban_warns_without_overflow_checks(self):
        self.adopt("soroban")
        self.assertNotIn("wraps around", self.shell("assize eval 2>&1"))
        self.assertIn("wraps around", self.shell("sed -i /overflow-checks/d Cargo.toml && assize eval 2>&1"))


unittest.main()
