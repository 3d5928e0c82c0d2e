function(assize, packages) packages.sh.library {
  name:: 'libtiff',
  version:: '4.7.0',
  description:: 'Library that reads and writes TIFF images',
  license:: 'libtiff',
  homepage:: 'https://libtiff.gitlab.io/libtiff/',
  updates:: 'debian:tiff',
  archive:: {
    debian: 'tiff/tiff_4.7.0.orig.tar.bz2',
    hash: 'sha256:2b8b5c4e79cb2a4651796602e45d6179b7f18bc283feab417b8e881ef7e81862',
  },
  buildSystem:: 'autoreconf',
  exceptions:: false,
  dependencies:: [packages.libjpeg, packages.zlib],
  configureFlags:: packages.unix.paths('--disable-%s', 'contrib cxx docs tests tools'),
  check:: packages.magick.check,
}
