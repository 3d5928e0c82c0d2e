"""Compares the output of `js.bundle` with that of the native esbuild, and checks its refusals.

usage: python3 -B tests/packages/bundles [CLASS]...

`assize` must be in $ASSIZE or on the PATH. The store of `.ci/prove` keeps the builds between runs.
"""

import functools
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
ASSIZE = os.environ.get("ASSIZE") or shutil.which("assize")
STORE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "assize-tests/set")
MANUAL = (ROOT / "docs/packaging/bundles.md").read_text()
TEMPORARY = tempfile.TemporaryDirectory()

WASI, BROWSER, OLD_GO = "esbuild@0.27.2", "esbuild@0.28.2", "esbuild@0.19.12"
ESBUILD = "esbuild src/main.ts --bundle --platform=node --outfile=dist/index.js"
OPTIONS = "{ entryPoints: ['src/main.ts'], bundle: true, platform: 'node', outfile: 'dist/index.js' }"
SOURCES = {
    # `debug` imports `supports-color` if anything has installed it.
    "src/main.ts": "import debug from 'debug';\nimport { Size } from './größe x';\ndebug(Size.Large, 0.1 + 0.2);\n",
    "src/größe x.ts": "/*! A licence. */\r\nexport enum Size { Small, Large }\r\n",
}
PLUGIN = """
import { context } from 'esbuild';
const answer = { name: 'answer', setup(build) {
  build.onLoad({ filter: /x\\.ts$/ }, async () => ({ contents: 'export const Size = { Large: 42 }' }));
} };
const builder = await context({ ...OPTIONS, plugins: [answer] });
await builder.rebuild();
await builder.dispose();
""".replace("OPTIONS", OPTIONS)


def run(*command, cwd, code=0, env=None):
    done = subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True)
    assert done.returncode == code, (command, done.returncode, done.stdout + done.stderr[-4000:])
    return done.stderr


def files_below(directory):
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@functools.cache
def installed(packages):
    directory = Path(tempfile.mkdtemp(dir=TEMPORARY.name))
    (directory / "package.json").write_text('{"name": "app", "version": "1.2.3"}')
    run("npm", "install", "--ignore-scripts", "--no-audit", "-DE", "debug@4.3.4", "supports-color@7.2.0", *packages,
        cwd=directory)
    return directory


