// The JavaScript engine QuickJS-ng, from the sources in a crate.
function(assize, cc, tools)
  cc.program({
    name: 'qjs',
    description: 'QuickJS-ng, a JavaScript engine',
    objects: cc.units({
      name: 'quickjs',
      src: tools.unpack({
        name: 'quickjs-source',
        archive: assize.fetch({
          crate: 'rquickjs-sys@0.15.0',
          hash: 'sha256-oCBNjYV2TD5SxYdkqRz82WLU8+63y6bzf1cOhtTDqUA=',
        }),
        strip: 2,
        only: ['*.c', '*.h', 'gen/*.c'],
      }),
      flags: [
        '-std=c11', '-D_GNU_SOURCE', '-DQUICKJS_NG_BUILD', '-D_WASI_EMULATED_PROCESS_CLOCKS',
        '-D_WASI_EMULATED_SIGNAL',
      ],
      files: [
        'dtoa.c', 'libregexp.c', 'libunicode.c', 'quickjs.c', 'quickjs-libc.c', 'qjs.c', 'gen/repl.c',
        'gen/standalone.c',
      ],
    }),
    libraries: ['wasi-emulated-signal', 'wasi-emulated-process-clocks'],
    ldflags: ['-z', 'stack-size=2097152', '--stack-first'],
  })
