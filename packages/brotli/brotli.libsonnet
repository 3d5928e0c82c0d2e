function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'brotli',
    version:: '1.1.0',
    description:: 'Compresses and decompresses files in the Brotli format',
    license:: 'MIT',
    homepage:: 'https://github.com/google/brotli',
    updates:: 'debian:brotli',
    archive:: {
      debian: 'brotli/brotli_1.1.0.orig.tar.gz',
      hash: 'sha256-EJc/S0GZ6vodVzXvZh3bLsL5cxnun9GCTUqr4Iz/UmU=',
    },
    files:: ['c/*/*.c'],
    exclude:: ['c/fuzz/*'],
    include:: ['c/include'],
    check:: self.test([
      self.run(['-d', '/in/src/tests/testdata/ukkonooa.compressed', '-o', '/out/song']),
      unix.equal('/out/song', '/in/src/tests/testdata/ukkonooa'),
      self.run(['/in/src/c/dec/decode.c', '-o', 'a.br']),
      self.run(['-d', 'a.br']),
      unix.equal('/build/a', '/in/src/c/dec/decode.c'),
    ]),
  }
