"""All advisories here are invented."""

import datetime
import io
import itertools
import json
import zipfile

from project import Project

# For each ecosystem: the package URL, the name in OSV, and some versions in their order.
ECOSYSTEMS = {
    "crates.io": ("pkg:cargo/tea@%s", "tea", "0.9.0 1.0.0-rc.2 1.0.0-rc.10 1.0.0 1.10.0"),
    "npm": ("pkg:npm/@s/tea@%s", "@s/tea", "1.0.0-1 1.0.0-a 1.0.0 1.2.0 1.10.0"),
    "PyPI": ("pkg:pypi/Green_Tea@%s", "green-tea", "1.0.dev1 1.0a1 1.0 1.0.post1 1!0.1"),
    "Go": ("pkg:golang/example.org/tea@v%s", "example.org/tea", "0.0.0-20200101000000-abcdef123456 0.9.0 0.10.0"),
    "Debian:13": ("pkg:deb/debian/tea@%s?distro=debian-13", "tea", "1.0-1~deb13u1 1.0-1 1.0-1+deb13u2 1.0+ds-1 1:0-1"),
}


def record(id, ecosystem="npm", name="tea", days=0, entry=None, end=None, start="0", **more):
    modified = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=days)
    ranges = [{"type": "ECOSYSTEM", "events": [{"introduced": start}, *([end] if end else [])]}]
    affected = {"package": {"ecosystem": ecosystem, "name": name}, "ranges": ranges} | (entry or {})
    return {"id": id, "modified": f"{modified:%FT%TZ}", "summary": "a fault\x1b[2J", "affected": [affected]} | more


def archive(records):
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as out:
        for entry in records:
            out.writestr(entry["id"] + ".json", json.dumps(entry))
    return file.getvalue()


class Scanned(Project):
    """A project whose requests to OSV go to its own server."""

    def setUp(self):
        super().setUp()
        public = ["https://api.osv.dev/", "https://storage.googleapis.com/osv-vulnerabilities/"]
        settings = {"fetch": {"retryDelay": 0, "mirrors": {"url": dict.fromkeys(public, self.url + "/")}}}
        self.write("../XDG_CONFIG_HOME/assize/config.jsonnet", json.dumps(settings))
        self.declare("pkg:npm/tea@1.0.0")

    def declare(self, *purls, **more):
        self.define(f"{{ app: program('app', {json.dumps([{'purl': purl} | more for purl in purls])}) }}")

    def found(self, arguments="app --data osv.zip", code=30):
        return self.data(f"advisories {arguments}", code)["packages"][0]["advisories"]

    def ids(self, *arguments):
        return [finding["id"] for finding in self.found(*arguments)]

    def report(self, records, options="", code=0):
        """Returns the result for `app` with a copy that has these records."""
        self.write("osv.zip", archive(records))
        return self.data(f"advisories app --data osv.zip {options}", code)["packages"][0]


