function(assize, packages)
  local unix = packages.unix;
  local archive = { debian: 'flac/flac_1.5.0+ds.orig.tar.xz', hash: 'sha256-Udalv1o3tn+a+EfaoHwHCR9r8Vg9Wrt/uwZLxoQosPE=' };
  local configured = unix.configure('flac', archive, ['--disable-multithreading', '--disable-ogg']);
  unix.program {
    name:: 'flac',
    version:: '1.5.0',
    description:: 'Encodes and decodes audio in the lossless FLAC format',
    license:: 'BSD-3-Clause AND GPL-2.0-or-later AND LGPL-2.1-or-later AND ISC',
    homepage:: 'https://xiph.org/flac/',
    updates:: 'debian:flac',
    archive:: archive,
    only:: ['include/**', 'src/**'],
    local version = self.version,
    config:: { 'config.h': configured.macros { PACKAGE_VERSION: '"%s"' % version } },
    files:: ['src/flac/*.c', 'src/libFLAC/*.c', 'src/share/*/*.c'],
    exclude:: unix.paths('**/%s.c', '*_intrin_* charset_test iffscan makemap ogg_* win_utf8_io'),
    include:: ['include', 'src/libFLAC/include'],
    flags:: ['-DHAVE_CONFIG_H'],
    check:: self.test([
      self.run(['-8', '--verify', '--keep-foreign-metadata-if-present', '/in/lame/testcase.wav', '-o', '/out/a.flac']),
      self.run(['-d', '--keep-foreign-metadata-if-present', '/out/a.flac', '-o', 'a.wav']),
      unix.equal('/build/a.wav', '/in/lame/testcase.wav'),
    ], inputs={ lame: packages.lame.src }),
  }
