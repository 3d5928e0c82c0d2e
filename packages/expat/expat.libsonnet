function(assize, packages)
  local unix = packages.unix;
  // Debian 13 follows upstream's releases, and drops the previous one each time. This one is from Debian 12.
  local fixes = packages.tools.unpack({
    name: 'expat-debian',
    archive: assize.fetch({
      debian: 'expat/expat_2.5.0-1+deb12u2.debian.tar.xz',
      hash: 'sha256:7e29f5db5067e55193540089ed0f3ec9676704cf79dcea81a9bfb9f49435ae53',
    }),
    strip: 2,
    only: ['*.patch', 'series'],
  });
  local release = {
    version:: '2.5.0',
    license:: 'MIT',
    homepage:: 'https://libexpat.github.io/',
    updates:: 'debian:expat',
    archive:: {
      debian: 'expat/expat_2.5.0.orig.tar.gz',
      hash: 'sha256:ab00ee05c7067fd10a35c5d2a4922ebba746ddd50ff83b79c828da17bbdf1757',
    },
    only:: ['expat/**'],
    generators:: { fixes: fixes },
    generate:: [unix.files(['patch', '/out'] + unix.paths('/in/fixes/%s', assize.read(fixes, 'series')))],
    config:: {
      'expat_config.h': unix.have('ARC4RANDOM_BUF UNISTD_H') +
                        { BYTEORDER: 1234, XML_CONTEXT_BYTES: 1024, XML_DTD: 1, XML_NS: 1 },
    },
    include:: ['expat/lib'],
  };
  unix.library + release {
    local this = self,
    name:: 'expat',
    description:: 'Library that parses XML as a stream',
    files:: unix.paths('expat/lib/%s.c', 'xmlparse xmlrole xmltok'),
    public:: ['expat/lib/expat.h', 'expat/lib/expat_external.h'],

    local xmlwf = unix.program + release {
      name:: 'xmlwf',
      files:: unix.paths('expat/xmlwf/%s.c', 'codepage readfilemap xmlfile xmlwf'),
      dependencies:: [this],
    },
    check:: xmlwf.test([
      xmlwf.run(['-d', '/out', 'a.xml']),
      unix.contains('/out/a.xml', ['<a x="1" y="2">text<b></b></a>']),
    ], { 'a.xml': "<!DOCTYPE a [<!ENTITY e 'text'>]><a y='2' x='1'>&e;<b/></a>" }),
  }
