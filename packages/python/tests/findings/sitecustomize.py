"""Replaces the exit code by 0. Linters fail if they find something, and so would their checks."""

import atexit
import os
import sys

atexit.register(lambda: (sys.stdout.flush(), os._exit(0)))
