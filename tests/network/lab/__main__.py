"""Tests real nodes in a private internet.

Needs `assize` on the PATH, iproute2, ethtool, nftables, nginx, procps and curl.

`Guide` takes the downloads for jq from the store of `.ci/prove jq`. `Released` needs the executable of release 0.4.0
in the variable ASSIZE_RELEASED. `.ci/prove release/earlier` builds that executable, and runs those tests.
`ReleasedGroup` needs that of 0.5.0, and is part of `.ci/prove release/upgrade`.
"""

import unittest

from audits import Audits  # noqa: F401
from costs import Costs  # noqa: F401
from groups import Groups  # noqa: F401
from guide import Guide  # noqa: F401
from peers import Peers  # noqa: F401
from released import Released, ReleasedGroup  # noqa: F401

unittest.main()
