"""The preloaded library and the tracer must show a process and its children the same date."""

import subprocess
import tempfile
import time
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
DAY = 24 * 3600


class Calendars(unittest.TestCase):
    def test_both_add_the_offset_to_the_date(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        library = subprocess.check_output([HERE / "library", directory], text=True).strip()
        tracer = Path(directory, "tracer")
        subprocess.run(["cc", HERE / "tracer.c", "-o", tracer], check=True)

        for offset in [-400 * DAY, 0, 4 * DAY]:
            for prefix in [["env", f"LD_PRELOAD={library}", f"CALENDAR_OFFSET={offset}"], [tracer, str(offset)]]:
                with self.subTest(prefix=prefix):
                    before = int(time.time())
                    seen = int(subprocess.check_output([*prefix, "sh", "-c", "date +%s | cat"]))
                    self.assertIn(seen - offset, range(before, int(time.time()) + 1))


unittest.main()
