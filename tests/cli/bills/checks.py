"""A component counts as checked only if an advisory could have matched. All advisories here are invented."""

import re

from advisories import Scanned, record

COMMIT = "abcdef0123456789abcdef0123456789abcdef01"


def tagged(id, repository, tags):
    ranges = [{"type": "GIT", "repo": f"https://github.com/{repository}", "events": [{"introduced": "0"}]}]
    return record(id, affected=[{"ranges": ranges, "versions": tags}])


RECORDS = [
    *(record(ecosystem, ecosystem, name, end={"fixed": "2.0.0"}) for ecosystem, name in
      [("npm", "tea"), ("crates.io", "green-tea"), ("PyPI", "tea"), ("Go", "example.org/Tea"), ("Debian:13", "tea")]),
    record("stdlib", "Go", "stdlib", end={"fixed": "1.24.5"}),
    tagged("GIT", "green/tea2", ["tea2-1.7.0", "tea2-1.7.1"]),
    tagged("commits", "green/untagged", []),
]


class Checks(Scanned):
    def outcomes(self, purls, options, code):
        """Returns the advisories or the reason for each package URL."""
        fields = [f"p{n:02}: program('p{n:02}', [{{ purl: '{purl}' }}])" for n, purl in enumerate(purls)]
        self.define("{" + ",".join(fields) + "}")
        packages = self.data(f"advisories -f . {options}", code)["packages"]
        for package in packages:
            self.assertEqual(package["checked"] + len(package["unchecked"]), 1)
        return {purl: " ".join([entry["id"] for entry in package["advisories"]] +
                               [entry["reason"] for entry in package["unchecked"]])
                for purl, package in zip(purls, packages, strict=True)}

    def test_each_spelling_is_matched_or_listed(self):
        expected = {
            "PKG://NPM/Tea@v1.0.0": "npm",
            "pkg:npm/tea@2.0.0": "",
            "pkg:npm/tea": "noVersion",
            "pkg:npm/other@latest": "invalidVersion",
            "pkg:npm/scope/tea@1.0.0": "invalidName",
            "pkg:cargo/Green_Tea@1.0.0": "crates.io",
            "pkg:cargo/green-tea@1.0.0?vcs_url=git%2Bhttps://example.org/tea": "otherOrigin",
            "pkg:pypi/tea@1.0?Repository_URL=https://example.org": "otherOrigin",
            "pkg:golang/example.org/tea@v1.0.0#leaf": "Go",
            "pkg:golang/stdlib@go1.24.4": "stdlib",
            "pkg:golang/example.org/other@abcdef1": "invalidVersion",
            "pkg:gem/tea@1.0.0": "noEcosystem",
            "pkg:deb/ubuntu/tea@1-1": "noEcosystem",
            "pkg:deb/debian/libtea1@3-1?arch=amd64&distro=debian-13.1&upstream=tea%401-1": "Debian:13",
            "pkg:deb/debian/libtea1@1-1?arch=amd64&distro=trixie": "binaryPackage",
            "pkg:deb/debian/tea@1-1?arch=amd64&distro=trixie&epoch=1": "",
            "pkg:deb/debian/other@1-1+deb13u1?arch=source": "",
            "pkg:deb/debian/tea@3-1?arch=source": "unknownRelease",
            "pkg:deb/debian/tea@1-1?arch=source&distro=sid": "Debian:13 unknownRelease",
            "pkg:deb/debian/tea@1-1?arch=source&distro=debian-12": "noData",
            "pkg:github/Green/Tea2@1.7.1": "GIT",
            "pkg:github/green/tea2@v1.7.2": "",
            "pkg:github/green/tea2@tea2-1.7.1-rc1": "",
            "pkg:github/green/tea2@release-1.8": "unlikeTags",
            "pkg:github/green/untagged@v1.0": "unlikeTags",
            f"pkg:github/green/tea2@{COMMIT}": "commit",
            **{f"pkg:github/green/tea2@{ref}": "noTag"
               for ref in ["main", "1.7.x", "1.7-stable", "1a2b3c4", "v1.7.1-5-g1a2b3c4"]},
        }
        self.report(RECORDS, code=30)
        self.assertEqual(self.outcomes(expected, "--data osv.zip", 30), expected)

    def test_service_is_asked_for_commits_and_in_each_spelling(self):
        asked = []

        def answer(body):
            asked.extend(query.get("commit") or query["package"]["name"] for query in body["queries"])
            return {"results": [{} for _ in body["queries"]]}

        self.server.files["/v1/querybatch"] = answer
        expected = {f"pkg:github/Green/tea@{COMMIT}": "", "pkg:github/Green/Tea@v1.0": "", "pkg:cargo/a_b@1.0.0": "",
                    "pkg:cargo/secret@1.0.0?repository_url=https://example.org": "otherOrigin"}
        self.assertEqual(self.outcomes(expected, "", 0), expected)
        repositories = ["https://github.com/Green/Tea", "https://github.com/green/tea"]
        self.assertCountEqual(asked, [COMMIT, *repositories, "a_b", "a-b"])

    def test_strict_check_fails_until_the_rest_is_accepted(self):
        self.declare("pkg:npm/tea@2.0.0", "pkg:generic/own@1?a=b", "pkg:npm/tea")
        self.report(RECORDS)
        said = self.run_("assize advisories app --data osv.zip")
        self.assertIn("no open advisories for 1 component, and 2 not checked", said)
        self.assertIn("not checked (no version): pkg:npm/tea", said)
        self.assertNotIn("no open", self.run_("assize advisories app --data osv.zip --strict", 1))
        [advice] = re.findall("`(--ignore .*)`", self.said)
        self.report(RECORDS, f"--strict {advice}")
        self.report(RECORDS, "--strict --ignore pkg:generic/own@2,pkg:npm/tea", 1)
        self.report([], f"--strict {advice}", 1)

    def test_package_without_components_is_not_checked(self):
        self.declare()
        [unchecked] = self.report(RECORDS, "--strict", 1)["unchecked"]
        self.assertEqual(unchecked["reason"], "noComponents")

    def test_file_from_debians_pool_has_no_known_release(self):
        self.define("""{ app: assize.run({
          name: 'app', tool: tools.files, inputs: { src: fetch({ debian: 'tea/tea_3.0.orig.tar.gz' }) } }) }""")
        self.assertEqual([entry["reason"] for entry in self.report(RECORDS)["unchecked"]], ["unknownRelease"])
