function(assize, packages) (import '../project.libsonnet')(assize, packages) {
  local cppy = assize.run({
    name: 'cppy',
    tool: packages.stage0.unpack,
    args: ['/in/archive', '/out', '--strip', '3', '--only', 'cppy/*.h'],
    inputs: {
      archive: packages.sources.describe(assize.fetch({
        pypi: 'cppy@1.3.1',
        file: 'cppy-1.3.1.tar.gz',
        hash: 'sha256:55b5307c11874f242ea135396f398cb67a5bbde4fab3e3c3294ea5fce43a6d68',
      }), { license: 'BSD-3-Clause' }),
    },
  }),
  // The garbage collector expects a result. WebAssembly traps without one.
  local clear(type) = [
    ['void_cast( %s_clear )' % type, 'void_cast( +[]( %s* self ) { %s_clear( self ); return 0; } )' % [type, type]],
  ],
  local methods(type, names) = $.addParameter('%s_%%s( %s* self' % [type, type], names),

  name:: 'kiwisolver',
  version:: '1.5.1',
  license:: 'BSD-3-Clause',
  hash:: 'sha256:f1303ef2eec81262a4b708c3e858afe58d7c75ad91c1c05266eda7673369859a',
  edits:: {
    'py/src/constraint.cpp': $.addParameter('Constraint_%s(Constraint *self', 'expression op strength violated') +
                             [['(Constraint_clear)', '( Constraint_clear )']] + clear('Constraint'),
    'py/src/expression.cpp': methods('Expression', 'constant terms value') + clear('Expression'),
    'py/src/solver.cpp': methods('Solver', 'dump dumps reset updateVariables'),
    'py/src/strength.cpp': methods('strength', 'medium required strong weak'),
    'py/src/term.cpp': methods('Term', 'coefficient value variable') + clear('Term'),
    'py/src/variable.cpp': methods('Variable', 'context name value') + clear('Variable'),
  },
  install:: { py: ['kiwisolver/*.py'] },
  cc:: packages.cc { exceptions:: true },
  include:: ['.'],
  dependencies:: [{ headers:: cppy }],
  modules:: { 'kiwisolver._cext': $.units(['py/src/*.cpp']) },
}
