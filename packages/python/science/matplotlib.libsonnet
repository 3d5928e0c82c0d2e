function(assize, packages) (import '../meson/meson.libsonnet')(assize, packages) {
  name:: 'matplotlib',
  version:: '3.11.2',
  license:: 'PSF-2.0 AND MIT AND CC0-1.0 AND OFL-1.1 AND Bitstream-Vera',
  hash:: 'sha256-zsWWMWZA8rOUuPDaoOphqOroLQF7YgufICvvuXKlnqQ=',
  only:: ['*', 'LICENSE/*', 'extern/**', 'lib/**', 'src/**', 'tools/*'],
  licenseFiles:: ['LICENSE/*'],
  options:: { ['system-' + it]: true for it in ['freetype', 'libraqm', 'qhull'] },
  versions:: { freetype2: packages.freetype.version, qhull_r: packages.qhull.version, raqm: packages.raqm.version },
  omit:: ['matplotlib.backends._tkagg'],
  libraries:: [packages.qhull, packages.raqm] + packages.raqm.dependencies,
}
