// Icarus Verilog. WASI has no processes and no shared libraries, so each of the two programs is one module.
function(assize, packages)
  local unix = packages.unix;
  local root = '/usr/lib/ivl';
  local vpiModules = {
    system: 'sys_table',
    v2005_math: 'v2005_math',
    v2009: 'v2009_table',
    va_math: 'va_math',
    vhdl_sys: 'vhdl_table',
    vhdl_textio: 'vhdl_textio',
  };
  local define(names) = [['# undef %s\n' % name, '# define %s 1\n' % name] for name in unix.paths('HAVE_%s', names)];
  local size(type, bytes) = ['SIZEOF_%s 0' % type, 'SIZEOF_%s %d' % [type, bytes]];
  local rename(prefix, names) = ['-D%s=%s_%s' % [name, prefix, name] for name in unix.paths('%s', names)];
  local bison(grammar, to, flags) =
    packages.bison.steps('/out/' + grammar, '/out/' + to, flags) + [unix.files(['remove', '/tmp/bison.out'])];
  local flex(scanner, to, flags=[]) = packages.flex.steps('/out/' + scanner, '/out/' + to, flags);

  // C++ files that are compiled together. Most of the time for a single file is spent on its headers.
  local groups = {
    'ivl-elab.cc': 'elab_*',
    'ivl-elaborate.cc': 'elaborate* eval_* expr_synth dup_expr',
    'ivl-net.cc': 'net_*',
    'ivl-netlist.cc': 'netc* netd* nete* netl* netm* netp* netq* nets* nett* netv*',
    'ivl-pform.cc': 'pform*',
    'ivl-syntax.cc': 'A* H* M* P* S* libmisc/* discipline veri*',
    'ivl-target.cc': 't-dll* target emit design_dump',
    'ivl-passes.cc': |||
      async cprop exposenodes functor link_const load_module nodangle pad_to_width symbol_search sync synth* sys_funcs
    |||,
    'vvp/all-vpi.cc': 'vvp/vpi_* vvp/vpip_*',
    'vvp/all-nets.cc': 'vvp/vvp_*',
    'vvp/all-1.cc': 'vvp/a* vvp/b* vvp/c* vvp/d* vvp/e*',
    'vvp/all-2.cc': 'vvp/f* vvp/i* vvp/l* vvp/n* vvp/p* vvp/r* vvp/s* vvp/u* vvp/w*',
  };

  local icarus = unix.program {
    local this = self,
    version:: '12.0',
    license:: 'GPL-2.0-or-later',
    homepage:: 'https://steveicarus.github.io/iverilog/',
    updates:: 'debian:iverilog',
    archive:: {
      debian: 'iverilog/iverilog_12.0.orig.tar.gz',
      hash: 'sha256:a68cb1ef7c017ef090ebedb2bc3e39ef90ecc70a3400afb4aa94303bc3beaa7d',
    },
    only:: unix.paths('%s', |||
      *.cc *.h *.in *.y *.lex *.gperf *.vams driver/* ivlpp/* libmisc/* tgt-null/* tgt-vvp/* vpi/* vvp/*
    |||),
    add:: { wasi: assize.source('src') },
    copies:: {
      [name]: name + '.in'
      for name in unix.paths('%s.h', 'config _pli_types tgt-vvp/vvp_config vpi/vpi_config vvp/config')
    },
    config:: {
      'version_tag.h': { VERSION_TAG: '""' },
      'wasi/first.c': 'char first_data = 1, first_bss;\n',
      'wasi/last.c': 'char last_data = 1, last_bss;\n',
    } + {
      [name]: std.lines([
        '#include "%s"' % std.strReplace(file, 'vvp/', '')
        for file in assize.glob(this.src, unix.paths('%s.cc', groups[name]))
      ])
      for name in std.objectFields(groups)
    },
    edits:: {
      '_pli_types.h': define('INTTYPES_H'),
      'config.h': define('DLFCN_H GETOPT_H INTTYPES_H IOSFWD LROUND'),
      'tgt-vvp/vvp_config.h': define('INTTYPES_H STDINT_H'),
      'vpi/vpi_config.h': define('FMAX FMIN INTTYPES_H'),
      'vvp/config.h': define('DLFCN_H GETOPT_H INTTYPES_H IOSFWD LLROUND LROUND NAN') +
                      [size('UNSIGNED_LONG_LONG', 8), size('UNSIGNED_LONG', 4), size('UNSIGNED', 4), size('VOID_P', 4)],
      'driver/main.c': [['getenv("TMP")', 'MEMORY'], ['fopen_safe(pathbuf)', 'fopen(pathbuf, "w")']],
      'ivlpp/main.c': [['out = stdout;', 'extern FILE *ivlpp_output; out = ivlpp_output;']],
      'pform.cc': [['vl_input = stdin;', 'extern FILE *ivl_input; vl_input = ivl_input;']],
      // A negative number must wrap around when it becomes unsigned, but WebAssembly gives 0.
      'vvp/vpi_callback.cc': [['(uint64_t)vlg_round', '(uint64_t)(__int128)vlg_round']],
      'vvp/vthread.cc': [['(uint64_t)ceil', '(uint64_t)(__int128)ceil']],
      // The function is renamed, because vpi_callback.cc is in the same group.
      'vvp/vpi_vthr_vector.cc': [['(uint64_t)vlg_round', '(uint64_t)(__int128)vlg_round'], ['vlg_round', 'rounded']],
    } + {
      ['vpi/%s.c' % vpiModules[name]]: [['vlog_startup_routines', name + '_routines']]
      for name in std.objectFields(vpiModules)
    },

    local tables = packages.frozen.unix.program { name:: 'draw_tt', src:: this.src, files:: ['vvp/draw_tt.c'] },
    generators:: packages.bison.inputs + packages.flex.inputs { gperf: packages.frozen.gperf, draw_tt: tables },
    generate:: std.flattenArrays([
      bison('parse.y', 'parse.cc', ['-p', 'VL', '--defines=/out/parse.h']),
      bison('syn-rules.y', 'syn-rules.cc', ['-p', 'syn_']),
      bison('driver/cfparse.y', 'driver/cfparse.c', ['-d', '-p', 'cf']),
      bison('vpi/sdf_parse.y', 'vpi/sdf_parse.c', ['-d', '-p', 'sdf']),
      bison('vpi/table_mod_parse.y', 'vpi/table_mod_parse.c', ['-d', '-p', 'tblmod']),
      bison('vvp/parse.y', 'vvp/parse.cc', ['--defines=/out/vvp/parse.h']),
    ]) + [
      unix.step('draw_tt', [], stdout='/out/vvp/tables.cc'),
      unix.step('gperf', unix.paths('%s', |||
        -o -i 7 -C -k 1-4,6,9,$ -H keyword_hash -N check_identifier -t /out/lexor_keyword.gperf
      |||), stdout='/out/lexor_keyword.cc'),
    ] + std.flattenArrays(
      [flex(stem + '.lex', stem + '.cc', ['-s']) for stem in ['lexor', 'vvp/lexor']] +
      [flex('driver/cflexor.lex', 'driver/cflexor.c', ['-s'])] +
      [flex('ivlpp/lexor.lex', 'ivlpp/lexor.c')] +
      [flex(stem + '.lex', stem + '.c') for stem in unix.paths('vpi/%s', 'sdf_lexor sys_readmem_lex table_mod_lexor')]
    ),

    // Compiles files of the tree. The name is fixed, so that both programs share the objects.
    part(files, flags=[]):: unix.program {
      name:: 'icarus',
      tree:: (this { name:: 'icarus' }).tree,
      files:: unix.paths('%s', files),
      exclude:: unix.paths('vpi/%s.c', '*lxt* fastlz *fst* libvpi lz4 vpi_debug'),
      include:: ['.', 'libmisc'],
      flags:: ['-w', '-DIVL_ROOT="%s"' % root, '-DMEMORY="(memory)"'] + flags + this.flags,
    }.objects,
    objects:: this.part('vpi/*.c vpi/*.cc', ['-DICARUS_VPI_CONST=const']),

    // Both programs test for the file of a module before they load it.
    texts:: { [name + '.vpi']: '' for name in std.objectFields(vpiModules) },
    copied:: {},
    local copied = std.objectKeysValues(this.copied),
    data:: {
      [root]: assize.derivation({
        name: this.name + '-data',
        inputs: { files: packages.tools.files, src: this.src },
        stdin: this.texts,
        steps: [unix.files(['write', '--json-field', name, '/out/' + name]) for name in std.objectFields(this.texts)] +
               [unix.files(['copy', '/in/src/' + it.value, '/out/' + it.key]) for it in copied],
      }),
    },
  };
  // The modules in `lib` make the preprocessor run three times.
  local check(iverilog, vvp) = iverilog.test([
    iverilog.run(['-g2012', '-DWIDTH=4', '-y', '/in/bench/lib', '-o', 'sim', '/in/bench/bench.v']),
    { run: '/in/vvp/bin/vvp', args: ['vvp', '/build/sim'], stdout: '/out/log' },
    unix.contains('/out/log', ['time 60: count  6, gray 0101, root 2.449\n']),
    unix.contains('/out/bench.vcd', [' count [3:0] $end\n', '\n#55\n', '\nb110 ']),
  ], inputs={ vvp: vvp, bench: assize.source('check') });
  {
    iverilog: icarus {
      name:: 'iverilog',
      description:: 'Compiles Verilog and SystemVerilog for the simulator vvp (Icarus Verilog)',
      cc+:: { ldflags+:: ['--wrap=fopen'] },
      objects+::
        self.part(
          'driver/*.c',
          ['-DIVL_SUFFIX=""', '-DIVL_LIB="/usr/lib"', '-DIVL_INCLUDE_INSTALL_DIR="/usr/include"'] +
          rename('driver', 'COPYRIGHT NOTICE integer_width width_cap verbose_flag ignore_missing_modules'),
        ) +
        // commands.cc relies on this order.
        self.part('wasi/first.c ivlpp/main.c ivlpp/lexor.c wasi/last.c', rename('ivlpp', |||
          COPYRIGHT NOTICE depend_file destroy_lexor error_count main verbose_flag vhdlpp_libdir vhdlpp_libdir_cnt
          vhdlpp_work
        |||)) +
        self.part('ivl-*.cc lexor.cc lexor_keyword.cc parse.cc parse_misc.cc syn-rules.cc vpi_modules.cc') +
        self.part('wasi/commands.cc') +
        self.part('main.cc', rename('ivl', 'main')) +
        self.part('tgt-vvp/*.c', ['-Dtarget_design=vvp_design', '-Dtarget_query=vvp_query']) +
        self.part('tgt-null/null.c', ['-Dtarget_design=null_design', '-Dtarget_query=null_query']) +
        self.part('wasi/modules.c', ['-DCOMPILER']),
      copied:: {
        'include/constants.vams': 'constants.vams',
        'include/disciplines.vams': 'disciplines.vams',
        'null.conf': 'tgt-null/null.conf',
        'null-s.conf': 'tgt-null/null-s.conf',
        'vvp.conf': 'tgt-vvp/vvp.conf.in',
        'vvp-s.conf': 'tgt-vvp/vvp-s.conf.in',
      },
      check:: check(self, packages.vvp),
    },

    vvp: icarus {
      name:: 'vvp',
      description:: 'Simulates the output of iverilog (Icarus Verilog)',
      objects+:: self.part(
        'vvp/all-*.cc vvp/lexor.cc vvp/main.cc vvp/parse.cc vvp/tables.cc vvp/vthread.cc wasi/modules.c',
        ['-DICARUS_VPI_CONST=const', '-DMODULE_DIR1=IVL_ROOT'],
      ),
      check:: check(packages.iverilog, self),
    },
  }
