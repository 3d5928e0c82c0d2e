function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'nasm',
    version:: '2.16.03',
    description:: 'Assembler for x86 and x86-64',
    license:: 'BSD-2-Clause AND ISC',
    homepage:: 'https://www.nasm.us/',
    updates:: 'debian:nasm',
    archive:: {
      debian: 'nasm/nasm_2.16.03.orig.tar.xz',
      hash: 'sha256-FBKhx2C70F2wJrbA0WV6/9ZjHNCmPN229zzG1KphYUg=',
    },
    only:: ['**/*.c', '**/*.h', 'travis/test/a*'],
    config:: {
      'config/config.h': unix.defines(unix.have(|||
        ACCESS DECL_STRCASECMP DECL_STRLCPY DECL_STRNCASECMP DECL_STRNLEN DECL_STRSEP FCNTL_H FILENO FSEEKO FSTAT
        FTRUNCATE INTTYPES_H MEMPCPY SNPRINTF STAT STDBOOL_H STDNORETURN_H STRCASECMP STRINGS_H STRLCPY STRNCASECMP
        STRNLEN STRSEP STRUCT_STAT SYS_STAT_H SYS_TYPES_H UINTPTR_T UNISTD_H VSNPRINTF
      |||) + { WORDS_LITTLEENDIAN: 1 }) + '#include "config/unconfig.h"\n',
    },
    files:: unix.paths('%s/*.c', 'asm common macros nasmlib output stdlib x86'),
    exclude:: ['nasmlib/errfile.c'],
    include:: ['include', 'asm', 'output', 'x86'],
    flags:: ['-DHAVE_CONFIG_H', '-std=gnu17'],
    check:: self.test(std.flattenArrays([
      [self.run([test + '.asm', '-o', '/build/a.bin']), unix.equal('/build/a.bin', test + '.bin.t')]
      for test in unix.paths('/in/src/travis/test/%s', 'a32offs a64 absolute avx')
    ])),
  }
