function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '10.46',
    archive:: {
      debian: 'pcre2/pcre2_10.46.orig.tar.gz',
      hash: 'sha256-jSjX8sO5cMOkvzd2vLta38kjGDznS8jfHrqtjBmFvQc=',
    },
    only:: ['src/*', 'testdata/test*put1', 'testdata/test*put4'],
    copies:: {
      'src/config.h': 'src/config.h.generic',
      'src/pcre2.h': 'src/pcre2.h.generic',
      'src/pcre2_chartables.c': 'src/pcre2_chartables.c.dist',
    },
    flags:: unix.paths('-DHAVE_%s', 'CONFIG_H MEMMOVE STRERROR UNISTD_H') +
            ['-DSUPPORT_PCRE2_8', '-DSUPPORT_UNICODE'],
  };
  unix.library + release {
    local this = self,
    name:: 'pcre2',
    pkgConfig:: 'libpcre2-8',
    description:: 'Library for regular expressions in the syntax of Perl',
    license:: 'BSD-3-Clause WITH PCRE2-exception',
    homepage:: 'https://pcre2project.github.io/pcre2/',
    updates:: 'debian:pcre2',
    files:: ['src/pcre2_*.c', 'src/pcre2posix.c'],
    exclude:: unix.paths('src/pcre2_%s.c', 'dftables fuzzsupport jit_match jit_misc jit_test printint ucptables'),
    flags+:: ['-DPCRE2_CODE_UNIT_WIDTH=8'],
    public:: ['src/pcre2.h', 'src/pcre2posix.h'],

    local pcre2test = unix.program + release {
      name:: 'pcre2test',
      files:: ['src/pcre2test.c'],
      // WASI has no `setrlimit`.
      edits:: { 'src/pcre2test.c': [['defined(__HAIKU__)', 'defined(__wasi__)']] },
      dependencies:: [this],
    },
    // The tests of compatibility with Perl, without and with Unicode.
    check:: pcre2test.test(std.flattenArrays([
      [
        pcre2test.run(['-q', '/in/src/testdata/testinput' + number, '/build/result']),
        unix.equal('/build/result', '/in/src/testdata/testoutput' + number),
      ]
      for number in ['1', '4']
    ])),
  }
