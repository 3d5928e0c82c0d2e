// Graphviz with all layout engines and the renderers that need no graphics library.
function(assize, packages) packages.unix.program {
  local this = self,
  local unix = packages.unix,
  local libraries = unix.paths('lib/%s', |||
    cdt cgraph circogen common dotgen fdpgen gvc label neatogen ortho osage pack patchwork pathplan rbtree sfdpgen
    sparse twopigen xdot
  |||) + unix.paths('plugin/%s', 'core dot_layout neato_layout'),
  local engines = unix.paths('%s', 'circo dot fdp neato osage patchwork sfdp twopi'),

  name:: 'dot',
  version:: '2.42.4',
  description:: 'Draws graphs with Graphviz, as SVG, PostScript or JSON',
  license:: 'EPL-1.0',
  homepage:: 'https://graphviz.org/',
  updates:: 'debian:graphviz',
  archive:: {
    debian: 'graphviz/graphviz_2.42.4.orig.tar.bz2',
    hash: 'sha256:a1ca0c4273d96bbf32fbfcbb784c8da2e38da13e7d2bbf9b24fe94ae45e79c4c',
  },
  only:: [it + '/*' for it in libraries + ['awk', 'cmd/dot', 'graphs/directed']],
  config:: {
    'builddate.h': { BUILDDATE: '"0"' },
    'config.h': unix.have(|||
      DRAND48 EXPAT EXPAT_H FCNTL_H INTPTR_T LIBZ SETENV SINCOS SRAND48 STDINT_H STRCASECMP STRINGS_H STRNCASECMP
      SYS_TIME_H SYS_TYPES_H UNISTD_H VSNPRINTF
    |||) + {
      DEFAULT_DPI: 96,
      DIGCOLA: 1,
      GVPLUGIN_CONFIG_FILE: '"config6"',
      ORTHO: 1,
      PACKAGE_VERSION: '"%s"' % this.version,
      PATHSEPARATOR: '":"',
      SFDP: 1,
    },
  },
  // WebAssembly traps if a function is called with another type than its own.
  edits:: {
    'lib/cgraph/attr.c': [
      ['(agobjfn_t) agraphattr_init', 'init_graph'],
      ['static void init_all_attrs(Agraph_t * g)\n', |||
        static void init_graph(Agraph_t *root, Agobj_t *graph, void *unused) { agraphattr_init(root); }
        static void init_all_attrs(Agraph_t * g)
      |||],
    ],
    'lib/cgraph/node.c': [['dict_relabel(Agnode_t', 'dict_relabel(Agraph_t * root, Agnode_t']],
    // This variant has outdated parameters. sfdp also calls it if there is nothing to do.
    'lib/neatogen/overlap.c': [
      ['int m, real *x, real *label_sizes', 'real *x, real *label_sizes'],
      ['initial_scaling, int do_shrinking', 'scaling, int scheme, int n, int *nodes, SparseMatrix B, int do_shrinking'],
      ['once == 0', 'once == 0 && ntry > 0'],
    ],
    'lib/xdot/xdot.c': [['void (*pf)', 'int (*pf)']],
  } + {
    // These arguments do not match their formats. Identifiers have 64 bits, and `long` has 32.
    [file]: [['%ld', '%llu']]
    for file in ['lib/cgraph/id.c', 'lib/cgraph/write.c', 'lib/fdpgen/layout.c']
  } + {
    'plugin/core/gvrender_core_pov.c': [['name, 0.25, 0.0,', 'name, span->str, 0.25, 0.0,'], ['span->str, "  ', '"  ']],
  },

  generators:: packages.flex.inputs {
    awk: packages.frozen.awk,
    yacc: packages.frozen.yacc,
    scripts: assize.source('.', exclude=['*.libsonnet']),
  },
  local awk(script, files, to) = unix.step('awk', ['-f', script] + files, stdout=to),
  local common = '/out/lib/common/',
  local rename(from, to, prefix) = unix.files(['substitute', '--in', from, '--out', to, '--replace', 'yy', prefix]),
  local parser(path, prefix) =
    [unix.step('yacc', ['-d', '-l', '-b', '/tmp/y', path + '.y'])] +
    [rename('/tmp/y.tab' + it, path + it, prefix) for it in ['.c', '.h']],
  generate:: parser('/out/lib/cgraph/grammar', 'aag') + parser(common + 'htmlparse', 'html') +
             packages.flex.steps('/out/lib/cgraph/scan.l', '/tmp/scan.c', ['-i']) + [
    rename('/tmp/scan.c', '/out/lib/cgraph/scan.c', 'aag'),
    awk('/out/awk/brewer.awk', [common + 'brewer_colors'], '/tmp/brewer'),
    awk('/out/awk/svgcolor.awk', [common + 'svgcolor_names'], '/tmp/svg'),
    awk('/in/scripts/sort.awk', ['/tmp/brewer', '/tmp/svg', common + 'color_names'], '/tmp/colors'),
    awk('/out/awk/colortbl.awk', ['/tmp/colors'], common + 'colortbl.h'),
    awk('/in/scripts/fonts.awk', [common + 'fontmap.cfg', common + 'ps_font_equiv.txt'], '/tmp/fonts'),
    awk('/in/scripts/sort.awk', ['/tmp/fonts'], '/tmp/sorted'),
    unix.files(['concat', common + 'ps_font_equiv.h', common + 'ps_fontmap.txt', '/tmp/sorted']),
    awk('/out/awk/stringize.awk', ['/out/plugin/core/ps.txt'], '/out/plugin/core/ps.h'),
  ],

  setjmp:: true,
  files:: [it + '/*.c' for it in libraries] + ['cmd/dot/dot.c', 'cmd/dot/dot_builtins.c'],
  // The Makefiles leave these out too.
  exclude:: unix.paths('**/%s.c', |||
    cgraph/main* cmpnd tester circogen/stack gvbuffstderr nrtmain *_ipsep mosek_* *_vpsc ptest test_* layout_similarity
    *_dia *_hpgl *_mif *_vtx common/*gen str*casecmp
  |||),
  include:: ['.'] + libraries,
  flags:: ['-Wno-incompatible-function-pointer-types', '-DHAVE_CONFIG_H', '-DDEMAND_LOADING=0', '-DGVLIBDIR=""'],
  dependencies:: [packages.expat, packages.zlib],
  build:: packages.tools.wrap({
    name: this.name,
    src: this.executable,
    programs: { [engine]: { module: 'bin/dot.wasm', args: ['-K' + engine] } for engine in engines },
  }),

  // Each engine lays out a graph of the release. The last graph needs the colours, the fonts and Expat.
  local run(engine, args) = { run: '/in/package/bin/' + engine, args: [engine] + args, cwd: '/build' },
  check:: self.test(std.flattenArrays([
    [
      run(engine, ['-Tsvg', '/in/src/graphs/directed/unix.gv', '-o', '/out/%s.svg' % engine]),
      unix.contains('/out/%s.svg' % engine, ['>System V.3</text>', '</svg>']),
    ]
    for engine in engines
  ]) + [
    run('fdp', ['-Tpov', '/in/src/graphs/directed/ldbxtried.gv', '-oclusters.pov']),
    run('dot', ['-Tplain', '-Tjson', '-Tps', '-O', 'tree']),
    unix.contains('/build/tree.plain', ['node a 0.875 1.25 ', 'node c 1.375 0.25 0.75 0.5 c solid box', 'edge a c 4 ']),
    unix.contains('/build/tree.json', ['"pos": "63,90"']),
    unix.contains('/build/tree.ps', ['/ellipse_path {', '(c) alignedtext']),
    run('dot', ['-Tsvg', '-Gfontnames=svg', 'table', '-o/out/table.svg']),
    unix.contains('/out/table.svg', ['fill="#3182bd"', 'family="monospace,', 'font-weight="bold"', '>tea</text>']),
  ], {
    tree: 'digraph { a -> b; a -> c; c [shape=box] }',
    table: 'graph { a [fontname=Courier label=<<table bgcolor="/blues3/3"><tr><td><b>tea</b></td></tr></table>>] }',
  }),
}
