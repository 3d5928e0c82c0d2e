function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '1.07.1',
    archive:: {
      debian: 'bc/bc_1.07.1.orig.tar.gz',
      hash: 'sha256-Yq38qJsKHAFkws3KWcohDB1Ew//Eba+ZMc9JQmZMsCo=',
    },
    local version = self.version,
    config:: {
      'config.h': unix.have('ERRNO_H ISGRAPH LIMITS_H SETVBUF STDARG_H STDDEF_H STDLIB_H STRING_H UNISTD_H VPRINTF') + {
        BC_COPYRIGHT:
          '"Copyright 1991-1994, 1997, 1998, 2000, 2004, 2006, 2008, 2012-2017 Free Software Foundation, Inc."',
        PACKAGE: '"bc"',
        STDC_HEADERS: 1,
        VERSION: '"%s"' % version,
      },
    },
    files:: ['bc/*.c', 'lib/number.c'],
    include:: ['bc', 'h'],
  };
  unix.program + release {
    name:: 'bc',
    description:: 'Calculator with arbitrary precision (GNU bc)',
    license:: 'GPL-3.0-or-later',
    homepage:: 'https://www.gnu.org/software/bc/',
    updates:: 'debian:bc',
    // A first bc without the math library compiles that library.
    generators:: {
      fbc: unix.program + release { name:: 'fbc', config+:: { 'bc/libmath.h': '{0}\n' } },
      awk: packages.awk,
    },
    generate:: [
      unix.step('fbc', ['-c'], stdout='/build/libmath') { stdin: '/out/bc/libmath.b' },
      unix.step(
        'awk',
        ['BEGIN { print "{" } NF { print "\\"" $0 "\\"," } END { print "0}" }', '/build/libmath'],
        stdout='/out/bc/libmath.h'
      ),
    ],
    check:: self.test([
      self.run(['-l'], stdin='/build/program', stdout='/out/result'),
      unix.contains('/out/result', ['3.14159265358979323846264338327950288419', '1267650600228229401496703205376\n']),
    ], { program: 'scale = 40; 4 * a(1); 2 ^ 100\n' }),
  }
