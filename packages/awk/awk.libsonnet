function(assize, packages)
  local unix = packages.unix;
  unix.program {
    local this = self,
    name:: 'awk',
    version:: '20250116',
    description:: 'The AWK language for processing text, by its original authors',
    license:: 'SMLNJ',
    homepage:: 'https://github.com/onetrueawk/awk',
    updates:: 'debian:original-awk',
    archive:: {
      debian: 'original-awk/original-awk_2025-01-16.orig.tar.gz',
      hash: 'sha256-Ech8TKGl4Xkpz67f5BsbApYK+rEOs9LGgnIY5Ldkdso=',
    },
    only:: ['*.c', '*.h', '*.y', 'bugs-fixed/*'],

    local parser = unix.step('yacc', ['-d', '-b', '/out/awkgram', '/out/awkgram.y']),
    local maketab = packages.frozen.unix.program {
      name:: 'maketab',
      src:: this.src,
      generators:: { yacc: packages.frozen.yacc },
      generate:: [parser],
      files:: ['maketab.c'],
    },
    generators:: { yacc: packages.frozen.yacc, maketab: maketab },
    generate:: [parser, unix.step('maketab', ['/out/awkgram.tab.h'], stdout='/out/proctab.c')],
    setjmp:: true,
    cc+:: packages.fast.libc + packages.fast.lto,
    files:: ['*.c'],
    exclude:: ['maketab.c'],
    check:: self.test(std.flattenArrays([
      [self.run(['-f', test + '.awk'], stdout='/build/result'), unix.equal('/build/result', test + '.ok')]
      for test in unix.paths(
        '/in/src/bugs-fixed/%s', 'a-format decr-NF fmt-overflow numeric-subsep ofs-rebuild split-fs-from-array'
      )
    ]) + [
      self.run(['-F,', '/^[a-z]+,/ { n[$1] += $2 } END { print n["a"], n["b"] }', 'table'], stdout='/out/sums'),
      unix.contains('/out/sums', ['4.5 2\n']),
    ], { table: 'a,1\nb,2\na,3.5\n' }),
  }
