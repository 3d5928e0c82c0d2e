import hashlib
import json
import re
import time
import tomllib
from datetime import datetime
from urllib.parse import unquote

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from ntia_conformance_checker import SbomChecker
from project import ROOT, Project
from spdx_tools.spdx.parser.parse_anything import parse_file
from spdx_tools.spdx.validation.document_validator import validate_full_spdx_document

MIXED = r"""{ app: assize.run({ name: 'app', tool: fetch({ npm: 'run@1.0.0' }), inputs: {
  a: fetch({ npm: '@s/a@1.0.0' }), b: fetch({ pypi: 'Python_B@2.0' }), c: fetch({ crate: 'c@1.0.0+x' }),
  d: fetch({ url: 'https://example.org/d.tar?token=s3cret' }), e: assize.asTool(fetch({ crate: 'marked@1.0.0' })),
  g: assize.fetch({ go: 'e.org/a.b/g@v1.0.0', hash: 'h1:' + std.repeat('A', 43) + '=' }),
  f: program('f', [
    { name: 'é "\u001b[2J\u009b', license: 'see <LICENSE>', patches: { 'a b.patch': [] }, gaps: ['\u001b]0;x'] },
    { name: 'odd', patches: { '1:100%-#?.patch': [] } },
    { purl: 'pkg:cargo/old@1.0.0', license: 'MIT/Apache-2.0' }, { name: 'plus', license: 'GPL-2.0+ AND MPL-1.1+' },
  ]),
} }) }"""


def names(components):
    return sorted(component["name"] for component in components)


class Validated(Project):
    def validate(self, name):
        """Returns the document in CycloneDX."""
        text = self.run_(f"assize sbom {name} --format spdx >../a.spdx.json; assize sbom {name} | tee ../a.cdx.json")
        self.assertIsNone(JsonStrictValidator(SchemaVersion.V1_6).validate_str(text))
        self.assertEqual(validate_full_spdx_document(parse_file(str(self.top / "a.spdx.json"))), [])
        self.assertTrue(SbomChecker(str(self.top / "a.spdx.json")).compliant)
        document = json.loads(text)
        for component in [document["metadata"]["component"], *document["components"]]:
            self.assertTrue(component["version"] and component["supplier"]["name"], component)
        for file in ["a.cdx.json", "a.spdx.json"]:
            found = json.loads(self.run_(f"SYFT_CHECK_FOR_APP_UPDATE=false syft convert ../{file} -o syft-json"))
            listed = {unquote(component["purl"]) for component in document["components"]}
            self.assertEqual(listed - {unquote(artifact["purl"]) for artifact in found["artifacts"]}, set())
        return document


