// Ruby with its standard library. All extensions and encodings are linked into the interpreter.
function(assize, packages) packages.unix.program {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  local words = unix.words,
  local stem(path) = std.split(std.reverse(std.split(path, '/'))[0], '.')[0],
  local prefix = '/usr/local',
  local series = std.join('.', std.split(this.version, '.')[:2]) + '.0',

  name:: 'ruby',
  version:: '3.3.14',
  description:: 'Runs Ruby scripts',
  license:: '(Ruby OR BSD-2-Clause) AND BSD-3-Clause AND MIT AND Zlib',
  homepage:: 'https://www.ruby-lang.org/',
  updates:: 'debian:ruby3.3',
  archive:: {
    debian: 'ruby3.3/ruby3.3_3.3.14.orig.tar.xz',
    hash: 'sha256:27c76c0c2fc402f0a7f0101fe5912a876684cd58210bfb10865f7b84741f063d',
  },

  local libyaml = unix.library {
    name:: 'libyaml',
    archive:: {
      debian: 'libyaml/libyaml_0.2.5.orig.tar.gz',
      hash: 'sha256:fa240dbf262be053f3898006d502d514936c818e422afdcf33921c63bed9bf2e',
    },
    files:: ['src/*.c'],
    include:: ['include'],
    flags:: unix.paths('-DYAML_VERSION_%s', 'MAJOR=0 MINOR=2 PATCH=5 STRING="0.2.5"'),
    public:: ['include/yaml.h'],
  },
  dependencies:: [libyaml, packages.zlib],

  // The extensions, with their files in ext/.
  local extensions = {
    [name]: [name + '/*']
    for name in words(|||
      bigdecimal cgi/escape coverage digest digest/bubblebabble digest/md5 digest/rmd160 digest/sha1 digest/sha2
      erb/escape etc fcntl io/nonblock io/wait monitor objspace pathname psych rbconfig/sizeof stringio strscan zlib
    |||)
  } + {
    date_core: ['date/*'],
    'json/ext/generator': ['json/generator/*'],
    'json/ext/parser': ['json/parser/*'],
    ripper: unix.paths('ripper/%s', 'eventids1 eventids2 ripper ripper_init'),
  },
  local symbol(feature) = 'Init_' + std.strReplace(feature, '/', '_'),
  // The results of the `extconf.rb` of the extensions.
  local extensionFlags = unix.paths('-DHAVE_%s', |||
    ADLER32_COMBINE CONST_RB_WARN_CATEGORY_DEPRECATED CRC32_COMBINE ONIG_REGION_MEMSIZE RB_CATEGORY_WARN RB_COMPLEX_IMAG
    RB_COMPLEX_REAL RB_DEPRECATE_CONSTANT RB_ENC_INTERNED_STR RB_ENC_RAISE RB_IO_DESCRIPTOR RB_IO_WAIT
    RB_OPTS_EXCEPTION_P RB_RATIONAL_DEN RB_RATIONAL_NUM RB_REG_ONIG_MATCH RUBY_ATOMIC_H RUBY_INTERNAL_HAS_BUILTIN_H
    RUBY_INTERNAL_STATIC_ASSERT_H TYPE_Z_CRC_T ZLIB_SIZE_T_FUNCS
  |||) + unix.paths('-D%s', |||
    FIONREAD_HEADER=<sys/ioctl.h> OS_CODE=OS_UNIX STR_UMINUS_DEDUPE STR_UMINUS_DEDUPE_FROZEN SYSCONFDIR="/etc"
  |||),
  local ownFlags = {
    'json/ext/generator': ['-DJSON_GENERATOR'],
    'rbconfig/sizeof': unix.paths('-DHAVE_TYPE_%s', 'INTMAX_T LONG_DOUBLE SIG_ATOMIC_T WCHAR_T _BOOL __INT128'),
    ripper: ['-DRIPPER'],
  },

  local builtinEncodings = unix.paths('enc/%s.c', 'ascii trans/newline unicode us_ascii utf_8'),
  local encodings = assize.glob(this.src, ['enc/*.c', 'enc/trans/*.c'], builtinEncodings + ['**/*db.c', '*/mktable.c']),
  // A function that tells `require` the C function of each feature.
  local register(name, features) = std.lines(
    ['void ruby_init_ext(const char *, void (*)(void));', 'void %s(void) {' % name] +
    ['void %(value)s(void); ruby_init_ext("%(key)s.so", %(value)s);' % it for it in std.objectKeysValues(features)] +
    ['}']
  ),

  add:: { [it]: assize.source(it) for it in unix.paths('wasm/%s', 'fiber.h runtime.c setjmp.h') },
  // clang cannot start its preprocessor for assembly files, and these do not need it.
  copies:: { 'machine.s': 'wasm/machine_core.S', 'setjmp.s': 'wasm/setjmp_core.S', 'probes.h': 'probes.dmyh' },
  edits:: {
    // These edits belong to wasm/runtime.c. Its `jmp_buf` is small enough for the stack.
    'vm_core.h': [['defined(__wasm__) && !defined(__EMSCRIPTEN__)\n/*', '0\n/*']],
    'cont.c': [
      ['if (!FIBER_TERMINATED_P(fiber)) {\n                rb_gc_mark_locations(', |||
        if (!FIBER_TERMINATED_P(fiber)) {
        const rb_wasm_fiber_context *context = &fiber->context.fc;
        rb_gc_mark_locations((VALUE *)context->frames, (VALUE *)(context->frames + context->size));
        rb_gc_mark_locations(
      |||],
      // WebAssembly has no guard pages.
      ['mprotect(page, RB_PAGE_SIZE, PROT_NONE) < 0', '0'],
    ],
    'coroutine/asyncify/Context.h': [['context->from = NULL;', 'context->from = NULL; free(context->fc.frames);']],

    // No signal reports an overflow of the stack, so Ruby must check its size. The stack ends at address 0.
    'vm_eval.c': [['  retry:\n\n    switch (vm_cc_cme(cc)', 'stack_check(ec); retry: switch (vm_cc_cme(cc)']],
    'thread_none.c': [[
      'rb_wasm_stack_get_base();',
      'rb_wasm_stack_get_base(); th->ec->machine.stack_maxsize = (size_t)rb_wasm_stack_get_base() - (1 << 20);',
    ]],
    // The directories above a mount or a granted directory do not exist.
    'file.c': [[
      'int e = errno;\n                    if (e == ENOENT && !NIL_P(fallback))',
      |||
        int e = errno;
        if (e == ENOENT && unresolved < pend && mode != RB_REALPATH_DIR) { *resolvedp = testpath; continue; }
        if (e == ENOENT && !NIL_P(fallback))
      |||,
    ]],
    // With 32 bits, every float is an object, and `OBJ_FREEZE` searches a table three times for its instance variables.
    // A new number has none, so it is frozen like a new `Complex` or `Rational`.
    'numeric.c': [['OBJ_FREEZE((VALUE)flt)', 'OBJ_FREEZE_RAW((VALUE)flt)']],
    'bignum.c': [['OBJ_FREEZE(bigv)', 'OBJ_FREEZE_RAW(bigv)']],
    // WASI's `IFTODT` expects a mode without permissions.
    'dir.c': [['IFTODT(st.st_mode)', 'IFTODT(st.st_mode & S_IFMT)']],
    // These stubs would hide the functions of the system layer.
    'wasm/missing.c': [
      ['\n%s(' % it, '\nunused_%s(' % it]
      for it in words('chmod chown dup dup2 getegid geteuid getgid getuid umask')
    ],
    // Commands must fail with a system error. Otherwise, `system` would report success.
    'process.c': [['pid = 1;\t\t\t/* dummy */', 'pid = -1;']],
    'io.c': [['if (!fp) rb_syserr_fail_path(e, prog)', 'if (!fp) rb_syserr_fail(e, cmd)']],
    // `rb_protect` expects a result. WebAssembly traps without one.
    'ext/zlib/zlib.c': [
      ['(VALUE (*)(VALUE))zstream_expand_buffer', 'expand'],
      ['static void *\nzstream_expand_buffer_protect', |||
        static VALUE expand(VALUE z) { zstream_expand_buffer((struct zstream *)z); return Qnil; }
        static void *zstream_expand_buffer_protect
      |||],
    ],
  },
  config:: {
    'include/ruby/config.h': '#pragma once\n' + unix.defines((import 'config.libsonnet')(unix)),
    'verconf.h': { RUBY_EXEC_PREFIX: '"%s"' % prefix, RUBY_LIB_VERSION: '"%s"' % series },
    // As in any cross build, the core methods that are written in Ruby are compiled at each start.
    'builtin_binary.inc': '',
    'extinit.c': register('Init_ext', { [it]: symbol(it) for it in std.objectFields(extensions) }),
    'encinit.c': register('register_encodings', {
      [it[:std.length(it) - 2]]: (if std.startsWith(it, 'enc/trans/') then 'Init_trans_' else 'Init_') + stem(it)
      for it in encodings
    }) + |||
      void Init_encdb(void), Init_transdb(void), rb_provide(const char *);
      void Init_enc(void) {
        Init_encdb(), rb_provide("encdb.so");
        register_encodings();
        Init_transdb(), rb_provide("trans/transdb.so");
      }
    |||,
  },
  generators:: { awk: packages.frozen.awk, script: assize.source('encodings.awk') },
  generate:: [unix.step('awk', ['-f', '/in/script'] + [
    '/in/src/' + it
    for it in assize.glob(this.src, ['enc/*.c', 'enc/*.h', 'enc/trans/*.c'])
  ])],

  // Ruby has its own replacements for the POSIX functions that WASI lacks.
  cc:: packages.cc,
  // With less optimization, a frame can exceed the limit of `setjmp` in wasm/runtime.c.
  local units(files, flags, exclude=[]) = this.cc.units({
    name: this.name,
    src: this.tree,
    files: files,
    exclude: exclude,
    include: ['.', 'include', 'prism', 'enc/unicode/15.0.0'],
    dependencies: this.dependencies,
    flags: ['-w', '-fno-strict-overflow'] + unix.paths('-D_WASI_EMULATED_%s', 'GETPID MMAN PROCESS_CLOCKS SIGNAL') +
           flags + this.flags,
  }),
  // Other files include these, or they belong to other programs and systems.
  local omitted = unix.paths('%s.c', |||
    addr2line dln dmyenc dmyext eval_* golf_prelude goruby id id_table lex mini* prism_compile rjit* ruby-runner
    rubystub siphash sparc thread_* universal_parser vm_args vm_eval vm_exec vm_insnhelper vm_method vsnprintf yjit
  |||),
  objects::
    units(['*.c'] + builtinEncodings + words(|||
      coroutine/asyncify/Context.c enc/encdb.c enc/trans/transdb.c missing/setproctitle.c
      machine.s setjmp.s wasm/missing.c wasm/runtime.c
    |||), ['-DRUBY_EXPORT'], omitted) +
    units(['prism/**/*.c'], ['-DRUBY_EXPORT', '-Os']) +
    units(encodings, ['-DONIG_ENC_REGISTER=rb_enc_register', '-Os']) +
    std.flattenArrays([
      units(
        ['ext/%s.c' % file for file in extensions[it]],
        ['-Os', '-DInit_%s=%s' % [stem(it), symbol(it)]] + extensionFlags + std.get(ownFlags, it, []),
      )
      for it in std.objectFields(extensions)
    ]),
  libraries:: unix.paths('wasi-emulated-%s', 'getpid mman process-clocks signal'),

  local asyncify(program) = assize.derivation({
    name: 'ruby-asyncified',
    inputs: { files: tools.files, program: program, 'wasm-opt': packages.frozen['wasm-opt'] },
    steps: [
      unix.files(['mkdir', '/out/bin']),
      // With a level, Asyncify optimizes the functions that it changes. clang has already optimized the others.
      unix.step('wasm-opt', words(|||
        /in/program/bin/ruby.wasm -o /out/bin/ruby.wasm --no-validation --strip-debug --optimize-level=1 --asyncify
        --pass-arg=asyncify-ignore-imports
      |||)),
    ],
  }),
  executable:: asyncify(super.executable),

  local lib = '/out/' + series,
  local gems = '/out/gems/' + series,
  // The other bundled gems need extensions or sockets. racc works without its extension, but not as a gem.
  local bundled = words('matrix minitest power_assert prime rake rexml rss test-unit'),
  local unbuilt = unix.paths('ext/%s/*', 'fiddle io/console nkf openssl syslog win32ole'),
  local library = assize.derivation({
    name: 'ruby-library',
    inputs: {
      files: tools.files,
      src: this.src,
      ruby: this.executable,
      rbconfig: assize.source('rbconfig.rb'),
      script: assize.source('default_gems.rb'),
    },
    steps: std.map(unix.files, [
      ['select', '/in/src', '/out', 'BSDL', 'COPYING', 'LEGAL'],
      ['select', '/in/src/lib', lib, '!**/*.gemspec', '!ruby_vm/**'],
      ['copy', '/in/src/.bundle/gems/racc-1.7.3/lib/.'] + unix.paths('/in/src/ext/%s/lib/.', |||
        bigdecimal coverage date digest json monitor objspace pathname psych ripper rubyvm
      |||) + [lib],
      ['copy', '/in/src/ext/digest/sha2/lib/.', lib + '/digest/'],
      ['copy', '/in/rbconfig', lib + '/wasm32-wasi/rbconfig.rb'],
      ['substitute', lib + '/wasm32-wasi/rbconfig.rb', '@prefix@=' + prefix],
      ['select', '/in/src/.bundle', gems] + ['specifications/%s-*' % it for it in bundled] +
      ['gems/%s-*/%s' % [it, part] for it in bundled for part in words('*LICENSE* BSDL README* exe/* lib/**')],
      ['mkdir', gems + '/specifications/default'],
    ]) + [unix.step(
      'ruby',
      ['--disable-gems', '-I', lib, '-I', lib + '/wasm32-wasi', '/in/script', gems + '/specifications/default'] +
      ['/in/src/' + it for it in assize.glob(this.src, ['ext/**/*.gemspec', 'lib/**/*.gemspec'], unbuilt)]
    )],
  }),
  local mount = prefix + '/lib/ruby',
  data:: { [mount]: library },
  build:: tools.wrap({
    name: this.name,
    src: this.executable,
    add: { 'lib/ruby': this.data[mount] },
    // Without `MT_CPU`, Minitest starts threads.
    programs: { ruby: { module: 'bin/ruby.wasm', env: { MT_CPU: '0' }, mounts: { [mount]: 'lib/ruby' } } },
  }),
  // Ruby resolves `..` itself, so it must know its real directory.
  access:: { env: ['HOME', 'PWD'] },

  check:: this.test([
    this.run(['-rdigest', '-rjson', '-ryaml', '-lane', |||
      BEGIN { words = [] }
      words += $F
      END {
        puts words.tally.to_json, words.last.reverse
        puts Digest::SHA256.hexdigest('abc'), YAML.load('[6, 7]').inject(:*)
      }
    |||], '/out/words', '/build/text'),
    unix.contains('/out/words', ['{"to":2,"be":1,"or":1,"not":1,"bé":1}\néb\nba7816bf8f01cfea', '\n42\n']),
    this.run([], '/out/stdin', '/build/script.rb'),
    unix.contains('/out/stdin', ['status 3']),
    this.run(['/in/tests'], '/build/log'),
    unix.contains('/build/log', ['9 runs']),
    // The release's basic tests, without those that need signals.
    this.run(['-e', 'Process.singleton_class.undef_method :kill; load "/in/src/basictest/test.rb"'], '/build/log'),
    unix.contains('/build/log', ['end of test']),
  ], {
    text: 'to be or\nnot to bé\n',
    'script.rb': 'at_exit { puts "status #{$!.status}"; exit }; exit 3',
  }, { tests: assize.source('check.rb') }),
}
