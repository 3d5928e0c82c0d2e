function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,

  name:: 'pandoc',
  version:: '3.10',
  description:: 'Converts documents between Markdown, HTML, LaTeX, Word and other formats',
  license:: 'GPL-2.0-or-later',
  homepage:: 'https://pandoc.org/',
  updates:: 'npm:pandoc-wasm',
  // The build applies none.
  sourceComponent:: { patches: {} },
  prebuilt:: 'The module is compiled by the pandoc project',
  src:: packages.sources.of(this, tools.unpack({
    name: 'pandoc-npm',
    archive: assize.fetch({ npm: 'pandoc-wasm@1.1.0', hash: 'sha256-aTv3bCNlJUN4UAojcKWZXr61+Fkkh4Tqgn62h4eGFKI=' }) {
      prebuilt:: this.prebuilt,
    },
    strip: 2,
    only: ['pandoc.wasm'],
  })),
  // Lua, which runs the filters, contains legacy exception instructions.
  build:: tools.command({ name: this.name, from: this.src, module: 'pandoc.wasm' }),
  check:: tools.expect({
    name: 'pandoc-check',
    tool: this,
    inputs: {
      word: assize.run({
        name: 'pandoc-check-docx',
        tool: this,
        inputs: { src: tools.write({ name: 'text', file: 'a.md', text: '# Title\n\n*Euler* knew $e^{i\\pi}$.\n' }) },
        args: ['/in/src/a.md', '-o', '/out/a.docx'],
      }),
      // An error in Lua is a translated exception.
      filter: tools.write({
        name: 'filter',
        file: 'a.lua',
        text: 'function Emph(it) return pandoc.Strong(select(2, pcall(error, "caught"))) end',
      }),
    },
    args: ['/in/word/a.docx', '--lua-filter=/in/filter/a.lua', '--to=latex'],
    contains: ['\\section{Title}', '\\textbf{caught} knew \\(e^{i\\pi}\\).'],
  }),
}
