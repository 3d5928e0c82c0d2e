function(assize, packages) packages.sh.program {
  local this = self,
  local words = packages.unix.words,
  name:: 'magick',
  version:: '7.1.1.43',
  description:: 'Converts, resizes, compares and draws images (ImageMagick)',
  license:: 'ImageMagick AND AGPL-3.0-only WITH PS-or-PDF-font-exception-20170817',
  homepage:: 'https://imagemagick.org/',
  updates:: 'debian:imagemagick',
  archive:: {
    debian: 'imagemagick/imagemagick_7.1.1.43+dfsg1.orig.tar.xz',
    hash: 'sha256:bcb4f3c78a930a608fa4889f889edbcb384974246ad9407fce1858f2c0607bfe',
  },
  sourceComponent:: { license: 'ImageMagick' },
  // Debian's patches change configure.ac.
  buildSystem:: 'autoreconf',
  exceptions:: false,
  dependencies:: [packages[name] for name in words('freetype lcms2 libjpeg libpng libtiff libwebp libxml2 openjpeg zlib')],
  inputs:: { fonts: (import '../poppler/fonts.libsonnet')(assize, packages) },
  configureFlags:: words(|||
    --disable-docs --disable-dpc --disable-hdri --disable-openmp --with-gs-font-dir=/usr/local/share/ghostscript/fonts
    --with-security-policy=debian --without-magick-plus-plus --without-threads --without-x
  |||),
  // The suite of its twin runs the tests of the command.
  checkPhase:: '',
  installPhase+:: |||
    cp -R /in/fonts/. /out
    cd /out && rm -r bin/*-config bin/animate bin/display bin/import include lib/*.a lib/pkgconfig
  |||,

  check:: packages.sh.run({
    name: 'magick-check',
    inputs: { package: this, lcms2: packages.lcms2.src },
    script: |||
      magick rose: rose.ppm
      for format in jp2 png tiff webp; do
        magick rose.ppm -define webp:lossless=true rose.$format
        compare -metric AE rose.ppm rose.$format null:
      done
      magick rose.ppm -profile /in/lcms2/testbed/test5.icc -profile /in/lcms2/testbed/test1.icc -resize 50% rose.jpg
      [ "$(identify -format '%m %wx%h %[colorspace]' rose.jpg)" = 'JPEG 35x23 CMYK' ]
      [ "$(magick -pointsize 40 label:Hello -format '%[min]' info:)" = 0 ]
    |||,
  }),
}
