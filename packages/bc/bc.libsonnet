function(assize, packages)
  local unix = packages.unix;
  local archive = { debian: 'bc/bc_1.07.1.orig.tar.gz', hash: 'sha256-Yq38qJsKHAFkws3KWcohDB1Ew//Eba+ZMc9JQmZMsCo=' };
  local release = {
    version:: '1.07.1',
    archive:: archive,
    local version = self.version,
    config:: { 'config.h': unix.configure('bc', archive).macros { VERSION: '"%s"' % version } },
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
      fbc: packages.frozen.unix.program + release { name:: 'fbc', config+:: { 'bc/libmath.h': '{0}\n' } },
      awk: packages.frozen.awk,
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
