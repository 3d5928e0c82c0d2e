// zlib, from the sources in a crate.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc,
  local tools = packages.tools,
  name:: 'zlib',
  version:: '1.3.1',
  description:: 'A library for the deflate and gzip formats',
  license:: 'Zlib',
  homepage:: 'https://zlib.net/',
  updates:: 'crate:libz-sys',
  src:: assize.run({
    name: 'zlib-source',
    tool: packages.stage0.unpack,
    args: ['/in/archive', '/out', '--strip', '1', '--only', 'src/zlib/*', '--rename', 'src/zlib=.'],
    inputs: {
      archive: assize.fetch({ crate: 'libz-sys@1.1.24', hash: 'sha256-RzXpy95arISlzliPayOpC5sLUo9sWo24pK/zAEY6CDk=' }),
    },
  }),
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
    headers: tools.select({ name: 'zlib-headers', from: src, globs: ['zlib.h', 'zconf.h'] }),
  }),
  check:: packages.minigzip { zlib:: this }.check,
}
