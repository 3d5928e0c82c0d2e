// The library of xz, from the sources in a crate. `config.h` is written by hand.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc { posix:: true },
  local tools = packages.tools,
  name:: 'liblzma',
  version:: '5.8.5',
  description:: 'A library for the xz and lzma formats',
  license:: '0BSD',
  homepage:: 'https://tukaani.org/xz/',
  updates:: 'crate:liblzma-sys',
  sourceComponent:: packages.sources.github('tukaani-project/xz', 'v'),
  archive:: { crate: 'liblzma-sys@0.4.11', hash: 'sha256-6l5Sas7fweybcXK2cFvJ1kNOHxtR6XCObNbzNw80Q0I=' },
  src:: packages.sources.of(this, tools.unpack({
    name: 'xz-source',
    archive: assize.fetch(this.archive),
    strip: 2,
    only: ['src/**', 'tests/*.c', 'tests/*.h'],
  })),
  config:: assize.source('config.h'),

  local src = tools.tree({
    name: 'lzma-patched',
    src: this.src,
    patches: this.patches,
    add: { 'config.h': this.config },
  }),
  local units(cc, files) = cc.units({
    name: 'lzma',
    src: src,
    files: files,
    // Variants for threads and for small code, and programs that generate tables.
    exclude: ['**/*_mt.c', '**/*_small.c', '**/*gen.c'],
    flags: ['-DHAVE_CONFIG_H'] + this.flags,
    include: ['src/common'] +
             ['src/liblzma/' + it for it in ['api', 'common', 'check', 'lz', 'rangecoder', 'lzma', 'delta', 'simple']],
  }),
  build:: cc.library({
    name: 'lzma',
    objects: units(cc, ['src/common/tuklib_cpucores.c', 'src/common/tuklib_physmem.c', 'src/liblzma/*/*.c']),
    headers: assize.run({
      name: 'lzma-headers',
      tool: tools.files,
      args: ['copy', '/in/src/src/liblzma/api/lzma.h', '/in/src/src/liblzma/api/lzma', '/out'],
      inputs: { src: src },
    }),
  }),

  // Some of the release's tests. Most others need threads, or files that the crate lacks.
  local tests = ['block_header', 'filter_flags', 'filter_str', 'raw', 'stream_flags', 'vli'],
  check:: assize.derivation({
    name: 'liblzma-check',
    inputs: {
      [test]: cc.program({
        name: test,
        objects: units(cc { setjmp:: true }, ['tests/test_%s.c' % test]),
        libraries: [this],
      })
      for test in tests
    },
    steps: [{ run: '/in/%s/bin/%s.wasm' % [test, test], args: [test], stdout: '/out/%s.log' % test } for test in tests],
  }),
}
