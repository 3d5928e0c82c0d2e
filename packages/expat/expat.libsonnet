function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '2.9.0',
    license:: 'MIT',
    homepage:: 'https://libexpat.github.io/',
    updates:: 'debian:expat',
    archive:: {
      debian: 'expat/expat_2.9.0.orig.tar.gz',
      hash: 'sha256:6e8ce7b52ebbaa423c59becc7cf1e6875c42e49228c062ac8123c10e700cec27',
    },
    only:: ['expat/**'],
    config:: {
      'expat_config.h': unix.have('ARC4RANDOM_BUF UNISTD_H') +
                        { BYTEORDER: 1234, XML_CONTEXT_BYTES: 1024, XML_DTD: 1, XML_GE: 1, XML_NS: 1 },
    },
    include:: ['expat/lib'],
  };
  unix.library + release {
    local this = self,
    name:: 'expat',
    description:: 'Library that parses XML as a stream',
    files:: unix.paths('expat/lib/%s.c', 'random_arc4random_buf xcs xmlparse xmlrole xmltok'),
    public:: ['expat/lib/expat.h', 'expat/lib/expat_external.h', 'expat_config.h'],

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
