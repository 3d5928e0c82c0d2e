"""Runs a part of the projects' own tests."""

import os
import shutil
import sys
import threading
import types

import pytest

SUITES = """
    numpy.fft numpy.linalg numpy.polynomial
    scipy.cluster scipy.linalg.tests.test_decomp_update scipy.linalg.tests.test_lapack scipy.sparse.csgraph
    scipy.sparse.linalg._dsolve scipy.spatial.tests.test_qhull
    pandas.tests.libs pandas.tests.tslibs pandas.tests.window.test_rolling
    sklearn.svm.tests.test_svm
    statsmodels.tsa.statespace.tests.test_kalman
    matplotlib.tests.test_path matplotlib.tests.test_triangulation
""".split()

threading.get_native_id = threading.get_ident
# matplotlib links to its expected images, but a link cannot lead to another mount.
os.symlink = shutil.copyfile
# numpy's conftest.py needs this extension module, which is not built.
sys.modules["numpy._core._multiarray_tests"] = types.SimpleNamespace(get_fpu_mode=lambda: None)
sys.exit(pytest.main([
    *"-q --capture=sys -p no:cacheprovider -p no:faulthandler -W ignore --tb=line -rfE".split(),
    *["-m", "not slow and not xslow", "-k", "not (thread or concurrent or parallel or test_no_timezone_data)"],
    *["--pyargs", *(sys.argv[1:] or SUITES)],
]))
