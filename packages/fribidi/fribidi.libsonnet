function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '1.0.16',
    archive:: {
      debian: 'fribidi/fribidi_1.0.16.orig.tar.xz',
      hash: 'sha256:1b1cde5b235d40479e91be2f0e88a309e3214c8ab470ec8a2744d82a5a9ea05c',
    },
    only:: ['COPYING', 'bin/*', 'lib/*', 'test/test_*'],
    copies:: { 'lib/fribidi-config.h': 'lib/fribidi-config.h.in' },
    local version = self.version,
    local parts = std.split(version, '.'),
    edits:: {
      'lib/fribidi-config.h': unix.fill({
        FRIBIDI_VERSION: version,
        FRIBIDI_MAJOR_VERSION: parts[0],
        FRIBIDI_MINOR_VERSION: parts[1],
        FRIBIDI_MICRO_VERSION: parts[2],
        FRIBIDI_INTERFACE_VERSION: 4,
        FRIBIDI_MSVC_BUILD_PLACEHOLDER: '',
        PACKAGE: 'fribidi',
        PACKAGE_BUGREPORT: 'https://github.com/fribidi/fribidi/issues/new',
        PACKAGE_NAME: 'GNU FriBidi',
        SIZEOF_INT: 4,
      }),
    },
    config:: { 'config.h': unix.have('STDLIB_H STRINGIZE STRINGS_H STRING_H') { STDC_HEADERS: 1 } },
    generate:: [unix.files(['select', '/out/lib', '/out/include', 'fribidi*.h'])],
    include:: ['.', 'lib'],
    flags:: ['-DHAVE_CONFIG_H'],
  };
  unix.library + release {
    local this = self,
    name:: 'fribidi',
    description:: "Library that orders text by Unicode's bidirectional algorithm",
    license:: 'LGPL-2.1-or-later',
    homepage:: 'https://github.com/fribidi/fribidi',
    updates:: 'debian:fribidi',
    files:: ['lib/*.c'],
    public:: ['include/.'],

    local main = unix.program + release {
      name:: 'fribidi',
      files:: unix.paths('bin/%s.c', 'fribidi-main getopt getopt1'),
      libraries:: [this],
    },
    check:: main.test(std.flatMap(function(test) [
      main.run(['--test', '--charset', std.split(test, '_')[0], '/in/src/test/test_%s.input' % test], '/out/' + test),
      unix.equal('/out/' + test, '/in/src/test/test_%s.reference' % test),
    ], unix.words('CapRTL_explicit CapRTL_isolate ISO8859-8_hebrew UTF-8_persian'))),
  }
