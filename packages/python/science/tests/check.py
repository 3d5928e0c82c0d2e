"""Compares a result of each large package with the known answer."""

import io

import interpreter  # The test of the package `python`.
import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
from lxml import etree
from PIL import Image
from scipy import integrate
from sklearn.linear_model import LinearRegression

assert np.allclose(np.linalg.solve([[3, 1], [1, 2]], [9, 8]), [2, 3])
assert np.isclose(integrate.quad(lambda x: np.exp(-x * x), -np.inf, np.inf)[0], np.sqrt(np.pi))
table = pd.read_csv(io.StringIO("key,value\na,1\nb,2\na,3\n"))
assert table.groupby("key").value.sum().to_dict() == {"a": 4, "b": 2}
assert np.isclose(LinearRegression().fit([[0], [1], [2]], [1, 3, 5]).coef_[0], 2)
assert etree.fromstring("<a><b n='1'/><b n='2'/></a>").xpath("sum(//@n)") == 3

figure, axes = plt.subplots(figsize=(2, 2))
axes.bar(["bar"], [1], color="#ff0000")
picture = io.BytesIO()
figure.savefig(picture, dpi=50)
assert Image.open(picture).getpixel((50, 50)) == (255, 0, 0, 255)
