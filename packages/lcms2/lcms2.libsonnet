function(assize, packages) packages.sh.library {
  name:: 'lcms2',
  version:: '2.16',
  description:: 'Library that converts colours between ICC profiles (Little CMS)',
  license:: 'MIT',
  homepage:: 'https://www.littlecms.com/',
  updates:: 'debian:lcms2',
  archive:: {
    debian: 'lcms2/lcms2_2.16.orig.tar.gz',
    hash: 'sha256:d873d34ad8b9b4cea010631f1a6228d2087475e4dc5e763eb81acc23d9d45a51',
  },
  buildSystem:: 'make',
  exceptions:: false,
  configureFlags:: ['--without-threads'],
  makeFlags:: ['SUBDIRS=src include'],
  check:: packages.magick.check,
}
