"""Tests `sbom`, `advisories` and `packages/update`. Needs `assize` on the PATH, and `.ci/setup bills`."""

import unittest

from advisories import Advisories  # noqa: F401
from documents import Documents  # noqa: F401
from updates import Updates  # noqa: F401

unittest.main()
