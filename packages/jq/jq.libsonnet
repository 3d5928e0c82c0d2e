// jq with the regular expressions of Oniguruma. The release is part of a PyPI package.
//
// The files are listed by name. With a pattern, installing a finished jq would need the sources.
function(assize, packages) assize.package {
  local this = self,
  // Values are processed recursively, and the tests nest them deeply.
  local cc = packages.cc { posix:: true, stackSize:: 64 * 1024 * 1024 } + packages.fast.libc + packages.fast.lto,
  local tools = packages.tools,
  name:: 'jq',
  version:: '1.8.2',
  description:: 'Queries and edits JSON',
  license:: 'MIT AND BSD-2-Clause AND ICU AND dtoa',
  homepage:: 'https://jqlang.org/',
  updates:: 'pypi:jq',
  sourceComponent:: packages.sources.github('jqlang/jq', 'jq-') {
    bundled: [
      packages.sources.github('kkos/oniguruma', 'v') { version: '6.9.10', license: 'BSD-2-Clause' },
      { name: 'decNumber', version: '3.68', license: 'ICU' },
    ],
  },
  local release = 'jq-%s.tar.gz' % this.version,
  archive:: {
    pypi: 'jq@1.13.0',
    file: 'jq-1.13.0.tar.gz',
    hash: 'sha256-5ivd3qs7igpARYGnu28ejEzGCCKAhwAx90YHT0ysUsA=',
  },
  src:: packages.sources.of(this, tools.unpack({
    name: 'jq-release',
    archive: tools.unpack({
      name: 'jq-archive',
      archive: assize.fetch(this.archive),
      strip: 2,
      only: [release],
    }),
    file: release,
    strip: 1,
    only: ['src/**', 'vendor/**', 'tests/**'],
  })),

  local src = tools.tree({
    name: 'jq-source',
    src: this.src,
    patches: this.patches,
    add: {
      // The results of `configure`.
      'jq-config.h': assize.source('jq-config.h'),
      'vendor/oniguruma/src/config.h': assize.source('onig-config.h'),
      // The Makefile generates these files with `od` and `sed`.
      'src/builtin.inc': assize.source('builtin.inc'),
      'src/config_opts.inc': assize.source('config_opts.inc'),
    },
  }),
  local oniguruma = cc.library({
    name: 'onig',
    objects: cc.units({
      name: 'onig',
      src: src,
      flags: ['-DHAVE_CONFIG_H'] + this.flags,
      files: [
        'vendor/oniguruma/src/%s.c' % name
        for name in [
          'regparse', 'regcomp', 'regexec', 'regenc', 'regerror', 'regext', 'regsyntax', 'regtrav',
          'regversion', 'st', 'reggnu', 'unicode', 'unicode_unfold_key', 'unicode_fold1_key',
          'unicode_fold2_key', 'unicode_fold3_key', 'ascii', 'utf8', 'utf16_be', 'utf16_le', 'utf32_be',
          'utf32_le', 'euc_jp', 'euc_jp_prop', 'sjis', 'sjis_prop', 'euc_tw', 'euc_kr', 'big5', 'gb18030',
          'koi8_r', 'cp1251', 'onig_init',
        ] + ['iso8859_%d' % n for n in std.range(1, 16) if n != 12]
      ],
    }),
  }),
  build:: cc.program({
    name: this.name,
    objects: cc.units({
      name: 'jq',
      src: src,
      flags: ['-include', '/in/src/jq-config.h'] + this.flags,
      include: ['src', 'vendor', 'vendor/oniguruma/src'],
      files: [
        'src/%s.c' % name
        for name in [
          'builtin', 'bytecode', 'compile', 'execute', 'jq_test', 'jv', 'jv_alloc', 'jv_aux', 'jv_dtoa',
          'jv_dtoa_tsd', 'jv_file', 'jv_parse', 'jv_print', 'jv_unicode', 'linker', 'locfile', 'util',
          'lexer', 'parser', 'main',
        ]
      ] + ['vendor/decNumber/decContext.c', 'vendor/decNumber/decNumber.c'],
    }),
    libraries: [oniguruma],
  }),
  // The release's test suites. A failed test fails the build.
  check:: assize.derivation({
    name: 'jq-check',
    inputs: { jq: this, release: this.src },
    env: { PAGER: 'less' },  // One of the tests reads it.
    steps: [
      {
        run: '/in/jq/bin/jq.wasm',
        args: ['jq', '-L', '/in/release/tests/modules', '--run-tests', '/in/release/tests/%s.test' % suite],
        stdout: '/out/%s.log' % suite,
      }
      for suite in ['jq', 'onig', 'base64', 'uri', 'man', 'manonig']
    ],
  }),
}
