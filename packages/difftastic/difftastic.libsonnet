function(assize, packages) (import '../rust/crate.libsonnet')(assize, packages) {
  local this = self,
  local tools = packages.tools,

  name:: 'difft',
  version:: '0.72.0',
  description:: 'Compares source files by their syntax (difftastic)',
  license:: 'MIT AND Apache-2.0',
  homepage:: 'https://difftastic.wilfred.me.uk/',
  crate:: 'difftastic',
  hash:: 'sha256:ae78b09b57d6b44e813c02e0a97a2ce04478892a001868be21e4166d2990905a',
  // The parsers in the crate itself have 37 MB, and are not built.
  local published = super.src,
  src:: tools.select({ name: 'difftastic-files', from: published, globs: ['Cargo.*', 'src/**', '**/*.scm'] }),
  patches:: [assize.source('wasi.patch')],

  // Maps each crate `tree-sitter-NAME` to its arm in difftastic's `build_config`. All of difftastic's parsers
  // would be 500 MB of C.
  parsers:: {
    bash: 'Bash',
    c: 'C',
    cmake: 'CMake',
    containerfile: 'Dockerfile',
    cpp: 'CPlusPlus',
    css: 'Css',
    go: 'Go',
    hcl: 'Hcl',
    html: 'Html',
    'java-orchard': 'Java',
    javascript: 'JavaScript | JavascriptJsx',
    json: 'Json',
    lua: 'Lua',
    make: 'Make',
    nix: 'Nix',
    php: 'Php',
    proto: 'Proto',
    python: 'Python',
    ruby: 'Ruby',
    'rust-orchard': 'Rust',
    'toml-ng': 'Toml',
    typescript: 'TypeScript | TypeScriptTsx',
    xml: 'Xml',
    yaml: 'Yaml',
  },
  // The grammars to use from crates that have several.
  directories:: { php: ['php/src'], typescript: ['typescript/src', 'tsx/src'], xml: ['xml/src'] },

  local names = std.objectFields(this.parsers),
  local arms = std.objectValues(this.parsers),
  local config = 'src/parse/tree_sitter_parser.rs',
  local isOmittedArm(line) =
    std.endsWith(line, ' => {') && std.length(line) > 8 && line[8] >= 'A' && line[8] <= 'Z' &&
    line[:8] == '        ' && !std.member(arms, line[8:std.length(line) - 5]),
  local unused = "[target.'cfg(any())'.dependencies.",
  substitutions+:: {
    'Cargo.toml'+: [['[dependencies.' + it, unused + it] for it in ['tree-sitter-', 'ts-parser-']] + [
      ['%stree-sitter-%s]' % [unused, it], '[dependencies.tree-sitter-%s]' % it]
      for it in names + ['language']
    ],
    [config]: [
      ['\n' + line, '\n#[cfg(false)]' + line]
      for line in std.split(assize.read(this.src, config), '\n')
      if isOmittedArm(line)
    ],
  },

  // Build scripts cannot start a C compiler.
  local locked = assize.parseToml(assize.read(this.src, 'Cargo.lock')).package,
  local lock = { [it.name]: it for it in locked if std.startsWith(it.name, 'tree-sitter') },
  local library(name, files, flags) =
    local archive = assize.fetch({ crate: '%(name)s@%(version)s' % lock[name], hash: 'sha256:' + lock[name].checksum });
    local src = tools.unpack({ name: '%(name)s-%(version)s-source' % lock[name], archive: archive, strip: 1 });
    local object(file) = packages.cc.object({ name: name + '-object', src: src, file: file, flags: flags });
    packages.cc.library({ name: name, objects: std.map(object, assize.glob(src, files)) }),
  local parser(name) =
    local directories = std.get(this.directories, name, ['src']);
    local files = [directory + file for directory in directories for file in ['/parser.c', '/scanner.c']];
    {
      script: false,
      flags: ['--cfg=with_highlights_query'],
      libraries: [library('tree-sitter-' + name, files, ['-O1', '-I/in/src/' + directories[0]])],
    },
  cargo:: {
    overrides: { ['tree-sitter-' + name]: parser(name) for name in names } + {
      difftastic: { script: false, env: { DFT_LANGUAGES: std.join(' ', arms) } },
      'tree-sitter': {
        script: false,
        env: { OUT_DIR: '/in/src/src/wasm' },
        libraries: [library('tree-sitter', ['src/lib.c'], ['-I/in/src/include', '-I/in/src/src'])],
      },
    },
  },

  check:: (import 'check.libsonnet')(assize, tools, this),
}
