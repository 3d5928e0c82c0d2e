function(assize, packages) packages.sh.library {
  name:: 'openjpeg',
  version:: '2.5.3',
  description:: 'Library that reads and writes JPEG 2000 images',
  license:: 'BSD-2-Clause',
  homepage:: 'https://www.openjpeg.org/',
  updates:: 'debian:openjpeg2',
  archive:: {
    debian: 'openjpeg2/openjpeg2_2.5.3.orig.tar.xz',
    hash: 'sha256:3100f0316e922630112cf6d72c0c20776896e64ad7eab72c2f713c460287eb92',
  },
  buildSystem:: 'cmake',
  exceptions:: false,
  configureFlags:: ['-DBUILD_CODEC=OFF', '-DOPJ_USE_THREAD=OFF'],
  library:: 'lib/libopenjp2.a',
  check:: packages.magick.check,
}
