function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '2.1.5',
    license:: 'IJG AND BSD-3-Clause',
    homepage:: 'https://libjpeg-turbo.org/',
    updates:: 'debian:libjpeg-turbo',
    archive:: {
      debian: 'libjpeg-turbo/libjpeg-turbo_2.1.5.orig.tar.gz',
      hash: 'sha256-JU82QrBOMJ/ud1EjEzxkZBga3cFQSZVhAgMS7GHBv3w=',
    },
    only:: ['*.c', '*.h', '*.in', 'testimages/test*'],
    copies:: { 'jversion.h': 'jversion.h.in' },
    edits:: { 'jversion.h': unix.fill({ COPYRIGHT_YEAR: '1991-2023' }) },
    local version = self.version,
    config:: {
      'jconfig.h': {
        JPEG_LIB_VERSION: 62,
        LIBJPEG_TURBO_VERSION: version,
        LIBJPEG_TURBO_VERSION_NUMBER: '%s%03d%03d' % std.map(std.parseInt, std.split(version, '.')),
        BITS_IN_JSAMPLE: 8,
        C_ARITH_CODING_SUPPORTED: 1,
        D_ARITH_CODING_SUPPORTED: 1,
        MEM_SRCDST_SUPPORTED: 1,
      },
      'jconfigint.h': {
        BUILD: '"wasi"',
        FALLTHROUGH: '',
        HAVE_BUILTIN_CTZL: 1,
        INLINE: 'inline __attribute__((always_inline))',
        PACKAGE_NAME: '"libjpeg-turbo"',
        SIZEOF_SIZE_T: 4,
        THREAD_LOCAL: '',
        VERSION: '"%s"' % version,
      },
    },
  };
  local tool = release {
    flags:: unix.paths('-D%s_SUPPORTED', 'BMP GIF PPM TARGA'),
    dependencies:: [packages.libjpeg],
  };
  {
    libjpeg: unix.library + release {
      name:: 'libjpeg',
      description:: 'Library that reads and writes JPEG images (libjpeg-turbo)',
      local parts = unix.paths('%s.c', 'jccolext jdcol565 jdcolext jdmrg565 jdmrgext jstdhuff'),
      files:: ['j*.c'],
      exclude:: parts + ['jcstest.c', 'jpegtran.c', '*-tj.c'],
      public:: ['jconfig.h', 'jerror.h', 'jmorecfg.h', 'jpeglib.h'],
      check:: packages.cjpeg.check,
    },
    cjpeg: unix.program + tool {
      name:: 'cjpeg',
      license+:: ' AND HPND-Pbmplus',
      description:: 'Converts PPM, BMP, GIF and Targa images to JPEG',
      files:: unix.paths('%s.c', 'cjpeg cdjpeg rdbmp rdgif rdppm rdswitch rdtarga'),
      check:: self.test([
        self.run(['-dct', 'int', '-outfile', '/out/a.jpg', '/in/src/testimages/testorig.ppm']),
        unix.equal('/out/a.jpg', '/in/src/testimages/testimgint.jpg'),
      ]),
    },
    djpeg: unix.program + tool {
      name:: 'djpeg',
      license+:: ' AND HPND-Pbmplus',
      description:: 'Converts JPEG images to PPM, BMP, GIF and Targa',
      files:: unix.paths('%s.c', 'djpeg cdjpeg rdcolmap rdswitch wrbmp wrgif wrppm wrtarga'),
      // The two files have the same pixels, in Huffman and in arithmetic coding.
      check:: self.test([
        self.run(['/in/src/testimages/testimgint.jpg'], stdout='/out/a.ppm'),
        self.run(['/in/src/testimages/testimgari.jpg'], stdout='/build/b.ppm'),
        unix.contains('/out/a.ppm', ['P6\n227 149\n']),
        unix.equal('/out/a.ppm', '/build/b.ppm'),
      ]),
    },
    jpegtran: unix.program + tool {
      name:: 'jpegtran',
      description:: 'Rotates, crops and optimizes JPEG images without loss',
      files:: unix.paths('%s.c', 'jpegtran cdjpeg rdswitch transupp'),
      check:: self.test([
        self.run(['-arithmetic', '-outfile', '/out/a.jpg', '/in/src/testimages/testimgint.jpg']),
        unix.equal('/out/a.jpg', '/in/src/testimages/testimgari.jpg'),
      ]),
    },
  }
