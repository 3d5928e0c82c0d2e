function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '1.5.7',
    license:: '(BSD-3-Clause OR GPL-2.0-only) AND MIT',
    homepage:: 'https://facebook.github.io/zstd/',
    updates:: 'debian:libzstd',
    archive:: {
      debian: 'libzstd/libzstd_1.5.7+dfsg.orig.tar.xz',
      hash: 'sha256-DAku8mftzle6fz8mRchh9y6vXnYnPGw2MoaUI0ZLkKU=',
    },
    only:: ['lib/**', 'programs/**', 'tests/golden-*/**'],
  };
  {
    libzstd: unix.library + release {
      name:: 'libzstd',
      description:: 'Library for the Zstandard compression format',
      files:: unix.paths('lib/%s/*.c', 'common compress decompress dictBuilder'),
      flags:: ['-U_GNU_SOURCE'],
      public:: unix.paths('lib/%s.h', 'zstd zstd_errors zdict'),
      check:: packages.zstd.check,
    },
    zstd: unix.program + release {
      name:: 'zstd',
      description:: 'Compresses and decompresses files in the Zstandard format',
      files:: ['programs/*.c'],
      flags:: ['-DZSTD_NOBENCH', '-DBACKTRACE_ENABLE=0', '-DPLATFORM_POSIX_VERSION=200809L'],
      exclude:: unix.paths('programs/%s.c', 'benchfn benchzstd datagen lorem'),
      dependencies:: [packages.libzstd],
      check:: self.test([
        self.run(['-t', '-r', '/in/src/tests/golden-decompression']),
        self.run(['-19', '/in/src/lib/zstd.h', '-o', 'a.zst']),
        self.run(['-d', 'a.zst']),
        unix.equal('/build/a', '/in/src/lib/zstd.h'),
        // An independent decoder reads the result.
        { run: '/in/unpack', args: ['unpack', '/build/a.zst', '/out'] },
        unix.equal('/out/a', '/in/src/lib/zstd.h'),
      ], inputs={ unpack: packages.stage0.unpack }),
    },
  }
