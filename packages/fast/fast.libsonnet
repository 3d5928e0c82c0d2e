// Additions to a C compiler for programs whose users wait for them. ../README.md describes them.
function(assize, packages) {
  libc:: {
    commonObjects+:: [
      packages.cc.object({ name: 'fast-strings', src: assize.source('c'), file: 'strings.c', flags: ['-msimd128', '-fno-builtin'] }),
    ],
  },

  // A call costs more than in native code, so inlining across files gains more.
  lto:: {
    cflags+:: ['-flto'],
    local when(condition, list) = if condition then list else [],
    // The linker generates the code, so it needs the compiler's options.
    ldflags+:: ['--lto-O3'] + ['-mllvm=' + it for it in
      when(self.setjmp, ['-wasm-enable-sjlj']) + when(self.exceptions, ['-wasm-enable-eh']) +
      when(self.setjmp || self.exceptions, ['-exception-model=wasm', '-wasm-use-legacy-eh=false'])],
  },

  check::
    local cc = packages.cc + $.libc;
    packages.tools.expect({
      name: 'fast-check',
      tool: cc.program({
        name: 'check',
        objects: [cc.object({ name: 'check', src: assize.source('check'), file: 'check.c', flags: ['-fno-builtin'] })],
      }),
      cwd: '/tmp',
      contains: ['passed'],
    }),
}