class Project(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.project = self.top / "app"
        self.write({"../assize/config.jsonnet": "{ share: [] }"})
        self.env = os.environ | {"ASSIZE_HOME": STORE, "XDG_CONFIG_HOME": self.top, "NO_COLOR": "1"}

    def write(self, files):
        self.project.mkdir(exist_ok=True)
        for name, text in files.items():
            (self.project / name).parent.mkdir(parents=True, exist_ok=True)
            (self.project / name).write_bytes(text.encode())

    def create(self, scripts, files=None, packages=(WASI,)):
        self.template = installed(packages)
        manifest = json.loads((self.template / "package.json").read_text()) | {"scripts": scripts}
        lock = (self.template / "package-lock.json").read_text()
        self.write(SOURCES | {"package.json": json.dumps(manifest), "package-lock.json": lock} | (files or {}))

    def build(self, fields="", code=0):
        """Returns the messages."""
        call = re.search(r"```jsonnet\n(.*?)```", MANUAL, re.S)[1].replace(" })", f", {fields} }})")
        self.write({"build.jsonnet": call})
        run(ASSIZE, "add", "packages", "builtin", cwd=self.project, env=self.env)
        return run(ASSIZE, "build", "-o", "../result", cwd=self.project, env=self.env, code=code)

    def result(self):
        return files_below(self.top / "result")

    def native(self, *scripts, directory="."):
        """Returns the files that the scripts create."""
        copy = self.top / "native"
        shutil.copytree(self.project, copy)
        shutil.copytree(self.template / "node_modules", copy / "node_modules", symlinks=True)
        before = files_below(copy / directory)
        for script in scripts:
            run("npm", "run", script, cwd=copy / directory)
        created = {name: data for name, data in files_below(copy / directory).items() if name not in before}
        self.assertTrue(created)
        return created

    def compare(self, *scripts, fields=""):
        expected = self.native(*scripts)
        messages = self.build(fields)
        self.assertEqual(self.result(), expected)
        return messages

    def refused(self, cause, fields=""):
        self.assertIn(cause, self.build(fields, code=3))

    def fails(self, cause, fields=""):
        self.assertIn(cause, self.build(fields, code=100))


class Compilers(Project):
    def command_line(self, esbuild):
        self.create({"build": f"""{ESBUILD} --sourcemap --legal-comments=linked --metafile=dist/meta.json \
            --define:V=\\"$npm_package_version\\" --banner:js='/* a && b; "c" */' &&
            esbuild --minify --loader=ts <src/main.ts >dist/small.js &&
            cd other && esbuild ../field.ts --bundle --outdir=../dist"""}, {
            # This file must not apply outside its directory.
            "other/tsconfig.json": '{"compilerOptions": {"useDefineForClassFields": false}}',
            "field.ts": "export class A { a = 1 }",
        }, (esbuild,))
        self.compare("build")
        self.assertIn(b"node_modules/supports-color/index.js", self.result()["dist/index.js"])

    def interface(self, esbuild):
        self.create({"build": "node scripts/build.mjs --small"}, {"scripts/build.mjs": f"""
            import * as esbuild from 'esbuild';
            import {{ cp, writeFile }} from 'node:fs/promises';
            import {{ execSync }} from 'node:child_process';
            const options = {{ ...{OPTIONS}, minify: process.argv.includes('--small') }};
            const [{{ metafile }}, {{ outputFiles }}] = await Promise.all([
              esbuild.build({{ ...options, metafile: true }}), esbuild.build({{ ...options, write: false }})]);
            await writeFile('dist/inputs.txt', Object.keys(metafile.inputs).join());
            await writeFile('dist/shout.js', outputFiles[0].text.toUpperCase());
            await writeFile('dist/plain.js', (await esbuild.transform('let a: 1', {{ loader: 'ts' }})).code);
            esbuild.buildSync({{ ...options, format: 'esm', outfile: 'dist/index.mjs' }});
            await cp(new URL('../src', import.meta.url), 'dist/src', {{ recursive: true }});
            await writeFile('dist/count', execSync('cat dist/src/* | wc -l'));
        """}, packages=(esbuild,))
        self.compare("build")

    def test_command_line_of_wasi_build_equals_native(self):
        self.command_line(WASI)

    def test_command_line_of_browser_build_equals_native(self):
        self.command_line(BROWSER)

    def test_command_line_of_older_go_equals_native(self):
        self.command_line(OLD_GO)

    def test_interface_of_wasi_build_equals_native(self):
        self.interface(WASI)

    def test_interface_of_browser_build_equals_native(self):
        self.interface(BROWSER)

    def test_plugin_and_context_equal_native(self):
        self.create({"build": "node build.mjs"}, {"build.mjs": PLUGIN}, (BROWSER,))
        self.compare("build")
        self.assertIn(b"Large: 42", self.result()["dist/index.js"])

    def test_plugin_in_wasi_build_is_refused(self):
        self.create({"build": "node build.mjs"}, {"build.mjs": PLUGIN})
        self.fails("uses a plugin", "compiler: '@esbuild/wasi-preview1'")

    def test_syntax_error_fails_the_build(self):
        self.create({"build": ESBUILD}, {"src/main.ts": "let let"}, (BROWSER,))
        self.fails("src/main.ts:1")

    def test_unknown_version_needs_a_hash(self):
        self.create({"build": ESBUILD})
        lock = (self.project / "package-lock.json").read_text()
        self.write({"package-lock.json": lock.replace('"0.27.2"', '"0.99.0"')})
        self.refused("no build of esbuild 0.99.0")

    def test_given_hash_is_checked(self):
        self.create({"build": ESBUILD})
        wrong = "sha512-" + "A" * 86 + "=="
        self.assertIn(wrong, self.build(f"hashes: {{ '@esbuild/wasi-preview1@0.27.2': '{wrong}' }}", code=102))


class Scripts(Project):
    def test_chain_with_hooks_and_arguments_equals_native(self):
        self.create({
            "prebuild": "rm -rf dist && echo \"console.log('$npm_lifecycle_event')\" >src/made.js",
            "build": "MODE=small npm run -s one -- --minify && (cd src && esbuild made.js --outdir=../dist)",
            "one": f"npx {ESBUILD} --banner:js=//$MODE",
            "postbuild": "for name in a b; do node -p \"require('./package.json').version\" >dist/$name; done",
        })
        self.compare("build")

    def test_checks_are_left_out_and_named(self):
        self.create({"pack": ESBUILD, "lint": "eslint . && prettier --write src", "prepare": "husky",
                     "build": "rimraf dist && tsc --noEmit && tsc && npm run lint && npm run pack && jest",
                     "postbuild": "generate-license-file --output NOTICE"},
                    {"tsconfig.json": '{\n  // "outDir": "x",\n  "compilerOptions": { "noEmit": true /* fast */ }\n}'})
        expected = self.native("pack")
        self.assertRegex(self.build(), "left out.*`generate-license-file.*`prettier --write src`")
        self.assertEqual(self.result(), expected)

    def test_only_script_that_bundles_is_chosen(self):
        self.create({"build": "tsc --noEmit", "make": ESBUILD, "all": "npm run make && npm publish",
                     "again": "npm run make -- --watch"})
        self.compare("make")

    def test_several_scripts_need_a_choice(self):
        self.create({"one": ESBUILD, "two": ESBUILD.replace("index", "two")})
        self.refused("one, two")
        self.compare("one", "two", fields="script: ['one', 'two']")

    def test_output_of_typescript_is_bundled(self):
        config = '{"compilerOptions": {"outDir": "./lib", "target": "es2020", "module": "commonjs"}}'
        self.create({"build": "tsc", "package": ESBUILD.replace("src/main.ts", "lib/main.js")},
                    {"tsconfig.json": config, "src/main.ts": "export { Size } from './größe x';"},
                    (WASI, "typescript@5.9.3"))
        self.compare("build", "package")

    def test_script_in_typescript_runs(self):
        script = f"import {{ build }} from 'esbuild';\nconst options: object = {OPTIONS};\nbuild(options);"
        self.create({"build": "tsx build.ts", "plain": ESBUILD}, {"build.ts": script})
        expected = self.native("plain")
        self.build()
        self.assertEqual(self.result(), expected)

    def test_own_install_script_runs_first(self):
        self.create({"postinstall": "sed -i s/createDebug/patched/g node_modules/debug/src/common.js",
                     "build": ESBUILD})
        self.compare("postinstall", "build")
        self.assertIn(b"patched", self.result()["dist/index.js"])

    def test_member_of_workspace_equals_native(self):
        self.write(SOURCES | {
            "package.json": '{"workspaces": ["parts/*"]}',
            "parts/shared/package.json": '{"name": "shared", "version": "1.0.0"}',
            "parts/shared/index.js": "export default 42;",
            "parts/action/src/main.ts": "import shared from 'shared'; console.log(shared);",
            "parts/action/package.json": json.dumps({
                "name": "action", "scripts": {"build": ESBUILD}, "dependencies": {"shared": "*", "esbuild": "0.27.2"}}),
        })
        self.template = self.top / "template"
        shutil.copytree(self.project, self.template)
        run("npm", "install", "--ignore-scripts", "--no-audit", cwd=self.template)
        shutil.copy(self.template / "package-lock.json", self.project)
        expected = self.native("build", directory="parts/action")
        self.build("directory: 'parts/action'")
        self.assertEqual(self.result(), expected)


class Copies(Project):
    def test_committed_files_stay_out(self):
        self.create({"build": f"{ESBUILD} && echo //end >>dist/index.js && echo one >>dist/log"})
        expected = self.native("build")
        self.write({"dist/index.js": "evil()", "dist/log": "evil\n", "dist/added.js": "evil()",
                    "node_modules/debug/src/index.js": "evil()", "node_modules/tty/index.js": "evil()"})
        self.build()
        self.assertEqual(self.result(), expected)

    def test_bundle_of_its_committed_copy_fails(self):
        self.create({"build": "esbuild dist/index.js --allow-overwrite --outfile=dist/index.js"},
                    {"dist/index.js": "evil();\n"})
        self.fails('Could not resolve "dist/index.js"')


class Strangers(Project):
    """These projects have no build file."""

    def verify(self, *arguments):
        return subprocess.run([ASSIZE, "verify", *arguments], cwd=self.project, env=self.env,
                              capture_output=True, text=True)

    def test_committed_bundle_is_verified_as_the_manual_says(self):
        self.create({"build": ESBUILD})
        self.write({name: content.decode() for name, content in self.native("build").items()})
        run("sh", "-c", "git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm a",
            cwd=self.project)
        for arguments in [["dist", "."], ["dist/index.js", ".#HEAD"]]:
            done = self.verify(*arguments)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("reproduced from source", done.stdout)
            self.assertIn("packages.js.bundle(", done.stderr)
        self.assertFalse((self.project / "build.jsonnet").exists())
        for path in ["dist/added.js", "dist/index.js"]:
            self.write({path: "evil()"})
            done = self.verify("dist", ".")
            self.assertEqual(done.returncode, 102, done.stderr)
            self.assertIn(Path(path).name, done.stdout)

    def test_other_bundler_is_refused_by_verify_and_init(self):
        self.create({"package": "ncc build src/main.ts"}, {"dist/index.js": "built()"})
        done = self.verify("dist", ".")
        self.assertEqual(done.returncode, 3)
        self.assertIn("ncc", done.stderr)
        self.assertIn("ncc", run(ASSIZE, "init", cwd=self.project, env=self.env, code=3))
        self.assertFalse((self.project / "build.jsonnet").exists())

    def test_npm_starts_only_for_the_first_packages(self):
        lock = json.loads((installed((WASI, "chalk@4.1.2")) / "package-lock.json").read_text())["packages"]
        fetches = {
            path: {"npm": f"{path.split('node_modules/')[-1]}@{row['version']}", "hash": row["integrity"]}
            for path, row in lock.items() if path and not row.get("optional")
        }
        self.assertGreater(len(fetches), 6)
        self.write({
            "build.jsonnet": f"std.mapWithKey(function(_, row) (import 'assize.libsonnet').fetch(row), {fetches})",
            "npm": f'#!/bin/sh\necho "$1" >>"{self.top}/starts"\nexec "{shutil.which("npm")}" "$@"',
        })
        (self.project / "npm").chmod(0o755)
        empty = {"ASSIZE_HOME": self.top / "home", "PATH": f"{self.project}:{os.environ['PATH']}"}
        run(ASSIZE, "build", cwd=self.project, env=self.env | empty)
        self.assertEqual(sorted((self.top / "starts").read_text().split()), ["config", "pack", "pack", "pack"])


class Refusals(Project):
    def test_scripts_that_cannot_run_name_the_cause(self):
        for script, cause in {
            "ncc build src/main.ts": "`ncc` is another bundler",
            "tsc --noEmit && npx rollup -c": "`rollup` is another bundler",
            "NODE_ENV=production ./node_modules/.bin/webpack": "`webpack` is another bundler",
            f"{ESBUILD} && tsup": "`tsup` is another bundler",
            "node roll.mjs": "uses `rollup`",
            f"python3 generate.py; {ESBUILD}": "`python3` is neither",
            f"{ESBUILD} --watch": "never ends",
            f"{ESBUILD} && npm run build": "runs itself",
            f"{ESBUILD} && npm run absent": "`npm run absent`",
            f"{ESBUILD} && npm run build --workspaces": "`--workspaces`",
            "echo nothing": "no script of package.json runs esbuild",
        }.items():
            with self.subTest(script):
                self.create({"build": script}, {"roll.mjs": "import { rollup } from 'rollup';"})
                self.refused(cause)

    def test_ignored_failure_of_missing_program_fails_the_build(self):
        hidden = "try { require('child_process').execSync('hg id') } catch {}"
        for script, cause in {
            f"{ESBUILD} --banner:js=//$(git rev-parse HEAD)": "`git` cannot run",
            f'{ESBUILD} --banner:js="//`date`"': "`date`",
            f'{ESBUILD} --banner:js="//$(hg id)"': "`hg`",
            f"bash hidden.sh; {ESBUILD}": "`hg`",
            f"node hidden.cjs || true; {ESBUILD}": "`hg`",
        }.items():
            with self.subTest(script):
                self.create({"build": script}, {"hidden.cjs": hidden, "hidden.sh": "hg id || true"})
                self.fails(cause)

    def test_package_with_weak_hash_fails_only_if_used(self):
        self.create({"build": ESBUILD})
        lock = json.loads((self.project / "package-lock.json").read_text())
        weak = {"version": "1.0.0", "integrity": "sha1-" + "A" * 27 + "="}
        lock["packages"]["node_modules/unused"] = weak
        self.write({"package-lock.json": json.dumps(lock)})
        self.compare("build")
        # `debug` would do without this package.
        used = lock["packages"]["node_modules/supports-color"]
        strong, used["integrity"] = used["integrity"], weak["integrity"]
        self.write({"package-lock.json": json.dumps(lock)})
        self.fails("supports-color 7.2.0")
        expected = self.result()
        self.build(f"hashes: {{ 'supports-color@7.2.0': '{strong}' }}")
        self.assertEqual(self.result(), expected)

    def test_dependency_that_cannot_be_had_is_no_difference(self):
        self.create({"build": ESBUILD})
        lock = json.loads((self.project / "package-lock.json").read_text())
        used = lock["packages"]["node_modules/supports-color"]
        # The registry has other bytes under this name, and must not be asked for a fork.
        for change, cause in [({"integrity": "sha512-" + "A" * 86 + "=="}, "not what the source has locked"),
                              ({"resolved": "http://127.0.0.1:1/fork/tarball/v1"}, "127.0.0.1")]:
            used |= change
            self.write({"package-lock.json": json.dumps(lock), "dist/index.js": "1"})
            said = run(ASSIZE, "-q", "verify", "dist", ".", cwd=self.project, env=self.env, code=1)
            self.assertRegex(said, f"error: cannot check(.|\n)*{cause}")
        self.assertNotIn("npm:supports-color", said)

    def test_other_lock_files_are_named(self):
        self.create({"build": ESBUILD})
        (self.project / "package-lock.json").unlink()
        self.refused("has no package-lock.json")
        for name in ["yarn.lock", "pnpm-lock.yaml"]:
            self.write({name: ""})
            self.refused(f"`{name}`")

    def test_stale_lock_file_is_refused(self):
        self.create({})
        manifest = {"scripts": {"build": ESBUILD}, "dependencies": {"semver": "*"}}
        self.write({"package.json": "\ufeff" + json.dumps(manifest)})
        self.refused("lacks `semver`")

    def test_unknown_field_is_named(self):
        self.create({"build": ESBUILD})
        self.refused("unknown field `scripts`", "scripts: 'build'")


unittest.main()
