// The reference BLAS, CBLAS and LAPACK, translated by f2c. README.md describes the calling convention.
function(assize, packages)
  local cc = packages.cc, tools = packages.tools, unix = packages.unix;
  local numbered(name, count) = [name + i for i in std.range(0, count - 1)];
  local blas = numbered('blas', 2), lapack = numbered('lapack', 16);
  local python(script, from, to) = packages.python.step(['/in/' + script, from, to] + blas + lapack);
  assize.package {
    local this = self,
    name:: 'lapack',
    version:: '3.12.1',
    description:: 'Library for linear algebra, with BLAS and CBLAS',
    license:: 'BSD-3-Clause-Open-MPI',
    homepage:: 'https://www.netlib.org/lapack/',
    updates:: 'debian:lapack',
    archive:: {
      debian: 'lapack/lapack_3.12.1.orig.tar.gz',
      hash: 'sha256:2ca6407a001a474d4d4d35f3a61550156050c48016d949f0da0529c0aa052422',
    },
    src:: packages.sources.unpack(
      this,
      unix.words('BLAS/SRC/* CBLAS/include/* CBLAS/src/* SRC/* SRC/DEPRECATED/*') +
      unix.paths('INSTALL/%s.f', '?lamch ?roundup_lwork ilaver'),
    ),
    local patched = tools.tree({ name: 'lapack-patched', src: this.src, patches: this.patches }),

    local translated = assize.derivation({
      name: 'lapack-translated',
      inputs: {
        f2c: packages.frozen.f2c,
        files: tools.files,
        python: packages.frozen.python.plain,
        runtime: assize.source('src'),
        src: patched,
        to_c: assize.source('to_c.py'),
        to_f77: assize.source('to_f77.py'),
      },
      steps: [python('to_f77', '/in/src', '/build')] + [
        // Locals are automatic, REAL stays `float`, and the tables are large enough for a unit.
        unix.step('f2c', unix.words('-a -R -r -w -Nx4000 -Nn4001 -NL4000'), stdout='/build/%s.c' % unit) +
        { stdin: '/build/%s.f' % unit }
        for unit in blas + lapack
      ] + [unix.files(['copy', '/in/runtime/.', '/out']), python('to_c', '/build', '/out')],
    }),
    local compile(units, flags) = cc.units({
      name: 'lapack',
      src: translated,
      files: [unit + '.c' for unit in units],
      // f2c points before the start of arrays, and calls functions that have no prototype.
      flags: ['-std=gnu17', '-w', '-fwrapv-pointer'] + flags + this.flags,
    }),

    local cblas = unix.library {
      name:: 'cblas',
      src:: tools.select({ name: 'cblas-source', from: patched, globs: ['CBLAS/**'] }),
      copies:: { 'CBLAS/include/cblas_mangling.h': 'CBLAS/include/cblas_mangling_with_flags.h.in' },
      edits:: {
        'CBLAS/include/cblas_f77.h': [['#define BLAS_FORTRAN_STRLEN_END', '']],
        'CBLAS/src/cblas_xerbla.c': [['exit(-1);', '']],
      },
      config:: { 'cblas.c': std.join('', [
        '#include "%s"\n' % file
        for file in assize.glob(this.src, ['CBLAS/src/cblas_*.c'])
      ]) },
      public:: unix.paths('CBLAS/include/%s.h', 'cblas cblas_mangling'),
    },

    build:: cc.library({
      name: 'lapack',
      headers: cblas.build.headers,
      objects: compile(blas, ['-msimd128']) + compile(lapack + ['strings', 'xerbla'], ['-Os']) + [cc.object({
        name: 'cblas',
        src: cblas.tree,
        file: 'cblas.c',
        include: ['CBLAS/include'],
        flags: ['-Os'] + this.flags,
      })],
    }),

    check:: tools.expect({
      name: 'lapack-check',
      tool: cc.program({
        name: 'lapack-test',
        objects: cc.units({ name: 'lapack', src: assize.source('tests'), files: ['solve.c'], dependencies: [this] }),
        libraries: [this],
        ldflags: ['--fatal-warnings'],
      }),
      contains: ['all passed\n'],
    }),
  }
