function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'qrencode',
    version:: '4.1.1',
    description:: 'Draws QR codes as PNG, SVG or text',
    license:: 'LGPL-2.1-or-later',
    homepage:: 'https://fukuchi.org/works/qrencode/',
    updates:: 'debian:qrencode',
    archive:: {
      debian: 'qrencode/qrencode_4.1.1.orig.tar.bz2',
      hash: 'sha256-5FXZcy+AQc9bnDiONFpkH9FXB4YPko6UUHsZYSVqaSM=',
    },
    only:: ['*.c', '*.h'],
    setjmp:: true,
    files:: ['*.c'],
    flags:: ['-DHAVE_PNG', '-DHAVE_STRDUP', '-DSTATIC_IN_RELEASE=static', '-DVERSION="%s"' % self.version] +
            unix.paths('-D%s', 'MAJOR_VERSION=%s MINOR_VERSION=%s MICRO_VERSION=%s' % std.split(self.version, '.')),
    dependencies:: [packages.libpng, packages.zlib],
    // The example of ISO/IEC 18004. The rows below the finder patterns contain its data.
    check:: self.test([
      self.run(['-t', 'ASCII', '-m', '0', '-l', 'M', '01234567'], stdout='/out/code'),
      unix.contains('/out/code', ['##  ##########    ##    ##  ##########    \n']),
      self.run(['-o', '/out/code.png', '01234567']),
      unix.contains('/out/code.png', ['PNG', 'IEND']),
    ]),
  }
