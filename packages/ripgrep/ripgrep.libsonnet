function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,

  name:: 'rg',
  version:: '15.2.0',
  description:: 'Searches directories for a regular expression (ripgrep)',
  license:: 'Unlicense OR MIT',
  homepage:: 'https://github.com/BurntSushi/ripgrep',
  access+:: { config: ['.git', '.gitignore', '.ignore', '.rgignore'] },
  updates:: 'crate:ripgrep',
  sourceComponent:: { name: 'ripgrep' },
  archive:: { crate: 'ripgrep@15.2.0', hash: 'sha256-owdQttB0O/3SZW67r0VVqieMQxRLhLw4m8v6OZSF7HE=' },
  src:: packages.sources.of(this, tools.unpack({
    name: 'ripgrep-source',
    archive: assize.fetch(this.archive),
    strip: 1,
  })),
  build:: packages.rust { rules:: 1, rustflags+:: this.flags }.program({
    name: 'rg',
    src: tools.tree({ name: 'ripgrep-patched', src: this.src, patches: [assize.source('stdin.patch')] + this.patches }),
    profile: 'release-lto',
  }),
  check:: tools.expect({
    name: 'rg-check',
    tool: this,
    inputs: { src: this.src },
    args: ['--threads=1', '--glob=*.toml', '^name = "rip\\w+"', '/in/src'],
    contains: ['/in/src/Cargo.toml:name = "ripgrep"'],
  }),
}
