// The programs of the package `resvg`, compiled by Assize.
function(assize, packages) (import '../rust/crate.libsonnet')(assize, packages) {
  local this = self,
  local tools = packages.tools,

  name:: 'resvg',
  version:: '0.50.0',
  description:: 'Renders SVG as PNG',
  license:: '(Apache-2.0 OR MIT) AND Bitstream-Vera',
  homepage:: 'https://github.com/linebender/resvg',
  hash:: 'sha256:77bb4b284cf8a5c8ae721594af53387fb755d2196fddb32b2acfb4fa9251fa0c',
  usvgHash:: 'sha256:bdb896f04730b97805bbc3191fc57e4bf03face0f14577dd42e783c4d8c98802',

  // In a workspace of its own, usvg would compile the same dependencies again, with other features.
  local published = super.src,
  local usvg = tools.unpack({
    name: 'usvg-main',
    archive: assize.fetch({ crate: 'usvg@' + this.version, hash: this.usvgHash }),
    strip: 2,
    only: ['main.rs'],
  }),
  src:: tools.tree({ name: 'resvg-and-usvg', src: published, add: { usvg: usvg } }),
  local dejavu = [
    ['load_system_fonts()', 'load_fonts_dir("/usr/share/fonts")'],
    ['Times New Roman', 'DejaVu Serif'],
    ['Arial', 'DejaVu Sans'],
    ['Courier New', 'DejaVu Sans Mono'],
  ],
  substitutions+:: {
    'Cargo.toml'+: [
      // WASI cannot map files into memory.
      ['    "memmap-fonts",\n', ''],
      ['[[bin]]\n', '[[bin]]\nname = "usvg"\npath = "usvg/main.rs"\n\n[[bin]]\n'],
      ['[lib]\n', '[dependencies.xmlwriter]\nversion = "0.1"\n\n[lib]\n'],
    ],
    'Cargo.lock': [[' "usvg",\n', ' "usvg",\n "xmlwriter",\n']],
    'src/main.rs': dejavu,
    'usvg/main.rs': dejavu,
  },
  cargo:: { features: ['usvg/writer'] },

  local names = ['resvg', 'usvg'],
  fonts:: (import 'resvg.libsonnet')(assize, packages).fonts,
  build:: tools.wrap({
    name: this.name,
    add: this.fonts + { [name]: this.program(name) for name in names },
    programs: {
      [name]: { module: '%s/bin/%s.wasm' % [name, name], mounts: { '/usr/share/fonts': 'fonts' } }
      for name in names
    },
  }),
  check:: {
    resvg: assize.derivation({
      name: 'resvg-source-check',
      inputs: { resvg: this, files: tools.files, src: assize.source('check') },
      steps: [
        { run: '/in/resvg/bin/resvg', args: ['resvg', '/in/src/label.svg', '/out/label.png'] },
        { run: '/in/files', args: ['files', 'test-equal', '/out/label.png', '/in/src/label-source.png'] },
      ],
    }),
    // The white text must become a path.
    usvg: tools.expect({
      name: 'usvg-check',
      tool: this,
      program: 'bin/usvg',
      inputs: { src: assize.source('check') },
      args: ['/in/src/label.svg', '-c'],
      contains: ['<path fill="#ffffff"'],
    }),
  },
}
