// Flex, for use in builds only: it pipes its output through m4, which needs a step of its own.
function(assize, packages)
  local unix = packages.unix;
  unix.program {
    local this = self,
    name:: 'flex',
    version:: '2.6.4',
    description:: 'Generates scanners in C',
    license:: 'BSD-3-Clause-flex',
    homepage:: 'https://github.com/westes/flex',
    updates:: 'debian:flex',
    archive:: {
      debian: 'flex/flex_2.6.4.orig.tar.gz',
      hash: 'sha256:e87aae032bf07c26f85ac0ed3250998c37621d95f8bd748b31f15b33c45ee995',
    },
    only:: ['src/*.c', 'src/*.h'],
    config:: {
      'src/config.h': unix.have('ASSERT_H LIMITS_H NETINET_IN_H REALLOCARRAY') +
                      { M4: '"m4"', VERSION: '"%s"' % this.version, 'wait(status)': '(-1)' },
    },
    // The skipped filter would write these lines.
    local prelude = "m4_changecom`'m4_changequote`'m4_changequote([[,]])m4_define([[M4_YY_NOOP]])m4_dnl",
    edits:: { 'src/main.c': [['    yyout = stdout;\n', 'yyout = stdout; puts("%s");\n' % prelude]] },
    setjmp:: true,
    files:: ['src/*.c'],
    exclude:: ['src/lib*.c'],
    include:: ['src'],
    flags:: ['-DHAVE_CONFIG_H'],

    // The inputs and steps that translate the file `from` to the file `to`.
    inputs:: { flex: assize.asTool(this { cc+:: packages.frozen.layer }), m4: assize.asTool(packages.frozen.m4) },
    steps(from, to, flags=[]):: [
      unix.step('flex', ['--preproc=0', '--noline', '--stdout'] + flags + [from], stdout='/tmp/scanner.m4'),
      unix.step('m4', ['-P', '/tmp/scanner.m4'], stdout=to),
    ],
  }
