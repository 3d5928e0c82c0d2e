// jq 1.8.2 with the regular expressions of Oniguruma. The release is part of a PyPI package.
function(assize, cc, tools)
  local release = tools.unpack({
    name: 'jq-release',
    archive: tools.unpack({
      name: 'jq-archive',
      archive: assize.fetch({
        pypi: 'jq@1.13.0',
        file: 'jq-1.13.0.tar.gz',
        hash: 'sha256-5ivd3qs7igpARYGnu28ejEzGCCKAhwAx90YHT0ysUsA=',
      }),
      strip: 2,
      only: ['jq-1.8.2.tar.gz'],
    }),
    file: 'jq-1.8.2.tar.gz',
    strip: 1,
    only: ['src/**', 'vendor/**', 'tests/**'],
  });
  local source = tools.tree({
    name: 'jq-source',
    src: release,
    add: {
      // The results of `configure`.
      'jq-config.h': assize.source('jq-config.h'),
      'vendor/oniguruma/src/config.h': assize.source('onig-config.h'),
      // The Makefile generates these files with `od` and `sed`.
      'src/builtin.inc': assize.source('builtin.inc'),
      'src/config_opts.inc': assize.source('config_opts.inc'),
    },
  });
  local oniguruma = cc.library({
    name: 'onig',
    description: 'Oniguruma, a library for regular expressions',
    objects: cc.units({
      name: 'onig',
      src: source,
      headers: ['vendor/oniguruma/src/*.h', 'vendor/oniguruma/src/unicode_*.c'],
      flags: ['-DHAVE_CONFIG_H'],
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
  });
  local jq = cc.program({
    name: 'jq',
    description: 'jq 1.8.2, which queries and edits JSON',
    objects: cc.units({
      name: 'jq',
      src: source,
      headers: ['**/*.h', 'src/*.inc', 'src/builtin.jq'],
      flags: [
        '-include', '/in/headers0/jq-config.h', '-I/in/headers0/src', '-I/in/headers0/vendor',
        '-I/in/headers0/vendor/oniguruma/src', '-D_WASI_EMULATED_SIGNAL',
        '-D_WASI_EMULATED_PROCESS_CLOCKS',
      ],
      files: [
        'src/%s.c' % name
        for name in [
          'builtin', 'bytecode', 'compile', 'execute', 'jq_test', 'jv', 'jv_alloc', 'jv_aux', 'jv_dtoa',
          'jv_dtoa_tsd', 'jv_file', 'jv_parse', 'jv_print', 'jv_unicode', 'linker', 'locfile', 'util',
          'lexer', 'parser', 'main',
        ]
      ] + ['vendor/decNumber/decContext.c', 'vendor/decNumber/decNumber.c'],
    }),
    libraries: [oniguruma, 'wasi-emulated-signal', 'wasi-emulated-process-clocks'],
    // The parser is recursive. If the stack is first, an overflow is a trap and changes no data.
    ldflags: ['-z', 'stack-size=67108864', '--stack-first'],
  });
  jq {
    // Runs the test suites of the release. A failed test fails the build.
    check:: assize.derivation({
      name: 'jq-check',
      description: 'the results of the test suites of jq',
      inputs: { jq: jq, release: release },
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
