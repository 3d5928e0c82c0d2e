function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'yacc',
    version:: '2.0.20241231',
    description:: 'Generates LALR(1) parsers in C (Berkeley Yacc)',
    license:: 'LicenseRef-Public-Domain',
    homepage:: 'https://invisible-island.net/byacc/',
    updates:: 'debian:byacc',
    archive:: {
      debian: 'byacc/byacc_2.0.20241231.orig.tar.gz',
      hash: 'sha256-GSwvrgSNTn9RS6RRYn+cTmEnZQmfgZwZGR+f3j5glnM=',
    },
    only:: ['*.c', '*.h', 'test/calc.y', 'test/yacc/calc.*'],
    files:: ['*.c'],
    exclude:: ['btyaccpar.c'],
    flags:: ['-DYYPATCH=' + std.split(self.version, '.')[2], '-DMAXTABLE=32500', '-DMIXEDCASE_FILENAMES', '-DHAVE_GETOPT'],
    // The variant with backtracking. It also knows `%locations` and `%initial-action` from Bison.
    btyacc:: self { exclude:: ['yaccpar.c'], flags+:: ['-DYYBTYACC', '-UMAXTABLE', '-DMAXTABLE=1000000'] },
    check:: self.test([
      self.run(['-v', '-d', '-p', 'calc_', '-b', '/out/calc', '/in/src/test/calc.y']),
      unix.equal('/out/calc.output', '/in/src/test/yacc/calc.output'),
      unix.equal('/out/calc.tab.h', '/in/src/test/yacc/calc.tab.h'),
    ]),
  }
