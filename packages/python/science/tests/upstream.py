"""Runs a part of the projects' own tests."""

import sys
import threading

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
# The settings of numpy's tests need extension modules that are not built.
sys.modules["numpy.conftest"] = type(sys)("numpy.conftest")
sys.exit(pytest.main([
    *"-q --capture=sys -p no:cacheprovider -p no:faulthandler -W ignore --tb=line -rfE".split(),
    *["-m", "not slow and not xslow", "-k", "not thread and not concurrent and not parallel"],
    *["--pyargs", *(sys.argv[1:] or SUITES)],
]))
