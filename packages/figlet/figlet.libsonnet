function(assize, packages)
  local unix = packages.unix;
  unix.program {
    local this = self,
    name:: 'figlet',
    version:: '2.2.5',
    description:: 'Prints text in large letters',
    license:: 'BSD-3-Clause AND HPND AND ISC',
    homepage:: 'http://www.figlet.org/',
    updates:: 'debian:figlet',
    archive:: {
      debian: 'figlet/figlet_2.2.5.orig.tar.gz',
      hash: 'sha256-v4jED9Dwd9qycS9U+NOayVLk6fLhiC8Rlb6eXkJXQX0=',
    },
    files:: unix.paths('%s.c', 'crc figlet inflate utf8 zipio'),
    edits:: { 'utf8.h': [['__BEGIN_DECLS', ''], ['__END_DECLS', '']] },
    flags:: ['-DTLF_FONTS', '-DDEFAULTFONTDIR="/usr/share/figlet"', '-DDEFAULTFONTFILE="standard"'],
    data:: {
      '/usr/share/figlet':
        packages.sources.unpack(this, ['*.fl?'], inside='fonts'),
    },
    check:: self.test([
      self.run([], stdin='/in/src/tests/input.txt', stdout='/out/text'),
      unix.equal('/out/text', '/in/src/tests/res004.txt'),
    ]),
  }
