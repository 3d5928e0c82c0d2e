"""The common base of the lab's tests."""

import unittest

from network import Lab


class LabCase(unittest.TestCase):
    def setUp(self):
        self.lab = self.enterContext(Lab())

    def _callTestMethod(self, method):
        try:
            method()
        except AssertionError as error:
            error.add_note(self.lab.logs())
            raise
