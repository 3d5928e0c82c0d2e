function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'optipng',
    version:: '0.7.8',
    description:: 'Makes PNG images smaller without loss',
    license:: 'Zlib AND HPND-Pbmplus',
    homepage:: 'https://optipng.sourceforge.net/',
    updates:: 'debian:optipng',
    archive:: {
      debian: 'optipng/optipng_0.7.8+ds.orig.tar.xz',
      hash: 'sha256-zB4b5KqtYY5xZlAtQ0CqF3Ruk2iqsFNPjjxWqvr+620=',
    },
    setjmp:: true,
    files:: ['src/*/*.c'],
    exclude:: ['src/optipng/wildargs.c'],
    include:: ['third_party/cexcept'] + unix.paths('src/%s', 'gifread minitiff opngreduc pngxtern pnmio'),
    flags:: ['-D__unix__'],
    dependencies:: [packages.libpng, packages.zlib],
    check:: self.test([
      self.run(['-o2', '/in/png/pngtest.png', '-out', '/out/small.png', '-log', '/build/a.log']),
      unix.contains('/build/a.log', ['91x69 pixels', '% decrease']),
    ], inputs={ png: packages.libpng.src }),
  }
