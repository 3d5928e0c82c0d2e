function(assize, packages, numpy, scipy) (import '../meson/meson.libsonnet')(assize, packages) {
  name:: 'scikit-learn',
  version:: '1.10.0',
  license:: 'BSD-3-Clause',
  hash:: 'sha256-5p21eB2ibgKntiZTjKNXOANkMSOcoptFznw3qb3Cwhk=',
  only:: ['*', 'sklearn/**'],
  licenseFiles:: ['COPYING'],
  uses:: [numpy, scipy],
}
