function(assize, packages)
  local unix = packages.unix;
  local prepend(line, text) = [line, text + '\n' + line];
  local yacc(stem, flags=[]) = unix.step('yacc', flags + ['-d', '-o', stem + '.c', stem + '.y']);
  // Removes the syntax that only Bison accepts.
  local withoutBison(prefix) = [
    ['%%name-prefix "%s"' % prefix, ''],
    ['%defines', ''],
    ['      /* initialize yylval */\n', ' '],
    ['$$.num', 'yylval.num'],
  ];
  local generators = packages.flex.inputs { yacc: packages.frozen.yacc.btyacc };
  unix.program {
    local this = self,
    name:: 'ngspice',
    version:: '39.3',
    description:: 'Simulates analog and mixed-signal circuits (SPICE)',
    license:: 'BSD-3-Clause AND ECL-2.0 AND GPL-2.0-or-later AND LGPL-2.0-or-later AND MIT AND MPL-2.0',
    homepage:: 'https://ngspice.sourceforge.io',
    updates:: 'debian:ngspice',
    archive:: {
      debian: 'ngspice/ngspice_39.3+ds.orig.tar.gz',
      hash: 'sha256:d2a934d057c66364d96f451dd7845e38109dde0e0d57287a6b33a525c7289647',
    },
    only:: ['src/**', 'tests/regression/**'],
    add:: { 'src/misc/memory.c': assize.source('memory.c') },

    // XSPICE's code models are linked in, because WASI cannot load libraries. `cmpp` translates them to C.
    local icm = 'src/xspice/icm/',
    local directoriesWith(file) = [
      path[std.length(icm):std.length(path) - std.length(file) - 1]
      for path in assize.glob(this.src, [icm + '*/*/' + file])
    ],
    local models = directoriesWith('ifspec.ifs'),
    local cmpp = packages.frozen.unix.program {
      name:: 'cmpp',
      src:: packages.tools.select({ name: 'cmpp-source', from: this.src, globs: ['src/xspice/cmpp/*'] }),
      generators:: generators,
      generate:: std.flattenArrays([
        packages.flex.steps(stem + '_lex.l', stem + '_lex.c') + [yacc(stem + '_yacc')]
        for stem in unix.paths('/out/src/xspice/cmpp/%s', 'ifs mod')
      ]),
      files:: ['src/xspice/cmpp/*.c'],
    },
    local translate(option, directory) =
      unix.step('cmpp', [option]) { cwd: std.rstripChars('/out/' + icm + directory, '/') },
    generators:: generators { cmpp: cmpp },
    generate:: [
      yacc('/out/src/frontend/parse-bison', ['-p', 'PP']),
      yacc('/out/src/spicelib/parser/inpptree-parser', ['-p', 'PT', '-L']),
      translate('-lst', ''),
    ] + [translate(option, model) for model in models for option in ['-ifs', '-mod']],

    config:: {
      [icm + 'modpath.lst']: std.lines(models),
      [icm + 'udnpath.lst']: std.lines(directoriesWith('udnfunc.c')),
      'src/include/ngspice/config.h': unix.have(|||
        ACCESS CTYPE_H DECL_ISINF DECL_ISNAN DIRENT_H DUP2 FCNTL_H FINITE FLOAT_H FTIME GETCWD GETOPT_H GETOPT_LONG
        ISATTY ISINF ISNAN LIMITS_H LOCALTIME LOGB QSORT SCALB SCALBN STRCHR STRINGS_H SYS_TYPES_H UNISTD_H
      |||) + {
        IPC_DEBUG_VIA_STDIO: 1,
        NGSPICEBINDIR: '"/usr/bin"',
        NGSPICEBUILDDATE: '""',
        NGSPICEDATADIR: '"/usr/share/ngspice"',
        NOINTHELP: 1,
        OS_COMPILED: 0,
        PACKAGE: '"ngspice"',
        PACKAGE_VERSION: 'VERSION',
        RETSIGTYPE: 'void',
        RFSPICE: 1,
        SIMULATOR: 1,
        STDC_HEADERS: 1,
        VERSION: '"%s"' % std.split(this.version, '.')[0],
        XSPICE: 1,
        X_DISPLAY_MISSING: 1,
      },
    },
    edits:: {
      'src/frontend/parse-bison.y': withoutBison('PP'),
      'src/spicelib/parser/inpptree-parser.y': withoutBison('PT'),
      'src/frontend/parse.c': [['#ifdef OLD_BISON', '#if 1']],
      'src/spicelib/parser/inpptree.c': [['#ifdef OLD_BISON', '#if 1']],
      // The `strtod` of wasi-libc sets EINVAL for a word, so an unknown model parameter would be fatal.
      'src/spicelib/parser/inpgmod.c': [['|| errno != 0)', '|| (errno != 0 && errno != EINVAL))']],
      // libc++ forbids this specialization, which has the default value.
      'src/include/cppduals/duals/dual': [['template <class T>\nstruct is_compound<', '// ']],
      [icm + 'digital/d_osc/cfunc.mod']: [prepend('#include "d_osc.h"', '#include <stdlib.h>')],
      [icm + 'digital/d_pwm/cfunc.mod']: [prepend('#include "d_pwm.h"', '#include <stdlib.h>')],
      [icm + 'table/table2D/cfunc.mod']: [['"mada/', '"../mada/']],
      [icm + 'table/table3D/cfunc.mod']: [['"mada/', '"../mada/'], ['"support/', '"../support/']],
      'src/main.c': [
        // WASI cannot duplicate a descriptor.
        ['dup2(fileno(stdout), fileno(stderr));', 'freopen(log_file, "a", stdout); freopen(log_file, "a", stderr);'],
        ['    ft_cpinit();', 'void add_code_models(void); add_code_models(); ft_cpinit();'],
      ],
      [icm + 'dlmain.c']: [
        ['extern CM_EXPORT void *CMdevs(void);', '#if 0'],
        ['#define DFLT_BUF_SIZE', |||
          #endif
          int add_device(int, SPICEdev **, int), add_udn(int, Evt_Udn_Info_t **);
          void add_code_models(void) { add_device(cmDEVicesCNT, cmDEVices, 1); add_udn(cmEVTudnCNT, cmEVTudns); }
        ||| + '#define DFLT_BUF_SIZE'],
      ],
    },
    data:: {
      '/usr/share/ngspice': assize.derivation({
        name: 'ngspice-scripts',
        inputs: { files: packages.tools.files, src: this.src },
        steps: [
          unix.files(['copy', '/in/src/src/setplot', '/in/src/src/spectrum', '/out/scripts/']),
          unix.files(['copy', '/in/src/src/spinit.in', '/out/scripts/spinit']),
          unix.files(['substitute', '/out/scripts/spinit', '@XSPICEINIT@=*']),
        ],
      }),
    },

    setjmp:: true,
    files:: unix.paths('src/%s.c', |||
      conf main ngspice frontend/* frontend/numparam/* frontend/parser/* frontend/plotting/* frontend/trannoise/*
      maths/*/* misc/* spicelib/*/* spicelib/devices/*/* xspice/*/* xspice/icm/*/*/*
    |||) + ['src/spicelib/devices/hicum2/*.cpp'],
    exclude:: unix.paths('src/%s.c', |||
      frontend/com_xgraph frontend/get_*_size frontend/plotting/x11 frontend/testcommands maths/*/test_* misc/getopt*
      spicelib/analysis/dcpss spicelib/analysis/pss* spicelib/devices/n*/* spicelib/parser/inp2n xspice/cmpp/*
      xspice/icm/table/mada/* xspice/icm/table/support/*
    |||),
    include:: unix.paths('src/%s', 'include include/cppduals frontend maths/dense maths/poly spicelib/devices'),
    flags:: ['-w'],
    libraries:: ['dl'],

    // These tests of ngspice exit with 1 if a result is wrong.
    local tests = unix.paths('/in/src/tests/regression/%s.cir', |||
      func/func-1 lib-processing/ex3a misc/ac-zero misc/bugs-1 misc/test-noise-2 model/binning-1 parser/bxpressn-1
      parser/xpressn-1 pz/ac-resistance sens/sens-ac-1 subckt-processing/global-1 temper/temper-1
    |||),
    check:: self.test([self.run(['-b', test], stdout='/tmp/log') for test in tests] + [
      self.run(['-b', '/in/circuit'], stdout='/build/log'),
      unix.contains('/build/log', [
        'v(c) = 3.000e+00',
        'v(b) = 7.742e-01',
        'v(poly) = 8.600e+01',
        'v(inverted) = 2.500e-01',
        'charged             =  6.321',
      ]),
    ], inputs={ circuit: assize.source('check.cir') }),
  }
