function(assize, packages)
  local unix = packages.unix;
  local archive = { debian: 'nasm/nasm_2.16.03.orig.tar.xz', hash: 'sha256-FBKhx2C70F2wJrbA0WV6/9ZjHNCmPN229zzG1KphYUg=' };
  unix.program {
    name:: 'nasm',
    version:: '2.16.03',
    description:: 'Assembler for x86 and x86-64',
    license:: 'BSD-2-Clause AND ISC',
    homepage:: 'https://www.nasm.us/',
    updates:: 'debian:nasm',
    archive:: archive,
    only:: ['**/*.c', '**/*.h', 'travis/test/a*'],
    config:: { 'config/config.h': unix.configure('nasm', archive, header='config/config.h').text },
    files:: unix.paths('%s/*.c', 'asm common macros nasmlib output stdlib x86'),
    exclude:: ['nasmlib/errfile.c'],
    include:: ['include', 'asm', 'output', 'x86'],
    flags:: ['-DHAVE_CONFIG_H', '-std=gnu17'],
    check:: self.test(std.flattenArrays([
      [self.run([test + '.asm', '-o', '/build/a.bin']), unix.equal('/build/a.bin', test + '.bin.t')]
      for test in unix.paths('/in/src/travis/test/%s', 'a32offs a64 absolute avx')
    ])),
  }
