function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc,
  local tools = packages.tools,
  name:: 'zlib',
  version:: '1.3.1',
  description:: 'A library for the deflate and gzip formats',
  license:: 'Zlib',
  homepage:: 'https://zlib.net/',
  updates:: 'debian:zlib',
  archive:: {
    debian: 'zlib/zlib_1.3.dfsg+really1.3.1.orig.tar.gz',
    hash: 'sha256:60dd315c07f616887caa029408308a018ace66e3d142726a97db164b3b8f69fb',
  },
  src:: packages.sources.unpack(this, ['*']),
  flags:: ['-DHAVE_UNISTD_H', '-DHAVE_STDARG_H'],

  local src = tools.tree({ name: 'zlib-patched', src: this.src, patches: this.patches }),
  build:: cc.library({
    name: 'z',
    objects: cc.units({
      name: 'zlib',
      src: src,
      files: [
        name + '.c'
        for name in [
          'adler32', 'compress', 'crc32', 'deflate', 'gzclose', 'gzlib', 'gzread', 'gzwrite', 'infback', 'inffast',
          'inflate', 'inftrees', 'trees', 'uncompr', 'zutil',
        ]
      ],
      flags: this.flags,
    }),
    // As after `configure`. Otherwise, callers would take offsets for 32 bits, and the library for 64.
    headers: packages.unix.library {
      name:: 'zlib-headers',
      src:: tools.select({ name: 'zlib-headers', from: src, globs: ['zlib.h', 'zconf.h'] }),
      edits:: { 'zconf.h': [['#ifdef HAVE_UNISTD_H', '#if 1']] },
    }.tree,
  }),
  check:: packages.minigzip { zlib:: this }.check,
}
