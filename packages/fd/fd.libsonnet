function(assize, packages) (import '../rust/crate.libsonnet')(assize, packages) {
  local this = self,

  name:: 'fd',
  version:: '10.5.0',
  description:: 'Finds files by name, type, size or age',
  license:: 'MIT OR Apache-2.0',
  homepage:: 'https://github.com/sharkdp/fd',
  crate:: 'fd-find',
  hash:: 'sha256:f35becce49c551724fd26d9824ec01d6578868cecbcc4e3d060658f9f8ad1e4d',
  patches:: [assize.source('wasi.patch')],
  cargo:: { overrides: { ignore: { patches: [assize.source('../rust/ignore.patch')] } } },
  check:: packages.tools.expect({
    name: 'fd-check',
    tool: this,
    inputs: { src: this.src },
    cwd: '/in/src',
    args: ['--extension=rs', '--exclude=fmt', '^(mod|main)\\b'],
    contains: ['src/exec/mod.rs\nsrc/filter/mod.rs\nsrc/main.rs\ntests/testenv/mod.rs\n'],
  }),
}
