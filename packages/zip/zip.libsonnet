function(assize, packages)
  local unix = packages.unix;
  local release = {
    local this = self,
    license:: 'Info-ZIP',
    homepage:: 'https://infozip.sourceforge.net/',
    updates:: 'debian:' + self.name,
    local source = std.split(this.archive.debian, '/')[0],
    fixes:: { [it]: packages.sources.revisions[source][it] for it in ['debian', 'hash'] },
    debianRevision:: packages.sources.revisions[source] + this.fixes,
    flags:: ['-DUNIX', '-DLARGE_FILE_SUPPORT', '-DUNICODE_SUPPORT', '-std=gnu17'],
    dependencies:: [packages.libbz2],
  };
  {
    zip: unix.program + release {
      name:: 'zip',
      version:: '3.0',
      description:: 'Creates and updates zip archives',
      archive:: {
        debian: 'zip/zip_3.0.orig.tar.gz',
        hash: 'sha256-8Oi7H5t+sLAShUlaJpnfOkt2Z4TBdlqPGu7fY8CAY2k=',
      },
      files:: unix.paths('%s.c', |||
        crc32 crypt deflate fileio globals trees ttyio unix/unix util zbz2err zip zipfile zipup
      |||),
      // zip takes a name that it cannot inspect for a pattern, and leaves it out with a warning.
      edits:: { 'unix/unix.c': [['    /* Not a file or directory--search', '    if (errno == EACCES || errno == EPERM) ziperr(ZE_OPEN, n);\n    /* Not a file or directory--search']] },
      flags+:: ['-DBZIP2_SUPPORT', '-DHAVE_DIRENT_H', '-DUIDGID_NOT_16BIT'],
      check:: self.test([
        unix.files(['copy', '/in/src/man', '/build/man']),
        self.run(['-r', 'a.zip', 'man']),
        self.run(['-j', 'a.zip', '/in/src/zip.c']),
        // An independent program reads the result.
        { run: '/in/unpack', args: ['unpack', '/build/a.zip', '/out'] },
        unix.equal('/out/man/zip.1', '/in/src/man/zip.1'),
        unix.equal('/out/zip.c', '/in/src/zip.c'),
      ], inputs={ unpack: packages.stage0.unpack }),
    },
    unzip: unix.program + release {
      name:: 'unzip',
      version:: '6.0',
      description:: 'Lists, tests and extracts zip archives',
      archive:: {
        debian: 'unzip/unzip_6.0.orig.tar.gz',
        hash: 'sha256-A22WmRZG0ESe0KqVLk++IbR2zplKvCduSdMOaGcIvTc=',
      },
      files:: unix.paths('%s.c', |||
        crc32 crypt envargs explode extract fileio globals inflate list match process ttyio ubz2err unix/unix unreduce
        unshrink unzip zipinfo
      |||),
      flags+:: unix.paths('-D%s', |||
        BSD4_4 DATE_FORMAT=DF_YMD HAVE_MKTIME IZ_HAVE_UXUIDGID NOMEMCPY NO_LCHMOD NO_WORKING_ISPRINT UNICODE_WCHAR
        USE_BZIP2 UTF8_MAYBE_NATIVE WILD_STOP_AT_DIR
      |||),
      check:: self.test([
        self.run(['-o', '/in/src/testmake.zip', '-d', '/out']),
        unix.contains('/out/notes', ['This file is part of testmake.zip']),
        self.run(['-t', '/in/src/testmake.zip'], stdout='/out/test'),
        unix.contains('/out/test', ['No errors detected']),
      ]),
    },
  }
