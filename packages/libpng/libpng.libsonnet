function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '1.6.48',
    archive:: {
      debian: 'libpng1.6/libpng1.6_1.6.48.orig.tar.gz',
      hash: 'sha256-sX6ZAmBVcn6MupkWDDqaf5r3iOn3htrq3e1aQiQ/HdA=',
    },
    only:: ['*.c', '*.h', 'pngtest.png', 'scripts/pnglibconf.h.prebuilt'],
    copies:: { 'pnglibconf.h': 'scripts/pnglibconf.h.prebuilt' },
    setjmp:: true,
  };
  unix.library + release {
    local this = self,
    name:: 'libpng',
    pkgConfig:: 'libpng16',
    description:: 'Library that reads and writes PNG images',
    license:: 'libpng-2.0',
    homepage:: 'http://www.libpng.org/pub/png/libpng.html',
    updates:: 'debian:libpng1.6',
    files:: ['png*.c'],
    exclude:: ['pngtest.c'],
    public:: ['png.h', 'pngconf.h', 'pnglibconf.h'],
    dependencies:: [packages.zlib],

    local pngtest = unix.program + release {
      name:: 'pngtest',
      files:: ['pngtest.c'],
      dependencies:: [this, packages.zlib],
    },
    check:: pngtest.test([
      pngtest.run(['--strict', '/in/src/pngtest.png'], stdout='/out/log'),
      unix.contains('/out/log', ['libpng passes test']),
    ]),
  }
