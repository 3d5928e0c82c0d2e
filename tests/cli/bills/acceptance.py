"""`--ignore` and `--ignore-file`. All advisories here are invented."""

import datetime

from advisories import Scanned, record
from project import ROOT

SAVED = (ROOT / "tests/cli/bills/accepted-1.txt").read_text()
RECORDS = [record("A", aliases=["CVE-2099-0001"]), record("GHSA-2222-2222-2222")]


class Acceptance(Scanned):
    def test_list_is_split_at_commas_and_white_space(self):
        for names in ["'A, GHSA-2222-2222-2222'", r"$'cve-2099-0001\r\nGHSA-2222-2222-2222\r'"]:
            self.assertEqual(self.report(RECORDS, f"--ignore {names}")["ignored"], ["A", "GHSA-2222-2222-2222"])
            self.assertNotIn("matches no", self.said)

    def test_name_that_matches_nothing_gets_a_warning(self):
        self.report(RECORDS, code=30)
        self.run_("assize advisories app --data osv.zip --ignore A,CVE-2099-0007", 30)
        self.assertIn("warning: `CVE-2099-0007` is accepted, but matches no advisory", self.said)
        self.assertEqual(self.data("advisories app --data osv.zip --ignore A,B", 30)["unused"], ["B"])

    def test_file_of_version_1_is_read_as_people_save_it(self):
        self.declare("pkg:npm/tea@1.0.0", "pkg:generic/wasi-libc@1")
        for content in [SAVED, SAVED.replace("\n", "\r\n").encode("utf-16"), SAVED.split("\n", 1)[1],
                        SAVED.replace("  2", ";2").replace("0  The", "0,The").encode("utf-8-sig")]:
            self.write("accepted.txt", content)
            found = self.report(RECORDS, "--ignore-file accepted.txt --strict", 30)
            self.assertEqual([entry["id"] for entry in found["advisories"]], ["GHSA-2222-2222-2222"])
            self.assertEqual(found["accepted"], [
                {"id": "CVE-2099-0001", "until": "2099-06-30", "reason": "The parser for XML is not compiled"},
                {"id": "pkg:generic/wasi-libc", "until": "2099-12-31", "reason": "We follow its releases ourselves"},
            ])
            self.assertIn("`GHSA-2222-2222-2222` was accepted only until 2020-01-31", self.said)
        self.report(RECORDS[:1], "--ignore-file accepted.txt --strict")
        self.assertEqual(self.report(RECORDS[:1], code=30)["accepted"], [])

    def test_entry_applies_on_its_last_day(self):
        # The test must not cross midnight between its clock and that of Assize.
        today = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=5)).date()
        for day, code in [(today, 0), (today - datetime.timedelta(days=2), 30)]:
            self.write("accepted.txt", f"A {day} unused code")
            self.report(RECORDS[:1], "--ignore-file accepted.txt", code)

    def test_package_url_hides_no_advisory(self):
        self.report(RECORDS, "--ignore pkg:npm/tea", 30)

    def test_invalid_file_is_refused(self):
        for content, reason in [
            ("A", "line 1: expected a last day"),
            ("\nA 31.12.2099 unused", "line 2: expected a last day as YYYY-MM-DD after `A`, found `31.12.2099`"),
            ("A 2099-12-31", "`A` has no reason"),
            ("CVE\u20112099\u20110001 2099-12-31 pasted", "neither the name of an advisory"),
            ("assize accepted 2\nA", "needs a newer version of Assize"),
            ("#" * (1 << 20) + "\n", "more than 1048576 bytes"),
        ]:
            self.write("accepted.txt", content)
            self.run_("assize advisories app --ignore-file accepted.txt", 1)
            self.assertIn(reason, self.said)
        self.run_("assize advisories app --ignore-file absent", 1)
        self.assertEqual(self.server.asked, [])
