function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'lz4',
    version:: '1.10.0',
    description:: 'Compresses and decompresses files in the LZ4 format',
    license:: 'BSD-2-Clause AND GPL-2.0-or-later',
    homepage:: 'https://lz4.org/',
    updates:: 'debian:lz4',
    archive:: {
      debian: 'lz4/lz4_1.10.0.orig.tar.gz',
      hash: 'sha256-U3USkEdEs14jKRIFXM+Oxm12hjn/Or5XiNkNeS7F9Is=',
    },
    only:: ['lib/*', 'programs/*', 'tests/goldenSamples/*'],
    files:: ['lib/*.c', 'programs/*.c'],
    include:: ['lib'],
    flags:: ['-DPLATFORM_POSIX_VERSION=200809L'],
    check:: self.test([
      self.run(['-t', '/in/src/tests/goldenSamples/skip.bin']),
      self.run(['-9', '/in/src/lib/lz4.c', 'a.lz4']),
      self.run(['--list', 'a.lz4'], stdout='/out/list'),
      unix.contains('/out/list', ['LZ4Frame']),
      self.run(['-d', 'a.lz4', 'a']),
      unix.equal('/build/a', '/in/src/lib/lz4.c'),
    ]),
  }
