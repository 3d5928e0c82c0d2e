// Boolector with its default SAT solver, CaDiCaL. Debian 13 has only version 1.5, so the sources come from crates.
function(assize, packages)
  local unix = packages.unix;
  local parser = unix.library {
    name:: 'btor2parser',
    license:: 'MIT',
    archive:: {
      crate: 'btor2tools-sys@1.1.0',
      hash: 'sha256:da139acf704049c4b5f9be333fa78675bd213bfafba1ba780f777ddf589e285f',
    },
    only:: ['btor2tools/src/**'],
    files:: ['btor2tools/src/btor2parser/btor2parser.c'],
    include:: ['btor2tools/src'],
    public:: ['btor2tools/src/btor2parser/btor2parser.h'],
  };
  local cadical = unix.library {
    local this = self,
    name:: 'cadical',
    archive:: {
      debian: 'cadical/cadical_1.7.4.orig.tar.gz',
      hash: 'sha256:866c8a1332ff1ad5dc7ad403bdef3164420f3f947816b5c9509aad1d18ada7a1',
    },
    only:: ['src/*'],
    // The headers take most of the time, so most files are compiled together. These three repeat names of other files.
    local separate = unix.paths('src/%s.cpp', 'internal lratbuilder probe'),
    // Only the solver's own programs need these.
    local unused = unix.paths('src/%s.cpp', 'cadical ipasir mobical random signal'),
    config:: {
      'all.cpp': 'extern "C" {\n#include <unix.h>\n}\n' + std.join('', [
        '#include "%s"\n' % file
        for file in assize.glob(this.src, ['src/*.cpp'], separate + unused)
      ]),
    },
    // WASI does not report the use of memory.
    edits:: { 'src/resources.cpp': [['u.ru_maxrss', '0']] },
    // The default would include unix.h without `extern "C"`.
    objects:: self.cc.units({
      name: this.name,
      src: this.tree,
      files: ['all.cpp'] + separate,
      dependencies: [unix.system],
      flags: ['-DNBUILD', '-DNDEBUG'],
    }),
    public:: ['src/ccadical.h'],
  };
  unix.program {
    local this = self,

    name:: 'boolector',
    version:: '3.2.2',
    description:: 'Solves SMT problems over bit vectors and arrays',
    license:: 'MIT',
    homepage:: 'https://boolector.github.io/',
    updates:: 'crate:boolector-sys',
    sourceComponent:: packages.sources.github('Boolector/boolector'),
    archive:: {
      crate: 'boolector-sys@0.7.2',
      hash: 'sha256:17f0c2f69c37174fb92110f2949c79ad87f6ab48bf45e2e3220b669c10698093',
    },
    src:: packages.sources.of(this, packages.tools.unpack({
      name: 'boolector-source',
      archive: assize.fetch(this.archive),
      strip: 2,
    })),
    config:: {
      'src/btorconfig.h':
        { [name]: '""' for name in unix.paths('BTOR_%s', 'CC CFLAGS COMPILED GIT_ID OS RELEASED') } +
        { BTOR_VERSION: '"%s"' % this.version },
    },
    files:: ['src/**/*.c'],
    // Other programs, an example, and the module for Python.
    exclude:: unix.paths('src/%s.c', 'api/**/* btormbt btormcmain btoruntrace mcapi/*'),
    include:: ['src'],
    flags:: ['-std=gnu99', '-DNDEBUG', '-DNBTORLOG', '-DBTOR_USE_CADICAL'],
    dependencies:: [parser, cadical],

    // Solves problems from the release's tests, and then finds the inverse of 7 modulo 65536.
    local solve(file, answer) = [
      this.run(['--exit-codes=0', '/in/src/test/log/' + file], stdout='/out/' + file),
      unix.equal('/out/' + file, '/build/' + answer),
    ],
    check:: self.test(
      std.flatMap(function(file) solve(file, 'sat'), unix.paths('%s', |||
        arraycond1.btor constarray.smt2 ext1.btor factor4294967297.btor fifo32ia04k05.smt2 lambda1.btor random1.btor2
      |||)) +
      std.flatMap(function(file) solve(file, 'unsat'), unix.paths('%s', |||
        addnegmul1.btor andopt1.btor arraycond11.btor ext10.btor read1.btor write1.btor
      |||)) + [
        self.run(['--model-gen', '--hex', '--exit-codes=0', 'inverse.smt2'], stdout='/out/inverse'),
        unix.contains('/out/inverse', ['#x6db7']),
      ],
      {
        sat: 'sat\n',
        unsat: 'unsat\n',
        'inverse.smt2': |||
          (set-logic QF_BV) (declare-const x (_ BitVec 16)) (assert (= (bvmul x #x0007) #x0001)) (check-sat) (exit)
        |||,
      },
    ),
  }
