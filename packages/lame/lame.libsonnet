function(assize, packages)
  local unix = packages.unix;
  unix.configured {
    name:: 'lame',
    version:: '3.100',
    description:: 'Encodes and decodes MP3 audio',
    license:: 'LGPL-2.0-or-later AND LGPL-2.1-or-later',
    homepage:: 'https://lame.sourceforge.io/',
    updates:: 'debian:lame',
    archive:: {
      debian: 'lame/lame_3.100.orig.tar.gz',
      hash: 'sha256-3f42yrhzeUA4riwSEFV600hXpLa9xRV4XR2p4XWx2h4=',
    },
    targets:: ['mpglib', 'libmp3lame', 'frontend lame'],
    check:: self.test([
      self.run(['--nores', '/in/src/testcase.wav', '/out/a.mp3']),
      unix.equal('/out/a.mp3', '/in/src/testcase.mp3'),
    ]),
  }
