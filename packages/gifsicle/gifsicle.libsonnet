function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'gifsicle',
    version:: '1.96',
    description:: 'Creates, edits and optimizes GIF images and animations',
    license:: 'GPL-2.0-only',
    homepage:: 'https://www.lcdf.org/gifsicle/',
    updates:: 'debian:gifsicle',
    archive:: {
      debian: 'gifsicle/gifsicle_1.96.orig.tar.gz',
      hash: 'sha256-EQSzOHRfRmvba3ObFSxCpd/i+1Ckwh47zXhEZ2bwB+o=',
    },
    local version = self.version,
    config:: {
      'config.h': unix.have('CBRTF INT64_T INTTYPES_H MKSTEMP POW STRERROR STRTOUL UINTPTR_T UINT64_T UNISTD_H') + {
        GIF_ALLOCATOR_DEFINED: 1,
        PATHNAME_SEPARATOR: "'/'",
        RANDOM: 'random',
        SIZEOF_FLOAT: 4,
        SIZEOF_UNSIGNED_INT: 4,
        SIZEOF_UNSIGNED_LONG: 4,
        SIZEOF_VOID_P: 4,
        VERSION: '"%s"' % version,
      },
    },
    files:: unix.paths('src/%s.c', |||
      clp fmalloc giffunc gifread gifsicle gifunopt gifwrite kcolor merge optimize quantize support xform
    |||),
    include:: ['include'],
    flags:: ['-DHAVE_CONFIG_H'],
    check:: self.test([
      self.run(['-O3', '--resize', '30x66', '/in/src/logo.gif', '-o', '/out/a.gif']),
      self.run(['--info', '/out/a.gif'], stdout='/out/info'),
      unix.contains('/out/info', ['logical screen 30x66', 'loop forever']),
    ]),
  }
