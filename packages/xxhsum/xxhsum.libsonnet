function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'xxhsum',
    version:: '0.8.3',
    description:: 'Computes and verifies xxHash checksums',
    license:: 'BSD-2-Clause AND GPL-2.0-or-later',
    homepage:: 'https://xxhash.com/',
    updates:: 'debian:xxhash',
    archive:: {
      debian: 'xxhash/xxhash_0.8.3.orig.tar.gz',
      hash: 'sha256-quYI3+ghPf0F2QmldxjvgvMHIsOSNEWD0/OQUMfymoA=',
    },
    only:: ['xxhash.*', 'cli/*'],
    files:: ['xxhash.c', 'cli/*.c'],
    check:: self.test([
      self.run(['-H1', 'text'], stdout='/out/sums'),
      unix.contains('/out/sums', ['44bc2cf5ad770999  text']),
      self.run(['--check', '/out/sums']),
    ], { text: 'abc' }),
  }
