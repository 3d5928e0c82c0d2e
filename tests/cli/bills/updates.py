import gzip
import hashlib
import io
import json
import lzma
import shutil
import tarfile

from project import ROOT, Project

SET = """
local assize = import 'assize.libsonnet', packages = import '@packages', tools = packages.tools;
{
  sources:: (import 'sources/sources.libsonnet')(assize, $), hiddenPackages:: [], optionalPackages:: [],
  bison:: {}, flex:: {},
  tools:: tools, unix:: packages.unix, stage0:: packages.stage0,
  catalogue:: tools.write({ name: 'catalogue', file: 'catalogue.md', text: '' }),
  other: tools.write({ name: 'other', file: 'a', text: '' }),
  tea: assize.package { name:: 'tea', archive:: import 'tea.libsonnet', build:: $.sources.unpack(self) },
}"""
NO_HASH = "sha256:" + "0" * 64


def tar(files):
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w:xz") as out:
        for name, text in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(text)
            out.addfile(entry, io.BytesIO(text.encode()))
    return file.getvalue()


def change(old, new):
    return f"--- a/text\n+++ b/text\n@@ -1 +1 @@\n-{old}\n+{new}\n"


class Updates(Project):
    def setUp(self):
        super().setUp()
        security = {"https://deb.debian.org/debian-security/": f"{self.url}/security/"}
        self.settings = json.dumps({"fetch": {"mirrors": {"debian": f"{self.url}/main/", "url": security}}})
        self.write("../XDG_CONFIG_HOME/assize/config.jsonnet", self.settings)
        # apt must name no real mirror.
        self.write("../apt/config", f'Dir::Etc "{self.top}/apt";\n')
        self.env["APT_CONFIG"] = str(self.top / "apt/config")
        self.server.files["/main/dists/stable/main/source/Sources.gz"] = gzip.compress(b"")
        self.release = self.publish("tea_1.0.orig.tar.xz", tar({"tea/text": "0\n"}))

    def publish(self, name, content):
        digest = hashlib.sha256(content).hexdigest()
        self.server.files[f"/security/pool/updates/main/t/tea/{name}"] = content
        index = f"Package: tea\nChecksums-Sha256:\n {digest} {len(content)} {name}\n"
        self.server.files["/security/dists/stable-security/main/source/Sources.xz"] = lzma.compress(index.encode())
        return {"debian": f"tea/{name}", "hash": f"sha256:{digest}"}

    def revise(self, revision, patches):
        files = {"changelog": f"tea (2:1.0-{revision}) stable\n\n -- a\n", "patches/series": "#off\n"}
        files["patches/series"] += "".join(f"{patch}\t-p1 # a remark\n" for patch in patches)
        files |= {f"patches/{name}": text for name, text in patches.items()}
        return self.publish(f"tea_1.0-{revision}.debian.tar.xz", tar({f"debian/{name}": files[name] for name in files}))

    def use(self, revision):
        package = {"name": "tea", "archive": self.release, "debianRevision": revision}
        self.define(f"{{ tea: packages.sources.unpack({json.dumps(package)}) }}")

    def test_project_gets_the_whole_series_of_a_security_update(self):
        patches = {"a": change(0, 1), "CVE-2099-0001": change(1, "skipped")}
        self.use(self.revise("1", patches) | {"skip": {"it needs threads": ["CVE-2099-0001"]}})
        self.assertEqual(self.run_("assize build tea -o out >&2; cat out/text"), "1\n")
        self.revise("1+deb13u1", patches | {"b": change(1, 2)})
        self.assertEqual(self.run_("assize update >&2; assize build tea -o out >&2; cat out/text"), "2\n")
        self.assertIn("tea@2:1.0-1%2Bdeb13u1", self.run_("assize sbom tea"))
        self.assertIn("`CVE-2099-0001` is left out: it needs threads", self.run_("assize info tea"))

    def test_older_format_is_applied(self):
        diff = "--- a/debian/changelog\n+++ b/debian/changelog\n@@ -0,0 +1 @@\n+tea (1.0-1) stable\n" + change(0, 1)
        self.use(self.publish("tea_1.0-1.diff.gz", gzip.compress(diff.encode())))
        self.assertEqual(self.run_("assize build tea -o out >&2; cat out/text"), "1\n")

    def test_outdated_exception_or_other_version_is_refused(self):
        for revision, reason in [(self.revise("1", {}) | {"skip": {"why": ["gone"]}}, "`skip` names `gone`"),
                                 ({"debian": "tea/tea_2-1.debian.tar.xz", "hash": NO_HASH}, "another version")]:
            self.use(revision)
            self.run_("assize build tea", 3)
            self.assertIn(reason, self.said)

    def test_update_of_a_set_builds_what_has_changed(self):
        for directory in [".ci", "packages/sources"]:
            shutil.copytree(ROOT / directory, self.work / directory)
        shutil.copy(ROOT / "packages/update", self.work / "packages")
        for path, text in {
            "tests/proofs.toml": 'twins = {}\nproofs = {}\nstores.set = {directory="set", packages=[]}',
            "tests/proved.txt": "", "tests/packages/twins/tasks.toml": "", "docs/catalogue.md": "",
            "packages/build.jsonnet": SET, "packages/tea.libsonnet": json.dumps(self.release),
            "packages/costs.json": "{}", "packages/contents.json": "{}", "packages/sources/series.json": "{}",
            "packages/sources/debian.libsonnet": json.dumps({"tea": self.revise("1", {})}),
            "../XDG_CACHE_HOME/assize-tests/set/config.jsonnet": self.settings,
        }.items():
            self.write(path, text)
        self.env["ASSIZE"] = shutil.which("assize")
        self.run_("""mv assize.lock packages; chmod 700 $XDG_CACHE_HOME/assize-tests/set; git init -q
                     git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -m a""")
        self.assertIn("All sources are current", self.run_("packages/update tea"))
        self.revise("2", {"fix": change("other", 1)})
        for _ in range(2):
            self.assertIn("## Failed\n\n* tea\n", self.run_("packages/update tea", 1))
        self.revise("3", {"fix": "Bug: CVE-2099-0001\n" + change(0, 1)})
        summary = self.run_("packages/update tea --summary ../summary >&2; cat ../summary")
        self.assertIn("tea: `1.0-2` → `1.0-3`", summary)
        self.assertIn("tea has gained `fix CVE-2099-0001`", summary)
        self.assertTrue(summary.endswith("## Built and checked\n\n* tea\n"), summary)
