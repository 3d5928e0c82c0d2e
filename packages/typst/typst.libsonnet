// Typst's own command line, with its default fonts.
function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,
  local compile(name, file, args=[]) = assize.run({
    name: name,
    tool: this,
    inputs: { 'paper.typ': assize.source('paper.typ') },
    args: ['compile', '/in/paper.typ', '/out/' + file] + args,
  }),

  name:: 'typst',
  version:: '0.15.1',
  description:: 'Typesets documents as PDF, PNG and SVG',
  license:: 'Apache-2.0',
  homepage:: 'https://typst.app',
  updates:: 'crate:typst-cli',
  sourceComponent:: {
    name: 'typst-cli',
    gaps: ['its quick-xml cannot be updated, so a crafted citation style can exhaust time or memory (RUSTSEC-2026-0194, RUSTSEC-2026-0195)'],
  },
  src:: packages.sources.of(this, tools.unpack({
    name: 'typst-source',
    archive: assize.fetch({ crate: 'typst-cli@0.15.1', hash: 'sha256-0BbwfnJTD/2asiiZplhF0iTfKIlancjbNVH5mVk0j1U=' }),
    strip: 1,
  })),
  patches:: [assize.source('lock.patch'), assize.source('wasi.patch')],
  build:: packages.rust { rules:: 1, rustflags+:: this.flags }.program({
    name: 'typst',
    src: tools.tree({ name: 'typst-patched', src: this.src, patches: this.patches }),
    noDefaultFeatures: true,
    features: ['embedded-fonts'],
    // The script also generates manual pages, for which it needs many crates.
    overrides: { 'typst-cli': { script: false, env: { TARGET: 'wasm32-wasip1' } } },
  }),
  check:: compile('typst-check', 'paper.pdf'),
  picture:: compile('typst-picture', 'paper.png', ['--ppi', '96']),
}
