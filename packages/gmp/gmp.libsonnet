// Libraries for integers, real numbers and complex numbers of any precision.
function(assize, packages)
  local unix = packages.unix;
  local library = unix.library {
    local this = self,
    license:: 'LGPL-3.0-or-later',
    // One of the release's tests. It aborts after a wrong result.
    local test = unix.program {
      name:: this.name + '-test',
      tree:: this.tree,
      src:: this.src,
      files:: this.tests,
      include:: this.include + ['tests'],
      setjmp:: true,
      flags:: this.flags + ['-DRETSIGTYPE=void', '-DTIME_WITH_SYS_TIME'],
      dependencies:: [this] + this.dependencies,
    },
    check:: test.test([test.run([], stdout='/out/log')]),
  };
  {
    libgmp: library {
      local this = self,
      name:: 'libgmp',
      version:: '6.3.0',
      description:: 'Library for integers and fractions of any size (GNU MP)',
      license:: 'LGPL-3.0-or-later OR GPL-2.0-or-later',
      homepage:: 'https://gmplib.org/',
      updates:: 'debian:gmp',
      archive:: {
        debian: 'gmp/gmp_6.3.0+dfsg.orig.tar.xz',
        hash: 'sha256:bd2966e6d277f79328e894a5a9f3ba3fbf2ed2be81def5f48623e30c23fb1572',
      },
      only:: ['**/*.c', '**/*.h', 'gmp-h.in'],
      copies:: { 'gmp.h': 'gmp-h.in', 'gmp-mparam.h': 'mpn/generic/gmp-mparam.h' },
      edits:: { 'gmp.h': unix.fill({
        CC: 'clang',
        CFLAGS: '',
        DEFN_LONG_LONG_LIMB: '',
        GMP_LIMB_BITS: 32,
        GMP_NAIL_BITS: 0,
        HAVE_HOST_CPU_FAMILY_power: 0,
        HAVE_HOST_CPU_FAMILY_powerpc: 0,
        LIBGMP_DLL: 0,
      }) },
      // Each of these files has several functions, and a macro selects one.
      local variants = {
        logops_n: 'and_n andn_n nand_n ior_n iorn_n nior_n xor_n xnor_n',
        popham: 'popcount hamdist',
        sec_aors_1: 'sec_add_1 sec_sub_1',
        sec_div: 'sec_div_qr sec_div_r',
        sec_pi1_div: 'sec_pi1_div_qr sec_pi1_div_r',
      },
      config:: {
        ['mpn/%s.c' % name]: '#define OPERATION_%s 1\n#include "generic/%s.c"\n' % [name, file]
        for file in std.objectFields(variants)
        for name in unix.paths('%s', variants[file])
      } + {
        'config.h': unix.have(|||
          ALLOCA ALLOCA_H ATTRIBUTE_CONST ATTRIBUTE_MALLOC ATTRIBUTE_NORETURN DOUBLE_IEEE_LITTLE_ENDIAN INTMAX_T
          INTPTR_T INTTYPES_H LIMB_LITTLE_ENDIAN LONG_DOUBLE LONG_LONG MEMSET PTRDIFF_T STDINT_H STRCHR STRERROR STRNLEN
          STRTOL SYS_TIME_H UINT_LEAST32_T UNISTD_H VSNPRINTF
        |||) + {
          NO_ASM: 1,
          SIZEOF_MP_LIMB_T: 4,
          SIZEOF_UNSIGNED: 4,
          SIZEOF_UNSIGNED_LONG: 4,
          SIZEOF_UNSIGNED_SHORT: 2,
          SIZEOF_VOID_P: 4,
          VERSION: '"%s"' % this.version,
          WANT_FFT: 1,
          WANT_TMP_ALLOCA: 1,
        },
      },
      local tables = {
        'fac_table.h': 'fac 32 0',
        'fib_table.h': 'fib header 32 0',
        'mp_bases.h': 'bases header 32 0',
        'mpn/fib_table.c': 'fib table 32 0',
        'mpn/jacobitab.h': 'jacobitab',
        'mpn/mp_bases.c': 'bases table 32 0',
        'mpn/perfsqr.h': 'psqr 32 0',
        'sieve_table.h': 'sieve 32',
        'trialdivtab.h': 'trialdivtab 32 8000',
      },
      generators:: {
        [name]: packages.frozen.unix.program { name:: name, src:: this.src, files:: ['gen-%s.c' % name], flags:: ['-O0'] }
        for name in unix.paths('%s', 'bases fac fib jacobitab psqr sieve trialdivtab')
      },
      generate:: [
        local command = unix.paths('%s', tables[file]);
        unix.step(command[0], command[1:], stdout='/out/' + file)
        for file in std.objectFields(tables)
      ],
      files:: unix.paths('%s.c', |||
        assert compat errno extract-dbl invalid memory mp_* nextprime primesieve tal-reent version
        mpf/* mpn/* mpn/generic/* mpq/* mpz/* printf/* rand/* scanf/*
      |||),
      exclude:: ['mpn/generic/%s.c' % it for it in ['div_qr_1?_pi2', 'udiv_w_sdiv'] + std.objectFields(variants)],
      include:: ['.', 'mpn'],
      flags:: ['-D__GMP_WITHIN_GMP'],
      public:: ['gmp.h'],
      tests:: unix.paths('tests/%s.c', 'mpz/t-gcd memory misc refmpn refmpz trace'),
    },

    libmpfr: library {
      name:: 'libmpfr',
      version:: '4.2.2',
      description:: 'Library for real numbers of any precision, with correct rounding (GNU MPFR)',
      homepage:: 'https://www.mpfr.org/',
      updates:: 'debian:mpfr4',
      archive:: {
        debian: 'mpfr4/mpfr4_4.2.2.orig.tar.xz',
        hash: 'sha256:b67ba0383ef7e8a8563734e2e889ef5ec3c3b898a01d00fa0a6869ad81c6ce01',
      },
      only:: ['src/**', 'tests/*.c', 'tests/*.h'],
      copies:: { 'src/mparam.h': 'src/mparam_h.in' },
      files:: ['src/*.c'],
      exclude:: unix.paths('src/%s.c', '*_extracted jyn_asympt round_raw_generic'),
      include:: ['src'],
      flags:: unix.paths('-D%s', |||
        HAVE_ALLOCA_H HAVE_DOUBLE_IEEE_LITTLE_ENDIAN HAVE_INTTYPES_H HAVE_LDOUBLE_IEEE_QUAD_LITTLE HAVE_LITTLE_ENDIAN
        HAVE_LONG_LONG HAVE_SIGNEDZ HAVE_STDARG HAVE_STDINT_H HAVE_SUBNORM_DBL HAVE_SUBNORM_FLT HAVE_VA_COPY
        HAVE_WCHAR_H MPFR_HAVE_INTMAX_MAX
      |||),
      dependencies:: [packages.libgmp],
      public:: ['src/mpfr.h', 'src/mpf2mpfr.h'],
      tests:: unix.paths('tests/%s.c', 'tsin_cos cmp_str memory random2 rnd_mode tests'),
    },

    libmpc: library {
      name:: 'libmpc',
      version:: '1.3.1',
      description:: 'Library for complex numbers of any precision, with correct rounding (GNU MPC)',
      homepage:: 'https://www.multiprecision.org/mpc/',
      updates:: 'debian:mpclib3',
      archive:: {
        debian: 'mpclib3/mpclib3_1.3.1.orig.tar.gz',
        hash: 'sha256:ab642492f5cf882b74aa0cb730cd410a81edcdbec895183ce930e706c1c759b8',
      },
      only:: ['src/*', 'tests/*'],
      config:: { 'src/config.h': unix.have('INTTYPES_H STDINT_H STDLIB_H SYS_TIME_H') + { TIME_WITH_SYS_TIME: 1 } },
      files:: ['src/*.c'],
      exclude:: ['src/logging.c'],
      include:: ['src'],
      flags:: ['-DHAVE_CONFIG_H'],
      dependencies:: [packages.libmpfr, packages.libgmp],
      public:: ['src/mpc.h'],
      tests:: unix.paths('tests/%s.c', 'tsum random comparisons'),
    },
  }
