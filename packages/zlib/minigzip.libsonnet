// A gzip program of forty lines, based on zlib. As an example, it is not in the catalogue.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc,
  name:: 'minigzip',
  version:: '1.0',
  description:: 'Compresses stdin to stdout as gzip does, or decompresses it with -d',
  src:: assize.source('.', exclude=['*.libsonnet']),
  zlib:: packages.zlib,
  build:: cc.program({
    name: this.name,
    objects: cc.units({
      name: 'minigzip',
      src: packages.tools.tree({ name: 'minigzip-patched', src: this.src, patches: this.patches }),
      files: ['minigzip.c'],
      flags: this.flags,
      dependencies: [this.zlib],
    }),
    libraries: [this.zlib],
  }),
  // `unpack` has a decoder that shares no code with zlib.
  check:: assize.derivation({
    local text = '/in/src/deflate.c',
    name: 'minigzip-check',
    inputs: { gzip: this, src: this.zlib.src, files: packages.stage0.files, unpack: packages.stage0.unpack },
    steps: [
      { run: '/in/gzip/bin/minigzip.wasm', args: ['minigzip'], stdin: text, stdout: '/out/text.gz' },
      { run: '/in/gzip/bin/minigzip.wasm', args: ['minigzip', '-d'], stdin: '/out/text.gz', stdout: '/build/again' },
      { run: '/in/unpack', args: ['unpack', '/out/text.gz', '/build'] },
      { run: '/in/files', args: ['files', 'test-equal', text, '/build/again'] },
      { run: '/in/files', args: ['files', 'test-equal', text, '/build/text'] },
    ],
  }),
}
