function(assize, packages)
  local unix = packages.unix;
  local archive = { debian: 'lame/lame_3.100.orig.tar.gz', hash: 'sha256-3f42yrhzeUA4riwSEFV600hXpLa9xRV4XR2p4XWx2h4=' };
  unix.program {
    name:: 'lame',
    version:: '3.100',
    description:: 'Encodes and decodes MP3 audio',
    license:: 'LGPL-2.0-or-later AND LGPL-2.1-or-later',
    homepage:: 'https://lame.sourceforge.io/',
    updates:: 'debian:lame',
    archive:: archive,
    only:: ['frontend/*', 'include/*', 'libmp3lame/**', 'mpglib/*', 'testcase.*'],
    config:: { 'config.h': unix.configure('lame', archive).macros { USE_FAST_LOG: 1, ieee754_float32_t: 'float' } },
    files:: ['libmp3lame/*.c', 'mpglib/*.c'] +
            unix.paths('frontend/%s.c', 'brhist console get_audio lame_main lametime main parse timestatus'),
    include:: ['include', 'libmp3lame', 'mpglib'],
    flags:: ['-DHAVE_CONFIG_H'],
    check:: self.test([
      self.run(['--nores', '/in/src/testcase.wav', '/out/a.mp3']),
      unix.equal('/out/a.mp3', '/in/src/testcase.mp3'),
    ]),
  }
