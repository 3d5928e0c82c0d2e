"""Vendored packages, and crates from Git or from another registry. Needs Git and Cargo, but compiles nothing."""

import hashlib
import io
import json
import tarfile

from documents import Validated

CARGO = "{ app: packages.rust.program({ name: 'app', src: assize.source('app') }) }"


def manifest(name, more=""):
    return f'[package]\nname = "{name}"\nversion = "1.0.0"\nedition = "2021"\n{more}'


def crate(name):
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w:gz") as out:
        for path, text in {"Cargo.toml": manifest(name), "src/lib.rs": ""}.items():
            entry = tarfile.TarInfo(f"{name}-1.0.0/{path}")
            entry.size = len(text)
            out.addfile(entry, io.BytesIO(text.encode()))
    return file.getvalue()


class Origins(Validated):
    def depend(self, dependency):
        self.env["CARGO_HOME"] = str(self.top / "cargo")
        self.write("app/Cargo.toml", manifest("app", f"[dependencies]\n{dependency}"))
        self.write("app/src/main.rs", "fn main() {}")
        self.run_("cd app; cargo generate-lockfile")
        self.define(CARGO)

    def component(self, name):
        [found] = [entry for entry in self.validate("app")["components"] if entry["name"] == name]
        return found

    def test_vendored_packages_are_components(self):
        for path, content in {
            "node_modules/a/package.json": {"name": "a", "version": "1.0.0"},
            "node_modules/a/lib/package.json": {"type": "module"},
            "node_modules/a/node_modules/@s/b/package.json": {"name": "@s/b", "version": "2.0.0"},
            "node_modules/own/package.json": {"name": "own", "version": "1.0.0", "private": True},
            "node_modules/broken/package.json": "{",
            "excluded/node_modules/c/package.json": {"name": "c", "version": "1.0.0"},
            "lib/Green_Tea-1.0.dist-info/METADATA": "Name: Green_Tea\r\nVersion: 1.0\r\n\r\nName: other",
            "lib/_vendor/vendor.txt": "# pinned\nsix[a]==1.16.0 ; python_version > '3'\n  idna\n",
            "vendor/modules.txt": "# e.org/a v1.0.0\n## explicit\ne.org/a\n# e.org/unused v1.0.0\n"
                                  "# e.org/b v1.0.0 => e.org/fork v1.1.0\ne.org/b/leaf\n"
                                  "# e.org/c v1.0.0 => ./c\ne.org/c\n# e.org/c => ./c\n",
        }.items():
            self.write(f"src/{path}", content if isinstance(content, str) else json.dumps(content))
        self.write("kit/node_modules/tool/package.json", json.dumps({"name": "tool", "version": "1.0.0"}))
        self.define("""{ app: assize.run({ name: 'app', tool: tools.files, inputs: {
          src: assize.source('src', exclude=['excluded']), kit: assize.asTool(assize.source('kit')) } }) }""")
        bill = self.validate("app")
        self.assertCountEqual([entry["purl"] for entry in bill["components"]], [
            "pkg:npm/a@1.0.0", "pkg:npm/%40s/b@2.0.0", "pkg:generic/own@1.0.0",
            "pkg:generic/node_modules/broken/package.json",
            "pkg:pypi/green-tea@1.0", "pkg:pypi/six@1.16.0", "pkg:pypi/idna",
            "pkg:golang/e.org/a@v1.0.0", "pkg:golang/e.org/fork@v1.1.0", "pkg:generic/e.org/c",
        ])
        self.assertEqual([entry["name"] for entry in bill["formulation"][0]["components"]], ["tool"])

    def test_crate_from_git_has_its_repository_and_commit(self):
        self.write("../tea/Cargo.toml", manifest("tea"))
        self.write("../tea/src/lib.rs", "")
        commit = self.run_("cd ../tea; git init -q; git add .;"
                           "git -c user.name=a -c user.email=a@example.org commit -qm a;"
                           "git tag v1; git rev-parse HEAD").strip()
        self.depend(f'tea = {{ git = "file://{self.top}/tea", tag = "v1" }}')
        address = f"git+file://{self.top}/tea@{commit}"
        self.assertEqual(self.component("tea")["externalReferences"], [{"type": "vcs", "url": address}])
        self.assertIn(f"from {address}", (self.top / "a.spdx.json").read_text())

    def test_repository_is_the_download_and_its_login_is_left_out(self):
        self.define("""{ app: program('app', [
          { purl: 'pkg:cargo/tea@1.0.0?vcs_url=git%2Bhttps://me:s3cret@example.org/tea%40abc' }]) }""")
        self.assertEqual(self.component("tea")["supplier"]["name"], "example.org")
        text = (self.top / "a.spdx.json").read_text()
        self.assertIn('"downloadLocation": "git+https://example.org/tea@abc"', text)
        self.assertNotIn("s3cret", text + (self.top / "a.cdx.json").read_text())

    def test_default_registry_is_not_asked_for_a_private_crate(self):
        archive = crate("ledger")
        entry = {"name": "ledger", "vers": "1.0.0", "deps": [], "features": {},
                 "cksum": hashlib.sha256(archive).hexdigest()}
        self.server.files |= {f"/{name}/config.json": {"dl": f"{self.url}/{name}"} for name in ["public", "firm"]}
        self.server.files |= {"/firm/le/dg/ledger": entry, "/firm/ledger/1.0.0/download": archive}
        self.write("../cargo/config.toml", f"""source.crates-io.replace-with = "public"
            registries.public.index = "sparse+{self.url}/public/"
            registries.firm.index = "sparse+{self.url}/firm/" """)
        settings = {"fetch": {"mirrors": {"crate": self.url + "/mirror/{file}"}}}
        self.write("../XDG_CONFIG_HOME/assize/config.jsonnet", json.dumps(settings))
        self.depend('ledger = { version = "1", registry = "firm" }')
        self.server.asked.clear()
        self.run_("assize sbom app", 1)
        self.assertRegex(self.said, f"registry `sparse.{self.url}/firm/`.*`cargo fetch`")
        self.assertEqual(self.server.asked, [])
        self.run_("cd app; cargo fetch")
        ledger = self.component("ledger")
        self.assertRegex(ledger["purl"], r"^pkg:cargo/ledger@1\.0\.0\?repository_url=.*firm")
        self.assertEqual([download["url"] for download in ledger["externalReferences"]], [ledger["purl"]])
        self.assertEqual([path for path in self.server.asked if not path.startswith("/firm/")], [])
