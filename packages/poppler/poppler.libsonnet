function(assize, packages) packages.sh.program {
  local this = self,
  local unix = packages.unix,
  name:: 'pdftotext',
  version:: '25.03.0',
  description:: 'Converts PDF files to text and images, and splits and joins them (Poppler)',
  license:: '(GPL-2.0-only OR GPL-3.0-only) AND BSD-3-Clause AND AGPL-3.0-only WITH PS-or-PDF-font-exception-20170817',
  homepage:: 'https://poppler.freedesktop.org/',
  updates:: 'debian:poppler',
  archive:: {
    debian: 'poppler/poppler_25.03.0.orig.tar.xz',
    hash: 'sha256:97da4ff88517a6bbd729529f195f85c8d7a0c3bb4a3d57cb0c685cbb052fe837',
  },
  sourceComponent:: { license: 'GPL-2.0-only OR GPL-3.0-only' },
  buildSystem:: 'cmake',
  exceptions:: false,
  dependencies:: [packages[name] for name in unix.words('freetype lcms2 libjpeg libpng libtiff openjpeg zlib')],
  configureFlags:: ['-DFONT_CONFIGURATION=generic', '-DBUILD_MANUAL_TESTS=OFF'] +
                   unix.paths('-DENABLE_%s=OFF', 'BOOST CPP GLIB GPGME LIBCURL NSS3 QT5 QT6'),

  inputs:: {
    // Text in Chinese, Japanese and Korean needs these tables.
    encodings: packages.sources.unpack({
      name: 'poppler-data',
      license: '(GPL-2.0-only OR GPL-3.0-only) AND BSD-3-Clause',
      archive: {
        debian: 'poppler-data/poppler-data_0.4.12.orig.tar.gz',
        hash: 'sha256:c835b640a40ce357e1b83666aabd95edffa24ddddd49b8daff63adb851cdab74',
      },
    }, ['COPYING*'] + unix.paths('%s/**', 'cMap cidToUnicode nameToUnicode unicodeMap')),
    fonts: (import 'fonts.libsonnet')(assize, packages),
  },
  installPhase+:: |||
    rm -r /out/lib
    cp -R /in/fonts/. /out
    cp -R /in/encodings /out/share/poppler
  |||,

  check:: packages.sh.run({
    name: 'pdftotext-check',
    inputs: { package: this, 'page.pdf': assize.source('page.pdf') },
    script: |||
      pdfunite /in/page.pdf /in/page.pdf two.pdf
      pdfinfo two.pdf | grep '^Pages: *2$'
      [ "$(pdftotext -nopgbrk two.pdf - | xargs)" = 'Hello 日本 Hello 日本' ]
      # Only a font can make a pixel black.
      pdftoppm -gray /in/page.pdf | tr -cd '\000' | wc -c | grep -vx 0
    |||,
  }),
}
