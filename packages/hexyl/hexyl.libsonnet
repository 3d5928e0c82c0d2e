function(assize, packages) (import '../rust/crate.libsonnet')(assize, packages) {
  local this = self,

  name:: 'hexyl',
  version:: '0.17.0',
  description:: 'Shows the bytes of a file in hexadecimal, with colours',
  license:: 'MIT OR Apache-2.0',
  homepage:: 'https://github.com/sharkdp/hexyl',
  patches:: [assize.source('lock.patch')],
  hash:: 'sha256:e0df0c7b9afa020673c0942ae257a938b257d79e6395d8f1b8b45898f3391c5e',
  check:: packages.tools.expect({
    name: 'hexyl-check',
    tool: this,
    inputs: { src: this.src },
    args: ['--color=never', '--skip=4KiB', '--length=16', '/in/src/tests/examples/hello_world_elf64'],
    contains: ['│00001000│ ba 0e 00 00 00 b9 00 20 ┊ 40 00 bb 01 00 00 00 b8 │'],
  }),
}
