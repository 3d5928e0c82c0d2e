function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '1.0.8',
    license:: 'bzip2-1.0.6',
    homepage:: 'https://sourceware.org/bzip2/',
    updates:: 'debian:bzip2',
    archive:: {
      debian: 'bzip2/bzip2_1.0.8.orig.tar.gz',
      hash: 'sha256-q1oDF27hBtPw+pDjgdpHjdrkBZGBU8yiSOaCzQxKImk=',
    },
    only:: ['*.c', '*.h', 'sample*'],
  };
  {
    libbz2: unix.library + release {
      name:: 'libbz2',
      pkgConfig:: 'bzip2',
      description:: 'Library for the bzip2 compression format',
      files:: unix.paths('%s.c', 'blocksort bzlib compress crctable decompress huffman randtable'),
      public:: ['bzlib.h'],
      check:: packages.bzip2.check,
    },
    bzip2: unix.program + release {
      name:: 'bzip2',
      description:: 'Compresses and decompresses files in the bzip2 format',
      files:: ['bzip2.c'],
      dependencies:: [packages.libbz2],
      // The steps of `make test`.
      check:: self.test(std.flattenArrays([
        local sample = '/in/src/sample' + level;
        [
          self.run(['-' + level], stdin=sample + '.ref', stdout='/build/packed'),
          unix.equal('/build/packed', sample + '.bz2'),
          self.run(['-d'], stdin=sample + '.bz2', stdout='/build/unpacked'),
          unix.equal('/build/unpacked', sample + '.ref'),
        ]
        for level in ['1', '2', '3']
      ])),
    },
  }
