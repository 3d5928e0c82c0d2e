"""Executes docs/packaging/releases.md with real registries. Nothing here needs the Rust compiler.

usage: tests/packages/fixture run PYTHON -B tests/packages/releases [CLASS]...

PYTHON is that of `.ci/setup publishing`, and `assize` must be on the PATH.
"""

import hashlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

import wasmtime
import wasmtime.component
import yaml

sys.path.append(str(Path(__file__).resolve().parents[2] / "src"))

from manual import output_pattern  # noqa: E402

MANUAL = (Path(__file__).resolve().parents[3] / "docs/packaging/releases.md").read_text()
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"))
STORE = os.environ["ASSIZE_FIXTURE"]
IMPORTS = "local assize = import 'assize.libsonnet', packages = import '@packages';"
EMPTY = b"\0asm\1\0\0\0"
# The password is `token`.
LOGIN = "author:$2b$04$Dvjjpb4ufhRnBKBt6W6tBeQKTzynloOYUCURjrtyUtF18IV3l6W/q"


def blocks(language):
    return re.findall(f"```{language}\n(.*?)```", MANUAL, re.S)


def sha256(data):
    return hashlib.sha256(data).hexdigest()


class Project(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.project = self.top / "app"
        self.env = os.environ | {
            "ASSIZE_HOME": STORE, "ASSIZE_CACHE": STORE, "XDG_CONFIG_HOME": self.top, "NO_COLOR": "1",
            "DOCKER_CONFIG": self.top / "docker",
        }
        self.write("../assize/config.jsonnet", "{ share: [] }")
        self.write("build.jsonnet", "{}")
        self.shell("assize add packages builtin")

    def write(self, path, content):
        path = self.project / path
        path.resolve().parent.mkdir(parents=True, exist_ok=True)
        path.resolve().write_bytes(content.encode() if isinstance(content, str) else content)

    def read(self, path):
        return (self.project / path).read_bytes()

    def shell(self, script, code=0, cwd=None, **variables):
        """Returns stdout, or stderr if the script must fail."""
        done = subprocess.run(["bash", "-eo", "pipefail", "-c", script], cwd=cwd or self.project,
                              env=self.env | variables, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr[-4000:])
        return done.stderr if code else done.stdout

    def build(self, expression, code=0):
        self.write("build.jsonnet", IMPORTS + expression)
        return self.shell("assize build -o out", code)

    def serve(self, command, settings):
        """Starts a server with the settings for an address, and returns that address."""
        with socket.create_server(("127.0.0.1", 0)) as free:
            host, port = free.getsockname()
        path = self.top / f"server-{port}.yaml"
        path.write_text(json.dumps(settings(f"{host}:{port}")))
        server = self.enterContext(subprocess.Popen([*command, path], cwd=self.top, stdout=subprocess.DEVNULL,
                                                    stderr=subprocess.DEVNULL))
        self.addCleanup(server.kill)
        while server.poll() is None:
            with socket.socket() as client:
                if client.connect_ex((host, port)) == 0:
                    # oras uses plain HTTP only for this name.
                    return f"localhost:{port}"
            time.sleep(0.1)
        self.fail(f"{command[0]} exited with {server.returncode}")

    def registry(self, **more):
        storage = {"filesystem": {"rootdirectory": str(self.top / "registry")}}
        return self.serve(["docker-registry", "serve"],
                          lambda address: {"version": 0.1, "storage": storage, "http": {"addr": address}, **more})


class Oci(Project):
    def layout(self, module, fields="", code=0):
        self.write("app.wasm", module)
        return self.build(f"packages.wasm.oci({{ src: assize.source('app.wasm'), {fields} }})", code)

    def round_trip(self, tag="latest"):
        """Pushes and pulls the layout. Returns the manifest and the configuration from the registry."""
        name = f"{self.registry()}/app:1"
        self.shell(f"rm -rf ../pulled; oras cp --from-oci-layout out:{tag} {name} && oras pull {name} -o ../pulled")
        return [json.loads(self.shell(f"oras manifest {command} {name}")) for command in ["fetch", "fetch-config"]]

    def test_manual_pushes_and_pulls_the_same_bytes(self):
        self.write("app.wasm", wasmtime.wat2wasm('(module (func (export "f")))'))
        self.write("build.jsonnet", blocks("jsonnet")[0])
        session = "".join(blocks("console")[:2]).replace("registry.example.org", self.registry())
        digests = []
        for line, expected in re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", session, re.M):
            found = self.shell(line)
            self.assertRegex(found, output_pattern(expected))
            digests += [found] * ("resolve" in line)
        self.assertEqual(self.read("pulled/app.wasm"), self.read("app.wasm"))
        self.shell("assize build --rebuild -o ../again")
        self.assertEqual(digests, [self.shell("oras resolve --oci-layout ../again:latest")] * 2)

    def test_module_has_the_format_of_wasm_artifacts(self):
        self.layout(EMPTY, """tag: 'v1', version: '1.0', description: 'a "b" ö', annotations: { c: '%s\\n' }""")
        manifest, config = self.round_trip("v1")
        digest = f"sha256:{sha256(EMPTY)}"
        self.assertEqual(config, {"created": "1970-01-01T00:00:00Z", "architecture": "wasm", "os": "wasip1",
                                  "layerDigests": [digest]})
        self.assertEqual(manifest["config"]["mediaType"], "application/vnd.wasm.config.v0+json")
        self.assertEqual(manifest["layers"], [{"mediaType": "application/wasm", "digest": digest, "size": 8,
                                               "annotations": {"org.opencontainers.image.title": "app.wasm"}}])
        self.assertEqual(manifest["annotations"], {"org.opencontainers.image.version": "1.0", "c": "%s\n",
                                                   "org.opencontainers.image.description": 'a "b" ö'})

    def test_component_lists_the_imports_and_exports_that_wasmtime_finds(self):
        component = wasmtime.wat2wasm("""(component
            (import "wasi:cli/exit@0.2.0" (instance $exit (export "exit" (func (param "status" (result))))))
            (import "handle" (type (sub resource)))
            (type $byte u8)
            (import "byte" (type (eq $byte)))
            (import "core-part" (core module $part))
            (component $inner (import "hidden" (func $hidden)) (export "also-hidden" (func $hidden)))
            (import "log" (func))
            (core module $code (func (export "run")))
            (core instance $running (instantiate $code))
            (func $run (canon lift (core func $running "run")))
            (instance $api (export "run" (func $run)))
            (export "shop:orders/api@1.0.0" (instance $api))
            (export "code" (core module $code))
            (export "run" (func $run) (func)))""")
        self.layout(component)
        _, config = self.round_trip()
        engine = wasmtime.Engine()
        known = wasmtime.component.Component(engine, bytes(component)).type
        self.assertEqual(config["os"], "wasip2")
        # Wasmtime leaves out a type for which a host provides nothing.
        config["component"]["imports"].remove("byte")
        self.assertEqual(config["component"],
                         {"imports": [*known.imports(engine)], "exports": [*known.exports(engine)]})
        self.assertEqual(self.read("../pulled/app.wasm"), component)

    def test_module_is_found_in_a_directory_or_named(self):
        call = "packages.wasm.oci({ src: assize.source('files'), %s })"
        self.write("files/notes.txt", "text")
        self.assertIn("no file that ends in `.wasm`", self.build(call % "", code=100))
        self.write('files/bin/my "ö".wasm', EMPTY)
        self.build(call % "")
        self.round_trip()
        self.assertEqual(self.read('../pulled/my "ö".wasm'), EMPTY)
        self.write("files/other.wasm", EMPTY + b"\0\2\1a")
        self.assertIn("several modules; set `file`", self.build(call % "", code=100))
        self.assertIn("cannot read `absent.wasm`", self.build(call % "file: 'absent.wasm'", code=100))
        self.build(call % "file: 'other.wasm'")
        self.round_trip()
        self.assertEqual(self.read("../pulled/other.wasm"), self.read("files/other.wasm"))

    def test_bad_input_is_named(self):
        for module, cause in [
            (b"", "not a WebAssembly module"), (b"(module) ", "not a WebAssembly module"),
            (b"\0asm\2\0\0\0", "unknown version"), (EMPTY + b"\2\x7f\1", "cut short"),
            (EMPTY + b"\2\5\xff\xff\xff\xff\x0f", "cut short"), (EMPTY + b"\2" + b"\xff" * 20, "too long"),
            (EMPTY + b"\2\4\1\0\0\x09", "unknown kind"),
        ]:
            self.assertIn(cause, self.layout(module, code=100))
        for fields, cause in [("tag: '1+a'", "no valid `tag`"), ("tag: '.a'", "no valid `tag`"),
                              ("annotations: { a: 1 }", "object of strings"), ("tags: []", "unknown field `tags`")]:
            self.assertIn(cause, self.layout(EMPTY, fields, code=3))


class Finishing(Project):
    COPY = """assize.derivation({
        name: 'app', inputs: { files: packages.tools.files, src: assize.source('files') },
        steps: [packages.unix.files(['copy', '/in/src/.', '/out'])],
    } + packages.wasm.%s)"""

    def finish(self, imports, fields, code=0):
        functions = "".join('(import "{}" "{}" (func))'.format(*name.rsplit(".", 1)) for name in imports)
        # Each kind of import has an encoding of its own.
        self.write("files/app.wasm", wasmtime.wat2wasm(f"""(module (type $f (func))
            (import "x" "memory" (memory i64 1 1099511627776 shared)) (import "x" "table" (table 1 (ref null $f)))
            (import "x" "global" (global (mut i32))) (import "x" "tag" (tag)) {functions})"""))
        return self.build(self.COPY % f"finishing({{ {fields} }}, '/out/app.wasm', [])", code)

    def test_import_that_the_host_lacks_fails_with_its_cure(self):
        placeholder = "__wbindgen_placeholder__.__wbindgen_describe"
        wasi = "wasi_snapshot_preview1.fd_write"
        for fields, provided, refused, cure in [
            ("", ["env.now", wasi], placeholder, "rust.wasmPack"),
            ("", [], "__wbindgen_externref_xform__.__wbindgen_externref_table_grow", "cargo tree"),
            ("host: 'nodejs'", [placeholder, "./app_bg.js.log"], "env.malloc", "Define it"),
            ("host: 'web'", ["wbg.log"], wasi, "no WASI"),
            ("host: 'cosmwasm', imports: ['x.*']", ["env.db_read"], "env.db_reader", "CosmWasm does not provide"),
            ("host: 'cosmwasm', imports: ['x.*']", [], placeholder, "Turn off the feature"),
            ("host: 'soroban'", ["l._"], "env.db_read", "Soroban does not provide"),
        ]:
            with self.subTest(fields=fields, refused=refused):
                error = self.finish([*provided, refused], fields, code=100)
                self.assertEqual([name for name in [*provided, refused] if f"  {name}\n" in error], [refused])
                self.assertIn(cure, error)
                self.finish(provided, fields)
                self.assertEqual(self.read("out/app.wasm"), self.read("files/app.wasm"))

    def test_listed_imports_are_allowed(self):
        names = [f"env.f{index}" for index in range(9)]
        self.assertIn("and 3 more", self.finish(names, "host: 'web', imports: ['env.f0']", code=100))
        self.finish([*names, "__wbindgen_placeholder__.f"], "imports: ['*']")
        self.assertIn("must be a list", self.finish(names, "imports: 'env'", code=3))

    def test_checksums_equal_those_of_sha256sum(self):
        names = ["b.wasm", "a-b.wasm", "a.wasm"]
        for name, size in zip(names, [0, 56, 1_000_003], strict=True):
            self.write(f"files/{name}", os.urandom(size))
        self.build(self.COPY % f"checksums({names})")
        self.assertEqual(self.read("out/checksums.txt").decode(), self.shell("cd files; LC_ALL=C; sha256sum -- *"))


class Workflow(Project):
    # These need GitHub, or a release of Assize.
    LEFT_OUT = {"Install Assize", "Install oras and npm", "Publish the release"}

    def setUp(self):
        super().setUp()
        self.write("src/app.c", "int get(void) { return 42; }")
        self.write("js/package.json", '{ "name": "@shop/app", "version": "1.0.0" }')
        self.write("build.jsonnet", IMPORTS + """{
            files: packages.wasm.library({ name: 'app', src: assize.source('src'), files: ['*'], exports: ['get'] }),
            npm: packages.tools.tree({ name: 'npm', src: assize.source('js'), add: { '.': $.files } }),
            oci: packages.wasm.oci({ src: $.files }),
        }""")
        self.artifact, self.ran = self.top / "artifact", []
        self.context = {}

    def run_job(self, job, **variables):
        """Runs the steps in a new directory, and imitates the actions that move files."""
        runner = Path(tempfile.mkdtemp(dir=self.top))
        workspace = runner / "workspace"
        workspace.mkdir()
        context = self.context | {"runner.temp": str(runner)}

        def expanded(text):
            return re.sub(r"\$\{\{ (.*?) \}\}", lambda found: context[found[1]], text)

        for step in job["steps"]:
            action, path = step.get("uses", ""), step.get("with", {}).get("path", ".")
            if "checkout" in action:
                shutil.copytree(self.project, workspace, dirs_exist_ok=True)
            elif "upload-artifact" in action:
                # An artifact has no permissions.
                shutil.copytree(expanded(path), self.artifact, copy_function=shutil.copyfile)
            elif "download-artifact" in action:
                shutil.copytree(self.artifact, workspace / expanded(path), dirs_exist_ok=True)
            elif "run" in step and step["name"] not in self.LEFT_OUT:
                own = {name: expanded(value) for name, value in step.get("env", {}).items()}
                self.shell(step["run"], cwd=workspace, RUNNER_TEMP=runner, **own | variables)
                self.ran.append(step["name"])

    def npm_registry(self):
        """Returns the variables with which npm uses a new registry."""
        anyone = {"access": "$all", "publish": "$all"}
        verdaccio = CACHE / "assize-ci/tools/servers/node_modules/.bin/verdaccio"
        address = self.serve([verdaccio, "--config"], lambda address: {
            "listen": address, "storage": "npm", "packages": {"**": anyone}, "web": {"enable": False}})
        self.write("../npmrc", f"//{address}/:_authToken=token")
        return {"NPM_CONFIG_REGISTRY": f"http://{address}/", "NPM_CONFIG_USERCONFIG": self.top / "npmrc",
                "NPM_CONFIG_CACHE": self.top / "npm-cache", "NPM_CONFIG_PROVENANCE": "false"}

    def test_tag_is_built_verified_and_published(self):
        jobs = yaml.safe_load(blocks("yaml")[0])["jobs"]
        self.write("../logins", LOGIN)
        repository = self.registry(auth={"htpasswd": {"realm": "test", "path": str(self.top / "logins")}}) + "/shop/app"
        self.context = {"github.token": "token", "vars.OCI_REPOSITORY": repository}
        npm = self.npm_registry()
        self.run_job(jobs["build"], **npm)
        self.run_job(jobs["verify"], ASSIZE_HOME=self.top / "second")
        self.run_job(jobs["publish"], GITHUB_ACTOR="author", GITHUB_REF_NAME="v1.0.0", **npm)
        self.assertEqual(self.ran, ["Build", "Verify", "Push to the OCI registry", "Publish to npm"])
        self.shell(f"oras pull {repository}:1.0.0 -o ../pulled && cd .. && npm install --prefix user @shop/app", **npm)
        module = self.read("../artifact/files/app.wasm")
        self.assertEqual([self.read("../pulled/app.wasm"), self.read("../user/node_modules/@shop/app/app.wasm")],
                         [module] * 2)

    def test_changed_artifact_is_not_verified(self):
        jobs = yaml.safe_load(blocks("yaml")[0])["jobs"]
        self.run_job(jobs["build"], NPM_CONFIG_CACHE=self.top / "npm-cache")
        for path in ["files/app.wasm", "oci/index.json", "files/added.wasm"]:
            file = self.artifact / path
            before = file.read_bytes() if file.exists() else b""
            file.write_bytes(before + b"\0\2\1a")
            self.assertRaisesRegex(AssertionError, "^102 != 0", self.run_job, jobs["verify"])
            file.write_bytes(before)

    def test_committed_module_is_checked(self):
        [job] = yaml.safe_load(blocks("yaml")[1])["jobs"].values()
        self.shell("assize build files -o dist")
        self.run_job(job)
        self.write("src/app.c", "int get(void) { return 43; }")
        self.assertRaisesRegex(AssertionError, "^102 != 0", self.run_job, job)


unittest.main()
