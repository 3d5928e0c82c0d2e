function(assize, packages) (import '../rust/crate.libsonnet')(assize, packages) {
  local this = self,

  name:: 'tokei',
  version:: '15.0.0',
  description:: 'Counts the lines of code and comments in each language',
  license:: 'MIT OR Apache-2.0',
  homepage:: 'https://github.com/XAMPPRocky/tokei',
  access+:: { config: ['.git', '.gitignore', '.ignore', '.tokeignore'] },
  hash:: 'sha256:cee2d8d958bbbe166867f95c85eb95ce0c67cdf6377ef8cd3186ce843c3f752c',
  patches:: [assize.source('lock.patch'), assize.source('tera.patch')],
  cargo:: {
    overrides: {
      home: { patches: [assize.source('home.patch')] },
      ignore: { patches: [assize.source('../rust/ignore.patch')] },
    },
  },
  check:: packages.tools.expect({
    name: 'tokei-check',
    tool: this,
    inputs: { src: this.src },
    args: ['/in/src'],
    contains: [
      ' Rust                     20         4423         3758          101          564\n',
      ' TOML                      1          206          156           10           40\n',
      ' |- Shell                  1           15           13            0            2\n',
    ],
  }),
}
