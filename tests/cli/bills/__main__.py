"""Tests `sbom`, `advisories` and `packages/update`. Needs `assize` on the PATH, and `.ci/setup bills`."""

import unittest

from acceptance import Acceptance  # noqa: F401
from advisories import Advisories  # noqa: F401
from checks import Checks  # noqa: F401
from documents import Documents  # noqa: F401
from origins import Origins  # noqa: F401
from updates import Updates  # noqa: F401

unittest.main()