class Documents(Validated):
    def test_bundled_code_is_contained_and_the_compiler_is_not(self):
        jq = self.validate("jq --offline")
        self.assertEqual(names(jq["components"]), ["decNumber", "jq", "llvm-runtimes", "oniguruma", "wasi-libc"])
        self.assertEqual(names(jq["formulation"][0]["components"]), ["clang"])
        self.assertEqual(self.data("--home ../other sbom --builtin jq"), jq)

    def test_components_have_suppliers_versions_and_addresses(self):
        jq = self.validate("--builtin jq --offline")
        self.assertIn("no hash of `jq`", self.run_("assize sbom --builtin jq 2>&1"))
        self.assertEqual(jq["metadata"]["component"]["supplier"]["name"], "Assize")
        found = {component["name"]: component for component in jq["components"]}
        suppliers = {name: found[name]["supplier"]["name"] for name in ["jq", "decNumber", "wasi-libc"]}
        self.assertEqual(suppliers, {"jq": "jqlang", "decNumber": "PyPI", "wasi-libc": "npm"})
        self.assertRegex(found["wasi-libc"]["version"], "^as in sha512:[0-9a-f]{16}$")
        [download] = found["wasi-libc"]["externalReferences"]
        self.assertRegex(download["url"], r"^https://.*/@yowasp/clang/-/clang-22.*\.tgz$")
        self.assertRegex(download["comment"], "^npm:@yowasp/clang@22")

    def test_bill_has_the_hash_of_the_built_and_of_the_installed_program(self):
        self.define("{ app: program('app', []) }")
        self.assertNotIn("hashes", self.validate("app")["metadata"]["component"])
        self.run_("assize build app -o ../result; assize install -y -f . app; assize publish app")
        self.run_("assize release app -o ../app.assize")
        expected = hashlib.sha256((self.top / "result/it.wasm").read_bytes()).hexdigest()
        for name in ["-f . app", "../app.assize", "app"]:
            if name == "app":
                self.run_("rm build.jsonnet")
            package = self.validate(name)["metadata"]["component"]
            self.assertEqual(package["hashes"], [{"alg": "SHA-256", "content": expected}])
            self.assertEqual(names(package["components"]), ["it.wasm"])
            described = json.loads((self.top / "a.spdx.json").read_text())["packages"][0]
            self.assertEqual(described["checksums"], [{"algorithm": "SHA256", "checksumValue": expected}])

    def test_time_is_real_and_repeatable_and_the_supplier_can_be_named(self):
        self.define("{ app: program('app', []) }")
        first = self.data("sbom app")["metadata"]["timestamp"]
        self.assertAlmostEqual(datetime.fromisoformat(first).timestamp(), time.time(), delta=600)
        time.sleep(1.1)
        self.assertEqual(self.data("sbom app")["metadata"]["timestamp"], first)
        self.env["SOURCE_DATE_EPOCH"] = "86400"
        metadata = self.validate("app --supplier 'Tea (UK) Ltd'")["metadata"]
        self.assertEqual(metadata["timestamp"], "1970-01-02T00:00:00Z")
        self.assertEqual([metadata["supplier"], *metadata["authors"]], [{"name": "Tea (UK) Ltd"}] * 2)

    def test_debians_fixes_and_own_ones_are_listed(self):
        self.write("cve-2099-0001.patch", "")
        self.define("{ it: packages { zlib+: { patches+:: [assize.source('cve-2099-0001.patch')] } }.minigzip }")
        zlib = self.validate("it --offline")["components"][0]
        self.assertRegex(zlib["purl"], "^pkg:deb/debian/zlib@1:1.*deb13u")
        fixes = {fix["id"] for patch in zlib["pedigree"]["patches"] for fix in patch.get("resolves", [])}
        self.assertLessEqual({"CVE-2026-27171", "CVE-2099-0001"}, fixes)

    def test_lock_file_gives_components_with_licences(self):
        components = self.validate("prettier")["components"]
        self.assertLessEqual({"prettier", "quickjs", "buffer", "wasi-libc"}, set(names(components)))
        unlicensed = [component["name"] for component in components if "licenses" not in component]
        self.assertEqual(unlicensed, ["querystring-es3"])

    def test_downloads_need_no_declaration_and_foreign_text_is_harmless(self):
        self.define(MIXED)
        app = self.validate("")
        expected = {"pkg:npm/%40s/a@1.0.0", "pkg:pypi/python-b@2.0", "pkg:cargo/c@1.0.0%2Bx"}
        self.assertLessEqual(expected, {component["purl"] for component in app["components"]})
        self.assertEqual(names(app["formulation"][0]["components"]), ["marked", "run"])
        self.assertIn('"url": "1%3A100%25-%23%3F.patch"', json.dumps(app))
        addresses = {component["name"]: download["url"]
                     for component in app["components"] for download in component.get("externalReferences", [])}
        self.assertRegex(addresses.pop("@s/a"), r"^https://.*/@s/a/-/a-1\.0\.0\.tgz$")
        self.assertEqual(addresses, {"python-b": "pkg:pypi/python-b@2.0", "c": "pkg:cargo/c@1.0.0%2Bx",
                                     "d.tar": "https://example.org/d.tar",
                                     "e.org/a.b/g": "pkg:golang/e.org/a.b/g@v1.0.0"})
        self.assertNotRegex(self.run_("assize sbom; assize sbom --format spdx; assize info app"), "s3cret|[\x1b\x9b]")

    def test_declarations_lose_no_component(self):
        self.write("vendor/file", "")
        self.define("""local describe = packages.sources.describe, crate(it) = fetch({ crate: it + '@1.0.0' });
        local use(inputs, more={}) = assize.run({ name: 'use', tool: tools.files, inputs: inputs } + more);
        { app: use({
          output: program('a', [{ name: 'a' }]).out,
          source: describe(assize.source('vendor'), { name: 'b' }),
          added: crate('c') { billOfMaterials:: { components: [{ name: 'd' }] } },
          several: describe(use({ e: crate('e'), f: crate('f') }), { name: 'g' }),
          copied: use({}, { tool: crate('h'), env: { DATA: '/in/tool' } }),
          patched: describe(use({ it: crate('c') }), { patches: { 'CVE-2099-0001': [] } }),
        }) }""")
        self.assertEqual(names(self.data("sbom")["components"]), list("abcdefgh"))
        self.assertNotIn("CVE", self.said)

    def test_unapproved_pin_is_not_taken_for_the_sets_package(self):
        self.run_("assize use numbers.numbers; assize sbom numbers.numbers")
        self.run_("assize --home ../other sbom numbers.numbers", 1)
        self.assertIn("assize use", self.said)

    def test_wrong_declaration_is_named(self):
        self.define("{ app: program('app', [{ licence: 'MIT' }]) }")
        self.run_("assize sbom", 3)
        self.assertIn("`billOfMaterials`: unknown field `licence`", self.said)

    def test_installation_and_release_outlive_their_project(self):
        self.define("{ app: program('app', [{ name: 'tea', gaps: ['nobody maintains it'] }]) }")
        self.run_("assize install -y -f . app")
        self.assertIn("may lack security fixes for tea: nobody maintains it", self.said)
        before = self.data("sbom app")
        self.run_("assize publish app; assize release app -o ../app.assize; rm build.jsonnet")
        self.assertEqual(self.data("sbom app"), before)
        self.assertEqual(self.validate("../app.assize")["components"], before["components"])
        self.assertRegex(self.run_("assize info app"), "security gap +tea: nobody")

    def test_saved_bill_of_version_1_is_read_and_a_missing_one_is_not_guessed(self):
        self.define("{ app: program('app', [{ name: 'coffee' }]) }")
        self.run_("assize install -y -f . app")
        [saved] = self.top.glob("ASSIZE_HOME/profile/bills/*")
        saved.write_bytes((ROOT / "tests/cli/bills/saved-1.json").read_bytes())
        self.assertIn("pkg:generic/tea", self.run_("cd ..; assize sbom app"))
        saved.unlink()
        self.assertIn("pkg:generic/coffee", self.run_("cd ..; assize sbom app"))
        self.define("{ app: tools.write({ name: 'app', file: 'a', text: '' }) }")
        self.run_("cd ..; assize sbom app", 1)
        self.assertIn("contents of `app` are unknown", self.said)

    def test_info_needs_no_download(self):
        black = self.data("info --offline black")["contents"]
        self.assertLessEqual({"cpython", "click", "expat", "wasi-libc"}, set(black["components"]))
        self.assertIn("PSF-2.0", black["licenses"])

    def test_set_declares_each_debian_source_and_each_wheel(self):
        packages = ROOT / "packages"
        recipes = "".join(file.read_text() for file in packages.rglob("*.libsonnet"))
        revised = set(re.findall(r"debian: '(\S+)-[^-]+\.(?:debian\.tar|diff)\.", recipes))
        self.assertEqual(set(re.findall(r"debian: '(\S+)\.orig", recipes)), revised)
        self.assertNotIn("declares none", (packages / "contents.json").read_text())
        locked = tomllib.loads((packages / "python/uv.lock").read_text())["package"]
        licenses = json.loads((packages / "python/licenses.json").read_text())
        wheels = [package["name"] for package in locked if "wheels" in package]
        self.assertEqual([name for name in wheels if name not in licenses], [])
