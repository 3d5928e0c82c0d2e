// The base of a Python project whose source distribution is built with Meson. ../science/README.md describes it.
function(assize, packages)
  local tools = packages.tools;
  local unix = packages.unix;
  local versions = { clang: packages.clang.version, cython: '3.2.5', meson: '1.13.1', pybind11: '3.0.4' };
  local wheel(name, hash, args={}) = tools.unpack({
    name: name,
    archive: packages.sources.describe(assize.fetch({
      pypi: '%s@%s' % [name, versions[name]],
      file: '%s-%s-py3-none-any.whl' % [name, versions[name]],
      hash: hash,
    }), { license: (import '../licenses.json')[name] }),
  } + args);
  local python = packages.python.step;

  local meson = assize.asTool(wheel('meson', 'sha256-oA13KrmfE4izYPlkFWOScmGyeFb2HQ804+/ueRlnrPc=', {
    only: ['mesonbuild/__init__.py', 'mesonbuild/mparser.py'],
  }));
  local pybind11 = wheel('pybind11', 'sha256-lhcg7mUtpR1TG3skUaa9K8BCsBBubZuqSOy31YA0zmM=', {
    strip: 2,
    only: ['pybind11/**/*.h'],
  });
  local cython =
    packages.frozen.python.plain.withBytecode(wheel('cython', 'sha256-3ByM67ffW8439fjcHlvwQxMnKllz1QpVwOx2yDgSkRs='), '/out');

  (import '../project.libsonnet')(assize, packages) {
    local this = self,
    local select(name, from, globs) = tools.select({ name: this.name + '-' + name, from: from, globs: globs }),
    local anywhere(endings) = unix.paths('**/*.%s', endings),

    options:: {},
    properties:: {},
    versions:: {},
    uses:: [],
    omit:: [],
    unity:: {},
    optimization:: '-Os',
    cc:: packages.cc { exceptions:: true, posix:: true, setjmp:: true },

    local configured = assize.derivation({
      name: this.name + '-configured',
      inputs: { [it.name]: it.development for it in this.uses } + {
        configure: assize.source('configure'),
        cython: cython,
        files: tools.files,
        meson: meson,
        python: packages.frozen.python.plain,
        tree: this.tree,
      },
      env: { PYTHONPATH: '/in/cython:/in/meson', PYTHONDONTWRITEBYTECODE: '1' },
      stdin: { [it]: this[it] for it in ['version', 'options', 'properties', 'omit', 'unity'] } +
             { versions: versions + { [it.name]: it.version for it in this.uses } + this.versions },
      outputs: ['c', 'cython', 'installed', 'plan', 'tests'],
      steps: [unix.files(['copy', '/in/tree/.', '/build/tree']), unix.files(['mkdir', '/out-plan', '/out-tests'])] +
             [unix.files(['copy', '/in/%s/.' % it.name, '/build/tree/.site']) for it in this.uses] +
             [
               python(['/in/configure', '/out-installed', '/out-tests', '/out-plan/plan.json']) { cwd: '/build/tree' },
               unix.files(['select', '/build/tree', '/out-c'] + anywhere('c cc cpp cxx h hh hpp inc ipp')),
               unix.files(['select', '/build/tree', '/out-cython', '**/__init__.py'] + anywhere('pxd pxi pyx')),
             ],
    }),
    local plan = std.parseJson(assize.read(configured.plan, 'plan.json')),

    // Without a source, Cython writes the module with the code that the others share.
    local translate(path, job) =
      local output = '/out/' + path;
      local parts = std.split(output, '/');
      local isShared = job.source == '';
      assize.derivation({
        name: this.name + '-' + parts[std.length(parts) - 1],
        inputs: {
          cython: cython,
          files: tools.files,
          python: packages.frozen.python.plain,
          // A change of another module does not repeat this build.
          [if !isShared then 'src']:
            select('cython', configured.cython, [job.source] + anywhere('pxd pxi') + ['**/__init__.py']),
        },
        env: { PYTHONPATH: '/in/cython' },
        local run(args, cwd) = python(['-m', 'cython'] + job.args + args) { cwd: cwd },
        steps: [
          unix.files(['mkdir', std.join('/', parts[:std.length(parts) - 1])]),
          if isShared then run(['--generate-shared=' + output], '/build')
          else run(['-I', '.site', job.source, '-o', output], '/in/src'),
        ],
      }),
    local complete = unix.merge(
      this.name + '-c',
      [configured.c] + std.objectValues(std.mapWithKey(translate, plan.cython)),
    ),
    local units(group) = this.cc.units({
      name: this.name,
      src: if group.isCython then complete else configured.c,
      files: group.files,
      include: group.include,
      flags: ['-w', '-DNDEBUG'] + group.flags + this.flags +
             if group.isCython then ['-Os', '-include', 'cython.h'] else [this.optimization],
      dependencies: [packages.python, { headers: pybind11 }, { headers: assize.source('include') }] + this.dependencies,
    }),
    local objects(target) = std.flatMap(units, target.groups),
    local archives = [this.cc.library({ name: it.name, objects: objects(it) }) for it in plan.libraries],
    modules:: std.mapWithKey(function(_, it) objects(it) + [archives[i] for i in it.libraries], plan.modules),

    installed:: select('installed', configured.installed, [
      '!' + it
      for it in anywhere('build c cpp h hpp in pxd pxi pyi pyx tp')
    ]),
    testFiles:: configured.tests,
    // The files that the builds of other projects need.
    development:: select(
      'development',
      configured.installed,
      anywhere('h pxd') + ['**/__init__.py'] +
      unix.paths('numpy/%s', 'f2py/** _pytesttester.py exceptions.py version.py'),
    ),
  }
