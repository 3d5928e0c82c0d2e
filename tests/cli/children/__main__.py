"""Tests the children and the terminal of installed programs. Needs `assize` on the PATH, and tmux.

The programs come from the stores of `.ci/prove`.
"""

import unittest

from commands import Commands, Interpreters, Rust  # noqa: F401
from everyday import Everyday  # noqa: F401
from questions import Questions  # noqa: F401
from terminal import Terminal  # noqa: F401
from unit import Unit  # noqa: F401
from withheld import Withheld  # noqa: F401

unittest.main()
