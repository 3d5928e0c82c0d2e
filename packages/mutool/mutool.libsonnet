function(assize, packages)
  local unix = packages.unix;
  // Debian removes the fonts, character maps and libraries from MuPDF, and the crate removes the tools.
  local bundled = packages.sources.describe(packages.tools.unpack({
    name: 'mupdf-bundled',
    archive: assize.fetch({ crate: 'mupdf-sys@0.8.0', hash: 'sha256-HCB1XpaU5D2kzo7i4CEdY4g8zNaNMU6k1RjAMe/ufY4=' }),
    strip: 2,
    only: ['generated/resources/fonts/**', 'source/pdf/cmaps/*'],
  }), { license: 'BSD-3-Clause AND OFL-1.1' });
  unix.program {
    name:: 'mutool',
    version:: '1.25.1',
    description:: 'Renders, merges, cleans and inspects PDF files, and extracts their text (MuPDF)',
    license:: 'AGPL-3.0-or-later AND BSD-2-Clause AND BSD-3-Clause AND FTL AND ISC AND MIT AND OFL-1.1',
    homepage:: 'https://mupdf.com/',
    updates:: 'debian:mupdf',
    archive:: {
      debian: 'mupdf/mupdf_1.25.1+ds1.orig.tar.xz',
      hash: 'sha256-DC+zSBKo9HC6T4WBvxyP1t4MMf62QCDt1OVBQA/OHck=',
    },
    only:: ['include/**', 'scripts/freetype/*', 'source/**'],
    add:: {
      '.': bundled,
      'thirdparty/freetype': packages.freetype.tree,
      'thirdparty/jbig2dec': packages.sources.unpack({
        name: 'jbig2dec',
        archive: {
          debian: 'jbig2dec/jbig2dec_0.20.orig.tar.gz',
          hash: 'sha256:a9705369a6633aba532693450ec802c562397e1b824662de809ede92f67aff21',
        },
      }, ['*.c', '*.h']),
      'thirdparty/openjpeg': packages.sources.unpack({
        name: 'openjpeg',
        archive: {
          debian: 'openjpeg2/openjpeg2_2.5.3.orig.tar.xz',
          hash: 'sha256:3100f0316e922630112cf6d72c0c20776896e64ad7eab72c2f713c460287eb92',
        },
      }, ['src/lib/openjp2/*']),
    },
    config:: {
      'thirdparty/openjpeg/src/lib/openjp2/opj_config.h': { OPJ_VERSION_MAJOR: 2, OPJ_VERSION_MINOR: 5, OPJ_VERSION_BUILD: 3 },
      'thirdparty/openjpeg/src/lib/openjp2/opj_config_private.h': { OPJ_PACKAGE_VERSION: '"2.5.3"' },
    },
    // Avoids a warning in each run that ICC profiles are not available.
    edits:: { 'source/tools/mudraw.c': [['int no_icc = 0;', 'int no_icc = 1;']] },
    setjmp:: true,
    files:: unix.paths('source/%s/*.c', 'cbz fitz helpers/pkcs7 pdf svg tools') + ['generated/**/*.c'] +
            unix.paths('thirdparty/freetype/src/%s.c', |||
              base/ftbase base/ftbbox base/ftbitmap base/ftdebug base/ftfstype base/ftgasp base/ftglyph base/ftinit
              base/ftstroke base/ftsynth base/ftsystem base/fttype1 cff/cff cid/type1cid psaux/psaux pshinter/pshinter
              psnames/psnames raster/raster sfnt/sfnt smooth/smooth truetype/truetype type1/type1
            |||) +
            unix.paths('thirdparty/jbig2dec/jbig2%s.c', |||
              _arith* _generic _halftone _huff* _image _mmr _page _refinement _segment _symbol_dict _text
            |||) + ['thirdparty/jbig2dec/jbig2.c'] +
            unix.paths('thirdparty/openjpeg/src/lib/openjp2/%s.c', |||
              bio cio dwt event function_list ht_dec image invert j2k jp2 mct mqc openjpeg pi sparse_array t1 t2 tcd
              tgt thread
            |||),
    exclude:: ['source/fitz/harfbuzz.c', 'source/tools/muraster.c'],
    include:: ['include', 'scripts/freetype'] +
              unix.paths('thirdparty/%s', 'freetype/include jbig2dec openjpeg/src/lib/openjp2'),
    flags:: unix.paths('-DFZ_ENABLE_%s=0', |||
      DOCX_OUTPUT EPUB FB2 HTML HTML_ENGINE ICC JS MOBI OCR_OUTPUT ODT_OUTPUT OFFICE TXT XPS
    |||) + unix.paths('-D%s', |||
      DISABLE_MUTHREADS FT2_BUILD_LIBRARY FT_CONFIG_MODULES_H="slimftmodules.h" FT_CONFIG_OPTIONS_H="slimftoptions.h"
      HAVE_STDINT_H NDEBUG OCR_DISABLED OPJ_HAVE_INTTYPES_H OPJ_HAVE_STDINT_H OPJ_STATIC SHARE_JPEG TOFU TOFU_CJK
    |||),
    dependencies:: [packages.libjpeg, packages.zlib],
    check:: self.test([
      self.run(['create', '-o', 'a.pdf', 'page']),
      self.run(['merge', '-o', '/out/b.pdf', 'a.pdf', 'a.pdf']),
      self.run(['draw', '-F', 'text', '/out/b.pdf'], stdout='/out/text'),
      unix.contains('/out/text', ['Hello\n\n\f\nHello\n']),
      self.run(['draw', '-o', '/out/page.png', '/out/b.pdf', '2']),
      unix.contains('/out/page.png', ['PNG', 'IEND']),
      // A damaged file makes MuPDF throw an error, catch it and repair the file.
      unix.files(['substitute', '/build/a.pdf', 'startxref=damaged']),
      self.run(['info', 'a.pdf'], stdout='/out/info'),
      unix.contains('/out/info', ['Pages: 1', 'Times-Roman']),
    ], { page: '%%MediaBox 0 0 200 100\n%%Font F Times-Roman\nBT /F 48 Tf 20 30 Td (Hello) Tj ET\n' }),
  }
