function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'gperf',
    version:: '3.2.1',
    description:: 'Generates perfect hash functions in C and C++',
    license:: 'GPL-3.0-or-later',
    homepage:: 'https://www.gnu.org/software/gperf/',
    updates:: 'debian:gperf',
    archive:: {
      debian: 'gperf/gperf_3.2.1.orig.tar.gz',
      hash: 'sha256:ed5ad317858e0a9badbbada70df40194002e16e8834ac24491307c88f96f9702',
    },
    only:: ['src/*', 'lib/filename.h', 'lib/getline.*', 'lib/hash.*', 'tests/gpc.*'],
    config:: { 'src/config.h': unix.have('DYNAMIC_ARRAY') },
    files:: ['src/*.cc', 'lib/*.cc'],
    include:: ['lib'],
    check:: self.test([
      self.run(['-g', '-o', '-j1', '-t', '-N', 'is_reserved_word'], '/out/gpc.c', stdin='/in/src/tests/gpc.gperf'),
      unix.equal('/out/gpc.c', '/in/src/tests/gpc.exp'),
    ]),
  }
