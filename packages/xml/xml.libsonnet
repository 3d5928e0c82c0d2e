function(assize, packages)
  local unix = packages.unix;
  local number(version) = '%d%02d%02d' % std.map(std.parseInt, std.split(version, '.'));
  local with(value, names) = { [name]: value for name in unix.paths('WITH_%s', names) };
  local system = unix.have(|||
    CTYPE_H ERRNO_H FCNTL_H FLOAT_H GETTIMEOFDAY GMTIME_R INTTYPES_H LIMITS_H LOCALE_H LOCALTIME_R MATH_H SNPRINTF
    STAT STDARG_H STDINT_H STDLIB_H STRING_H SYS_STAT_H SYS_TIME_H SYS_TYPES_H TIME_H UNISTD_H VA_COPY VSNPRINTF
  |||);
  local xml = {
    version:: '2.9.14',
    license:: 'MIT AND ISC-Veillard',
    homepage:: 'https://gitlab.gnome.org/GNOME/libxml2',
    updates:: 'debian:libxml2',
    archive:: {
      debian: 'libxml2/libxml2_2.12.7+dfsg+really2.9.14.orig.tar.xz',
      hash: 'sha256-T+kT3sixq4nRO0ibQZqCAxduo56THqoNJbF+r7nCeek=',
    },
    only:: ['*.c', '*.h', 'include/**'],
    local version = self.version,
    copies:: { 'include/libxml/xmlversion.h': 'include/libxml/xmlversion.h.in' },
    edits:: {
      'include/libxml/xmlversion.h': unix.fill(
        { VERSION: version, LIBXML_VERSION_NUMBER: number(version), LIBXML_VERSION_EXTRA: '', MODULE_EXTENSION: '' } +
        with(1, |||
          C14N CATALOG DEBUG HTML ICONV ISO8859X OUTPUT PATTERN PUSH READER REGEXPS SAX1 SCHEMAS SCHEMATRON TREE VALID
          WRITER XINCLUDE XPATH XPTR
        |||) +
        with(0, 'DOCB FTP HTTP ICU LEGACY LZMA MEM_DEBUG MODULES RUN_DEBUG THREADS THREAD_ALLOC TRIO ZLIB')
      ),
    },
    config:: { 'config.h': system { ICONV_CONST: '' } },
    include:: ['include'],
  };
  local xslt = {
    version:: '1.1.35',
    license:: 'MIT',
    homepage:: 'https://gitlab.gnome.org/GNOME/libxslt',
    updates:: 'debian:libxslt',
    archive:: {
      debian: 'libxslt/libxslt_1.1.35.orig.tar.xz',
      hash: 'sha256-gkfzPpqHLGrIWapFAYvExNALl+L+rJ7rwQyTzh803Xk=',
    },
    only:: ['libxslt/*', 'libexslt/*', 'xsltproc/*', 'tests/REC/test-7.1.1*'],
    local version = self.version,
    copies:: { [path]: path + '.in' for path in ['libxslt/xsltconfig.h', 'libexslt/exsltconfig.h'] },
    edits:: {
      'libxslt/xsltconfig.h': unix.fill(
        { VERSION: version, LIBXSLT_VERSION_NUMBER: number(version) } +
        { LIBXSLT_VERSION_EXTRA: '', LIBXSLT_DEFAULT_PLUGINS_PATH: '' } +
        with(1, 'PROFILER') + with(0, 'DEBUGGER MEM_DEBUG MODULES TRIO XSLT_DEBUG')
      ),
      'libexslt/exsltconfig.h': unix.fill(
        { LIBEXSLT_VERSION: '0.8.20', LIBEXSLT_VERSION_NUMBER: 820, LIBEXSLT_VERSION_EXTRA: '', WITH_CRYPTO: 0 }
      ),
    },
    config:: { 'config.h': system },
    dependencies:: [packages.libxml2],
  };
  local document = '<list><item price="2">tea</item><item price="3.5">cake</item></list>';
  {
    libxml2: unix.library + xml {
      name:: 'libxml2',
      pkgConfig:: 'libxml-2.0',
      description:: 'Library that parses, validates and queries XML and HTML',
      files:: ['*.c'],
      exclude:: unix.paths('%s.c', 'DOCBparser legacy nano* run* test* trio* xmlcatalog xmllint xmlmodule xzlib'),
      public:: ['include/libxml'],
      check:: packages.xmllint.check,
    },
    xmllint: unix.program + xml {
      name:: 'xmllint',
      description:: 'Validates, formats and queries XML',
      files:: ['xmllint.c'],
      dependencies:: [packages.libxml2],
      check:: self.test([
        self.run(['--xpath', 'sum(//@price)', 'a.xml'], stdout='/out/sum'),
        unix.contains('/out/sum', ['5.5']),
        self.run(['--format', '--relaxng', 'a.rng', 'a.xml'], stdout='/out/a.xml'),
        unix.contains('/out/a.xml', ['<list>\n  <item price="2">tea</item>\n']),
      ], {
        'a.xml': document,
        'a.rng': |||
          <element name="list" xmlns="http://relaxng.org/ns/structure/1.0">
            <oneOrMore><element name="item"><attribute name="price"/><text/></element></oneOrMore>
          </element>
        |||,
      }),
    },
    libxslt: unix.library + xslt {
      name:: 'libxslt',
      description:: 'Library that transforms XML with XSLT 1.0; includes libexslt',
      files:: ['libxslt/*.c', 'libexslt/*.c'],
      generate:: [unix.files(['select', '/out', '/out/include', 'lib*/*.h'])],
      public:: ['include/.'],
      local this = self,
      check:: packages.xsltproc { files:: ['xsltproc/xsltproc.c'], libraries:: [this] }.check,
    },
    xsltproc: unix.program + xslt {
      name:: 'xsltproc',
      description:: 'Transforms XML with XSLT 1.0 and EXSLT',
      files:: ['libxslt/*.c', 'libexslt/*.c', 'xsltproc/xsltproc.c'],
      local test = '/in/src/tests/REC/test-7.1.1',
      check:: self.test([
        self.run(['-o', '/out/result', test + '.xsl', test + '.xml']),
        unix.equal('/out/result', test + '.out'),
      ]),
    },
  }
