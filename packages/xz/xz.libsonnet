// The program xz. Its sources are part of those of liblzma.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc { posix:: true },
  local liblzma = packages.liblzma,
  name:: 'xz',
  version:: liblzma.version,
  description:: 'Compresses and decompresses files in the xz format',
  license:: '0BSD',
  homepage:: liblzma.homepage,
  updates:: liblzma.updates,
  archive:: liblzma.archive,
  src:: liblzma.src,
  patches:: [assize.source('wasi.patch')],
  build:: cc.program({
    name: this.name,
    objects: cc.units({
      name: 'xz',
      src: packages.tools.tree({
        name: 'xz-patched',
        src: this.src,
        patches: this.patches,
        add: { 'config.h': liblzma.config },
      }),
      files: ['src/xz/*.c', 'src/common/tuklib_*.c'],
      exclude: ['**/tuklib_cgroup.c', '**/tuklib_cpucores.c', '**/tuklib_physmem.c'],
      // `mythread.h` tests for a macro of `signal.h` before it includes that header.
      flags: ['-DHAVE_CONFIG_H', '-DLOCALEDIR=""', '-include', 'posix.h'] + this.flags,
      include: ['src/common'],
      dependencies: [liblzma],
    }),
    libraries: [liblzma],
  }),
  // `unpack` has a decoder that shares no code with liblzma.
  check:: assize.derivation({
    local text = '/in/src/src/xz/coder.c',
    local files(args) = { run: '/in/files', args: ['files'] + args },
    name: 'xz-check',
    inputs: { xz: this, src: this.src, files: packages.stage0.files, unpack: packages.stage0.unpack },
    steps: [
      files(['copy', text, '/out/text']),
      { run: '/in/xz/bin/xz.wasm', args: ['xz', '/out/text'] },
      { run: '/in/xz/bin/xz.wasm', args: ['xz', '-dc', '/out/text.xz'], stdout: '/build/again' },
      { run: '/in/unpack', args: ['unpack', '/out/text.xz', '/build'] },
      files(['test-equal', text, '/build/again']),
      files(['test-equal', text, '/build/text']),
    ] + if !this.hasExtras then [] else [
      files(['copy', '/out/text.xz', '/build/second.xz']),
      { run: '/in/xz/bin/unxz', args: ['unxz', '/build/second.xz'] },
      files(['test-equal', text, '/build/second']),
    ],
  }),
}
