// The compilers `cc1` and `cc1plus` of GCC, for AVR.
function(assize, packages, this)
  local tools = packages.tools;
  local unix = packages.unix;
  local make = import 'make.libsonnet';
  local config = (import 'config.libsonnet')(unix);
  local words = unix.words;
  local cc = packages.cc { posix:: true, cflags:: ['-Os', '-w'], stackSize:: 64 * 1024 * 1024 };
  local includes(names) = std.lines(unix.paths('#include "%s"', names));
  local once(name, text) = '#ifndef %s\n#define %s\n%s#endif\n' % [name, name, text];
  local strings(macros) = ['-D%s="%s"' % [name, macros[name]] for name in std.objectFields(macros)];
  local select(name, from, globs) = tools.select({ name: 'gcc-' + name, from: from, globs: globs });

  local library(name) = unix.library {
    name:: name,
    src:: select(name, this.patched, [name + '/**', 'include/**']),
    cc:: cc,
    include:: [name, 'include'],
    config:: { 'include/gstdint.h': '#include <stdint.h>\n' },
    public:: ['include'],
  };
  local libiberty = library('libiberty') {
    config:: { 'libiberty/config.h': config.host + unix.have('SYS_WAIT_H WAITPID') + { vfork: 'fork' } },
    // With no known size of the memory, GCC would collect garbage every few megabytes.
    edits:: { 'libiberty/physmem.c': [['  return 0;\n}\n\n/* Return the amount', '  return 1 << 30;\n}\n\n/*']] },
    files:: unix.paths('libiberty/%s.c', |||
      argv bsearch_r concat cp-demangle cp-demint cplus-dem crc32 d-demangle dwarfnames dyn-string fibheap
      filename_cmp floatformat fopen_unlocked getopt getopt1 getpwd getruntime hashtab hex lbasename lrealpath
      make-relative-prefix make-temp-file md5 mkstemps objalloc obstack partition pex-common pex-one pex-unix physmem
      regex rust-demangle safe-ctype sha1 spaces splay-tree stack-limit strerror timeval-utils unlink-if-ordinary
      vprintf-support xasprintf xatexit xexit xmalloc xmemdup xstrdup xstrerror xstrndup xvasprintf
    |||),
    flags:: ['-DHAVE_CONFIG_H', '-DHAVE_PSIGNAL'],
  };
  local cxx = ['-std=gnu++11', '-fno-rtti', '-D_LIBCPP_REMOVE_TRANSITIVE_INCLUDES'];
  // unix.h, which `unix.library` includes, is not for C++.
  local cxxLibrary(name) = library(name) {
    local tree = self.tree,
    objects:: cc.units({
      name: name,
      src: tree,
      files: [name + '/*.cc'],
      exclude: ['*/make*'],
      include: [name, name + '/include', 'include'],
      flags: cxx,
    }),
  };
  local libcpp = cxxLibrary('libcpp') {
    config:: { 'libcpp/config.h': config.cpp, 'libcpp/localedir.h': { LOCALEDIR: '""' } },
  };
  local libcody = cxxLibrary('libcody') {
    edits:: { 'libcody/fatal.cc': [['SRCDIR', '""']] },
  };
  local libdecnumber = library('libdecnumber') {
    config+:: { 'libdecnumber/config.h': config.host },
    files:: unix.paths('libdecnumber/%s.c', 'decContext decNumber dpd/decimal32 dpd/decimal64 dpd/decimal128'),
  };
  local libbacktrace = library('libbacktrace') {
    config+:: { 'libbacktrace/config.h': {}, 'libbacktrace/backtrace-supported.h': {} },
    files:: unix.paths('libbacktrace/%s.c', 'alloc nounwind state'),
  };

  local makefile = make(unix, std.join('\n', [
    assize.read(this.patched, 'gcc/' + it)
    for it in ['Makefile.in', 'c/Make-lang.in', 'cp/Make-lang.in']
  ]));
  local sources(variables) = [
    it[:std.length(it) - 2] + '.cc'
    for it in std.flatMap(makefile, words(variables))
    if std.endsWith(it, '.o') && !std.member(it, '$')
  ];
  local target = 'config/elfos.h ' + std.join(' ', unix.paths('config/avr/%s.h', |||
    elf avr-arch avr specs avr-stdint avrlibc
  |||)) + ' config/initfini-array.h config/tm-dwarf2.h';
  // The files in which gengtype looks for types that the garbage collector must know.
  local collected =
    local prefix = '$(srcdir)/';
    local named(list) = [std.strReplace(it, prefix, '') for it in list if std.startsWith(it, prefix)];
    local language(name) = ['[%s]' % name] + named(words(std.strReplace(
      std.split(std.split(assize.read(this.patched, 'gcc/%s/config-lang.in' % name), 'gtfiles="')[1], '"')[0], '\\', ''
    )));
    local common = [
      if it == '$(SYMTAB_H)' then prefix + '../libcpp/include/symtab.h'
      else if it == '$(out_file)' then prefix + 'config/avr/avr.cc'
      else it
      for it in makefile('GTFILES')
    ];
    unix.paths('../libcpp/include/%s.h', 'line-map rich-location cpplib') + named(common)[:2] +
    words('auto-host.h ../include/ansidecl.h options.h ' + target) +
    words('defaults.h ../include/hashtab.h ../include/splay-tree.h ../include/obstack.h') +
    named(common)[2:] + language('c') + language('cp');

  local version = [std.parseInt(it) for it in std.split(this.version, '.')];
  local awk(scripts, args, output) = unix.step(
    'awk', std.flatMap(function(it) ['-f', it], unix.paths('/out/gcc/%s.awk', scripts)) + args, '/out/gcc/' + output
  );
  local options(script, headers, output) =
    awk('opt-functions opt-read ' + script, ['-v', 'header_name=' + headers, '/out/gcc/optionlist'], output);
  local configured = unix.library {
    name:: 'gcc',
    src:: select('main', this.patched, unix.paths('%s/**', |||
      c++tools gcc include libbacktrace libcody libcpp libdecnumber
    |||)),
    local host = includes('auto-host.h ansidecl.h'),
    config:: {
      'gcc/all-tree.def': includes('tree.def') + 'END_OF_BASE_TREE_CODES\n' +
                          includes('c-family/c-common.def c/c-tree.def cp/cp-tree.def objc/objc-tree.def'),
      'gcc/auto-host.h': config.gcc,
      'gcc/bconfig.h': once('GCC_BCONFIG_H', host),
      'gcc/config.h': once('GCC_CONFIG_H', host),
      'gcc/bversion.h': {
        BUILDING_GCC_MAJOR: version[0],
        BUILDING_GCC_MINOR: version[1],
        BUILDING_GCC_PATCHLEVEL: version[2],
        BUILDING_GCC_VERSION: version[0] * 1000 + version[1],
      },
      'gcc/version.h': {
        GCC_major_version: version[0],
        // A letter for the tens, and a digit each for the ones and the minor version.
        GCOV_VERSION: '((gcov_unsigned_t)0x%x%x%x2a)' % [65 + version[0] / 10, 48 + version[0] % 10, 48 + version[1]],
        bug_report_url: '"<https://gcc.gnu.org/bugs/>"',
        pkgversion_string: '"(GCC) "',
        version_string: '"%s"' % this.version,
      },
      'gcc/configargs.h': 'static const char thread_model[] = "single";\n',
      'gcc/gtyp-input.list': std.lines([if it[0] == '[' then it else '/out/gcc/' + it for it in collected]),
      'gcc/omp-device-properties.h': std.lines(unix.paths('const char omp_offload_device_%s[] = "";', 'kind arch isa')),
      'gcc/tm.h': once('GCC_TM_H', unix.defines(config.avr) + |||
        %s#if !defined GENERATOR_FILE && !defined USED_FOR_TARGET
        #include "insn-flags.h"
        #endif
        #ifndef GENERATOR_FILE
        #include "insn-modes.h"
        #endif
        #include "defaults.h"
      ||| % includes('options.h insn-constants.h ' + target)),
      'gcc/tm_p.h': once('GCC_TM_P_H', includes('config/avr/avr-protos.h tm-preds.h')),
      'include/gstdint.h': '#include <stdint.h>\n',
    },
    edits:: {
      // Only a module mapper in another process needs this call.
      'gcc/cp/mapper-client.cc': [['dup (fileno (to))', '-1']],
      // GCC 15 and Debian restore this statement, because code for AVR is larger without it.
      'gcc/lower-subreg.cc': [[
        'unsigned int i;\n\n      for (i = 0; i < words',
        'unsigned int i;\n if (REG_P (dest) && !HARD_REGISTER_P (dest)) emit_clobber (dest);\n for (i = 0; i < words',
      ]],
    },
    generators:: { awk: packages.frozen.awk },
    local definitions = unix.paths('/out/gcc/%s.opt', |||
      lto/lang c-family/c common params analyzer/analyzer config/avr/avr
    |||),
    generate:: [
      awk('opt-gather', definitions + [it + '.urls' for it in definitions], 'optionlist'),
      options('opth-gen', '', 'options.h'),
      options('optc-gen', 'config.h system.h coretypes.h options.h tm.h', 'options.cc'),
      options('optc-save-gen', 'config.h system.h coretypes.h tm.h', 'options-save.cc'),
      options('options-urls-cc-gen', 'config.h system.h coretypes.h tm.h', 'options-urls.cc'),
      awk('gen-pass-instances', unix.paths('/out/gcc/%s.def', 'passes config/avr/avr-passes'), 'pass-instances.def'),
    ],
  }.tree;

  local include = words('gcc include libcpp/include libcody libdecnumber libdecnumber/dpd libbacktrace');
  local flags = cxx + ['-DIN_GCC', '-DHAVE_CONFIG_H', '-DCROSS_DIRECTORY_STRUCTURE', '-D_GNU_SOURCE', '-Wno-narrowing'];
  local link(name, objects, libraries, layer={}) = (cc + layer).program({
    name: name,
    objects: objects,
    libraries: libraries + [libcpp, libiberty, unix.system],
    ldflags:  ['--strip-all'],
  });

  // Compiles generators from the files of `tree`, and returns `tree` with their results. Each command is a generator,
  // its arguments, and optionally `> FILE`. In the arguments, `@` is the directory of the sources, and `_` a space.
  local generate(stage, tree, shared, commands) =
    local units(files) = cc.units({
      name: 'gcc',
      src: tree,
      files: unix.paths('gcc/%s.cc', files),
      include: include,
      flags: flags + ['-DGENERATOR_FILE', '-O0'],
    });
    local helpers = cc.library({ name: 'generators', objects: units(shared) });
    local parsed = [std.split(it, ' > ') for it in commands];
    local args(it) = [std.strReplace(arg, '_', ' ') for arg in words(std.strReplace(it[0], '@', '/out/gcc/'))];
    assize.derivation({
      name: 'gcc-generated-' + stage,
      inputs: { files: tools.files, tree: tree } + {
        [name]: link(name, units(name), [helpers], packages.frozen.layer)
        for name in std.set([args(it)[0] for it in parsed])
      },
      steps: [unix.files(['copy', '/in/tree/.', '/out'])] + [
        unix.step(args(it)[0], args(it)[1:], if std.length(it) == 2 then '/out/gcc/' + it[1]) { cwd: '/out/gcc' }
        for it in parsed
      ],
    });
  local first = generate(1, configured, 'errors gengtype-lex gengtype-parse gengtype-state', [
    'gengenrtl > genrtl.h',
    'genhooks Target_Hook > target-hooks-def.h',
    'genhooks C_Target_Hook > c-family/c-target-hooks-def.h',
    'genhooks Common_Target_Hook > common/common-target-hooks-def.h',
    'genmodes > insn-modes.cc',
    'genmodes -h > insn-modes.h',
    'genmodes -i > insn-modes-inline.h',
    'genmodes -m > min-insn-modes.cc',
    'gengtype -S /out/gcc -I @gtyp-input.list -w /tmp/state',
    'gengtype -r /tmp/state',
  ]);
  local md = ' @common.md @config/avr/avr.md';
  local containers = 'errors ggc-none hash-table read-md sort vec';
  local second = generate(2, first, containers, [
    'gencfn-macros -c > case-cfn-macros.h',
    'gencfn-macros -o > cfn-operators.pd',
    'genconstants%s > insn-constants.h' % md,
    'genenums%s > insn-enums.cc' % md,
  ]);
  local parts(name) = ['%s-%d.cc' % [name, i] for i in std.range(1, 4)];
  local tree = generate(
    3,
    second,
    containers + ' gensupport inchash min-insn-modes print-rtl read-rtl rtl',
    ['gen%s%s > insn-%s.h' % [it, md, it] for it in words('attr attr-common codes config flags target-def')] +
    ['gen%s%s > insn-%s.cc' % [it, md, it] for it in words('automata extract output peep preds recog')] +
    [
      'genmatch --%s --header=@%s-match-auto.h --include=%s-match-auto.h @match.pd @' % [it, it, it] +
      std.join(' @', parts(it + '-match'))
      for it in ['generic', 'gimple']
    ] + [
      'genattrtab%s -A@insn-attrtab.cc -D@insn-dfatab.cc -L@insn-latencytab.cc' % md,
      'gencheck > tree-check.h',
      'genemit%s -O@insn-emit.cc' % md,
      'genopinit%s -h@insn-opinit.h -c@insn-opinit.cc' % md,
      'genpreds -h%s > tm-preds.h' % md,
      'genpreds -c%s > tm-constrs.h' % md,
    ],
  );

  // Each compilation gets its own file and all headers. Parsing the most common headers only once halves the time.
  local headers = select('headers', tree, unix.paths('**/*.%s', 'def h hh inc inl tcc') +
                                          unix.paths('%s.cc', 'c++tools/* gcc/gcov-io gcc/*-head gcc/*-tests'));
  local object(name, src, file, more, precompiled=[]) = cc.object({
    name: 'gcc-' + name,
    src: src,
    file: 'gcc/' + file,
    headers: [headers] + precompiled,
    dependencies: [packages.libgmp, packages.libmpfr, packages.libmpc, packages.zlib],
    flags: flags + ['-I/in/headers0/' + it for it in include] + more + this.flags +
           (if precompiled == [] then [] else words('-include-pch /in/headers1/common.o -Xclang -fno-validate-pch')),
  });
  local precompile(names) = object('common', tools.write({
    name: 'gcc-common-source',
    file: 'gcc/common.cc',
    text: std.lines(unix.paths('#define INCLUDE_%s ', 'ALGORITHM ARRAY FUNCTIONAL LIST MAP MEMORY SET STRING VECTOR')) +
          includes('config.h system.h coretypes.h ' + names),
  }), 'common.cc', ['-x', 'c++-header', '-fpch-instantiate-templates', '-Xclang', '-fmodules-embed-all-files']);
  local middle = precompile(|||
    backend.h target.h rtl.h tree.h gimple.h cfghooks.h predict.h alloc-pool.h tree-pass.h memmodel.h ssa.h cgraph.h
    diagnostic-core.h vec-perm-indices.h fold-const.h gimple-iterator.h cfgloop.h
  |||);
  local front = precompile('target.h function.h tree.h c-family/c-common.h stringpool.h cgraph.h');
  local cp = precompile('target.h function.h tree.h cp/cp-tree.h stringpool.h cgraph.h');
  // These files define macros that change the headers, need them in another order, or conflict with them.
  local plain(file) = std.any([std.startsWith(file, it) for it in words(|||
    c-family/c-common.cc common/config/ config/ file-find.cc insn- reload.cc ubsan.cc
  |||)]);
  local paths = strings({
    BASEVER: this.version,
    GCC_INCLUDE_DIR: '/avr/gcc/include',
    HOST_MACHINE: 'wasm32-wasi',
    LOCALEDIR: '',
    PREFIX: '/avr/',
    STANDARD_EXEC_PREFIX: '/avr/gcc/',
    TARGET_MACHINE: 'avr',
    TARGET_NAME: 'avr',
    TOOL_INCLUDE_DIR: '/avr/libc/include',
  });
  local named = words(|||
    c-family/c-pch cp/module cppbuiltin cppdefault intl lto-streamer-in optinfo-emit-json prefix toplev
    tree-diagnostic-client-data-hooks
  |||);
  local compile(files) =
    local name(file) = std.strReplace(file[:std.length(file) - 3], '/', '-');
    local split = tools.split({ name: 'gcc-files', from: tree, parts: { [name(it)]: ['gcc/' + it] for it in files } });
    [
      object(
        name(file),
        split[name(file)],
        file,
        (if std.member(named, file[:std.length(file) - 3]) then paths else []) +
        // Both directories have a builtins.def.
        (if std.startsWith(file, 'config/avr/') then ['-iquote/in/headers0/gcc/config/avr'] else []),
        if plain(file) then []
        else if std.startsWith(file, 'cp/') then [cp]
        else if std.startsWith(file, 'c/') || std.startsWith(file, 'c-family/') then [front]
        else [middle],
      )
      for file in files
    ];

  local backend = compile(std.setDiff(std.set(
    sources('OBJS OBJS-libcommon OBJS-libcommon-target') + parts('generic-match') + parts('gimple-match') +
    unix.paths('%s.cc', |||
      analyzer/analyzer-language analyzer/analyzer-pass attribs common/config/avr/avr-common config/avr/avr
      config/avr/avr-devices config/avr/avr-log host-default insn-emit main
    |||)
  ), ['ggc-none.cc']));
  local family = compile(
    sources('C_COMMON_OBJS') + unix.paths('%s.cc', 'c-family/stub-objc config/avr/avr-c config/default-c')
  );
  local compiler(name, files) =
    local objects = compile([it for it in files if it != 'attribs.cc']) + family + backend;
    // GCC accepts only precompiled headers that have this checksum.
    local checksum = object('checksum', tools.write({
      name: 'gcc-checksum-source',
      file: 'gcc/checksum.cc',
      text: 'extern const unsigned char executable_checksum[16] = "%s";\n' % std.md5(name + this.version)[:15],
    }), 'checksum.cc', []);
    link(name, objects + [checksum], [
      libbacktrace, libcody, libdecnumber, packages.libmpc, packages.libmpfr, packages.libgmp, packages.zlib,
    ]);
  {
    cc1: compiler('cc1', ['c/c-lang.cc'] + sources('C_AND_OBJC_OBJS')),
    cc1plus: compiler('cc1plus', ['cp/cp-lang.cc'] + sources('CXX_AND_OBJCXX_OBJS')),
    libiberty: libiberty,
    tree: tree,
  }
