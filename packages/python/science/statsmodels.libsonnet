function(assize, packages, numpy, scipy) (import '../meson/meson.libsonnet')(assize, packages) {
  name:: 'statsmodels',
  version:: '0.15.0',
  license:: 'BSD-3-Clause',
  hash:: 'sha256-XSV/5Y0HcrxGpVeIDKeOKo4H/se/2dEQdK744z4a7Lw=',
  only:: ['*', 'statsmodels/**'],
  uses:: [numpy, scipy],
}
