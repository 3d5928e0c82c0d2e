function(assize, packages, numpy) (import '../meson/meson.libsonnet')(assize, packages) {
  name:: 'pandas',
  version:: '3.1.2',
  license:: 'BSD-3-Clause AND Apache-2.0 AND MIT',
  hash:: 'sha256-ZsZhPbwrXkfB5xbYt054hJ4Z7I72G2DUdS5yW/YedYs=',
  // WASI has no `ctypes`.
  laterEdits:: {
    'pandas/core/interchange/from_dataframe.py': [['import ctypes\n', '']],
    'pandas/errors/__init__.py': [['import ctypes\n', '']],
  },
  licenseFiles:: ['LICENSE', 'LICENSES/*'],
  uses:: [numpy],
}
