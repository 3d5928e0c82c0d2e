function(assize, packages)
  local unix = packages.unix;
  unix.configured {
    name:: 'bc',
    version:: '1.07.1',
    description:: 'Calculator with arbitrary precision (GNU bc)',
    license:: 'GPL-3.0-or-later',
    homepage:: 'https://www.gnu.org/software/bc/',
    updates:: 'debian:bc',
    archive:: {
      debian: 'bc/bc_1.07.1.orig.tar.gz',
      hash: 'sha256-Yq38qJsKHAFkws3KWcohDB1Ew//Eba+ZMc9JQmZMsCo=',
    },
    // The original script needs ed.
    config:: { 'bc/fix-libmath_h': @"sed -i '$s/.*/0}/; $!s/.*/""&"",/; 1s/^/{/' libmath.h" },
    targets:: ['lib', 'bc bc'],
    check:: self.test([
      self.run(['-l'], stdin='/build/program', stdout='/out/result'),
      unix.contains('/out/result', ['3.14159265358979323846264338327950288419', '1267650600228229401496703205376\n']),
    ], { program: 'scale = 40; 4 * a(1); 2 ^ 100\n' }),
  }
