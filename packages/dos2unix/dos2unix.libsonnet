function(assize, packages)
  local unix = packages.unix;
  local release(from, to) = {
    version:: '7.5.2',
    license:: 'BSD-2-Clause',
    homepage:: 'https://waterlander.net/dos2unix/',
    updates:: 'debian:dos2unix',
    archive:: {
      debian: 'dos2unix/dos2unix_7.5.2.orig.tar.gz',
      hash: 'sha256-JkdCRGYIRC60j5bCCvbaMDyzqSs2TnLLfiT4gjnEvzo=',
    },
    only:: ['*.c', '*.h', 'test/*.txt'],
    files:: [self.name + '.c', 'common.c', 'querycp.c'],
    flags:: ['-DVER_REVISION="%s"' % self.version, '-DVER_DATE="2024-01-22"', '-DD2U_UNICODE', '-D__unix__'],
    check:: self.test([
      unix.files(['copy', '/in/src/test/' + from, '/out/text']),
      self.run(['/out/text']),
      unix.equal('/out/text', '/in/src/test/' + to),
    ]),
  };
  {
    dos2unix: unix.program + release('dos.txt', 'unix.txt') + {
      name:: 'dos2unix',
      description:: 'Converts the line breaks of Windows to those of Unix',
    },
    unix2dos: unix.program + release('unix.txt', 'dos.txt') + {
      name:: 'unix2dos',
      description:: 'Converts the line breaks of Unix to those of Windows',
    },
  }
