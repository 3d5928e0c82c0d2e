"""Sets the search path as `python` does. The module ignores `PYTHONPATH`, `site` and the script's directory."""

import os
import sys

import _reactor

arguments = sys.argv[1:]
sys.path[:0] = filter(None, os.environ.get("PYTHONPATH", "").split(":"))
sys.path.append("/usr/local/lib/python%d.%d/site-packages" % sys.version_info[:2])
import sitecustomize

script = next((it for it in arguments if it in ("-c", "-m") or not it.startswith("-")), "")
sys.path.insert(0, os.path.dirname(script) and os.path.abspath(os.path.dirname(script)))
sys.exit(_reactor.run([sys.orig_argv[0], *arguments], dict(os.environ)))