class Advisories(Scanned):
    def test_answers_equal_those_of_osv_scanner(self):
        numbers = itertools.count()
        for ecosystem, (purl, name, versions) in ECOSYSTEMS.items():
            records = [record(f"T-{next(numbers)}", ecosystem, name, start=start, end={kind: end})
                       for start, end in itertools.combinations(["0", *versions.split()], 2)
                       for kind in ["fixed", "last_affected"]]
            first = versions.split()[0]
            records += [record("GONE-1", ecosystem, name, withdrawn="2020-01-01T00:00:00Z"),
                        record("OTHER-1", ecosystem, "other"),
                        record("LISTED-1", ecosystem, name, entry={"ranges": [], "versions": [first, f"v{first}"]})]
            self.write(f"../db/osv-scanner/{ecosystem.split(':')[0]}/all.zip", archive(records))
            self.declare(*(purl % version for version in versions.split()))
            theirs = json.loads(self.run_("assize sbom >../a.cdx.json; OSV_SCANNER_LOCAL_DB_CACHE_DIRECTORY=../db "
                                          "osv-scanner scan source --offline --format json -L ../a.cdx.json", 1))
            expected = {(scanned["package"]["version"].lstrip("v"), fault["id"])
                        for scanned in theirs["results"][0]["packages"] for fault in scanned["vulnerabilities"]}
            findings = self.found("app --data ../db")
            self.assertEqual({(finding["version"].lstrip("v"), finding["id"]) for finding in findings}, expected)
        self.assertEqual(self.server.asked, [])

    def test_fixed_faults_are_left_out(self):
        patches = {"CVE-2099-0001.patch": [], "debian/patches/a": ["CVE-2099-0002", "CVE-2099-0003"]}
        self.declare("pkg:deb/debian/tea@1-1", patches=patches)
        self.write("osv.zip", archive([
            record("OWN", "Debian:13", upstream=["CVE-2099-0001"], end={"fixed": "1-2"}),
            record("SERIES", "Debian:13", aliases=["CVE-2099-0002"]),
            record("INCOMPLETE", "Debian:13", upstream=["CVE-2099-0003"], end={"fixed": "1-2"}),
            record("BULLETIN", "Debian:13", upstream=["CVE-2099-0001", "CVE-2099-0009"]),
            record("MINOR", "Debian:13", entry={"ecosystem_specific": {"urgency": "unimportant"}}),
            record("OLDER", "Debian:12"),
        ]))
        self.assertEqual(self.ids(), ["BULLETIN", "INCOMPLETE"])
        self.assertEqual(self.ids("app --data osv.zip --all --ignore cve-2099-0003,BULLETIN"), ["MINOR"])

    def test_patch_closes_only_its_own_cve(self):
        one, two = "CVE-2099-0001", "CVE-2099-0002"
        several = [record("RUSTSEC-2099-1", aliases=[one, two]), record("GHSA-b", aliases=[two])]
        # OSV's exports give each record the aliases of its aliases.
        linked = [record("GHSA-a", aliases=[one, two]), record("GHSA-b", aliases=[one, two])]
        for records, fixes, left in [
            (several, [one], {"RUSTSEC-2099-1", "GHSA-b", two}),
            (several, [two], {"RUSTSEC-2099-1", one}),
            (several, ["GHSA-b"], {"RUSTSEC-2099-1", one}),
            (several, [one, "GHSA-b"], set()),
            (several, ["RUSTSEC-2099-1"], set()),
            (linked, ["GHSA-a"], {"GHSA-b", one, two}),
            ([record(one, aliases=[two])], [one], {two}),
            ([record("RUSTSEC-2099-1", aliases=["GHSA-a", "GHSA-b"])], ["GHSA-a"], {"RUSTSEC-2099-1", "GHSA-b"}),
        ]:
            for patches, options in [({"fix": fixes}, ""), ({}, "--ignore " + ",".join(fixes))]:
                with self.subTest(fixes=fixes, options=options):
                    self.declare("pkg:npm/tea@1.0.0", patches=patches)
                    found = self.report(records, options, 30 if left else 0)["advisories"]
                    self.assertEqual({name for entry in found for name in [entry["id"], *entry["aliases"]]}, left)

    def test_debians_two_names_of_a_fault_are_one(self):
        records = [record("DEBIAN-CVE-2099-0001", "Debian:13", upstream=["CVE-2099-0001"]),
                   record("DSA-1-1", "Debian:13", upstream=["CVE-2099-0001", "DEBIAN-CVE-2099-0001"])]
        purl = "pkg:deb/debian/tea@1-1?arch=source&distro=debian-13"
        self.declare(purl)
        self.assertEqual(len(self.report(records, code=30)["advisories"]), 1)
        self.declare(purl, patches={"CVE-2099-0001.patch": []})
        self.assertEqual(self.report(records)["patched"], ["DEBIAN-CVE-2099-0001"])

    def test_advice_names_the_version_that_ends_all_faults(self):
        events = [{"introduced": "0"}, {"fixed": "1.2.0"}, {"introduced": "1.5.0"}, {"fixed": "1.6.0"}]
        records = [record("A", end={"fixed": "1.0.1"}), record("B", end={"fixed": "1.5.2"}, aliases=["A"]),
                   record("C", entry={"ranges": [{"type": "SEMVER", "events": events}]})]

        def fixes(more):
            findings = self.report(records + more, code=30)["advisories"]
            return [(found["fixedIn"], found["allFixedIn"]) for found in findings]

        self.assertEqual(fixes([]), [("1.5.2", "1.6.0"), ("1.2.0", "1.6.0")])
        self.assertIn("all 2 advisories in tea 1.0.0 are fixed in tea 1.6.0",
                      self.run_("assize advisories app --data osv.zip", 30))
        self.assertEqual(fixes([record("D", aliases=["A"])]), [(None, None), ("1.2.0", None)])

    def test_unmaintained_crate_is_no_vulnerability(self):
        def notice(id, kind):
            return record(id, "crates.io", entry={"database_specific": {"informational": kind}})

        self.declare("pkg:cargo/tea@1.0.0")
        old = notice("OLD", "unmaintained")
        self.assertEqual([entry["id"] for entry in self.report([old])["unmaintained"]], ["OLD"])
        self.assertIn("unmaintained: tea 1.0.0 (OLD)", self.run_("assize advisories app --data osv.zip --strict"))
        self.report([old], "--all", 30)
        self.report([notice("BAD", "unsound")], code=30)
        self.report([old, record("REAL", "crates.io", aliases=["OLD"])], code=30)

    def test_records_by_hand_are_not_skipped(self):
        text = json.dumps(record("A", end={"fixed": "2.0.0"}))
        for old, new in [('"introduced"', '"Introduced"'), ('"affected"', '"AFFECTED"'), ('"npm"', '"NPM"'),
                         ('"tea"', '"Tea"'), ('"introduced"', '"since"'), ('"ranges"', '"range"')]:
            self.write("own/a.json", text.replace(old, new))
            self.assertEqual(self.ids("app --data own"), ["A"], new)
        self.write("own/a.json", text.replace('"fixed": "2', '"Fixed": "1'))
        self.write("own/b.json", text.replace('"affected"', '"afected"'))
        self.run_("assize advisories app --data own")
        self.assertRegex(self.said, "skipping 1 record .*b.json")

    def test_unwritable_copy_is_named(self):
        self.server.files["/npm/all.zip"] = archive([record(f"A-{n}") for n in range(5000)])
        self.run_("assize advisories app --data copy --download --json >/dev/null", 30)
        self.run_("trap '' XFSZ; ulimit -f 1000; assize advisories app --data copy --download", 1)
        self.assertRegex(self.said, "(?s)cannot save OSV's data in `copy/npm`.*make room")
        self.assertEqual([file.name for file in (self.work / "copy/npm").iterdir()], ["all.zip"])

    def test_unpatched_copy_keeps_its_advisory(self):
        self.define("""{ app: program('app', [
          { purl: 'pkg:npm/tea@1.0.0', patches: { a: ['A'] } }, { purl: 'pkg:npm/tea@1.0.0' }]) }""")
        self.write("osv.zip", archive([record("A"), record("B", aliases=["A"])]))
        self.assertEqual(self.ids(), ["A"])

    def test_bundled_code_is_found_by_its_tag(self):
        ranges = [{"type": "GIT", "repo": "https://github.com/kkos/oniguruma.git", "events": [{"introduced": "0"}]}]
        [version] = self.data("info jq")["contents"]["components"]["oniguruma"]
        self.write("osv.zip", archive(record(id, affected=[{"ranges": ranges, "versions": [tag]}])
                                      for id, tag in [("A", f"v{version}"), ("B", "v1")]))
        self.assertEqual(self.ids("jq --data osv.zip"), ["A"])

    def test_upgrade_is_said_to_help_only_if_it_does(self):
        self.write("osv.zip", archive([record("A", end={"fixed": "2.0.0"}), record("B", end={"fixed": "3.0.0"})]))
        self.run_("assize install -y -f . app")
        self.assertEqual([finding["upgradeHelps"] for finding in self.found("--data osv.zip")], [False, False])
        self.declare("pkg:npm/tea@2.0.0")
        self.assertEqual([finding["upgradeHelps"] for finding in self.found("--data osv.zip")], [True, False])
        self.assertIn("fixed in tea 2.0.0; `assize upgrade` helps", self.run_("assize advisories --data osv.zip", 30))
        self.assertNotIn("\x1b", self.said)
        self.run_("assize upgrade")
        self.assertEqual(self.ids("--data osv.zip"), ["B"])

    def test_missing_old_or_damaged_data_is_no_success(self):
        fine = record("A", name="other")
        both = fine | {"affected": fine["affected"] + record("A", "PyPI")["affected"]}
        for content, reason in [
            (archive([]), "no data for npm"),
            (archive([both]), "no data for npm"),
            (archive([record("A", name="other", days=9), record("B", name="other", days=-99)]), "more than 7 days"),
            (archive([fine])[:-30], "osv.zip"),
            (archive([fine, {"id": "B"}]), "B.json"),
        ]:
            self.write("osv.zip", content)
            self.assertNotIn("no open", self.run_("assize advisories app --data osv.zip", 1))
            self.assertIn(reason, self.said)
        self.run_("assize advisories app --data absent", 1)
        self.run_("assize advisories", 4)
        self.write("saved/a.json", json.dumps(record("A", name="other", days=9)).encode("utf-16"))
        self.assertIn("no open advisories", self.run_("assize advisories app --data saved --max-age 10"))

    def test_failed_download_keeps_the_copy(self):
        self.server.files["/npm/all.zip"] = archive([record("A")])
        self.assertEqual(self.ids("app --data copy --download"), ["A"])
        self.server.files["/npm/all.zip"] = b"<html>log in first"
        self.run_("assize advisories app --data copy --download", 1)
        self.assertEqual(self.ids("app --data copy --offline"), ["A"])
        self.assertEqual(self.server.asked, ["/npm/all.zip"] * 2)

    def test_service_is_asked_in_batches_and_pages(self):
        self.declare("pkg:generic/private@1", "pkg:npm/tea@1.0.0", *(f"pkg:npm/a{n}@1.0.0" for n in range(1200)))
        pages = {None: {"vulns": [{"id": "A"}], "next_page_token": "1"}, "1": {"next_page_token": "2"},
                 "2": {"vulns": [{"id": "B"}]}}
        sizes = []

        def answer(body):
            sizes.append(len(body["queries"]))
            results = [pages[query.get("page_token")] if query["package"]["name"] == "tea" else {}
                       for query in body["queries"]]
            return 503 if len(sizes) == 1 else {"results": results}

        self.server.files |= {"/v1/querybatch": answer, "/v1/vulns/A": record("A"), "/v1/vulns/B": record("B")}
        self.assertEqual(self.ids("app"), ["A", "B"])
        self.assertEqual(sizes, [1000, 1000, 201, 1, 1])

    def test_faulty_service_is_no_success(self):
        endless, lost = {"results": [{"next_page_token": "a"}]}, {"results": [{"vulns": [{"id": "A"}]}]}
        for answer in [500, b"<html>", {}, {"results": []}, endless, lost]:
            self.server.files["/v1/querybatch"] = lambda _, reply=answer: reply
            self.assertEqual(self.run_("assize advisories app", 1), "")
            self.assertIn("names and versions", self.said)
