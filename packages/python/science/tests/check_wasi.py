"""Imports every extension module, uses the code that the recipes change, and tests the documented limits."""

import copy
import importlib.util
import io
import multiprocessing
import pickle
import sys
import unittest

import numpy as np
import pandas as pd
import scipy.fft
import scipy.io
import scipy.linalg._matfuncs_sqrtm  # It and its extension module import each other.
import statsmodels.api as sm
from scipy import linalg, optimize, sparse, spatial, stats
from sklearn.cluster import KMeans
from sklearn.model_selection import cross_val_score
from sklearn.svm import SVC

for name in sys.builtin_module_names:
    if "." in name:
        importlib.import_module(name)

numbers = np.arange(100_000.0)
with open("/tmp/two.npy", "w+b") as file:
    np.save(file, numbers)
    np.save(file, numbers[:3])
    file.seek(0)
    assert np.array_equal(np.load(file), numbers) and np.load(file).tolist() == [0, 1, 2]
with open("/tmp/two.npy", "rb") as file:
    assert np.fromfile(file, count=1, offset=1 << 32).size == 0
assert multiprocessing.Lock().acquire()
assert copy.copy(np.float32(2)) == 2
assert np.linalg.det([[1, 2], [3, 4]]).round() == -2

matrix = np.array([[2.0, 1], [1, 2]])
assert np.allclose(np.sort(np.diag(linalg.schur(matrix)[0])), [1, 3])
assert np.allclose(linalg.inv(matrix) @ matrix, np.eye(2))
assert np.allclose(sparse.linalg.splu(sparse.csc_array(matrix)).solve(np.array([3.0, 3])), 1)
assert optimize.linprog([-1, -1], A_ub=matrix, b_ub=[3, 3]).fun == -2
assert np.isclose(stats.studentized_range.cdf(3.877, 3, 10), 0.95, atol=1e-3)
with scipy.fft.set_backend("scipy"):
    assert np.allclose(scipy.fft.fft([1, 1]), [2, 0])
scipy.io.mmwrite("/tmp/matrix.mtx", matrix)
assert np.array_equal(scipy.io.mmread("/tmp/matrix.mtx"), matrix)
with scipy.io.netcdf_file("/tmp/data.nc", "w") as file:
    file.title = "tides"
assert scipy.io.netcdf_file("/tmp/data.nc").title == b"tides"

table = pd.DataFrame({"time": pd.date_range("2026-07-01", periods=2, tz="Europe/Oslo"), "level": [1.5, 2]})
assert pickle.loads(pickle.dumps(table)).time[0].utcoffset().seconds == 7200
table[["level"]].to_excel(sheet := io.BytesIO())
assert pd.read_excel(sheet).level.sum() == 3.5

points, labels = [[0], [1], [2], [10], [11], [12]], [0, 0, 0, 1, 1, 1]
assert sorted(KMeans(2, random_state=0).fit(points).cluster_centers_.ravel()) == [1, 11]
assert cross_val_score(SVC(), points, labels, cv=3, n_jobs=2).min() == 1
assert np.isclose(sm.tsa.SARIMAX([1.0, 2, 4, 8], order=(1, 0, 0)).filter([0.5, 1]).forecast()[0], 4)

raises = unittest.TestCase().assertRaises
assert np.array([1]).dtype == np.int32
with np.errstate(all="raise"):
    assert np.isinf(np.array([1e308]) * 10)
raises(OSError, np.load, "/tmp/two.npy", mmap_mode="r")
raises(RuntimeError, spatial.KDTree(points).query, points, workers=2)
assert not importlib.util.find_spec("ctypes") and not importlib.util.find_spec("scipy.odr")
