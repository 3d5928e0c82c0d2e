function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '3.7.4',
    license:: 'BSD-2-Clause AND BSD-3-Clause AND ISC',
    homepage:: 'https://libarchive.org/',
    updates:: 'debian:libarchive',
    archive:: {
      debian: 'libarchive/libarchive_3.7.4.orig.tar.xz',
      hash: 'sha256-+Id1XENKc2pgnL0o2H3b++nWo7tbcDwiwC9q+AqAJzU=',
    },
    only:: ['libarchive/*', 'libarchive_fe/*', 'tar/*'],
    local version = self.version,
    config:: {
      'config.h': unix.have(|||
        ARC4RANDOM_BUF BZLIB_H CHOWN CTYPE_H DECL_INT32_MAX DECL_INT32_MIN DECL_INT64_MAX DECL_INT64_MIN
        DECL_INTMAX_MAX DECL_INTMAX_MIN DECL_SIZE_MAX DECL_SSIZE_MAX DECL_UINT32_MAX DECL_UINT64_MAX DECL_UINTMAX_MAX
        DIRENT_H EILSEQ ERRNO_H FCHDIR FCHMOD FCHOWN FCNTL FCNTL_H FDOPENDIR FNMATCH FNMATCH_H FORK FSTAT FSTATAT
        FTRUNCATE FUTIMENS GMTIME_R GRP_H ICONV ICONV_H INTTYPES_H LANGINFO_H LCHOWN LIBLZMA LIBZ LIBZSTD LIMITS_H
        LINK LINKAT LOCALE_H LOCALTIME_R LSTAT LZMA_H MBRTOWC MEMMOVE MKDIR MKSTEMP NL_LANGINFO OPENAT PIPE PWD_H
        READLINK READLINKAT REGEX_H SETLOCALE SIGNAL_H STDARG_H STDINT_H STDLIB_H STRCHR STRDUP STRERROR STRFTIME
        STRING_H STRNLEN STRRCHR STRUCT_STAT_ST_MTIM_TV_NSEC STRUCT_TM_TM_GMTOFF SYMLINK SYS_STAT_H SYS_TIME_H
        SYS_TYPES_H SYS_WAIT_H TIMEGM TIME_H UNISTD_H UNLINKAT UTIMENSAT WCHAR_H WCHAR_T WCRTOMB WCSCMP WCSCPY WCSLEN
        WCTOMB WCTYPE_H WMEMCMP WMEMCPY WMEMMOVE ZLIB_H ZSTD_H ZSTD_compressStream GETEUID SIGACTION LIBLZ4 LZ4_H LZ4HC_H
      |||) + {
        BSDTAR_VERSION_STRING: '"%s"' % version,
        ICONV_CONST: '',
        SIZEOF_WCHAR_T: 4,
        __LIBARCHIVE_CONFIG_H_INCLUDED: 1,
      },
    },
    flags:: ['-DHAVE_CONFIG_H', '-include', 'limits.h'],
    dependencies:: [packages.zlib, packages.libbz2, packages.liblzma, packages.libzstd],
  };
  {
    libarchive: unix.library + release {
      name:: 'libarchive',
      description:: 'Library that reads and writes tar, zip, cpio, 7z, ISO and other archives',
      add:: { lz4: packages.lz4.src },
      files:: ['libarchive/*.c', 'lz4/lib/lz4.c', 'lz4/lib/lz4hc.c'],
      include:: ['lz4/lib'],
      exclude:: ['**/*_windows.c', '**/archive_disk_acl_*.c'],
      // `openat` cannot open `..`, so the parent of each directory stays open, as it does for symlinks.
      edits:: {
        'libarchive/archive_read_disk_posix.c': [
          ['if (t->stack->flags & isDirLink)', 'if (t->stack->flags & (isDir | isDirLink))'],
          ['if (te->flags & isDirLink)', 'if (te->flags & (isDir | isDirLink))'],
        ],
      },
      public:: ['libarchive/archive.h', 'libarchive/archive_entry.h'],
      check:: packages.tar.check,
    },
    tar: unix.program + release {
      name:: 'tar',
      description:: 'Creates and extracts tar, zip, 7z and other archives (bsdtar, not GNU tar)',
      files:: ['tar/*.c', 'libarchive_fe/*.c'],
      exclude:: ['**/*_windows.c'],
      include:: ['libarchive_fe'],
      dependencies+:: [packages.libarchive],
      local archives = unix.paths('a.%s', 'tar.gz tar.bz2 tar.xz tar.zst zip'),
      check:: self.test(std.flattenArrays([
        [
          self.run(['-caf', archive, '-C', '/in/src', 'tar']),
          // An independent program reads the result.
          { run: '/in/unpack', args: ['unpack', '/build/' + archive, '/tmp/' + archive] },
          unix.equal('/tmp/%s/tar/write.c' % archive, '/in/src/tar/write.c'),
          self.run(['-xf', archive]),
          unix.equal('/build/tar/read.c', '/in/src/tar/read.c'),
          unix.files(['remove', '/build/tar']),
        ]
        for archive in archives
      ]) + [
        unix.files(['link', 'a.zip', '/build/link']),
        self.run(['-cf', 'link.tar', 'link']),
        self.run(['-xf', 'link.tar', '-C', '/tmp']),
        unix.files(['list', '/tmp']) { stdout: '/out/list' },
        unix.contains('/out/list', ['link -> a.zip']),
      ], inputs={ unpack: packages.stage0.unpack }),
    },
  }
