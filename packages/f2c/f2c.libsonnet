function(assize, packages)
  local unix = packages.unix;
  unix.program {
    local this = self,
    name:: 'f2c',
    version:: '20240504',
    description:: 'Translates Fortran 77 to C',
    license:: 'SMLNJ',
    homepage:: 'https://www.netlib.org/f2c/',
    updates:: 'debian:f2c',
    archive:: {
      debian: 'f2c/f2c_20240504.orig.tar.xz',
      hash: 'sha256:12a129a1a8d9a1446f29c0a126b29e8d6a3537266921ad1851bda9933b08221b',
    },
    only:: ['f2c.h', 'src/*.c', 'src/*.h', 'src/tokens'],
    // WASI has no `wait`. The `fork` before it fails, so each run translates one file.
    edits:: { 'src/sysdep.c': [['wait(&status)', '-1']] },
    config:: { 'src/sysdep.hd': '' },
    generators:: { awk: packages.frozen.awk },
    generate:: [unix.step('awk', ['{ print "#define", $1, NR }', '/out/src/tokens'], stdout='/out/src/tokdefs.h')],
    files:: ['src/*.c'],
    exclude:: unix.paths('src/%s.c', 'malloc memset sysdeptest xsum'),
    flags:: ['-Os', '-std=gnu17', '-w'],

    local translated = self.test([self.run([], stdin='/build/gcd.f', stdout='/out/gcd.c')], {
      'gcd.f': std.join('', ['      %s\n' % line for line in [
        'INTEGER FUNCTION GCD()',
        'INTEGER A, B, R',
        'DATA A, B / 1071, 462 /',
        'DO WHILE (B .NE. 0)',
        '  R = MOD(A, B)',
        '  A = B',
        '  B = R',
        'END DO',
        'GCD = A',
        'END',
      ]]),
    }),
    local example = unix.program {
      name:: 'f2c-example',
      src:: translated,
      add:: { '.': packages.tools.select({ name: 'f2c-header', from: this.src, globs: ['f2c.h'] }) },
      config:: { 'main.c': '#include <stdio.h>\nint gcd_(void);\nint main(void) { printf("gcd %d\\n", gcd_()); }\n' },
      files:: ['gcd.c', 'main.c'],
    },
    check:: packages.tools.expect({ name: 'f2c-check', tool: example, contains: ['gcd 21\n'] }),
  }
