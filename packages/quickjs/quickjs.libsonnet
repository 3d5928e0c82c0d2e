// The JavaScript engine QuickJS-ng, from the sources in a crate.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc { posix:: true },
  name:: 'qjs',
  version:: '0.18.0',
  description:: 'Runs JavaScript programs with the engine QuickJS-ng',
  license:: 'MIT AND Unicode-3.0',
  homepage:: 'https://quickjs-ng.github.io/quickjs/',
  updates:: 'crate:rquickjs-sys',
  sourceComponent:: packages.sources.github('quickjs-ng/quickjs', 'v'),
  archive:: {
    crate: 'rquickjs-sys@0.15.0',
    hash: 'sha256-oCBNjYV2TD5SxYdkqRz82WLU8+63y6bzf1cOhtTDqUA=',
  },
  src:: packages.sources.of(this, packages.tools.unpack({
    name: 'quickjs-source',
    archive: assize.fetch(this.archive),
    strip: 2,
    only: ['*.c', '*.h', 'gen/*.c', 'tests/*.js'],
  })),
  flags:: ['-std=c11', '-D_GNU_SOURCE', '-DNDEBUG', '-DQUICKJS_NG_BUILD'],
  build:: cc.program({
    name: this.name,
    objects: cc.units({
      name: 'quickjs',
      src: packages.tools.tree({ name: 'quickjs-patched', src: this.src, patches: this.patches }),
      files: [
        'dtoa.c', 'libregexp.c', 'libunicode.c', 'quickjs.c', 'quickjs-libc.c', 'qjs.c', 'gen/repl.c',
        'gen/standalone.c',
      ],
      flags: this.flags,
    }),
  }),
  // The release's tests of the language. A failed assertion fails the build.
  check:: assize.derivation({
    name: 'quickjs-check',
    inputs: { qjs: this, src: this.src },
    steps: [
      { run: '/in/qjs/bin/qjs.wasm', args: ['qjs', '/in/src/tests/test_%s.js' % test], stdout: '/out/%s.log' % test }
      for test in ['base64', 'bigint', 'closure', 'language', 'loop', 'queue_microtask']
    ],
  }),
}
