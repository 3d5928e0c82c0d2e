"""Fits a damped oscillation to noisy samples, and draws both."""

import matplotlib.pyplot as plt
import numpy as np
from scipy.optimize import curve_fit


def model(t, amplitude, decay, frequency):
    return amplitude * np.exp(-decay * t) * np.cos(2 * np.pi * frequency * t)


t = np.linspace(0, 4, 200)
samples = model(t, 1, 0.6, 1.5) + np.random.default_rng(7).normal(0, 0.1, t.size)
fit, _ = curve_fit(model, t, samples, p0=[1, 1, 1.4])

figure, axes = plt.subplots(figsize=(6, 3), layout="constrained")
axes.plot(t, samples, ".", markersize=3, label="samples")
axes.plot(t, model(t, *fit), label=r"${:.2f}\,e^{{-{:.2f}t}}\cos(2\pi \cdot {:.2f}\,t)$".format(*fit))
axes.set(xlabel="time (s)", ylabel="displacement (mm)")
axes.legend()
for kind in ("png", "pdf", "svg"):
    figure.savefig(f"/out/figure.{kind}", dpi=110)
